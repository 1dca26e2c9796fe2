//! Writes a city: first its chunks, then its *head*, the value of `zones_config` that refers to them.

use std::sync::Arc;
use std::time::Duration;

use domain::keys::ZONES_CONFIG;
use domain::zones::ZonesConfig;
use futures_util::future::{BoxFuture, try_join};
use kv_client::{Kv, KvError, Swap, Version};
use serde_json::Value;
use tokio::time::{sleep, timeout};

use crate::chunks::{Chunks, GEOMETRY_MAX_BYTES};
use crate::head::{Divided, Head};
use crate::load::Loaded;
use crate::problem::Problem;
use crate::snapshot::{Origin, Snapshot};
use crate::sweeper::remove_set;
use crate::work::Size;

/// Longest time for writing all chunks. It is far below the time after which the sweeper gives up on a writer.
const CHUNKS_TIMEOUT: Duration = Duration::from_secs(20);

/// How often a write is sent during an outage. Repeating is harmless: a chunk has one value, and the CAS one version to replace.
const ATTEMPTS_MAX: u32 = 3;

/// The pause between those attempts.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Why a city was not stored. Nothing has changed, except perhaps after [`KvError::Unknown`].
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum StoreError {
    /// Another writer was faster. Refresh, and build the city again from the new one.
    #[error("{ZONES_CONFIG} was changed by another writer meanwhile")]
    Changed,
    /// The geometry has this many bytes.
    #[error("the city's geometry takes {0} bytes; expected at most {GEOMETRY_MAX_BYTES}")]
    TooLarge(usize),
    /// Followers would reject the city.
    #[error(transparent)]
    Unusable(#[from] Problem),
    /// The KV failed.
    #[error(transparent)]
    Kv(#[from] KvError),
}

/// Replaces the version of `zones_config` that `base` has seen by `city`. Returns `None` if that version holds this city already.
///
/// # Errors
/// [`StoreError`].
pub fn store<'a>(
    kv: &'a Kv,
    base: &'a Snapshot,
    city: ZonesConfig,
) -> BoxFuture<'a, Result<Option<Loaded>, StoreError>> {
    Box::pin(async move {
        if base.origin == Origin::Stored && *base.city == city {
            return Ok(None);
        }
        let city = Arc::new(city);
        let (checked, version) = (Arc::clone(&city), base.version.clone());
        let divided = Size::of(&city).run(move || checked.check().map(|()| Head::divide(&checked, version.as_ref())));
        let Divided { head, chunks } = divided.await?.map_err(Problem::from)?;
        match chunks {
            None => swap_head(kv, base.version.as_ref(), &head.value).await?,
            Some((chunks, pieces)) => write_large(kv, base.version.as_ref(), &head.value, &chunks, &pieces).await?,
        }
        let head = Arc::new(head);
        Ok(Some(Loaded { head, city }))
    })
}

async fn write_large(
    kv: &Kv,
    base: Option<&Version>,
    head: &Value,
    chunks: &Chunks,
    pieces: &[String],
) -> Result<(), StoreError> {
    if chunks.bytes > GEOMETRY_MAX_BYTES {
        return Err(StoreError::TooLarge(chunks.bytes));
    }
    // After a failure of the KV, the chunks are left to the sweeper.
    write_chunks(kv, chunks, pieces).await?;
    let switched = swap_head(kv, base, head).await;
    if switched == Err(StoreError::Changed)
        && let Err(error) = remove_set(kv, &chunks.id).await
    {
        tracing::debug!(%error, set = %chunks.id, "unused chunks are left to the sweeper");
    }
    switched
}

async fn write_chunks(kv: &Kv, chunks: &Chunks, pieces: &[String]) -> Result<(), KvError> {
    let all = async {
        for (index, piece) in pieces.iter().enumerate() {
            let (key, spare_key) = (chunks.key(index), chunks.spare_key(index));
            try_join(write_chunk(kv, &key, piece), write_chunk(kv, &spare_key, piece)).await?;
        }
        Ok(())
    };
    let detail = match timeout(CHUNKS_TIMEOUT, all).await {
        // Nothing refers to the chunks yet, so the city is unchanged whatever became of this one.
        Ok(Err(KvError::Unknown { detail })) => detail,
        Ok(outcome) => return outcome,
        Err(_) => format!("the city's chunks were not written within {} s", CHUNKS_TIMEOUT.as_secs()),
    };
    Err(KvError::Unavailable { detail })
}

async fn write_chunk(kv: &Kv, key: &str, piece: &str) -> Result<(), KvError> {
    for _ in 1..ATTEMPTS_MAX {
        match kv.put(key, piece).await {
            Err(error) if error.is_outage() => sleep(RETRY_PAUSE).await,
            outcome => return outcome.map(drop),
        }
    }
    kv.put(key, piece).await.map(drop)
}

/// Replaces the head by CAS. If its outcome is unknown, the response to a retry shows whether it took effect.
async fn swap_head(kv: &Kv, base: Option<&Version>, head: &Value) -> Result<(), StoreError> {
    let (mut unknown, mut attempts) = (None, 0);
    loop {
        attempts += 1;
        let error = match kv.cas_version(ZONES_CONFIG, base, head, None).await {
            Ok(swap) if swap.is_done() || has_found(&swap, head) => return Ok(()),
            // An earlier attempt may have succeeded before the other writer did.
            Ok(_) => return Err(unknown.map_or(StoreError::Changed, StoreError::Kv)),
            Err(error) => error,
        };
        if error.is_outcome_unknown() {
            unknown = Some(error.clone());
        }
        if !error.is_outage() || attempts == ATTEMPTS_MAX {
            return Err(unknown.unwrap_or(error).into());
        }
        sleep(RETRY_PAUSE).await;
    }
}

fn has_found(swap: &Swap, head: &Value) -> bool {
    matches!(swap.found::<Value>(ZONES_CONFIG), Ok(Some(found)) if found.value == *head)
}
