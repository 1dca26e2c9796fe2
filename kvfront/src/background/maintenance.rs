//! Drives `register`'s repair protocols on one key: hinted handoff, tombstone collection, refill and copy.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use register::command::Answer;
use register::message::Held;
use register::paxos::proposer::{Event, Outcome};
use register::repair::maintenance::{Action, Ended, Maintenance};
use register::repair::refill::Refill;
use register::repair::refill::room::claim_room;
use register::timing::RepairPace;
use register::{Ballot, Key, Reply, Request, State};
use tokio::time::{Instant, timeout, timeout_at};

use crate::clocks::millis;
use crate::coordinator::Coordinator;
use crate::ring::Preference;
use crate::transport::{Mailbox, NodeError, Sender, Ticket};

/// The most steps of one protocol run: far more than any needs.
const STEPS_MAX: usize = 64;
/// A refill settles a key this often before it leaves it for later.
const SETTLES_PER_KEY: usize = 4;
/// The timeout of a protocol run, and of a single request. It allows for large values; a silent node fails far sooner.
const TIMEOUT: Duration = Duration::from_secs(30);
/// The size that is assumed for a value that no page has listed.
pub(super) const UNKNOWN_BYTES: usize = 16 << 10;

/// The failure of background work on one key.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum MaintenanceError {
    #[error("{reason}")]
    NoQuorum { reason: String },
    #[error("{reason}")]
    UnknownOutcome { reason: String },
    #[error("two different states are stored under ballot {ballot}")]
    Corrupt { ballot: Ballot },
    #[error("{node}: {cause}")]
    Node { node: Arc<str>, cause: NodeError },
    #[error("{node} holds another state under ballot {ballot}")]
    ConflictingState { node: Arc<str>, ballot: Ballot },
    #[error("{node} has sent a reply that does not match the request")]
    UnexpectedReply { node: Arc<str> },
    #[error("a response is missing from at least one of {}", .nodes.join(", "))]
    MissingReplies { nodes: Vec<Arc<str>> },
    #[error("the home nodes did not accept a record from {spare}")]
    HandoffFailed { spare: Arc<str> },
}

impl MaintenanceError {
    /// The error for a node's failure, or for a reply that the caller did not expect.
    pub(crate) fn of_reply(coordinator: &Coordinator, node: usize, reply: Result<Reply, NodeError>) -> Self {
        let node = Arc::clone(&coordinator.ring.backends()[node].name);
        match reply {
            Err(cause) => Self::Node { node, cause },
            Ok(Reply::Failed { reason }) => Self::Node { node, cause: NodeError::Failed { reason } },
            Ok(Reply::Corrupt { ballot }) => Self::ConflictingState { node, ballot },
            Ok(_) => Self::UnexpectedReply { node },
        }
    }
}

/// The size of a listed record.
pub(super) fn size_of(held: &Held) -> usize {
    held.state.as_ref().map_or(0, State::size_bytes)
}

/// Runs jobs on keys, each with the size of its value, in groups that leave room on the link for clients.
pub(super) async fn paced<F: Future>(pace: &mut RepairPace, jobs: Vec<(usize, F)>) -> Vec<F::Output> {
    let (mut results, mut jobs) = (Vec::with_capacity(jobs.len()), jobs.into_iter());
    while jobs.len() > 0 {
        let (keys, bytes) = pace.next_group(jobs.as_slice().iter().map(|(bytes, _)| *bytes));
        let (began, group) = (Instant::now(), join_all(jobs.by_ref().take(keys).map(|(_, job)| job)));
        results.extend(group.await);
        pace.record(bytes, millis(began.elapsed()));
    }
    results
}

/// Runs a protocol to its end.
pub(crate) async fn run(
    coordinator: &Coordinator,
    key: &Key,
    preference: &Preference,
    protocol: impl Maintenance,
) -> Ended {
    timeout(TIMEOUT, steps(coordinator, key, preference, protocol)).await.unwrap_or(Ended::Done(false))
}

