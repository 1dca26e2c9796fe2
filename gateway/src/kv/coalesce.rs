//! One KV read shared by all concurrent callers.
//!
//! Promises:
//! - [`Coalesced::get`] returns a value that was read after the call began, so no caller sees a state older
//!   than its own last write.
//! - Reads never overlap, and they start at least the given interval apart. With [`Coalesced::adaptive`] the
//!   interval is twice the duration of the last read, if that is shorter.
//! - So the load on the KV does not depend on the number of callers.

use std::future::Future;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use service::http::ApiError;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until};

/// A read that all callers share.
#[derive(Debug)]
pub(crate) struct Coalesced<T> {
    min_interval: Duration,
    /// Limits the interval to twice the duration of the last read.
    adaptive: bool,
    /// Held during a read, so that other callers wait for its result. Tokio's lock is fair, and a caller that
    /// hangs up releases it.
    last: Mutex<Option<LastRead<T>>>,
    /// The number of reads that have started. Unlike the clock, it orders a call and a read within one tick.
    reads: AtomicU64,
}

#[derive(Debug)]
struct LastRead<T> {
    number: u64,
    started: Instant,
    took: Duration,
    result: Result<T, ApiError>,
}

impl<T: Clone> Coalesced<T> {
    /// Reads start at least `min_interval` apart.
    pub(crate) fn new(min_interval: Duration) -> Self {
        Self { min_interval, adaptive: false, last: Mutex::new(None), reads: AtomicU64::new(0) }
    }

    /// After a read, the next one waits for as long as the read took, but at most until `max_interval` after its
    /// start. So quick reads may follow each other quickly.
    pub(crate) fn adaptive(max_interval: Duration) -> Self {
        Self { adaptive: true, ..Self::new(max_interval) }
    }

    /// Returns the last result if it is younger than the interval or arrived during this call, and otherwise calls
    /// `read`. It never waits for the interval to end.
    pub(crate) async fn recent<F, Fut>(&self, read: F) -> Result<T, ApiError>
    where
        F: FnOnce() -> Fut,
        Fut: Future<Output = Result<T, ApiError>>,
    {
        let called_at = Instant::now();
        let mut last = self.last.lock().await;
        if let Some(last) = &*last
            && (last.started.elapsed() < self.min_interval || last.started + last.took > called_at)
        {
            return last.result.clone();
        }
        read_into(&mut last, &self.reads, read).await
    }

    /// Returns the result of `read`, or of another caller's read that started after this call.
    pub(crate) async fn get<F, Fut>(&self, read: F) -> Result<T, ApiError>
    where
        F: FnOnce() -> Fut,
        Fut: Future<Output = Result<T, ApiError>>,
    {
        let earlier_reads = self.reads.load(Ordering::SeqCst);
        let mut last = self.last.lock().await;
        if let Some(last) = &*last {
            if last.number > earlier_reads {
                return last.result.clone();
            }
            let interval = if self.adaptive { self.min_interval.min(last.took * 2) } else { self.min_interval };
            sleep_until(last.started + interval).await;
        }
        read_into(&mut last, &self.reads, read).await
    }
}

/// Calls `read` and stores its result with its times.
async fn read_into<T, F, Fut>(last: &mut Option<LastRead<T>>, reads: &AtomicU64, read: F) -> Result<T, ApiError>
where
    T: Clone,
    F: FnOnce() -> Fut,
    Fut: Future<Output = Result<T, ApiError>>,
{
    let (number, started) = (reads.fetch_add(1, Ordering::SeqCst) + 1, Instant::now());
    let result = read().await;
    *last = Some(LastRead { number, started, took: started.elapsed(), result: result.clone() });
    result
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn concurrent_callers_share_reads_and_none_gets_a_stale_one() {
        let shared = Arc::new(Coalesced::new(Duration::from_millis(50)));
        let reads = Arc::new(AtomicUsize::new(0));
        let ask = |shared: Arc<Coalesced<usize>>, reads: Arc<AtomicUsize>| async move {
            shared
                .get(|| async {
                    let number = reads.fetch_add(1, Ordering::SeqCst) + 1;
                    tokio::time::sleep(Duration::from_millis(10)).await;
                    Ok(number)
                })
                .await
                .unwrap()
        };
        let first = tokio::spawn(ask(Arc::clone(&shared), Arc::clone(&reads)));
        tokio::time::sleep(Duration::from_millis(5)).await;
        let viewers: Vec<_> = (0..100).map(|_| tokio::spawn(ask(Arc::clone(&shared), Arc::clone(&reads)))).collect();
        assert_eq!(first.await.unwrap(), 1);
        for viewer in viewers {
            assert_eq!(viewer.await.unwrap(), 2, "called during the first read");
        }
        assert_eq!(reads.load(Ordering::SeqCst), 2);
        let start = Instant::now();
        assert_eq!(ask(Arc::clone(&shared), Arc::clone(&reads)).await, 3);
        assert!(start.elapsed() >= Duration::from_millis(40), "reads start at least the interval apart");
    }

    #[tokio::test(start_paused = true)]
    async fn quick_reads_may_follow_each_other_quickly() {
        let shared = Coalesced::adaptive(Duration::from_millis(50));
        for (read_ms, next_after_ms) in [(2, 4), (10, 20), (40, 50), (70, 70)] {
            let read = || async move {
                tokio::time::sleep(Duration::from_millis(read_ms)).await;
                Ok(Instant::now() - Duration::from_millis(read_ms))
            };
            tokio::time::advance(Duration::from_secs(1)).await;
            let first = shared.get(read).await.unwrap();
            let next = shared.get(read).await.unwrap();
            assert_eq!(next - first, Duration::from_millis(next_after_ms), "after {read_ms} ms");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn recent_reads_once_per_interval() {
        let shared = Coalesced::new(Duration::from_secs(1));
        let reads = AtomicUsize::new(0);
        let look = || shared.recent(|| async { Ok(reads.fetch_add(1, Ordering::SeqCst)) });
        for (after_ms, expected) in [(0, 0), (900, 0), (99, 0), (1, 1), (999, 1), (1_000, 2)] {
            tokio::time::advance(Duration::from_millis(after_ms)).await;
            assert_eq!(look().await.unwrap(), expected, "after {after_ms} ms more");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_read_longer_than_the_interval_serves_all_waiting_callers() {
        let (shared, start) = (Coalesced::new(Duration::from_millis(250)), Instant::now());
        let slow = || async {
            tokio::time::sleep(Duration::from_millis(400)).await;
            Ok(())
        };
        futures_util::future::join_all((0..100).map(|_| shared.recent(slow))).await;
        assert_eq!(start.elapsed(), Duration::from_millis(400));
    }

    #[tokio::test]
    async fn a_failure_is_shared_too() {
        let shared = Coalesced::<u8>::new(Duration::ZERO);
        let error = shared.get(|| async { Err(ApiError::unavailable("no quorum")) }).await.unwrap_err();
        assert_eq!(error.status, 503);
        assert_eq!(shared.get(|| async { Ok(1) }).await.unwrap(), 1);
    }
}
