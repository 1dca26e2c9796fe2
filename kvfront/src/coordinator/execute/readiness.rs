//! Readiness: a request may start once it has operation slots and the nodes' clocks are known.

use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, timeout};

use super::{Coordinator, NotStarted};
use crate::model::deadline::Deadline;

/// How long a starting kvfront that knows most nodes waits for the others, which may be starting too.
const WAIT_FOR_ALL: Duration = Duration::from_secs(2);

impl Coordinator {
    /// True once the clocks of a quorum of every preference list are known. A new ballot is then above all acknowledged ones.
    ///
    /// Nodes that stay down must not stop the keys of the others, so most nodes are enough after a moment. A ballot that is too low for
    /// the rest is rejected by their quorums, as one of another kvfront would be.
    #[must_use]
    pub(crate) fn is_ready(&self) -> bool {
        if self.serving.load(Ordering::Relaxed) {
            return true;
        }
        let transport = self.transport.latest();
        let (ring, is_known) = (transport.ring(), |node| transport.is_clock_known(node));
        let voters = || (0..transport.len()).filter(|&node| ring.is_voter(node));
        let are_most_known = 2 * voters().filter(|&node| is_known(node)).count() > voters().count();
        let has_waited = || self.most_known_at.get_or_init(Instant::now).elapsed() >= WAIT_FOR_ALL;
        let enough = self.clocks.is_confirmed() && (ring.has_quorums(is_known) || are_most_known && has_waited());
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
        if is_ready || self.is_ready() {
            return Ok(());
        }
        let coordinator = self.latest();
        let transport = &coordinator.transport;
        let missing = coordinator.describe_nodes(|node| {
            coordinator.ring.is_voter(node)
                && (!transport.is_clock_known(node) || transport.state(node).clock_fault.is_some())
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
    pub(crate) fn room_for(&self, operations: usize) -> Result<(), NotStarted> {
        self.slots.check(operations)
    }
}
