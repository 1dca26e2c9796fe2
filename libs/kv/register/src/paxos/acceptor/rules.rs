//! The acceptor's safety rules. A node's *floor* is an upper bound on the ballots of the records that it has dropped.

use crate::command::lww;
use crate::mutants::Mutant;
use crate::paxos::ballot::Ballot;
use crate::state::Record;

/// Rule: a prepare must be strictly above every ballot seen. A ballot that is promised twice lets two changes through.
pub(super) fn may_promise(ballot: Ballot, highest: Ballot) -> bool {
    ballot > highest || ballot == highest && Mutant::EqualBallotPromised.is_active()
}

/// Rule: an accept below the promise is rejected. The proposer that got the promise builds on the state that it was shown, and would
/// overwrite this change without having seen it.
pub(super) fn keeps_promise(ballot: Ballot, promised: Ballot) -> bool {
    ballot >= promised || Mutant::PromiseIgnored.is_active()
}

/// Rule: a blind write must not lower the key's fencing token, or a former lock holder could write again.
pub(super) fn keeps_fence(proposed: u64, stored: u64) -> bool {
    proposed >= stored || Mutant::BlindOverFence.is_active()
}

/// Rule: a rejection for a fence promises a higher ballot. The fence may be that of an unfinished write, and go with it when a repair
/// replaces the record. A late duplicate would then store a write that was reported as failed, or was made again.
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

/// Rule: a duplicate accept grants a reservation only by promising it, because the proposer will skip its next prepare. Returns whether it
/// is granted, and the promise to store.
pub(super) fn reserve_again(reserve: Ballot, promised: Ballot) -> (bool, Ballot) {
    if Mutant::ReservationByRepetition.is_active() {
        return (true, promised);
    }
    (reserve >= promised, promised.max(reserve))
}

/// Rule: a repair replaces only an older state. A hint may arrive long after newer writes.
pub(super) fn repair_is_newer(ballot: Ballot, accepted: Ballot) -> bool {
    lww::wins(ballot, accepted) || Mutant::HintOverNewer.is_active()
}

/// Rule: a repair at or below the floor is ignored. It could bring back a value whose tombstone was collected.
pub(super) fn repair_is_above_floor(ballot: Ballot, floor: Ballot) -> bool {
    ballot > floor || Mutant::InstallBelowFloor.is_active()
}

/// Rule: a record that is only a promise still reports the floor. Otherwise a prepare would hide that a state was dropped.
pub(super) fn reports_floor(record: &Record) -> bool {
    record.accepted.is_zero() && !Mutant::FloorClearedByPromise.is_active()
}

/// Rule: dropping a hint raises the floor. Otherwise the node would break its promises, and testify that the key never existed.
pub(super) fn floor_after_handoff(record: &Record, floor: Ballot) -> Ballot {
    if Mutant::ForgetWithoutFloor.is_active() {
        return floor;
    }
    floor.max(record.highest_ballot())
}

/// Rule: retiring a tombstone raises an empty record's floor. A promise is not enough, because repairs bypass promises.
pub(super) fn floor_after_retire(record: &Record, tombstone: Ballot) -> Ballot {
    if Mutant::CollectedOnPromise.is_active() {
        return record.floor;
    }
    record.floor.max(tombstone)
}

/// Rule: dropping a tombstone raises the floor. Otherwise a delayed write could bring the deleted value back.
pub(super) fn floor_after_collection(record: &Record, floor: Ballot) -> Ballot {
    if Mutant::CollectedWithoutFloor.is_active() {
        return floor;
    }
    floor.max(record.highest_ballot())
}
