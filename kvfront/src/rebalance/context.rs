//! The state and helpers shared by all phases of a ring change.

use std::sync::Arc;
use std::time::Duration;

use register::message::RingReply;
use register::reconfiguration::Document;
use service::Heartbeat;
use tokio::time::{Instant, sleep};

use super::batches::{Batches, KeyCounts};
use super::listing::{Listing, Row};
use super::merkle_diff::Leaf;
use super::nodes::AvailableNodes;
use crate::background::ring_progress::SharedProgress;
use crate::background::throttle::Throttle;
use crate::coordinator::{Coordinator, CoordinatorHandle};

/// The pause before a retry.
pub(super) const RETRY_AFTER: Duration = Duration::from_millis(250);

/// See the [module](self).
pub(super) struct Context {
    pub(super) coordinator: Arc<Coordinator>,
    pub(super) coordinators: Arc<CoordinatorHandle>,
    pub(super) shared_progress: SharedProgress,
    pub(super) throttle: Arc<Throttle>,
    pub(super) beat: Heartbeat,
    /// When this kvfront adopted the ring document.
    pub(super) since: Instant,
}

impl Context {
    pub(super) fn document(&self) -> &Document {
        self.coordinator.ring.document()
    }

    /// A node's last ring report, if it was made under this document.
    pub(super) fn reply_of(&self, node: usize) -> Option<Arc<RingReply>> {
        let reply = self.coordinator.transport.ring_report(node)?.reply;
        (reply.status.epoch == Some(self.document().epoch)).then_some(reply)
    }

    /// Describes those of these nodes that are still deleting lost partitions, if any.
    pub(super) fn sweeping(&self, nodes: impl Iterator<Item = usize>) -> Option<String> {
        let describe = |node: usize| {
            let name = &self.coordinator.ring.backends()[node].name;
            match self.reply_of(node).map(|reply| reply.stale_partitions) {
                Some(0) => None,
                Some(_) => Some(format!("{name} is dropping the keys that the last change took from it")),
                None => Some(format!("{name} has not reported under this ring document yet")),
            }
        };
        let sweeping: Vec<String> = nodes.filter_map(describe).collect();
        (!sweeping.is_empty()).then(|| sweeping.join("; "))
    }

    /// Reports why the change is blocked, and pauses.
    pub(super) async fn wait(&self, why: String) {
        self.shared_progress.wait_for(Some(why));
        sleep(RETRY_AFTER).await;
    }

    /// Proposes the next ring document. Any chosen successor cancels all work under this one, so if this returns, the caller retries.
    pub(super) async fn propose(&self, successor: Option<Document>) {
        let Some(successor) = successor else { return };
        match self.coordinators.propose(&successor).await {
            Ok(_) => sleep(RETRY_AFTER).await,
            Err(error) => self.wait(format!("the next ring document could not be written: {error}")).await,
        }
    }

    /// Processes the keys of these Merkle leaves, resuming an interrupted pass. `plan` turns each page of keys into jobs, and `work` runs a
    /// batch of them. `None` if a listing fails or a node's availability changes.
    pub(super) async fn pass<T, F: Future<Output = KeyCounts>>(
        &self,
        (leaves, present): (&[Leaf], &AvailableNodes),
        batches: &Batches,
        plan: impl Fn(Vec<Row>) -> Vec<T>,
        work: impl Fn(Vec<T>) -> F,
    ) -> Option<KeyCounts> {
        let coordinator = &*self.coordinator;
        let mut listing = Listing::new(coordinator, leaves, present, self.shared_progress.snapshot().after.as_deref());
        let mut total = KeyCounts::default();
        loop {
            let started = Instant::now();
            let rows = tokio::select! {
                rows = listing.next() => rows,
                () = present.changed(coordinator) => return None,
            };
            let rows = match rows {
                Ok(rows) => rows,
                Err(error) => {
                    let name = &coordinator.ring.backends()[error.node].name;
                    self.wait(format!("cannot list the keys of {name}: {}", error.reason)).await;
                    return None;
                }
            };
            let Some(last) = rows.last().map(|(key, _)| key.as_text().to_owned()) else {
                self.shared_progress.update(|progress| progress.after = None);
                return Some(total);
            };
            let (listed, jobs) = (rows.len(), plan(rows));
            if jobs.len() < listed / 2 {
                // The throttle does not hold back a pass that mostly compares. Leave the nodes idle half of the time.
                sleep(started.elapsed()).await;
            }
            total.add(batches.run(jobs, &work, || AvailableNodes::now(coordinator) != *present).await?);
            self.shared_progress.update(|progress| progress.after = Some(last));
        }
    }
}
