//! The background tasks of coordinators. Each concerns one key.

use register::paxos::proposer::Event;
use register::reconfiguration::CopyKey;
use register::repair::hinted_handoff::Handoff;
use register::repair::maintenance::{Action, Ended, Maintenance};
use register::repair::refill::Refill;
use register::repair::tombstone_gc::CollectTombstone;
use register::{Ballot, Reply, Request};

use crate::copies::survey::Survey;

/// A background task.
#[derive(Debug)]
pub(crate) enum Task {
    HandOver(Handoff),
    Collect(CollectTombstone),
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
        key: usize,
    },
    /// Reads a key for a refill that copies.
    Survey(Survey),
    /// Restores a damaged record.
    Restore(Refill),
    /// Drops a promise without an accepted value.
    DropPromise {
        ballot: Ballot,
        rank: usize,
    },
}

impl Task {
    /// Whether its ranks are those of both lists while the ring changes. The other tasks know only the settled ring.
    pub(crate) fn knows_two_lists(&self) -> bool {
        matches!(self, Self::Copy(_) | Self::Give { .. } | Self::Refill { .. } | Self::Restore(_))
    }
}

impl Maintenance for Task {
    fn handle(&mut self, event: Event) -> Vec<Action> {
        match self {
            Self::HandOver(machine) => machine.handle(event),
            Self::Collect(machine) => machine.handle(event),
            Self::Survey(machine) => machine.handle(event),
            Self::Copy(machine) => machine.handle(event),
            Self::Refill { machine, .. } | Self::Restore(machine) => machine.handle(event),
            Self::Give { rank, copy } => vec![match event {
                Event::Start => Action::Send { round: 1, rank: *rank, request: copy.clone() },
                _ => Action::End(Ended::Done(true)),
            }],
            Self::DropPromise { ballot, rank } => vec![match event {
                Event::Start => Action::Send { round: 1, rank: *rank, request: Request::Collect { ballot: *ballot } },
                Event::Reply { reply, .. } => Action::End(Ended::Done(reply == Reply::Forgotten)),
                Event::Failed { .. } | Event::Wake { .. } => Action::End(Ended::Done(false)),
            }],
        }
    }
}
