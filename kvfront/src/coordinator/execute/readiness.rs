//! Readiness: a request may start once it has operation slots and the nodes' clocks are known.

use std::sync::atomic::Ordering;

use tokio::sync::OwnedSemaphorePermit;
use tokio::time::timeout;

use super::{Coordinator, NotStarted};
use crate::model::deadline::Deadline;

impl Coordinator {
    /// True once the clocks of a quorum of every preference list are known. A new ballot is then above all acknowledged ones.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        if self.serving.load(Ordering::Relaxed) {
            return true;
        }
        let transport = self.transport.latest();
        let enough = self.clocks.is_confirmed() && transport.ring().has_quorums(|node| transport.is_clock_known(node));
        if enough {
            let voters = (0..transport.len()).filter(|&node| transport.is_clock_known(node));
            let voters = voters.filter_map(|node| transport.status(node).0.incarnation);
            transport.newest().began_to_serve(voters.collect());
            self.serving.store(true, Ordering::Relaxed);
        }
        enough
    }

    /// Reserves slots for `operations` (at most half of all slots) until the permit is dropped. Before [`Self::is_ready`], it keeps the
    /// slots and waits, for as long as an operation may take.
    ///
    /// # Errors
    /// [`NotStarted`]: too busy, or the clocks could not be learnt in time.
    pub async fn admit(&self, operations: usize) -> Result<OwnedSemaphorePermit, NotStarted> {
        let room = self.take_slots(operations)?;
        self.until_ready(self.deadline()).await?;
        Ok(room)
    }

    /// The first half of [`Self::admit`].
    pub(crate) fn take_slots(&self, operations: usize) -> Result<OwnedSemaphorePermit, NotStarted> {
        self.slots.take(operations)
    }

    /// Whether [`Self::until_ready`] would certainly not wait.
    pub(crate) fn is_serving(&self) -> bool {
        self.serving.load(Ordering::Relaxed) && self.clocks.is_confirmed()
    }

    /// Waits until [`Self::is_ready`], for as long as a command could still start.
    pub(crate) async fn until_ready(&self, deadline: Deadline) -> Result<(), NotStarted> {
        self.clocks.until_verdict().await;
        let (mut updates, max_wait) = (self.transport.updates(), deadline.max_wait());
        // `updates` fires when a node votes for the first time.
        let is_ready = timeout(max_wait, updates.wait_for(|()| self.is_ready())).await.is_ok();
        if is_ready {
            return Ok(());
        }
        let coordinator = self.latest();
        let transport = &coordinator.transport;
        let missing = coordinator.describe_nodes(|node| {
            coordinator.ring.is_voter(node)
                && (!transport.is_clock_known(node) || transport.clock_fault(node).is_some())
        });
        Err(NotStarted::Learning(match transport.clock_error() {
            Some(error) => format!("{missing}; {error}"),
            None => missing,
        }))
    }

    /// Checks whether [`Self::admit`] would find enough free slots, without reserving them.
    ///
    /// # Errors
    /// [`NotStarted::Busy`].
    pub fn room_for(&self, operations: usize) -> Result<(), NotStarted> {
        self.slots.check(operations)
    }
}
