//! Expiry: commits a value's tombstone as soon as it expires, so that watchers learn of it although nobody reads the key.
//!
//! Each node is long-polled for expired keys. It gives a key to one kvfront at a time, and again later if the value is still there. So
//! several kvfronts share the work, and a kvfront need not remember what failed. [`register::expiry`] has the messages.
//!
//! The values on a node whose poll fails are left to the other nodes and to [`super::tombstone_gc`].

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::join_all;
use register::Key;
use service::Heartbeat;
use service::clock::backoff::Backoff;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use super::worker::{Worker, WorkerState, sleep_or_update};
use crate::coordinator::Coordinator;
use crate::transport::NodeError;
use crate::transport::expired::ExpiredClient;

/// The bounds of the number of keys in one node's batch.
const MIN_BATCH: usize = 16;
const MAX_BATCH: usize = 512;
/// Batches are sized to take less than this. Clients' requests queue behind them, and a node that is slow for long is suspected.
const BATCH_TARGET: Duration = Duration::from_millis(120);
/// After this long the next batch starts anyway, so that slow keys do not hold up the next expiry. Operations have a deadline, which limits
/// how many batches overlap.
const BATCH_WAIT: Duration = Duration::from_millis(250);
/// The size of that next batch. It is tiny, because the nodes may be overloaded.
const OVERLAPPING_BATCH: usize = 4;
/// The pause after a failed or empty poll. After failures it doubles up to [`MAX_PAUSE`].
const FIRST_PAUSE: Duration = Duration::from_millis(25);
/// The longest pause between two polls.
const MAX_PAUSE: Duration = Duration::from_secs(2);

/// See the [module](self).
pub(crate) struct Expiry {
    coordinator: Arc<Coordinator>,
    beat: Heartbeat,
}

impl Worker for Expiry {
    const NAME: &'static str = "expiry";

    async fn work(&mut self) -> WorkerState {
        let voters = (0..self.coordinator.transport.len()).filter(|node| self.coordinator.ring.is_voter(*node));
        join_all(voters.map(|node| self.follow(node))).await;
        WorkerState::Done
    }
}

impl Expiry {
    pub(crate) fn new(coordinator: Arc<Coordinator>, beat: Heartbeat) -> Self {
        Self { coordinator, beat }
    }

    /// Expires what one node reports, for ever.
    async fn follow(&self, node: usize) {
        let Coordinator { transport, ring, .. } = &*self.coordinator;
        let (mut client, mut updates) = (ExpiredClient::default(), transport.updates());
        let mut backoff = Backoff::new(FIRST_PAUSE, MAX_PAUSE);
        let mut limit = MIN_BATCH;
        let is_source = |node| transport.view(node).is_source();
        loop {
            self.beat.ok();
            updates.mark_unchanged();
            // A kvfront that cannot use keys must not take them from the others.
            let polled = if self.coordinator.is_ready() && is_source(node) {
                let own = ring.first_of(is_source).swap_remove(node);
                client.poll(transport, node, own, limit).await
            } else {
                Err(NodeError::Unavailable)
            };
            match polled {
                // A node that is stopping responds at once.
                Ok(keys) if keys.is_empty() => sleep(FIRST_PAUSE).await,
                Ok(keys) => {
                    backoff.reset();
                    let (count, began) = (keys.len(), Instant::now());
                    drop(timeout(BATCH_WAIT, self.start(keys)).await);
                    limit = next_limit(count, began.elapsed());
                }
                Err(error) => {
                    tracing::debug!(node, reason = error.to_string(), "cannot fetch expired keys from a node");
                    sleep_or_update(backoff.next_delay(), &mut updates).await;
                }
            }
        }
    }

    /// Expires keys in a task of their own, which a new ring document does not cancel.
    fn start(&self, mut keys: Vec<Key>) -> JoinHandle<()> {
        // Without a quorum, a key would only wait for its deadline.
        let may_count = |node| self.coordinator.transport.view(node).may_count();
        keys.retain(|key| self.coordinator.ring.preference(key).is_quorum(may_count));
        let coordinator = Arc::clone(&self.coordinator);
        let expire = async move {
            for _ in 0..coordinator.expire(keys).await {
                coordinator.metrics.collected("expired");
            }
        };
        tokio::spawn(expire.boxed())
    }
}

/// The size of the batch after one of `keys` keys that took this long.
fn next_limit(keys: usize, took: Duration) -> usize {
    if took >= BATCH_WAIT {
        return OVERLAPPING_BATCH;
    }
    let limit = if took > BATCH_TARGET {
        keys / 2
    } else if took > BATCH_TARGET / 2 {
        keys
    } else {
        keys * 2
    };
    limit.clamp(MIN_BATCH, MAX_BATCH)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_grow_until_they_take_about_the_target() {
        for (per_key_us, expected) in [(1, MAX_BATCH), (1_000, 64), (10_000, MIN_BATCH), (100_000, OVERLAPPING_BATCH)] {
            for first in [1, MAX_BATCH] {
                let took = |keys: usize| Duration::from_micros(per_key_us * keys as u64);
                let last = (0..10).fold(first, |keys, _| next_limit(keys, took(keys)));
                assert_eq!(last, expected, "{per_key_us} µs for each key, beginning with {first}");
            }
        }
    }
}
