//! Refill: rebuilds a node that has lost its disk from the other nodes.
//!
//! 1. Wait until our clock has passed the node's new *floor*, which replaces its lost promises, so that our commits lie above it.
//!    This comes first, because a floor in the future would stop the other nodes from accepting new keys.
//! 2. All other nodes raise their floors to it: no proposal that relied on the lost disk's replies can be chosen any more.
//! 3. Keys at rest are [copied](copy), and all others [committed again](pass). So is every key during a ring change, or beside another
//!    node that is being filled. Such nodes are left out, as long as the ring tolerates the loss of all these disks.
//!    If damaged records leave a key without a quorum, the node abstains for it.
//! 4. The others record the node's new incarnation, then it votes.
//!
//! "The others" are the nodes of the settled ring, which hold all that is chosen. Those of the node's own availability zone are left out
//! if they share no list with it, so a zone's nodes do not wait for each other. While the ring is copying, the node is also given the keys
//! of its future lists. While it is joint, no node is filled.
//!
//! Where all keys are committed again, a call that fails is retried in place. After other failures there is a new pass, in which the node
//! keeps its floor and what it was given. A node that is full gets no new pass until it has room or restarts.
//! Several kvfronts may fill one node, but they leave the copying to one while that advances.

mod copy;
mod error;
mod pass;
mod sources;

use std::sync::Arc;
use std::time::Duration;

use kv_api::check_codes::NO_ROOM;
use register::membership::{NodeRequest, NodeStatus};
use register::reconfiguration::Stage;
use register::{Ballot, Key, Standing};
use service::Heartbeat;
use tokio::sync::watch;
use tokio::time::sleep;

use self::copy::OtherDriver;
use self::error::RefillError;
pub(crate) use self::pass::RefillProgress;
use self::pass::{Pass, RETRY_AFTER, peer_of, send_to_all, with_retries};
use super::report::Report;
use super::throttle::Throttle;
use super::worker::{Worker, WorkerState, sleep_or_update};
use crate::coordinator::Coordinator;
use crate::ring::Backend;
use crate::transport::{Lifecycle, NodeError};

/// The interval between checks for a node to fill, unless a change of a node's state triggers one sooner.
const POLL_EVERY: Duration = Duration::from_secs(1);

/// See the [module](self).
pub(crate) struct RefillWorker {
    coordinator: Arc<Coordinator>,
    /// The progress of this kvfront's refills, by node.
    progress: Report<Vec<Option<RefillProgress>>>,
    other_driver: Option<OtherDriver>,
    /// By node, the incarnation whose pass has ended for lack of room.
    found_full: Vec<Option<u64>>,
    throttle: Arc<Throttle>,
    updates: watch::Receiver<()>,
    beat: Heartbeat,
}

impl RefillWorker {
    pub(crate) fn new(
        coordinator: Arc<Coordinator>,
        progress: Report<Vec<Option<RefillProgress>>>,
        throttle: Arc<Throttle>,
        beat: Heartbeat,
    ) -> Self {
        Self {
            progress,
            other_driver: None,
            found_full: vec![None; coordinator.transport.len()],
            throttle,
            updates: coordinator.transport.updates(),
            beat,
            coordinator,
        }
    }
}

impl Worker for RefillWorker {
    const NAME: &'static str = "refill";

    async fn work(&mut self) -> WorkerState {
        self.updates.mark_unchanged();
        let failed = self.fill_all().await;
        let Some((backend, error)) = failed else {
            self.beat.ok();
            return WorkerState::Idle(POLL_EVERY);
        };
        let message = format!("filling {backend}: {error}");
        if matches!(error, RefillError::NoRoom(_)) {
            self.beat.failed_as(NO_ROOM, message);
        } else {
            // Other failures pass by themselves, or fail another check. The health line still says what the refill waits for.
            self.beat.ok();
            self.beat.failed(message);
        }
        WorkerState::Idle(RETRY_AFTER)
    }

    async fn idle(&mut self, pause: Duration) {
        sleep_or_update(pause, &mut self.updates).await;
    }
}

impl RefillWorker {
    /// Runs one pass for each node that needs filling. Returns the last error, if any.
    async fn fill_all(&mut self) -> Option<(Backend, RefillError)> {
        // A pass reads only the settled ring, but in the joint phase the lost disk may have voted in the next ring too. The refill waits
        // until the change has completed or returned to copying.
        if self.coordinator.ring.stage() == Stage::Joint {
            return None;
        }
        let mut failed = None;
        for node in 0..self.coordinator.transport.len() {
            if self.coordinator.transport.view(node).lifecycle != Lifecycle::Filling {
                self.progress.update(|nodes| nodes[node] = None);
                continue;
            }
            let backend = self.coordinator.ring.backends()[node].clone();
            if self.progress.snapshot()[node].is_none() {
                tracing::info!(node = %backend, "filling a node from the others");
            }
            match self.fill(node).await {
                Ok(true) => {
                    let RefillProgress { keys, passes, .. } = self.progress.snapshot()[node].unwrap_or_default();
                    tracing::info!(node = %backend, keys, passes, "the node is filled and votes again");
                    self.progress.update(|nodes| nodes[node] = None);
                }
                Ok(false) => {}
                Err(error @ RefillError::NoRoom(_)) => failed = Some((backend, error)),
                Err(error) => {
                    tracing::debug!(node = %backend, error = error.to_string(), "the node is not filled yet");
                    self.progress.update(|nodes| nodes[node].get_or_insert_default().passes += 1);
                    failed = Some((backend, error));
                }
            }
        }
        failed
    }

