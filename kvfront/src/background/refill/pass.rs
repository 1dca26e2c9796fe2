//! One pass of a refill, and its general way to fill a key: [`Refill`], which commits the key again.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use register::command::Answer;
use register::damage::Abstain;
use register::membership::{NodeRequest, NodeStatus, Peer};
use register::message::List;
use register::repair::refill::Refill;
use register::repair::refill::messages::Step;
use register::timing::RepairPace;
use register::{Ballot, Key, Standing};
use schemars::JsonSchema;
use serde::Serialize;
use serde::de::DeserializeOwned;
use service::Heartbeat;
use tokio::time::sleep;

use super::error::RefillError;
use crate::background::maintenance::{self, RefillOutcome, UNKNOWN_BYTES};
use crate::background::report::Report;
use crate::background::throttle::Throttle;
use crate::coordinator::{Coordinator, follow_successor};
use crate::model::command::KeyCommand;
use crate::ring::Backend;
use crate::transport::check_voting;

/// Pause after a pass or a call that failed.
pub(super) const RETRY_AFTER: Duration = Duration::from_millis(500);
/// The most retries of a call within a pass.
const CALL_RETRIES: usize = 5;
/// Records per page.
const PAGE_RECORDS: u32 = 512;
/// The most failed keys that are retried at the end of a pass. More of them indicate another problem.
const FAILED_KEYS_MAX: usize = 1_024;
/// The most retries of those keys.
const FAILED_KEY_RETRIES: usize = 8;

/// A key, and the bytes of its value.
pub(super) type SizedKey = (Key, usize);

/// The progress of refilling a node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(inline)]
pub(crate) struct RefillProgress {
    /// Complete or interrupted passes before this one.
    pub(super) passes: u64,
    /// Keys that are done. Where all keys are committed again, a key counts once for each node that holds it.
    pub(super) keys: u64,
    /// Keys that could not be copied so far.
    pub(super) failed: u64,
}

/// One pass over all keys.
pub(super) struct Pass<'a> {
    pub(super) coordinator: &'a Coordinator,
    pub(super) progress: &'a Report<Vec<Option<RefillProgress>>>,
    pub(super) throttle: &'a Throttle,
    pub(super) beat: &'a Heartbeat,
    /// The node that is being filled.
    pub(super) node: usize,
    pub(super) incarnation: u64,
    /// Its new floor.
    pub(super) floor: Ballot,
    /// The nodes that it is filled from.
    pub(super) others: &'a [usize],
}

