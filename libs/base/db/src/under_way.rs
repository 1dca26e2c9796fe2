//! Tells whether a future waits for a transaction, whose work runs on another thread.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

tokio::task_local! {
    static CURRENT: UnderWay;
}

/// The number of transactions that a future has under way. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct UnderWay(Arc<AtomicUsize>);

/// A transaction, which counts until this is dropped.
pub(crate) struct Counted(UnderWay);

impl UnderWay {
    /// Runs `poll`, and counts the transactions that it begins.
    pub fn count<T>(&self, poll: impl FnOnce() -> T) -> T {
        CURRENT.sync_scope(self.clone(), poll)
    }

    /// Whether a transaction is under way.
    #[must_use]
    pub fn any(&self) -> bool {
        self.0.load(Ordering::Relaxed) > 0
    }

    /// Counts a transaction. `None` outside of [`count`](Self::count).
    pub(crate) fn begin() -> Option<Counted> {
        let current = CURRENT.try_with(Self::clone).ok()?;
        current.0.fetch_add(1, Ordering::Relaxed);
        Some(Counted(current))
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.0.0.fetch_sub(1, Ordering::Relaxed);
    }
}
