//! The long poll for expired keys.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use register::{Epoch, Key};
use tokio::time::{Instant, sleep_until, timeout_at};

use super::distribution::{ExpiredQuery, PollResult};
use crate::storage::Store;
use crate::storage::error::StoreError;

/// The shortest time between two polls of the index, unless the first filled its response. Closer expiries share a poll.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

impl Store {
    /// Keys whose values have expired in this node's copy. If there are none, it waits up to `wait` for one. A key is given to one caller
    /// at a time, and again later while its value stays.
    ///
    /// # Errors
    /// When the database cannot be read, or the node has another ring document than the sender.
    pub(crate) async fn expired(
        &self,
        sender: Epoch,
        query: ExpiredQuery,
        wait: Duration,
    ) -> Result<Vec<Key>, StoreError> {
        let next = self.next_expired(sender, query, wait);
        let keys = self.expiries.stop.token().run_until_cancelled(next).await;
        keys.unwrap_or(Ok(Vec::new()))
    }

    async fn next_expired(&self, sender: Epoch, query: ExpiredQuery, wait: Duration) -> Result<Vec<Key>, StoreError> {
        let (expiries, began) = (&self.expiries, Instant::now());
        let deadline = began + wait;
        let now_ms = || {
            let waited_ms = u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX);
            query.now_ms.saturating_add(waited_ms)
        };
        let Ok(_permit) = timeout_at(deadline, expiries.poller.acquire()).await else {
            return Ok(Vec::new());
        };
        loop {
            let next_poll = *expiries.next_poll.lock();
            sleep_until(next_poll).await;
            self.compare_ring(sender)?;
            let query = ExpiredQuery { now_ms: now_ms(), ..query.clone() };
            let limit = query.limit;
            let PollResult { keys, again_in } = self.poll(query).await?;
            if keys.len() < limit {
                *expiries.next_poll.lock() = Instant::now() + POLL_INTERVAL;
            }
            if !keys.is_empty() {
                return Ok(keys);
            }
            let left = deadline.saturating_duration_since(Instant::now());
            expiries.sleep(again_in.unwrap_or(left).min(left), now_ms).await;
            if Instant::now() >= deadline {
                return Ok(keys);
            }
        }
    }

    async fn poll(&self, query: ExpiredQuery) -> Result<PollResult, StoreError> {
        // Before the snapshot is taken, so that each commit shows in one of the two.
        self.expiries.committed_ms.store(u64::MAX, Ordering::SeqCst);
        let expiries = Arc::clone(&self.expiries);
        let poll = self.readers.run_on_snapshot(&self.view, move |snapshot| {
            let now = Instant::now().into_std();
            Ok(expiries.distribution.lock().poll(snapshot, &query, now)?)
        });
        poll.await
    }
}
