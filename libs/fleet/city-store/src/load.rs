//! Loads the city from one key's value (a *head*) and its chunks, and reuses earlier results where nothing has changed.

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

/// The minimum size of a corner in JSON, roughly. It turns the length of a head into a number of corners.
const CORNER_BYTES: usize = 32;

/// A checked city with its head.
#[derive(Debug, Clone)]
pub struct Loaded {
    pub(crate) head: Arc<Head>,
    pub(crate) city: Arc<ZonesConfig>,
}

/// The result of loading one version of a key.
#[derive(Debug, Clone)]
pub(crate) struct LoadResult {
    pub(crate) version: Version,
    pub(crate) outcome: Result<Loaded, Problem>,
    read_at: Instant,
    /// Whether to read the chunks again although they were intact.
    pub(crate) needs_recheck: bool,
}

impl LoadResult {
    fn is_current_for(&self, version: &Version) -> bool {
        let may_change = self.needs_recheck || self.has_bad_chunks();
        self.version == *version && !(may_change && self.read_at.elapsed() >= RETRY_AFTER)
    }

    pub(crate) fn has_bad_chunks(&self) -> bool {
        self.outcome.as_ref().is_err_and(Problem::is_in_chunks)
    }
}

/// Cities that a reader has already, so that a head which equals theirs costs less.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CachedCities<'a> {
    /// Its chunks are neither read nor parsed.
    pub(crate) trusted: Option<&'a Loaded>,
    /// Its chunks are verified, but not parsed.
    pub(crate) parsed: &'a Loaded,
}

/// Reads `key`; `None` if it is absent. `last` is the former result.
pub(crate) async fn read(
    source: &dyn Source,
    key: &str,
    last: Option<&LoadResult>,
    cached: CachedCities<'_>,
) -> Result<Option<LoadResult>, KvError> {
    let mut next = source.read(key).await?;
    for _ in 0..ATTEMPTS_MAX {
        let Some(found) = next else { return Ok(None) };
        if let Some(last) = last.filter(|last| last.is_current_for(&found.version)) {
            return Ok(Some(last.clone()));
        }
        let result = LoadResult {
            outcome: load(source, key, &found, cached).await?,
            version: found.version,
            read_at: Instant::now(),
            needs_recheck: false,
        };
        if !result.has_bad_chunks() {
            return Ok(Some(result));
        }
        // Chunks are also missing if the city was replaced and swept meanwhile.
        next = source.read(key).await?;
        if next.as_ref().is_some_and(|next| next.version == result.version) {
            return Ok(Some(result));
        }
    }
    Err(KvError::Unavailable { detail: format!("{key} changed {ATTEMPTS_MAX} times while it was being read") })
}

async fn load(
    source: &dyn Source,
    key: &str,
    found: &Found,
    cached: CachedCities<'_>,
) -> Result<Result<Loaded, Problem>, KvError> {
    let (chunks, head) = match Head::parse(&found.value).and_then(|head| Ok((head.chunks()?, head))) {
        Ok(parsed) => parsed,
        Err(problem) => return Ok(Err(problem)),
    };
    if let Some(same) = cached.trusted.filter(|trusted| trusted.head.tag == head.tag) {
        return Ok(Ok(same.clone()));
    }
    let (geometry, size) = match chunks {
        None => (None, Size::of_corners(found.value.get().len() / CORNER_BYTES)),
        Some(chunks) => match chunks.read(source, key).await? {
            Ok(text) => (Some(text), Size::Large),
            Err(problem) => return Ok(Err(problem)),
        },
    };
    if cached.parsed.head.tag == head.tag {
        return Ok(Ok(cached.parsed.clone()));
    }
    let parsed = size.run(move || Ok(Loaded { city: Arc::new(head.city(geometry.as_deref())?), head: Arc::new(head) }));
    Ok(parsed.await.flatten())
}
