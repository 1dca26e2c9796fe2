//! Practice keys, which make a change of the ring last long enough to be watched. The demo's own keys would be copied at once.

use std::time::Duration;

use anyhow::Context as _;
use kv_client::{BatchOp, Kv, KvError, op};
use tokio::time::{Instant, sleep};

/// What their names begin with.
const PREFIX: &str = "chaos:practice:";
/// They delete themselves after this time.
const TTL_SEC: f64 = 600.0;
/// There are as many as upkeep goes through in this time.
const WORK_SEC: u32 = 20;
/// Fewest keys. The new node gets half of them, and kvfront skips to the joint phase with fewer than 1,000 to copy.
const KEYS_MIN: u32 = 3_000;
/// Most keys, whatever upkeep's pace.
const KEYS_MAX: u32 = 40_000;
/// A slow machine writes fewer keys, not longer.
const WRITE_WITHIN: Duration = Duration::from_secs(20);
/// Keys per request: few enough that orders do not wait behind them.
const BATCH_KEYS: u32 = 250;
/// Pause after a batch that failed.
const RETRY_AFTER: Duration = Duration::from_millis(250);

/// How many keys to write for this `REPAIR_KEYS_PER_SEC`.
#[must_use]
pub(crate) fn keys_for(keys_per_sec: u32) -> u32 {
    keys_per_sec.saturating_mul(WORK_SEC).clamp(KEYS_MIN, KEYS_MAX)
}

/// Writes up to `keys` keys, and reports how many there are so far. A second call writes the same keys.
///
/// # Errors
/// Not one batch could be written.
pub(crate) async fn write(kv: &Kv, keys: u32, report: impl Fn(u32)) -> anyhow::Result<()> {
    let deadline = Instant::now() + WRITE_WITHIN;
    let mut written = 0;
    while written < keys && Instant::now() < deadline {
        let end = keys.min(written + BATCH_KEYS);
        match write_batch(kv, written..end).await {
            Ok(()) => {
                written = end;
                report(written);
            }
            Err(error) => {
                sleep(RETRY_AFTER).await;
                if written == 0 && Instant::now() >= deadline {
                    return Err(error).context("the practice keys cannot be written");
                }
            }
        }
    }
    Ok(())
}

async fn write_batch(kv: &Kv, numbers: std::ops::Range<u32>) -> Result<(), KvError> {
    let put = |number| {
        let mut put = op::put(format!("{PREFIX}{number}"), &number)?;
        if let BatchOp::Put { ttl_sec, .. } = &mut put {
            *ttl_sec = Some(TTL_SEC);
        }
        Ok(put)
    };
    let puts = numbers.map(put).collect::<Result<_, KvError>>()?;
    let results = kv.batch(puts, false).await?;
    results.into_iter().try_for_each(kv_client::OpResult::check)
}
