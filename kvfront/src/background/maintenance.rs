//! Runs the maintenance protocols of `register` on one key: hand-over, collection, refill, copy.

use std::sync::Arc;
use std::time::Duration;

use register::command::Answer;
use register::paxos::proposer::{Event, Outcome};
use register::repair::maintenance::{Action, Ended, Maintenance};
use register::{Key, Reply, Request};
use tokio::time::{Instant, timeout, timeout_at};

use crate::coordinator::Front;
use crate::ring::Preference;
use crate::transport::{Mailbox, Ticket};

/// Steps of one protocol run before it is given up: far more than any needs.
const STEPS_MAX: usize = 64;
/// A protocol run that takes longer is given up, and so is a single request.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Runs a protocol to its end.
pub(crate) async fn run(front: &Front, key: &Key, preference: &Preference, protocol: impl Maintenance) -> Ended {
    timeout(TIMEOUT, steps(front, key, preference, protocol))
        .await
        .unwrap_or(Ended::Done(false))
}

async fn steps(front: &Front, key: &Key, preference: &Preference, mut protocol: impl Maintenance) -> Ended {
    let mailbox = Mailbox::new();
    let mut events = vec![Event::Start];
    for _ in 0..STEPS_MAX {
        for event in events.drain(..) {
            for action in protocol.handle(event) {
                match action {
                    Action::Send { round, rank, request } => {
                        let node = preference.nodes[rank];
                        front.transport.send(node, key.clone(), request, &mailbox, round, rank);
                    }
                    Action::End(ended) => return ended,
                }
            }
        }
        events = mailbox.take().await;
    }
    Ended::Done(false)
}

/// Runs a protocol, again after each time that it wants the key settled first, at most `settles` times; true when it was done.
pub(super) async fn run_settling<M: Maintenance>(
    front: &Front,
    key: &Key,
    preference: &Preference,
    settles: usize,
    new: impl Fn() -> M,
) -> bool {
    for settled in 0..=settles {
        match run(front, key, preference, new()).await {
            Ended::Done(done) => return done,
            Ended::Settle if settled == settles || !settle(front, key).await => return false,
            Ended::Settle => {}
        }
    }
    false
}

/// Settles a key; true when that came to an end.
pub(super) async fn settle(front: &Front, key: &Key) -> bool {
    match front.settle(key).await {
        Outcome::Answered { .. } => true,
        outcome => {
            tracing::debug!(?key, ?outcome, "a key could not be settled yet");
            false
        }
    }
}

/// The answer of an operation, or why there is none.
pub(crate) fn answered(outcome: Outcome) -> Result<Answer, String> {
    match outcome {
        Outcome::Answered { answer, .. } => Ok(answer),
        Outcome::Unavailable { reason, .. } | Outcome::Unknown { reason } => Err(reason),
        Outcome::Corrupt { ballot } => Err(format!("two different states are stored under ballot {ballot}")),
    }
}

/// One request to one node about one key; `None` when there is no reply.
pub(super) async fn ask(front: &Front, node: usize, key: &Key, request: Request) -> Option<Reply> {
    ask_many(front, vec![(node, key.clone(), request)]).await.pop()?.ok()
}

/// Sends requests, each to its node; those for one node travel together. Returns in the same order the reply, or why there is none.
pub(crate) async fn ask_many(front: &Front, requests: Vec<(usize, Key, Request)>) -> Vec<Result<Reply, String>> {
    let (mailbox, mut outbox, now) = (Mailbox::new(), front.transport.outbox(), Instant::now());
    let (mut left, mut replies) = (requests.len(), Vec::new());
    replies.resize_with(left, || None);
    for (place, (node, key, request)) in requests.into_iter().enumerate() {
        outbox.add(node, key, request, Ticket::new(Arc::clone(&mailbox), 0, 0, place), now);
    }
    front.transport.send_all(&mut outbox);
    while left > 0
        && let Ok(events) = timeout_at(now + TIMEOUT, mailbox.take()).await
    {
        for event in events {
            match event {
                Event::Reply { rank, reply, .. } => replies[rank] = Some(Ok(reply)),
                Event::Failed { rank, reason, .. } => replies[rank] = Some(Err(reason)),
                Event::Start | Event::Wake { .. } => continue,
            }
            left -= 1;
        }
    }
    let late = || Err(format!("no answer within {} s", TIMEOUT.as_secs()));
    replies.into_iter().map(|reply| reply.unwrap_or_else(late)).collect()
}

/// Says what a node did instead of what it was asked.
pub(crate) fn describe(front: &Front, node: usize, reply: Result<Reply, String>) -> String {
    let name = &front.ring.backends()[node].name;
    match reply {
        Ok(Reply::Failed { reason }) | Err(reason) => format!("{name}: {reason}"),
        Ok(Reply::Corrupt { ballot }) => format!("{name} holds another state under ballot {ballot}"),
        Ok(_) => format!("{name} has sent a reply that does not fit the request"),
    }
}