    /// One pass for one node; false when it does not need it any more, or another kvfront does the work.
    async fn fill(&mut self, node: usize) -> Result<bool, RefillError> {
        let transport = &self.coordinator.transport;
        let reply = transport.call_node(node, NodeRequest::Status).await;
        let status = reply.map_err(NodeError::from)?.status;
        let Standing::Filling { above } = status.standing else {
            return Ok(false);
        };
        // Another pass would commit keys again on the other nodes, only for this node to reject them.
        if self.found_full[node] == Some(status.incarnation)
            && let Some(why) = transport.why_refill_lacks_room(node)
        {
            return Err(RefillError::NoRoom(why));
        }
        let result = self.run_pass(node, &status, above).await;
        self.found_full[node] = matches!(result, Err(RefillError::NoRoom(_))).then_some(status.incarnation);
        result
    }

    async fn run_pass(&mut self, node: usize, status: &NodeStatus, above: Ballot) -> Result<bool, RefillError> {
        let coordinator = &self.coordinator;
        // The vote at the end drops the node's earlier records. If they were salvaged and the ring keeps one copy of each key, no other
        // node could replace them.
        coordinator.transport.check_refillable(node).await?;
        // The floor was set ahead of every clock. If the other nodes got it before that time has come, they would reject new keys, and this
        // pass's own commits would lie below it.
        while coordinator.clocks.now_unix_ms() <= above.time.unix_ms() {
            let left_ms = above.time.unix_ms().saturating_sub(coordinator.clocks.now_unix_ms());
            self.beat.ok();
            sleep(Duration::from_millis(left_ms.clamp(1, 1_000))).await;
        }
        let others: Vec<usize> = coordinator.ring.refill_sources(node).collect();
        let pass = Pass {
            coordinator,
            progress: &self.progress,
            throttle: &self.throttle,
            beat: &self.beat,
            node,
            incarnation: status.incarnation,
            floor: above,
            others: &others,
        };
        let mut prefixes = Vec::new();
        if !pass.may_copy() {
            // The floors rise before any key is listed. Otherwise a delayed accept could create a key behind the listing, form a quorum
            // with a vote of the lost disk, and be missing on the refilled node.
            pass.raise_floors().await?;
            pass.update_progress(|progress| (progress.keys, progress.failed) = (0, 0));
            prefixes.extend([Key::DATA, Key::LOCK].map(String::from));
        } else if !pass.copy(&mut self.other_driver).await? {
            return Ok(false);
        }
        let mut failed_keys = Vec::new();
        // The pass must be complete without every node that it does not read.
        let is_unread = |other: &usize| coordinator.ring.is_in_settled(*other) && !others.contains(other);
        let mut lost: Vec<usize> = (0..coordinator.transport.len()).filter(is_unread).collect();
        // Of the ring's own keys only this one decides anything. The others may not have a quorum without the node.
        prefixes.push(coordinator.ring.document().successor_key().as_text().to_owned());
        // Every node is listed, because a key that was chosen with the lost disk may be left on only one of them.
        for other in &others {
            for prefix in &prefixes {
                if !pass.fill_from(*other, prefix, &mut failed_keys).await? {
                    lost.push(*other);
                    break;
                }
            }
        }
        // If the nodes that were not read may be a quorum together with this one, a chosen key may be in none of the listings. The node
        // must not vote then, because it would report that key as absent.
        if coordinator.transport.has_lost_too_many(&lost) {
            let nodes = lost.iter().map(|node| coordinator.ring.backends()[*node].to_string());
            return Err(RefillError::TooManyLost { nodes: nodes.collect() });
        }
        pass.fill_each(failed_keys).await?;
        vote(coordinator, node, status, above, &others).await?;
        Ok(true)
    }
}

/// Lets the node vote. The others remember it first, so that they know its incarnation before it votes.
async fn vote(
    coordinator: &Coordinator,
    node: usize,
    status: &NodeStatus,
    above: Ballot,
    others: &[usize],
) -> Result<(), RefillError> {
    let peer = peer_of(&coordinator.ring.backends()[node], status);
    let remember = NodeRequest::Remember { peers: vec![peer] };
    let record = || async {
        // Rule: at the end of a refill, the other nodes record the refilled node's new incarnation only if that node still has it.
        // Otherwise the node's former files, if they have returned during the refill, would become an old copy.
        let reply = coordinator.transport.call_node(node, NodeRequest::Status).await;
        if reply.map_err(NodeError::from)?.status.incarnation != status.incarnation {
            return Ok(Err(RefillError::Restarted));
        }
        send_to_all(coordinator, others, &remember).await.map(Ok)
    };
    with_retries(record).await??;
    // The request names this refill. If the node has lost its disk again meanwhile, it rejects the request instead of voting without its
    // keys.
    let vote = NodeRequest::Vote { incarnation: status.incarnation, above };
    match coordinator.transport.call_node(node, vote).await {
        Ok(response) if response.done => Ok(()),
        Ok(_) => Err(RefillError::Restarted),
        Err(error) => Err(RefillError::Target(error.into())),
    }
}
