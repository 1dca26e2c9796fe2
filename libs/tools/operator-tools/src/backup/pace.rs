//! Fits the writes of a restore to the KV's links. A batch that is too large for them would fail however often it is sent.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use kv_api::ExportItem;
use kv_client::KvError;
use tokio::sync::Semaphore;
use tokio::time::Instant;

/// A batch ends once its values have this many bytes.
pub(super) const BATCH_BYTES: usize = 1 << 20;
/// Parts shrink no further.
const PART_MIN_BYTES: usize = 32 << 10;
/// After a part that took less, a larger one still ends within kvfront's deadline of 2 s.
const QUICK: Duration = Duration::from_secs(1);

/// After a failure, batches are written in parts, and one part at a time, until quick parts have grown to whole batches again.
pub(super) struct Pace {
    part_bytes: AtomicUsize,
    turn: Semaphore,
}

impl Pace {
    pub(super) const fn new() -> Self {
        Self { part_bytes: AtomicUsize::new(BATCH_BYTES), turn: Semaphore::const_new(1) }
    }

    /// Passes the first part of `items` to `write`. Returns its result, and the remaining items.
    pub(super) async fn first_part<'a, T, Write: Future<Output = Result<T, KvError>>>(
        &self,
        items: &'a [ExportItem],
        write: impl FnOnce(&'a [ExportItem]) -> Write,
    ) -> Result<(T, &'a [ExportItem]), KvError> {
        let _turn = match self.part_bytes.load(Ordering::Relaxed) {
            BATCH_BYTES => None,
            _ => self.turn.acquire().await.ok(),
        };
        let (limit, started, mut bytes) = (self.part_bytes.load(Ordering::Relaxed), Instant::now(), 0);
        let last = items.iter().position(|item| {
            bytes += item.value.get().len();
            bytes >= limit
        });
        let (part, rest) = items.split_at(last.map_or(items.len(), |last| last + 1));
        let result = write(part).await;
        if result.is_err() {
            self.part_bytes.fetch_min((limit / 4).max(PART_MIN_BYTES), Ordering::Relaxed);
        } else if limit < BATCH_BYTES && started.elapsed() < QUICK {
            self.part_bytes.store((limit + limit / 4).min(BATCH_BYTES), Ordering::Relaxed);
        }
        Ok((result?, rest))
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use futures_util::future::join_all;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn parts_shrink_to_a_slow_link_and_grow_on_a_fast_one() {
        let item = format!(r#"{{"key":"k","value":"{}"}}"#, "x".repeat(10_000));
        let (batch, pace) = (vec![serde_json::from_str::<ExportItem>(&item).unwrap(); 100], Pace::new());
        for (ms_per_item, is_whole) in [(30, false), (1, true)] {
            let (on_link, failures) = (&Cell::new(0), Cell::new(0));
            let write = |items: usize| async move {
                on_link.set(on_link.get() + items);
                let ms = on_link.get() as u64 * ms_per_item;
                tokio::time::sleep(Duration::from_millis(ms)).await;
                on_link.set(on_link.get() - items);
                (ms < 2_000).then_some(items).ok_or(KvError::Unknown { detail: String::new() })
            };
            let write_all = async |_| {
                let (mut left, mut written) = (&batch[..], 0);
                while !left.is_empty() {
                    match pace.first_part(left, |part| write(part.len())).await {
                        Ok((items, rest)) => (left, written) = (rest, written + items),
                        Err(_) => assert!(failures.replace(failures.get() + 1) < 9),
                    }
                }
                written
            };
            assert_eq!(join_all((0..4).map(write_all)).await, [100; 4]);
            assert_eq!(pace.part_bytes.load(Ordering::Relaxed) == BATCH_BYTES, is_whole);
        }
    }
}
