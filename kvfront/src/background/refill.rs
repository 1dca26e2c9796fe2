//! Refill: rebuilds a node that has lost its disk. Every key of the other nodes is committed again without it, and copied to it.
//!
//! 1. Wait until our clock has passed the node's new *floor*, which replaces its lost promises, so that our commits lie above it.
//!    This comes first, because a floor in the future would stop the other nodes from accepting new keys.
//! 2. All other nodes raise their floors to it: no proposal that relied on the lost disk's replies can be chosen any more.
//! 3. Every key of every other node goes through [`Refill`]. A key that is being changed meanwhile is tried again; a pass counts only when
//!    none is left. Others that are being filled themselves are left out, as long as not more have lost their disks than may be missing.
//!    If damaged records leave a key without a quorum, the node abstains for it.
//! 4. The others record the node's new incarnation, then it votes.
//!
//! "The others" are the nodes of the settled ring, which hold all that is chosen. While the ring is copying, the node is also given the keys
//! of its future lists. While it is joint, no node is filled.
//!
//! A call that fails is retried in place. After any other failure there is a new pass, in which the node keeps its floor and what it was
//! given. Several kvfronts may fill one node at the same time.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use register::command::Answer;
use register::damage::Abstain;
use register::membership::{NodeRequest, NodeStatus, Peer};
use register::message::List;
use register::reconfiguration::Stage;
use register::repair::refill::Refill;
use register::timing::RepairPace;
use register::{Ballot, Key, Standing};
use schemars::JsonSchema;
use serde::Serialize;
use service::Heartbeat;
use tokio::sync::watch;
use tokio::time::sleep;

use super::maintenance::{self, Refilled, UNKNOWN_BYTES};
use super::report::Report;
use super::throttle::Throttle;
use super::worker::{Worker, WorkerState, sleep_or_update};
use crate::coordinator::{Coordinator, follow_successor};
use crate::model::command::KeyCommand;
use crate::ring::Backend;
use crate::transport::{NodeError, check_voting};

/// The interval between checks for a node to fill, unless a change of a node's state triggers one sooner.
const POLL_EVERY: Duration = Duration::from_secs(1);
/// Pause after a pass or a call that failed.
const RETRY_AFTER: Duration = Duration::from_millis(500);
/// The most retries of a call within a pass.
const CALL_RETRIES: usize = 5;
/// Records per page.
const PAGE_RECORDS: u32 = 512;
/// The most failed keys that are retried at the end of a pass. More of them indicate another problem.
const FAILED_KEYS_MAX: usize = 1_024;
/// The most retries of those keys.
const FAILED_KEY_RETRIES: usize = 4;

/// A key, and the bytes of its value.
type SizedKey = (Key, usize);

