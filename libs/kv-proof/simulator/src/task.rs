//! The background tasks of coordinators. Each concerns one key.

use register::collect::Collect;
use register::errand::{Action, Ended, Errand};
use register::handover::HandOver;
use register::proposer::Event;
use register::refill::Refill;
use register::ring::CopyKey;
use register::{Ballot, Reply, Request};

/// A background task.
#[derive(Debug)]
pub(crate) enum Task {
    HandOver(HandOver),
    Collect(Collect),
    /// Brings a key to its homes in the next ring.
    Copy(CopyKey),
    /// Sends a chosen state to one node of the next list.
    Give {
        rank: usize,
        copy: Request,
    },
    /// Refills one key of a node.
    Refill {
        machine: Refill,
        filling: u32,
    },
    /// Drops a promise without an accepted value.
    DropPromise {
        ballot: Ballot,
        rank: usize,
    },
}

impl Task {
    /// Whether its ranks are those of both lists while the ring changes. The other tasks know only the settled ring.
    pub(crate) fn knows_two_lists(&self) -> bool {
        matches!(self, Self::Copy(_) | Self::Give { .. } | Self::Refill { .. })
    }
}

impl Errand for Task {
    fn handle(&mut self, event: Event) -> Vec<Action> {
        match self {
            Self::HandOver(machine) => machine.handle(event),
            Self::Collect(machine) => machine.handle(event),
            Self::Copy(machine) => machine.handle(event),
            Self::Refill { machine, .. } => machine.handle(event),
            Self::Give { rank, copy } => vec![match event {
                Event::Start => Action::Send {
                    round: 1,
                    rank: *rank,
                    request: copy.clone(),
                },
                _ => Action::End(Ended::Done(true)),
            }],
            Self::DropPromise { ballot, rank } => vec![match event {
                Event::Start => Action::Send {
                    round: 1,
                    rank: *rank,
                    request: Request::Collect { ballot: *ballot },
                },
                Event::Reply { reply, .. } => Action::End(Ended::Done(reply == Reply::Forgotten)),
                Event::Failed { .. } | Event::Wake { .. } => Action::End(Ended::Done(false)),
            }],
        }
    }
}
