//! Admission control: limits concurrent operations to `MAX_CONCURRENT_OPS`.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::model::not_started::NotStarted;

#[derive(Debug)]
pub(crate) struct Slots {
    free: Arc<Semaphore>,
    max: usize,
}

impl Slots {
    pub(crate) fn new(max: usize) -> Self {
        let max = max.min(Semaphore::MAX_PERMITS);
        Self { free: Arc::new(Semaphore::new(max)), max }
    }

    /// Reserves slots for this many operations, until the permit is dropped.
    pub(crate) fn take(&self, operations: usize) -> Result<OwnedSemaphorePermit, NotStarted> {
        let wanted = u32::try_from(self.needed(operations)).unwrap_or(u32::MAX);
        Arc::clone(&self.free).try_acquire_many_owned(wanted).map_err(|_| NotStarted::Busy(self.max))
    }

    /// Checks that this many slots are free, without reserving them.
    pub(crate) fn check(&self, operations: usize) -> Result<(), NotStarted> {
        if self.free.available_permits() < self.needed(operations) {
            return Err(NotStarted::Busy(self.max));
        }
        Ok(())
    }

    /// No call takes more than half of all slots.
    fn needed(&self, operations: usize) -> usize {
        operations.min((self.max / 2).max(1))
    }
}