impl Pass<'_> {
    /// The node and the others.
    pub(super) fn participants(&self) -> impl Iterator<Item = usize> {
        (0..self.coordinator.transport.len()).filter(|node| *node == self.node || self.others.contains(node))
    }

    pub(super) async fn raise_floors(&self) -> Result<(), RefillError> {
        send_to_all(self.coordinator, self.others, &NodeRequest::Raise { floor: self.floor }).await
    }

    /// Sends a step to one of the other nodes.
    pub(super) async fn send_step<T: DeserializeOwned>(&self, other: usize, step: Step) -> Result<T, RefillError> {
        self.beat.ok();
        let response = self.coordinator.transport.refill_step(other, step).await;
        response.map_err(|error| RefillError::of_peer(&self.coordinator.ring.backends()[other], error))
    }

    /// Visits every key with this prefix that `other` holds, and adds failed keys to `failed_keys`. Returns false if `other` is being filled
    /// itself and so has lost its data. The remaining nodes hold everything that was chosen, as long as the ring tolerates the loss of
    /// all these disks.
    pub(super) async fn fill_from(
        &self,
        other: usize,
        prefix: &str,
        failed_keys: &mut Vec<SizedKey>,
    ) -> Result<bool, RefillError> {
        let coordinator = self.coordinator;
        let backend = &coordinator.ring.backends()[other];
        let (mut after, mut pace) = (None, RepairPace::default());
        loop {
            self.beat.ok();
            let list = List::Keys { prefix: prefix.to_owned(), after, reverse: false };
            let page = with_retries(|| coordinator.transport.key_page(other, list.clone(), PAGE_RECORDS)).await;
            let page = page.map_err(|e| RefillError::of_peer(backend, e.into()))?;
            if matches!(page.readable.standing, Standing::Filling { .. }) {
                return Ok(false);
            }
            // A node that is not admitted may have old files, so its list may lack chosen keys. The pass fails and is repeated later.
            check_voting(page.readable.standing).map_err(|e| RefillError::of_peer(backend, e.into()))?;
            after = page.continues_after().map(|key| key.as_text().to_owned());
            // A record with only a promise has no state to restore. The node's floor replaces whatever the lost disk promised for that key.
            let held = page.readable.records.into_iter().filter(|record| !record.held.accepted.is_zero());
            let held = held.map(|record| (record.key, maintenance::size_of(&record.held)));
            // Rule: a refill also visits the keys that another node's pages name as damaged. Otherwise the refilled node would go without a
            // key whose only remaining record is the damaged one.
            let keys = held.chain(page.damaged.into_iter().map(|key| (key, UNKNOWN_BYTES))).collect();
            self.fill_keys(&mut pace, keys, failed_keys).await?;
            if failed_keys.len() > FAILED_KEYS_MAX {
                return Err(RefillError::TooManyFailedKeys { count: failed_keys.len() });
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
        let jobs = keys.iter().map(|(key, bytes)| (*bytes, self.fill_key(key, *bytes))).collect();
        let results = maintenance::paced(pace, jobs).await;
        if results.contains(&RefillOutcome::NotYet) {
            self.check_room().await?;
        }
        let mut unrestorable = Vec::new();
        for (result, (key, bytes)) in results.into_iter().zip(keys) {
            match result {
                RefillOutcome::Done => {}
                RefillOutcome::NotYet => failed_keys.push((key, bytes)),
                RefillOutcome::Unrestorable => unrestorable.push(key),
            }
        }
        let failed = u64::try_from(failed_keys.len()).unwrap_or(u64::MAX);
        self.update_progress(|progress| progress.failed = failed);
        if unrestorable.is_empty() {
            return Ok(());
        }
        // Rule: a refill ends without the keys that damaged records have left without a quorum, and the refilled node abstains for them: it
        // fails every request for such a key. Otherwise the node would report these keys as absent.
        let abstain = Abstain { incarnation: self.incarnation, keys: unrestorable };
        let sent = self.coordinator.transport.abstain(self.node, abstain).await;
        sent.map_err(RefillError::CannotAbstain)
    }

    /// Fails if the node is full. Call it when the node has not taken a key: each retry would only write on the other nodes.
    pub(super) async fn check_room(&self) -> Result<(), RefillError> {
        let transport = &self.coordinator.transport;
        transport.refresh_disk(self.node).await;
        transport.why_refill_lacks_room(self.node).map(RefillError::NoRoom).map_or(Ok(()), Err)
    }

    async fn fill_key(&self, key: &Key, bytes: usize) -> RefillOutcome {
        let coordinator = self.coordinator;
        // If a newer ring document was chosen, this pass is filling the node for the wrong lists, and must not end with a vote.
        if key.is_ring() && !has_no_successor(coordinator, key).await {
            return RefillOutcome::NotYet;
        }
        let preference = coordinator.ring.preference(key);
        // The listings have all keys of the other nodes. The lost disk had no vote on a key whose lists lack the node.
        let Some(rank) = preference.rank_of(self.node) else {
            return RefillOutcome::Done;
        };
        self.throttle.acquire(self.beat).await;
        let refill = Refill::new(self.floor, preference.lists.clone(), rank);
        let filled = maintenance::refill(coordinator, key, preference, refill, bytes).await;
        if filled == RefillOutcome::Done {
            self.count_filled(1);
        }
        filled
    }

    pub(super) fn count_filled(&self, keys: u64) {
        self.coordinator.metrics.keys_filled(keys);
        self.update_progress(|progress| progress.keys += keys);
    }

    pub(super) fn update_progress(&self, change: impl FnOnce(&mut RefillProgress)) {
        let change = |nodes: &mut Vec<Option<RefillProgress>>| change(nodes[self.node].get_or_insert_default());
        self.progress.update(change);
    }

    /// Fills these keys, and retries those that fail.
    pub(super) async fn fill_each(&self, mut failed_keys: Vec<SizedKey>) -> Result<(), RefillError> {
        for attempt in 0..FAILED_KEY_RETRIES {
            if failed_keys.is_empty() {
                return Ok(());
            }
            self.beat.ok();
            // A key that a client was just changing needs no pause.
            if attempt > 1 {
                sleep(RETRY_AFTER).await;
            }
            let keys = std::mem::take(&mut failed_keys);
            self.fill_keys(&mut RepairPace::default(), keys, &mut failed_keys).await?;
        }
        match failed_keys.first() {
            None => Ok(()),
            Some((key, _)) => Err(RefillError::RetriesExhausted { count: failed_keys.len(), first: key.clone() }),
        }
    }
}

/// Decides a proposal for the next document that some node has accepted. If it is chosen, the lost disk may have voted under that document
/// already, so the node must not vote under this one.
async fn has_no_successor(coordinator: &Coordinator, key: &Key) -> bool {
    // A get alone could overlook a proposal that only one node has accepted, and that could still be chosen after the vote. Committing the
    // key again either completes that proposal or supersedes it.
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
pub(super) async fn with_retries<T, E, F: Future<Output = Result<T, E>>>(call: impl Fn() -> F) -> Result<T, E> {
    for _ in 0..CALL_RETRIES {
        if let Ok(response) = call().await {
            return Ok(response);
        }
        sleep(RETRY_AFTER).await;
    }
    call().await
}

/// The other nodes' record of a node with this status.
pub(super) fn peer_of(backend: &Backend, status: &NodeStatus) -> Peer {
    Peer {
        name: Arc::clone(&backend.name),
        generation: status.generation,
        incarnation: status.incarnation,
        commit: status.commit,
    }
}

/// Sends a request to each of these nodes. Fails unless all apply it.
pub(super) async fn send_to_all(
    coordinator: &Coordinator,
    nodes: &[usize],
    request: &NodeRequest,
) -> Result<(), RefillError> {
    let sent = nodes.iter().map(|&node| async move {
        let backend = &coordinator.ring.backends()[node];
        match coordinator.transport.call_node(node, request.clone()).await {
            Ok(response) if response.done => Ok(()),
            Ok(_) => Err(RefillError::Rejected { peer: backend.clone(), request: request.clone() }),
            Err(error) => Err(RefillError::of_peer(backend, error.into())),
        }
    });
    join_all(sent).await.into_iter().collect()
}
