//! The acceptor's safety rules. A node's *floor* is an upper bound on the ballots of the records that it has dropped.

use crate::command::lww;
use crate::mutants::Mutant;
use crate::paxos::ballot::Ballot;
use crate::state::Record;

/// Rule: a node promises a ballot only if it is strictly above every ballot that the node has promised or accepted for the key. Otherwise a
/// ballot could be promised twice, and let two changes through.
pub(super) fn may_promise(ballot: Ballot, highest: Ballot) -> bool {
    ballot > highest || ballot == highest && Mutant::EqualBallotPromised.is_active()
}

/// Rule: a node rejects an accept whose ballot is below its promise. Otherwise the coordinator that got the promise, and builds on the
/// state that it was shown, would overwrite that change without having seen it.
pub(super) fn keeps_promise(ballot: Ballot, promised: Ballot) -> bool {
    ballot >= promised || Mutant::PromiseIgnored.is_active()
}

/// Rule: a node rejects a blind write that would lower the key's fence. Otherwise a former lock holder could write again.
pub(super) fn keeps_fence(proposed: u64, stored: u64) -> bool {
    proposed >= stored || Mutant::BlindOverFence.is_active()
}

/// Rule: before a node rejects a write for a fence, it durably promises a higher ballot. Otherwise, if the fence belongs to an unfinished
/// write that a repair later replaces, the node would accept a late copy of a write that was reported as failed, or was made again.
pub(super) fn promise_after_fence(rejected: Ballot, promised: Ballot) -> Ballot {
    if Mutant::FenceRejectionForgotten.is_active() {
        return promised;
    }
    // Below the proposer's next ballot, so that its retry is not rejected.
    let (time, incarnation) = match rejected.incarnation {
        u64::MAX => (rejected.time.next(), 0),
        _ => (rejected.time, u64::MAX),
    };
    Ballot { time, incarnation }
}

/// Rule: a node that gets an accept a second time grants its reserved ballot only by promising that ballot. Otherwise the coordinator would
/// skip its next prepare on the strength of a promise that the node has not made.
///
/// Returns whether the reservation is granted, and the promise to store.
pub(super) fn reserve_again(reserve: Ballot, promised: Ballot) -> (bool, Ballot) {
    if Mutant::ReservationByRepetition.is_active() {
        return (true, promised);
    }
    (reserve >= promised, promised.max(reserve))
}

/// Rule: a repair replaces only an older state. Otherwise a hint that arrives late would undo newer writes.
pub(super) fn repair_is_newer(ballot: Ballot, accepted: Ballot) -> bool {
    lww::wins(ballot, accepted) || Mutant::HintOverNewer.is_active()
}

/// Rule: a node ignores a repair whose ballot is at or below its floor. Otherwise the repair could bring back a value whose tombstone was
/// collected.
pub(super) fn repair_is_above_floor(ballot: Ballot, floor: Ballot) -> bool {
    ballot > floor || Mutant::InstallBelowFloor.is_active()
}

/// Rule: a node reports its floor also for a key of which it holds only a promise. Otherwise a prepare would hide that the node has dropped
/// a state of that key.
pub(super) fn reports_floor(record: &Record) -> bool {
    record.accepted.is_zero() && !Mutant::FloorClearedByPromise.is_active()
}

/// Rule: a spare that drops a hint raises its floor to the record's highest ballot. Otherwise it would forget its promises, and report that
/// the key never existed.
pub(super) fn floor_after_handoff(record: &Record, floor: Ballot) -> Ballot {
    if Mutant::ForgetWithoutFloor.is_active() {
        return floor;
    }
    floor.max(record.highest_ballot())
}

/// Rule: in the first phase of a tombstone's collection, a node without a state of the key raises that key's floor to the tombstone's
/// ballot. Otherwise a late repair could store the deleted value there, because a mere promise does not stop repairs.
pub(super) fn floor_after_retire(record: &Record, tombstone: Ballot) -> Ballot {
    if Mutant::CollectedOnPromise.is_active() {
        return record.floor;
    }
    record.floor.max(tombstone)
}

/// Rule: a node that drops a tombstone raises its floor to the record's highest ballot. Otherwise a delayed write could bring the deleted
/// value back.
pub(super) fn floor_after_collection(record: &Record, floor: Ballot) -> Ballot {
    if Mutant::CollectedWithoutFloor.is_active() {
        return floor;
    }
    floor.max(record.highest_ballot())
}