/// The failure of one pass.
#[derive(Debug, thiserror::Error)]
enum RefillError {
    /// A failure of the node that is being filled.
    #[error(transparent)]
    Target(#[from] NodeError),
    #[error("{peer}: {cause}")]
    Peer { peer: Backend, cause: NodeError },
    #[error("{peer} rejected the request: {request:?}")]
    Rejected { peer: Backend, request: NodeRequest },
    #[error("too many nodes have lost their disks: {}", .nodes.join(", "))]
    TooManyLost { nodes: Vec<String> },
    #[error("its refill was restarted in the meantime")]
    Restarted,
    #[error("it cannot abstain for keys whose other copies are damaged: {0}")]
    CannotAbstain(NodeError),
    #[error("{count} keys could not be filled")]
    TooManyFailedKeys { count: usize },
    #[error("{count} keys could not be filled, among them {first:?}")]
    RetriesExhausted { count: usize, first: Key },
}

impl RefillError {
    fn of_peer(peer: &Backend, cause: NodeError) -> Self {
        let peer = peer.clone();
        Self::Peer { peer, cause }
    }
}

/// The progress of refilling a node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(inline)]
pub(crate) struct RefillProgress {
    /// Complete or interrupted passes before this one.
    passes: u64,
    /// Keys copied in this pass. A key counts once for each node that holds it.
    keys: u64,
    /// Keys that could not be copied so far.
    failed: u64,
}

/// See the [module](self).
pub(super) struct RefillWorker {
    coordinator: Arc<Coordinator>,
    /// The progress of this kvfront's refills, by node.
    progress: Report<Vec<Option<RefillProgress>>>,
    throttle: Arc<Throttle>,
    updates: watch::Receiver<()>,
    beat: Heartbeat,
}

impl RefillWorker {
    pub(super) fn new(
        coordinator: Arc<Coordinator>,
        progress: Report<Vec<Option<RefillProgress>>>,
        throttle: Arc<Throttle>,
        beat: Heartbeat,
    ) -> Self {
        Self {
            progress,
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
        // A node that cannot be filled yet is not a failure of this kvfront. The health line still says what the refill waits for.
        self.beat.ok();
        WorkerState::Idle(match failed {
            Some(failed) => {
                self.beat.failed(failed);
                RETRY_AFTER
            }
            None => POLL_EVERY,
        })
    }

    async fn idle(&mut self, pause: Duration) {
        sleep_or_update(pause, &mut self.updates).await;
    }
}

impl RefillWorker {
    /// Runs one pass for each node that needs filling. Returns the last error, if any.
    async fn fill_all(&self) -> Option<String> {
        if self.coordinator.ring.stage() == Stage::Joint {
            return None;
        }
        let mut failed = None;
        for node in 0..self.coordinator.transport.len() {
            let standing = self.coordinator.transport.status(node).0.standing;
            if !matches!(standing, Some(Standing::Filling { .. })) {
                self.progress.update(|nodes| nodes[node] = None);
                continue;
            }
            let backend = &self.coordinator.ring.backends()[node];
            let before = self.progress.snapshot()[node].unwrap_or_default();
            if before.passes == 0 {
                tracing::info!(node = %backend, "filling a node from the others");
            }
            match self.fill(node).await {
                Ok(true) => {
                    let keys = self.progress.snapshot()[node].unwrap_or_default().keys;
                    tracing::info!(node = %backend, keys, passes = before.passes, "the node is filled and votes again");
                    self.progress.update(|nodes| nodes[node] = None);
                }
                Ok(false) => {}
                Err(error) => {
                    tracing::debug!(node = %backend, error = error.to_string(), "the node is not filled yet");
                    self.progress
                        .update(|nodes| nodes[node].get_or_insert_default().passes += 1);
                    failed = Some(format!("filling {backend}: {error}"));
                }
            }
        }
        failed
    }

