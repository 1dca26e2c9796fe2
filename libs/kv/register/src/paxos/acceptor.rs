//! The Paxos acceptor, which runs on each storage node: one pure decision per request.
//!
//! [`decide`] takes the node's record of the key, and returns a reply and a change. The caller makes the change durable *before* it
//! replies, and ensures that each request sees all earlier changes. Unlike in the paper, records can be dropped. The node's *floor* is an
//! upper bound on the ballots of all dropped records, and acts as the promise for every key without a record.
//!
//! Invariants, under any order, duplication and loss of requests. Each decision is checked against them:
//! - A record's `promised` and `accepted` never decrease, nor does the node's floor.
//! - A new ballot must be above the promise (or equal to it, for an accept), the accepted ballot and the floor. Only a state known to be
//!   chosen bypasses a promise, and only while the [ring](crate::reconfiguration) changes does it bypass the floor.
//! - An accept that was rejected stays rejected.
//! - A ballot identifies one state: a second, different one is [`Reply::Corrupt`].

mod invariants;
mod rules;
#[cfg(test)]
mod tests;

use crate::command::lww;
use crate::failure::Failure;
use crate::invariant::Violation;
use crate::membership::Standing;
use crate::mutants::setup;
use crate::paxos::ballot::Ballot;
use crate::paxos::message::{Held, Reply, Request, Retired};
use crate::state::{Record, State};

/// The acceptor's decision on one request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Decision {
    /// The reply, to be sent once the change is durable.
    pub reply: Reply,
    /// The change to store.
    pub change: Change,
}

/// A change to the node's record of one key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// No change; the reply may be sent at once.
    Nothing,
    /// Store this record.
    Put(Record),
    /// Drop the record, if any, and raise the node's floor to `floor` in the same transaction.
    Remove {
        /// The node's new floor: not below its old one.
        floor: Ballot,
    },
}

/// Like [`decide`], for a node that may have no vote, or none on this key.
///
/// A node that is being refilled after losing its disk has forgotten its promises. It votes on a key only once it holds a state that was
/// proposed after the refill began.
#[must_use]
pub fn decide_as(standing: Standing, record: Option<&Record>, floor: Ballot, request: &Request) -> Decision {
    let above = match standing {
        Standing::Voting => return decide(record, floor, request),
        Standing::Blank => return Decision::failed("this node is new, and has not been admitted to the cluster yet"),
        Standing::Returned => {
            return Decision::failed(
                "this node has just started, and its disk has not been checked for a rollback yet",
            );
        }
        Standing::Filling { above } => above,
    };
    match request {
        _ if record.is_some_and(|record| record.accepted > above) => decide(record, floor, request),
        // The others chose this state after the refill began, so it is valid. The node's older record is discarded, promise included.
        Request::Install { ballot, .. } | Request::Copy { ballot, .. } if *ballot > above => {
            decide(None, floor.max(above), request)
        }
        // The lost disk would have accepted this too, because its promises were all lower, and would then hold the same record. So the
        // node can take a value that its spare has no space for. A blind write depends on the fence that was lost.
        Request::Accept { ballot, blind: false, .. } if *ballot > floor.max(above) => {
            decide(record, floor.max(above), request)
        }
        _ => Decision::failed(Failure::NotRefilled.reason()),
    }
}

/// Decides one request to a voting node, given its `record` of the key and its `floor`.
#[must_use]
pub fn decide(record: Option<&Record>, floor: Ballot, request: &Request) -> Decision {
    let decision = match request {
        Request::Read => Decision::only(Reply::Holds(held(record, floor))),
        Request::ReadDigest => Decision::only(match record.and_then(Record::digest) {
            Some(digest) => Reply::Digest(digest),
            None => Reply::Holds(held(record, floor)),
        }),
        Request::Prepare { ballot } => prepare(record, floor, *ballot),
        Request::Accept { ballot, state, blind, reserve, hint_for } => {
            let proposal = Proposal { ballot: *ballot, state, blind: *blind, reserve: *reserve };
            let mut decision = accept(record, floor, &proposal);
            if let Change::Put(record) = &mut decision.change
                && record.accepted == *ballot
            {
                record.hint_for.clone_from(hint_for);
            }
            decision
        }
        Request::Install { ballot, state } => install(record, floor, *ballot, state),
        Request::Copy { ballot, state } => copy(record, floor, *ballot, state),
        Request::Forget { ballot } => forget(record, floor, *ballot),
        Request::Retire { ballot } => retire(record, floor, *ballot),
        Request::Collect { ballot } => collect(record, floor, *ballot),
    };
    match invariants::check(record, floor, request, &decision) {
        Ok(()) => decision,
        Err(violation) => violation.into(),
    }
}

