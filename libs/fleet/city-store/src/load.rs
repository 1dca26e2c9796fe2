//! Reads the city under one key, and does again only what has changed.

use std::sync::Arc;
use std::time::Duration;

use domain::zones::ZonesConfig;
use kv_client::{KvError, Version};
use tokio::time::Instant;

use crate::head::Head;
use crate::problem::Problem;
use crate::source::{Found, Source};
use crate::work::Size;

/// How often a reader starts again because the city was replaced while it read the chunks.
const ATTEMPTS_MAX: u32 = 4;

/// Chunks that were missing or damaged are read again after this time.
const RETRY_AFTER: Duration = Duration::from_secs(5);

/// The least that a corner takes in JSON, roughly. It turns the length of a head into a number of corners.
const CORNER_BYTES: usize = 32;

/// A checked city with its head.
#[derive(Debug, Clone)]
pub struct Loaded {
    pub(crate) head: Arc<Head>,
    pub(crate) city: Arc<ZonesConfig>,
}

/// What one version of a key holds.
#[derive(Debug, Clone)]
pub(crate) struct Reading {
    pub(crate) version: Version,
    pub(crate) outcome: Result<Loaded, Problem>,
    read_at: Instant,
    /// Whether to read the chunks again although they were intact.
    pub(crate) is_in_doubt: bool,
}

impl Reading {
    fn holds_for(&self, version: &Version) -> bool {
        let may_change = self.is_in_doubt || self.is_broken_in_chunks();
        self.version == *version && !(may_change && self.read_at.elapsed() >= RETRY_AFTER)
    }

    pub(crate) fn is_broken_in_chunks(&self) -> bool {
        self.outcome.as_ref().is_err_and(Problem::is_in_chunks)
    }
}

/// Cities that a reader has already, so that a head which equals theirs costs less.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Known<'a> {
    /// Its chunks are neither read nor parsed.
    pub(crate) trusted: Option<&'a Loaded>,
    /// Its chunks are verified, but not parsed.
    pub(crate) parsed: &'a Loaded,
}

/// Reads `key`; `None` if it is absent. `last` is the former result.
pub(crate) async fn read(
    source: &dyn Source,
    key: &str,
    last: Option<&Reading>,
    known: Known<'_>,
) -> Result<Option<Reading>, KvError> {
    let mut next = source.read(key).await?;
    for _ in 0..ATTEMPTS_MAX {
        let Some(found) = next else { return Ok(None) };
        if let Some(last) = last.filter(|last| last.holds_for(&found.version)) {
            return Ok(Some(last.clone()));
        }
        let reading = Reading {
            outcome: load(source, key, &found, known).await?,
            version: found.version,
            read_at: Instant::now(),
            is_in_doubt: false,
        };
        if !reading.is_broken_in_chunks() {
            return Ok(Some(reading));
        }
        // Chunks are also missing if the city was replaced and swept meanwhile.
        next = source.read(key).await?;
        if next.as_ref().is_some_and(|next| next.version == reading.version) {
            return Ok(Some(reading));
        }
    }
    Err(KvError::Unavailable {
        detail: format!("{key} changed {ATTEMPTS_MAX} times while it was being read"),
    })
}

async fn load(
    source: &dyn Source,
    key: &str,
    found: &Found,
    known: Known<'_>,
) -> Result<Result<Loaded, Problem>, KvError> {
    let (chunks, head) = match Head::parse(&found.value).and_then(|head| Ok((head.chunks()?, head))) {
        Ok(parsed) => parsed,
        Err(problem) => return Ok(Err(problem)),
    };
    if let Some(same) = known.trusted.filter(|trusted| trusted.head.tag == head.tag) {
        return Ok(Ok(same.clone()));
    }
    let (geometry, size) = match chunks {
        None => (None, Size::of_corners(found.value.get().len() / CORNER_BYTES)),
        Some(chunks) => match chunks.read(source, key).await? {
            Ok(text) => (Some(text), Size::Large),
            Err(problem) => return Ok(Err(problem)),
        },
    };
    if known.parsed.head.tag == head.tag {
        return Ok(Ok(known.parsed.clone()));
    }
    let parsed = size.run(move || {
        Ok(Loaded {
            city: Arc::new(head.city(geometry.as_deref())?),
            head: Arc::new(head),
        })
    });
    Ok(parsed.await.flatten())
}
