//! Checks a change against the [acceptor's invariants](super) before it is stored, independently of the rules that decided it.

use super::{Change, Decision};
use crate::invariant::{Violation, ensure};
use crate::paxos::ballot::Ballot;
use crate::paxos::message::{Reply, Request};
use crate::state::Record;

/// `record` and `floor` are the node's before the change. Only the transition is checked, so no stored record can block its key.
pub(super) fn check(
    record: Option<&Record>,
    floor: Ballot,
    request: &Request,
    decision: &Decision,
) -> Result<(), Violation> {
    let empty = Record::empty(floor);
    let old = record.unwrap_or(&empty);
    let new = match &decision.change {
        Change::Nothing => return Ok(()),
        Change::Remove { floor: raised } => {
            let is_covered = *raised >= floor.max(old.highest_ballot());
            return ensure(is_covered, "the floor covers every dropped record");
        }
        Change::Put(new) => new,
    };
    let is_monotonic = new.promised >= old.promised && new.accepted >= old.accepted && new.floor >= old.floor;
    ensure(is_monotonic, "a record's ballots never decrease")?;
    let highest = record.map_or(floor, |old| old.promised.max(old.accepted));
    if let Request::Prepare { ballot } = request {
        let is_new = *ballot > highest && new.promised == *ballot;
        ensure(is_new, "a promise is above all earlier ballots")?;
    }
    if let (Request::Accept { ballot, .. }, Reply::Fenced { .. }) = (request, &decision.reply) {
        ensure(new.promised > *ballot, "a rejected ballot stays rejected")?;
    }
    if new.accepted == old.accepted {
        return ensure(new.state == old.state, "a ballot identifies one state");
    }
    let is_allowed = match request {
        Request::Accept { .. } => new.accepted >= old.promised && (record.is_some() || new.accepted > floor),
        Request::Install { .. } => new.accepted > old.floor,
        _ => matches!(request, Request::Copy { .. }),
    };
    ensure(is_allowed, "a new state respects the promise and the floor")
}