/// The node's response to a read of a key.
#[must_use]
pub fn held(record: Option<&Record>, floor: Ballot) -> Held {
    let Some(record) = record else {
        return Held { accepted: Ballot::ZERO, state: None, promised: Ballot::ZERO, floor };
    };
    let floor = if rules::reports_floor(record) { record.floor } else { Ballot::ZERO };
    Held { accepted: record.accepted, state: record.state.clone(), promised: record.promised, floor }
}

/// The payload of an accept request.
struct Proposal<'a> {
    ballot: Ballot,
    state: &'a State,
    blind: bool,
    reserve: Option<Ballot>,
}

/// Phase 1: promises to reject lower ballots, and returns the accepted state.
fn prepare(record: Option<&Record>, floor: Ballot, ballot: Ballot) -> Decision {
    let highest = record.map_or(floor, |record| record.promised.max(record.accepted));
    if !rules::may_promise(ballot, highest) {
        return Decision::rejected(highest);
    }
    let mut promised = record.cloned().unwrap_or_else(|| Record::empty(floor));
    promised.promised = ballot;
    Decision { reply: Reply::Promised(held(Some(&promised), floor)), change: Change::Put(promised) }
}

/// Phase 2: stores the proposal, unless a higher ballot was promised or accepted.
fn accept(record: Option<&Record>, floor: Ballot, proposal: &Proposal<'_>) -> Decision {
    let ballot = proposal.ballot;
    let Some(record) = record else {
        if ballot <= floor {
            return Decision::rejected(floor);
        }
        return store(Record::empty(floor), proposal);
    };
    if record.accepted == ballot && !ballot.is_zero() {
        return accept_duplicate(record, proposal);
    }
    if !rules::keeps_promise(ballot, record.promised) || !lww::wins(ballot, record.accepted) {
        return Decision::rejected(record.promised.max(record.accepted));
    }
    let fence = record.state.as_ref().map_or(0, |state| state.fence);
    if proposal.blind && !rules::keeps_fence(proposal.state.fence, fence) {
        return Decision {
            reply: Reply::Fenced { fence },
            change: Change::Put(Record {
                promised: rules::promise_after_fence(ballot, record.promised),
                ..record.clone()
            }),
        };
    }
    store(record.clone(), proposal)
}

fn store(mut record: Record, proposal: &Proposal<'_>) -> Decision {
    record.accepted = proposal.ballot;
    record.state = Some(proposal.state.clone());
    // A reservation is the next change's prepare, sent along with this accept.
    let reserve = proposal.reserve.filter(|_| setup::grants_reservations());
    record.promised = record.promised.max(proposal.ballot).max(reserve.unwrap_or_default());
    Decision { reply: Reply::Accepted { reserved: reserve.is_some() }, change: Change::Put(record) }
}

/// Handles a repeated accept, which is idempotent. It may still grant the reservation, unless a higher ballot was promised meanwhile.
fn accept_duplicate(record: &Record, proposal: &Proposal<'_>) -> Decision {
    if record.state.as_ref() != Some(proposal.state) {
        return Decision::only(Reply::Corrupt { ballot: proposal.ballot });
    }
    let Some(reserve) = proposal.reserve else {
        return Decision::only(Reply::Accepted { reserved: false });
    };
    let (reserved, promised) = rules::reserve_again(reserve, record.promised);
    let mut decision = Decision::only(Reply::Accepted { reserved });
    if promised != record.promised {
        decision.change = Change::Put(Record { promised, ..record.clone() });
    }
    decision
}