    /// One pass for one node; false when it does not need it any more.
    async fn fill(&self, node: usize) -> Result<bool, RefillError> {
        let coordinator = &self.coordinator;
        let reply = coordinator.transport.call_node(node, NodeRequest::Status).await;
        let status = reply.map_err(NodeError::from)?.status;
        let Standing::Filling { above } = status.standing else {
            return Ok(false);
        };
        coordinator.transport.check_refillable(node).await?;
        while coordinator.clocks.now_unix_ms() <= above.time.unix_ms() {
            let left_ms = above.time.unix_ms().saturating_sub(coordinator.clocks.now_unix_ms());
            self.beat.ok();
            sleep(Duration::from_millis(left_ms.clamp(1, 1_000))).await;
        }
        let is_other = |other: &usize| *other != node && coordinator.ring.is_in_settled(*other);
        let others: Vec<usize> = (0..coordinator.transport.len()).filter(is_other).collect();
        send_to_all(coordinator, &others, &NodeRequest::Raise { floor: above }).await?;
        self.progress.update(|nodes| {
            let progress = nodes[node].get_or_insert_default();
            (progress.keys, progress.failed) = (0, 0);
        });
        let pass = Pass {
            worker: self,
            node,
            incarnation: status.incarnation,
            above,
        };
        let mut failed_keys = Vec::new();
        let mut lost = Vec::new();
        if coordinator.ring.is_in_settled(node) {
            lost.push(coordinator.ring.backends()[node].to_string());
        }
        // Of the ring's own keys only this one decides anything. The others may not have a quorum without the node.
        let successor = coordinator.ring.document().successor_key();
        let prefixes = [
            Key::DATA.to_string(),
            Key::LOCK.to_string(),
            successor.as_text().to_owned(),
        ];
        for other in &others {
            for prefix in &prefixes {
                if !pass.walk(*other, prefix, &mut failed_keys).await? {
                    lost.push(coordinator.ring.backends()[*other].to_string());
                    break;
                }
            }
        }
        if coordinator.transport.has_lost_too_many(lost.len()) {
            return Err(RefillError::TooManyLost { nodes: lost });
        }
        pass.retry_failed(failed_keys).await?;
        vote(coordinator, node, &status, above, &others).await?;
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
    let peer = Peer {
        name: Arc::clone(&coordinator.ring.backends()[node].name),
        generation: status.generation,
        incarnation: status.incarnation,
        commit: status.commit,
    };
    let remember = NodeRequest::Remember { peers: vec![peer] };
    let record = || async {
        // Its former files may have returned during the pass, and this record would turn them into an old copy.
        let reply = coordinator.transport.call_node(node, NodeRequest::Status).await;
        if reply.map_err(NodeError::from)?.status.incarnation != status.incarnation {
            return Ok(Err(RefillError::Restarted));
        }
        send_to_all(coordinator, others, &remember).await.map(Ok)
    };
    retrying(record).await??;
    let vote = NodeRequest::Vote {
        incarnation: status.incarnation,
        above,
    };
    match coordinator.transport.call_node(node, vote).await {
        Ok(response) if response.done => Ok(()),
        Ok(_) => Err(RefillError::Restarted),
        Err(error) => Err(RefillError::Target(error.into())),
    }
}

/// Decides a proposal for the next document that some node has accepted. If it is chosen, the lost disk may have voted under that document
/// already, so the node must not vote under this one.
async fn has_no_successor(coordinator: &Coordinator, key: &Key) -> bool {
    if !maintenance::settle(coordinator, key, 0).await {
        return false;
    }
    if maintenance::into_result(coordinator.run_pinned(KeyCommand::get(key.clone())).await) == Ok(Answer::Absent) {
        return true;
    }
    follow_successor(coordinator).await;
    false
}

/// Retries a call, because a new pass would read every key again.
async fn retrying<T, E, F: Future<Output = Result<T, E>>>(call: impl Fn() -> F) -> Result<T, E> {
    for _ in 0..CALL_RETRIES {
        if let Ok(response) = call().await {
            return Ok(response);
        }
        sleep(RETRY_AFTER).await;
    }
    call().await
}

/// Sends a request to each of these nodes. Fails unless all apply it.
async fn send_to_all(coordinator: &Coordinator, nodes: &[usize], request: &NodeRequest) -> Result<(), RefillError> {
    let sent = nodes.iter().map(|&node| async move {
        let backend = &coordinator.ring.backends()[node];
        match coordinator.transport.call_node(node, request.clone()).await {
            Ok(response) if response.done => Ok(()),
            Ok(_) => Err(RefillError::Rejected {
                peer: backend.clone(),
                request: request.clone(),
            }),
            Err(error) => Err(RefillError::of_peer(backend, error.into())),
        }
    });
    join_all(sent).await.into_iter().collect()
}

/// One pass over all keys.
struct Pass<'a> {
    worker: &'a RefillWorker,
    /// The node that is being filled.
    node: usize,
    incarnation: u64,
    /// Its new floor.
    above: Ballot,
}

impl Pass<'_> {
    /// Visits every key with this prefix that `other` holds, and adds failed keys to `failed_keys`. Returns false if `other` is being filled
    /// itself and so has lost its data. The remaining nodes hold everything that was chosen, as long as no more nodes have lost their disks
    /// than may be missing.
    async fn walk(&self, other: usize, prefix: &str, failed_keys: &mut Vec<SizedKey>) -> Result<bool, RefillError> {
        let coordinator = &self.worker.coordinator;
        let backend = &coordinator.ring.backends()[other];
        let (mut after, mut pace) = (None, RepairPace::default());
        loop {
            self.worker.beat.ok();
            let list = List::Keys {
                prefix: prefix.to_owned(),
                after,
                reverse: false,
            };
            let page = retrying(|| coordinator.transport.key_page(other, list.clone(), PAGE_RECORDS)).await;
            let page = page.map_err(|e| RefillError::of_peer(backend, e.into()))?;
            if matches!(page.readable.standing, Standing::Filling { .. }) {
                return Ok(false);
            }
            check_voting(page.readable.standing).map_err(|e| RefillError::of_peer(backend, e.into()))?;
            after = page.continues_after().map(|key| key.as_text().to_owned());
            let held = page
                .readable
                .records
                .into_iter()
                .filter(|record| !record.held.accepted.is_zero());
            let held = held.map(|record| (record.key, maintenance::size_of(&record.held)));
            let keys = held
                .chain(page.damaged.into_iter().map(|key| (key, UNKNOWN_BYTES)))
                .collect();
            self.fill_keys(&mut pace, keys, failed_keys).await?;
            if failed_keys.len() > FAILED_KEYS_MAX {
                return Err(RefillError::TooManyFailedKeys {
                    count: failed_keys.len(),
                });
            }
            if after.is_none() {
                return Ok(true);
            }
        }
    }

