//! Processes keys in small, evenly spaced batches, so that rebalancing adds little latency to client requests.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use parking_lot::Mutex;
use register::Key;
use register::timing::RepairPace;
use service::Heartbeat;
use tokio::time::Instant;

use crate::background::maintenance::MaintenanceError;
use crate::background::throttle::Throttle;
use crate::clocks::millis;

/// A batch holds as many keys as the rate limit allows in this time. It costs each of its nodes one fsync.
const BATCH_SPAN: Duration = Duration::from_millis(10);
/// Keys of a batch, at most.
const BATCH_MAX_KEYS: usize = 64;
/// Target size of a batch's values. Listings have no sizes, so they are estimated from the previous batch.
const BATCH_BYTES: usize = 256 * 1024;
/// The window of keys in flight or waiting for tokens, as time at the rate limit. Overlapping batches keep the rate up on slow disks.
const WINDOW_SPAN: Duration = Duration::from_millis(250);
/// The window's upper limit in full batches, by keys and by bytes.
const WINDOW_BATCHES: usize = 4;

/// The results of processing some keys.
#[derive(Debug, Clone, Default)]
pub(super) struct KeyCounts {
    /// Keys that succeeded.
    pub(super) done: u64,
    /// Keys that failed.
    pub(super) failed: u64,
    /// The reason for one of the failures.
    failure: Option<MaintenanceError>,
    /// Bytes of the largest value among them.
    pub(super) largest_bytes: usize,
}

impl KeyCounts {
    pub(super) fn count(&mut self, key: &Key, result: Result<(), MaintenanceError>) {
        match result {
            Ok(()) => self.done += 1,
            Err(error) => {
                self.failed += 1;
                // The key is only logged, because the status is visible to callers who may not read keys.
                tracing::debug!(?key, why = error.to_string(), "a key is left for the next pass");
                self.failure = Some(error);
            }
        }
    }

    pub(super) fn add(&mut self, other: Self) {
        self.done += other.done;
        self.failed += other.failed;
        self.failure = other.failure.or(self.failure.take());
        self.largest_bytes = self.largest_bytes.max(other.largest_bytes);
    }

    /// The keys that could not be `verb`, if any.
    pub(super) fn error(&self, verb: &'static str) -> Option<FailedKeys> {
        let count = self.failed;
        self.failure.clone().map(|cause| FailedKeys { count, verb, cause })
    }
}

/// The failures in a [`KeyCounts`], with the cause of one.
#[derive(Debug, thiserror::Error)]
#[error("{count} key(s) could not be {verb}: {cause}")]
pub(super) struct FailedKeys {
    count: u64,
    verb: &'static str,
    cause: MaintenanceError,
}

/// See the [module](self).
#[derive(Debug)]
pub(super) struct Batches {
    throttle: Arc<Throttle>,
    beat: Heartbeat,
    /// Keys per token of the throttle.
    keys_per_token: u32,
    /// Maximum keys in flight. It starts at one and doubles, because the sizes of values are unknown at first.
    window: AtomicUsize,
    /// Keys of the next batch.
    size: AtomicUsize,
    /// Limits the window to what the link carries.
    pace: Mutex<RepairPace>,
}

impl Batches {
    pub(super) fn new(throttle: Arc<Throttle>, beat: Heartbeat, keys_per_token: u32) -> Self {
        Self {
            throttle,
            beat,
            keys_per_token,
            window: AtomicUsize::new(1),
            size: AtomicUsize::new(1),
            pace: Mutex::default(),
        }
    }

    /// Begins with a single key again.
    pub(super) fn slow_down(&self) {
        self.window.store(1, Ordering::Relaxed);
        self.size.store(1, Ordering::Relaxed);
    }

