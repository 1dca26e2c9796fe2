//! A worker's latest result: written by the worker, read for `/cluster`.

use std::sync::Arc;

use parking_lot::Mutex;

/// Clones share the content.
#[derive(Debug, Clone, Default)]
pub(crate) struct Report<T>(Arc<Mutex<T>>);

impl<T: Clone> Report<T> {
    pub(crate) fn new(content: T) -> Self {
        Self(Arc::new(Mutex::new(content)))
    }

    /// A copy of the content.
    pub(crate) fn snapshot(&self) -> T {
        self.0.lock().clone()
    }

    pub(super) fn update(&self, change: impl FnOnce(&mut T)) {
        change(&mut self.0.lock());
    }
}