    async fn fill_keys(
        &self,
        pace: &mut RepairPace,
        keys: Vec<SizedKey>,
        failed_keys: &mut Vec<SizedKey>,
    ) -> Result<(), RefillError> {
        let jobs = keys
            .iter()
            .map(|(key, bytes)| (*bytes, self.fill_key(key, *bytes)))
            .collect();
        let results = maintenance::paced(pace, jobs).await;
        let mut unrestorable = Vec::new();
        for (result, (key, bytes)) in results.into_iter().zip(keys) {
            match result {
                Refilled::Done => {}
                Refilled::NotYet => failed_keys.push((key, bytes)),
                Refilled::Unrestorable => unrestorable.push(key),
            }
        }
        let failed = u64::try_from(failed_keys.len()).unwrap_or(u64::MAX);
        self.update(|progress| progress.failed = failed);
        if unrestorable.is_empty() {
            return Ok(());
        }
        let abstain = Abstain {
            incarnation: self.incarnation,
            keys: unrestorable,
        };
        let sent = self.worker.coordinator.transport.abstain(self.node, abstain).await;
        sent.map_err(RefillError::CannotAbstain)
    }

    async fn fill_key(&self, key: &Key, bytes: usize) -> Refilled {
        let coordinator = &self.worker.coordinator;
        if key.is_ring() && !has_no_successor(coordinator, key).await {
            return Refilled::NotYet;
        }
        let preference = coordinator.ring.preference(key);
        let Some(rank) = preference.rank_of(self.node) else {
            return Refilled::Done;
        };
        self.worker.throttle.acquire(&self.worker.beat).await;
        let refill = Refill::in_lists(self.above, preference.lists.clone(), rank);
        let filled = maintenance::refill(coordinator, key, preference, refill, bytes).await;
        if filled == Refilled::Done {
            coordinator.metrics.key_filled();
            self.update(|progress| progress.keys += 1);
        }
        filled
    }

    fn update(&self, change: impl FnOnce(&mut RefillProgress)) {
        let change = |nodes: &mut Vec<Option<RefillProgress>>| change(nodes[self.node].get_or_insert_default());
        self.worker.progress.update(change);
    }

    /// Retries the failed keys until all have succeeded.
    async fn retry_failed(&self, mut failed_keys: Vec<SizedKey>) -> Result<(), RefillError> {
        for _ in 0..FAILED_KEY_RETRIES {
            if failed_keys.is_empty() {
                return Ok(());
            }
            self.worker.beat.ok();
            let keys = std::mem::take(&mut failed_keys);
            self.fill_keys(&mut RepairPace::default(), keys, &mut failed_keys)
                .await?;
        }
        match failed_keys.first() {
            None => Ok(()),
            Some((key, _)) => Err(RefillError::RetriesExhausted {
                count: failed_keys.len(),
                first: key.clone(),
            }),
        }
    }
}