    /// Passes all items to `work`, throttled. `None` if `should_abort` returns true after a batch.
    pub(super) async fn run<T, F: Future<Output = KeyCounts>>(
        &self,
        items: Vec<T>,
        work: impl Fn(Vec<T>) -> F,
        should_abort: impl Fn() -> bool,
    ) -> Option<KeyCounts> {
        let (mut items, mut running, mut total) = (items.into_iter(), FuturesUnordered::new(), KeyCounts::default());
        loop {
            let (window, size) = (self.window.load(Ordering::Relaxed), self.size.load(Ordering::Relaxed));
            while running.len() * size < window && items.len() > 0 {
                let batch: Vec<T> = items.by_ref().take(size).collect();
                let keys = u32::try_from(batch.len()).unwrap_or(u32::MAX);
                let tokens = self.throttle.acquire_many(keys, self.keys_per_token, &self.beat);
                let batch = work(batch);
                running.push(async move {
                    tokens.await;
                    let began = Instant::now();
                    (batch.await, window, began.elapsed())
                });
            }
            let Some((counts, in_flight, took)) = running.next().await else {
                return Some(total);
            };
            self.resize(counts.largest_bytes, in_flight, took);
            total.add(counts);
            if should_abort() {
                return None;
            }
        }
    }

    /// Adapts to a batch that took this long in a window of `in_flight` keys.
    fn resize(&self, largest_bytes: usize, in_flight: usize, took: Duration) {
        let mut pace = self.pace.lock();
        pace.record((in_flight * largest_bytes) as u64, millis(took));
        let link_capacity = usize::try_from(pace.bytes()).unwrap_or(usize::MAX) / largest_bytes.max(1);
        let keys_in = |span| self.throttle.tokens_in(span).saturating_mul(self.keys_per_token as usize);
        let full_batch = (BATCH_BYTES / largest_bytes.max(1)).clamp(1, BATCH_MAX_KEYS);
        let doubled = 2 * self.window.load(Ordering::Relaxed);
        let window = doubled.min(link_capacity).min(keys_in(WINDOW_SPAN)).clamp(1, WINDOW_BATCHES * full_batch);
        self.window.store(window, Ordering::Relaxed);
        let size = keys_in(BATCH_SPAN).min(window / WINDOW_BATCHES).clamp(1, full_batch);
        self.size.store(size, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use service::{Shutdown, Tasks};

    use super::*;

    /// The sizes of the batches for 2,000 keys at 2,000 a second, and how long they took.
    async fn sizes(value_bytes: usize) -> (Vec<usize>, Duration) {
        let beat = Tasks::new(Shutdown::new()).check("change", Duration::from_secs(60));
        let batches = Batches::new(Arc::new(Throttle::new(2_000)), beat, 1);
        let (sizes, started) = (Mutex::new(Vec::new()), Instant::now());
        let work = |batch: Vec<u32>| {
            sizes.lock().push(batch.len());
            std::future::ready(KeyCounts { largest_bytes: value_bytes, ..KeyCounts::default() })
        };
        batches.run((0..2_000).collect(), work, || false).await.unwrap();
        (sizes.into_inner(), started.elapsed())
    }

    #[tokio::test(start_paused = true)]
    async fn batches_keep_the_rate_and_are_limited_in_time_and_bytes() {
        for (value_bytes, largest) in [(256, 20), (100_000, 2), (1 << 20, 1)] {
            let (sizes, took) = sizes(value_bytes).await;
            assert_eq!(sizes.iter().sum::<usize>(), 2_000);
            assert_eq!(sizes.iter().max(), Some(&largest));
            assert!((950..=1_050).contains(&took.as_millis()), "{took:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn slow_nodes_do_not_lower_a_low_rate() {
        let beat = Tasks::new(Shutdown::new()).check("change", Duration::from_secs(60));
        let (batches, started) = (Batches::new(Arc::new(Throttle::new(200)), beat, 1), Instant::now());
        let work = async |_: Vec<u32>| {
            tokio::time::sleep(Duration::from_millis(200)).await;
            KeyCounts::default()
        };
        batches.run((0..2_000).collect(), work, || false).await.unwrap();
        assert!((10..=11).contains(&started.elapsed().as_secs()), "{:?}", started.elapsed());
    }
}