async fn steps(coordinator: &Coordinator, key: &Key, preference: &Preference, mut protocol: impl Maintenance) -> Ended {
    let mailbox = Mailbox::new();
    let mut events = vec![Event::Start];
    for _ in 0..STEPS_MAX {
        for event in events.drain(..) {
            for action in protocol.handle(event) {
                match action {
                    Action::Send { round, rank, request } => {
                        let node = preference.nodes[rank];
                        coordinator.transport.send(node, key.clone(), request, &mailbox, round, rank);
                    }
                    Action::End(ended) => return ended,
                }
            }
        }
        events = mailbox.take().await;
    }
    Ended::Done(false)
}

/// The outcome of one key's refill.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RefillOutcome {
    Done,
    /// A later attempt may succeed.
    NotYet,
    /// See [`Refill::is_blocked_by_damage`].
    Unrestorable,
}

/// Runs a refill. Whenever it needs the key settled first, settles it and retries.
pub(super) async fn refill(
    coordinator: &Coordinator,
    key: &Key,
    preference: &Preference,
    job: Refill,
    value_bytes: usize,
) -> RefillOutcome {
    for settled in 0..=SETTLES_PER_KEY {
        let mut job = job.clone();
        match run(coordinator, key, preference, &mut job).await {
            Ended::Done(true) => return RefillOutcome::Done,
            Ended::Done(false) if job.is_blocked_by_damage() => return RefillOutcome::Unrestorable,
            Ended::Settle if settled < SETTLES_PER_KEY => {
                let is_full = |node: &&usize| coordinator.transport.view(**node).is_full();
                let claim = |node: &usize| (*node, key.clone(), claim_room(coordinator.clocks.tick()));
                request_many(coordinator, preference.voters().iter().filter(is_full).map(claim).collect()).await;
                if !settle(coordinator, key, value_bytes).await {
                    break;
                }
            }
            _ => break,
        }
    }
    RefillOutcome::NotYet
}

/// [Settles](Coordinator::settle) a key: commits its current state again. Returns true on success.
pub(super) async fn settle(coordinator: &Coordinator, key: &Key, value_bytes: usize) -> bool {
    match coordinator.settle_sized(key, value_bytes).await {
        Outcome::Answered { .. } => true,
        outcome => {
            tracing::debug!(?key, ?outcome, "a key could not be settled yet");
            false
        }
    }
}

/// The result of an operation, or the reason for its failure.
pub(crate) fn into_result(outcome: Outcome) -> Result<Answer, MaintenanceError> {
    match outcome {
        Outcome::Answered { answer, .. } => Ok(answer),
        Outcome::Unavailable { reason, .. } => Err(MaintenanceError::NoQuorum { reason }),
        Outcome::Unknown { reason } => Err(MaintenanceError::UnknownOutcome { reason }),
        Outcome::Corrupt { ballot } => Err(MaintenanceError::Corrupt { ballot }),
    }
}

/// One request to one node about one key; `None` when there is no reply.
pub(super) async fn request(coordinator: &Coordinator, node: usize, key: &Key, request: Request) -> Option<Reply> {
    request_many(coordinator, vec![(node, key.clone(), request)]).await.pop()?.ok()
}

/// Sends requests, each to its node; those for one node travel together. Returns in the same order the reply, or why there is none.
pub(crate) async fn request_many(
    coordinator: &Coordinator,
    requests: Vec<(usize, Key, Request)>,
) -> Vec<Result<Reply, NodeError>> {
    let (mailbox, mut outbox, now) = (Mailbox::new(), coordinator.transport.outbox(), Instant::now());
    let (mut left, mut replies) = (requests.len(), Vec::new());
    replies.resize_with(left, || None);
    for (index, (node, key, request)) in requests.into_iter().enumerate() {
        outbox.add(node, key, request, Ticket::new(Arc::clone(&mailbox), 0, 0, index), Sender::Background, now);
    }
    coordinator.transport.send_all(&mut outbox);
    while left > 0
        && let Ok(events) = timeout_at(now + TIMEOUT, mailbox.take()).await
    {
        for event in events {
            match event {
                Event::Reply { rank, reply, .. } => replies[rank] = Some(Ok(reply)),
                Event::Failed { rank, reason, .. } => replies[rank] = Some(Err(NodeError::Failed { reason })),
                Event::Start | Event::Wake { .. } => continue,
            }
            left -= 1;
        }
    }
    replies.into_iter().map(|reply| reply.unwrap_or(Err(NodeError::Timeout(TIMEOUT)))).collect()
}
