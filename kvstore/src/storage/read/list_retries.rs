//! Prevents starvation of list reads. A commit that goes directly into the heap invalidates their snapshots, so they retry. On a nearly
//! full disk every commit does that, so the writer briefly waits for them.

use std::time::Duration;

use parking_lot::{Condvar, Mutex};

/// The longest time that one commit waits for lists.
const MAX_WAIT: Duration = Duration::from_millis(50);

/// Counts the list reads that are retrying because a commit invalidated their snapshot.
#[derive(Debug, Default)]
pub(crate) struct ListRetries {
    count: Mutex<usize>,
    ended: Condvar,
}

/// A guard that counts one such read until it is dropped.
pub(crate) struct ListRetry<'a>(&'a ListRetries);

impl ListRetries {
    pub(crate) fn add(&self) -> ListRetry<'_> {
        *self.count.lock() += 1;
        ListRetry(self)
    }

    /// Blocks until there is none, or for [`MAX_WAIT`].
    pub(crate) fn wait(&self) {
        self.ended.wait_while_for(&mut self.count.lock(), |count| *count > 0, MAX_WAIT);
    }
}

impl Drop for ListRetry<'_> {
    fn drop(&mut self) {
        *self.0.count.lock() -= 1;
        self.0.ended.notify_one();
    }
}
