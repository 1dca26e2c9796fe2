//! Readiness: a request may start once it has operation slots and the nodes' clocks are known.

use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::sync::OwnedSemaphorePermit;
use tokio::time::timeout;

use super::{Coordinator, NotStarted};

/// A request that waits for readiness fails this long before its deadline, so that its client still learns that nothing was started.
const START_MARGIN: Duration = Duration::from_millis(250);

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
        let room = self.slots.take(operations)?;
        self.clocks.until_verdict().await;
        if !self.is_ready() {
            // Boxed: it happens at the start only, and every operation's future would be larger for it.
            Box::pin(self.wait_until_ready()).await?;
        }
        Ok(room)
    }

    /// [`Self::admit`], unless that might have to wait.
    pub(crate) fn admit_now(&self, operations: usize) -> Option<Result<OwnedSemaphorePermit, NotStarted>> {
        (self.serving.load(Ordering::Relaxed) && self.clocks.is_confirmed()).then(|| self.slots.take(operations))
    }

    /// Waits until [`Self::is_ready`], until shortly before an operation's deadline.
    async fn wait_until_ready(&self) -> Result<(), NotStarted> {
        let mut updates = self.transport.updates();
        let max_wait = Duration::from_millis(self.limits.deadline_ms).saturating_sub(START_MARGIN);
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
