//! Maintenance: background jobs that a coordinator runs on one key. Each job is a small state machine: [`Handoff`], [`CollectTombstone`],
//! [`Refill`].
//!
//! Such a machine works in rounds: it sends a request to some nodes of the key's list, and continues once each of them has responded or
//! failed. It may be interrupted anywhere: the next coordinator that visits the key starts over.
//!
//! [`Handoff`]: crate::repair::hinted_handoff::Handoff
//! [`CollectTombstone`]: crate::repair::tombstone_gc::CollectTombstone
//! [`Refill`]: crate::repair::refill::Refill

use crate::failure::Failure;
use crate::paxos::message::{Reply, Request};
use crate::paxos::proposer::Event;

/// An output of a job, which the caller carries out.
#[derive(Debug, Clone, PartialEq)]
pub enum Action {
    /// Send this to the node of this rank, once, and report its response or failure with the same round.
    Send {
        /// Round to report with.
        round: u32,
        /// Rank of the receiver.
        rank: usize,
        /// The request.
        request: Request,
    },
    /// The job has ended.
    End(Ended),
}

/// The result of a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ended {
    /// Run [`Operation::settle`](crate::paxos::proposer::Operation::settle) on the key; then the job may be tried again.
    Settle,
    /// True when the job is done.
    Done(bool),
}

/// The state machine of one job on one key.
pub trait Maintenance {
    /// Handles one event and returns the actions to take. No actions follow [`Action::End`]. A job uses no timers.
    fn handle(&mut self, event: Event) -> Vec<Action>;
}

impl<M: Maintenance> Maintenance for &mut M {
    fn handle(&mut self, event: Event) -> Vec<Action> {
        M::handle(self, event)
    }
}

/// A round: one request to several nodes, and their responses.
#[derive(Debug, Clone)]
pub(crate) struct Exchange {
    /// Per rank, its response in this round.
    pub(crate) replies: Vec<Option<Reply>>,
    /// Per rank, the known cause if that response is a failure.
    pub(crate) failures: Vec<Option<Failure>>,
    round: u32,
    outstanding: usize,
}

impl Exchange {
    /// An exchange with `nodes` nodes, before its first round.
    pub(crate) fn new(nodes: usize) -> Self {
        Self { replies: vec![None; nodes], failures: vec![None; nodes], round: 0, outstanding: 0 }
    }

    /// Begins a round: sends the request to these ranks.
    pub(crate) fn send(&mut self, ranks: impl IntoIterator<Item = usize>, request: &Request) -> Vec<Action> {
        self.round += 1;
        self.replies.fill(None);
        self.failures.fill(None);
        let send = |rank| Action::Send { round: self.round, rank, request: request.clone() };
        let sends: Vec<_> = ranks.into_iter().map(send).collect();
        self.outstanding = sends.len();
        sends
    }

    /// Records an event. Returns true if the job must advance: at its start, and with the last reply of a round.
    pub(crate) fn is_completed_by(&mut self, event: Event) -> bool {
        let (round, rank, reply) = match event {
            Event::Start => return self.round == 0,
            Event::Reply { round, rank, reply } => (round, rank, Some(reply)),
            Event::Failed { round, rank, .. } => (round, rank, None),
            Event::Wake { .. } => return false,
        };
        let is_awaited = round == self.round && self.outstanding > 0;
        let Some(slot) = self.replies.get_mut(rank).filter(|_| is_awaited) else {
            return false;
        };
        self.failures[rank] = reply.as_ref().and_then(Reply::failure);
        *slot = reply;
        self.outstanding -= 1;
        self.outstanding == 0
    }
}

pub(crate) fn end(ended: Ended) -> Vec<Action> {
    vec![Action::End(ended)]
}

/// Runs a job to its end. `serve` delivers a request, and returns `None` if the node does not respond.
#[cfg(test)]
pub(crate) fn run(mut job: impl Maintenance, mut serve: impl FnMut(usize, &Request) -> Option<Reply>) -> Ended {
    let mut events = vec![Event::Start];
    while !events.is_empty() {
        let mut next = Vec::new();
        for event in events {
            for action in job.handle(event) {
                let (round, rank, request) = match action {
                    Action::Send { round, rank, request } => (round, rank, request),
                    Action::End(ended) => return ended,
                };
                next.push(match serve(rank, &request) {
                    Some(reply) => Event::Reply { round, rank, reply },
                    None => Event::Failed { round, rank, delivered: true, reason: String::new() },
                });
            }
        }
        events = next;
    }
    panic!("the repair job stopped without a result")
}
