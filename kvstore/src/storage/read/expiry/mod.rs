//! Reports keys to coordinators at the moment when their TTL expires.
//!
//! Callers queue, and only the first one polls the index. If nothing is due, it sleeps until the next expiry, or until a commit brings an
//! earlier one. So the cost does not grow with the number of coordinators, and they are served in rotation.
//!
//! - `index`: the values by expiry. `distribution`: which keys a caller gets. `poll`: the long poll.

mod distribution;
pub(crate) mod index;
mod poll;

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use service::Shutdown;
use tokio::sync::{Notify, Semaphore};
use tokio::time::{Instant, timeout_at};

use self::distribution::Distribution;
pub(crate) use self::distribution::ExpiredQuery;

/// State shared by the writer and the callers of [`crate::storage::Store::expired`].
#[derive(Debug)]
pub(crate) struct Expiries {
    /// One permit, for the caller that polls the index.
    poller: Semaphore,
    distribution: Mutex<Distribution>,
    next_poll: Mutex<Instant>,
    /// The earliest expiry that was committed since the last poll began, in Unix milliseconds.
    committed_ms: AtomicU64,
    /// Notified when `committed_ms` falls.
    earlier: Notify,
    stop: Shutdown,
}

impl Expiries {
    pub(crate) fn new() -> Self {
        Self {
            poller: Semaphore::new(1),
            distribution: Mutex::default(),
            next_poll: Mutex::new(Instant::now()),
            committed_ms: AtomicU64::new(u64::MAX),
            earlier: Notify::new(),
            stop: Shutdown::new(),
        }
    }

    /// Records the expiries of a commit that readers can see.
    pub(crate) fn committed(&self, expiries_ms: impl Iterator<Item = u64>) {
        if let Some(at_ms) = expiries_ms.min()
            && at_ms < self.committed_ms.fetch_min(at_ms, Ordering::SeqCst)
        {
            self.earlier.notify_one();
        }
    }

    /// Ends all waits: the node is stopping.
    pub(crate) fn end_waits(&self) {
        self.stop.stop();
    }

    /// Sleeps for at most `pause`, or until a newly committed value expires by the clock `now_ms`.
    async fn sleep(&self, pause: Duration, now_ms: impl Fn() -> u64) {
        let until = Instant::now() + pause;
        loop {
            let left_ms = self.committed_ms.load(Ordering::SeqCst).saturating_sub(now_ms());
            let due = Instant::now() + Duration::from_millis(left_ms).min(pause);
            if timeout_at(due.min(until), self.earlier.notified()).await.is_err() {
                return;
            }
        }
    }
}