/// Repair: stores a state that is already chosen, so no promise applies to it.
fn install(record: Option<&Record>, floor: Ballot, ballot: Ballot, state: &State) -> Decision {
    let (accepted, own_floor) = record.map_or((Ballot::ZERO, floor), |record| (record.accepted, record.floor));
    if accepted == ballot && record.and_then(|record| record.state.as_ref()).is_some_and(|held| held != state) {
        return Decision::only(Reply::Corrupt { ballot });
    }
    if !rules::repair_is_newer(ballot, accepted) || !rules::repair_is_above_floor(ballot, own_floor) {
        return Decision::only(Reply::Installed);
    }
    let mut installed = record.cloned().unwrap_or_else(|| Record::empty(floor));
    installed.accepted = ballot;
    installed.state = Some(state.clone());
    Decision { reply: Reply::Installed, change: Change::Put(installed) }
}

/// Like [`install`] during a ring change, where the floor does not apply either.
fn copy(record: Option<&Record>, floor: Ballot, ballot: Ballot, state: &State) -> Decision {
    let record = record.cloned().unwrap_or_else(|| Record::empty(floor));
    if !lww::wins(ballot, record.accepted) {
        let differs = ballot == record.accepted && record.state.as_ref() != Some(state);
        return Decision::only(if differs { Reply::Corrupt { ballot } } else { Reply::Installed });
    }
    Decision {
        reply: Reply::Installed,
        change: Change::Put(Record {
            accepted: ballot,
            state: Some(state.clone()),
            // The floor may stand for a dropped promise, and later accepts are compared only with the record's own ballots.
            promised: record.promised.max(record.floor),
            floor: record.floor,
            hint_for: None,
        }),
    }
}

/// Drops a hinted record after its handoff.
fn forget(record: Option<&Record>, floor: Ballot, ballot: Ballot) -> Decision {
    let Some(record) = record.filter(|record| !record.accepted.is_zero() && record.accepted <= ballot) else {
        return Decision::only(Reply::Forgotten);
    };
    remove(rules::floor_after_handoff(record, floor))
}

/// Step 1 of tombstone collection: reports how the record compares with the tombstone at `ballot`. A node without an accepted state rejects
/// everything up to `ballot` from now on.
fn retire(record: Option<&Record>, floor: Ballot, ballot: Ballot) -> Decision {
    let Some(record) = record else {
        let change = if floor < ballot { Change::Remove { floor: ballot } } else { Change::Nothing };
        return Decision { reply: Reply::Retired(Retired::Refuses), change };
    };
    let comparison = match record.accepted {
        accepted if accepted.is_zero() => Retired::Refuses,
        accepted if accepted == ballot => Retired::Holds,
        accepted if accepted < ballot => Retired::Older,
        _ => Retired::Newer,
    };
    let mut decision = Decision::only(Reply::Retired(comparison));
    let (promised, floor) = (record.promised.max(ballot), rules::floor_after_retire(record, ballot));
    if comparison == Retired::Refuses && (promised, floor) != (record.promised, record.floor) {
        decision.change = Change::Put(Record { promised, floor, ..record.clone() });
    }
    decision
}

/// Step 2 of tombstone collection: drops the tombstone, or a record that is only a promise.
fn collect(record: Option<&Record>, floor: Ballot, ballot: Ballot) -> Decision {
    let dropped = record.filter(|record| match &record.state {
        Some(state) => record.accepted == ballot && state.is_tombstone(),
        // Dropping a promise while raising the floor over it rejects more than keeping it would.
        None => record.promised <= ballot,
    });
    match dropped {
        Some(record) => remove(rules::floor_after_collection(record, floor)),
        None => Decision::only(Reply::Forgotten),
    }
}

fn remove(floor: Ballot) -> Decision {
    Decision { reply: Reply::Forgotten, change: Change::Remove { floor } }
}

impl Decision {
    fn rejected(higher: Ballot) -> Self {
        Self::only(Reply::Refused { higher })
    }

    pub(crate) fn failed(reason: &str) -> Self {
        Self::only(Reply::Failed { reason: reason.to_owned() })
    }

    pub(crate) fn only(reply: Reply) -> Self {
        Self { reply, change: Change::Nothing }
    }
}

impl From<Violation> for Decision {
    fn from(violation: Violation) -> Self {
        Self::failed(&violation.to_string())
    }
}
