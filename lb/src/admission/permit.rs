//! Limits how many requests or streams are under way.

use std::sync::atomic::{AtomicUsize, Ordering};

/// Counts as one until it is dropped.
#[derive(Debug)]
pub(crate) struct Permit<'a>(&'a AtomicUsize);

impl<'a> Permit<'a> {
    /// `None` if `count` has reached `most`.
    pub(crate) fn take(count: &'a AtomicUsize, most: usize) -> Option<Self> {
        let permit = Self(count);
        (count.fetch_add(1, Ordering::Relaxed) < most).then_some(permit)
    }
}

impl Drop for Permit<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}
