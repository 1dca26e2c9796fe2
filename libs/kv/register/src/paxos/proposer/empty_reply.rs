//! An empty reply does not always mean that the key is absent.
//!
//! Suppose a fallback node (*spare*) hands a record off to both primary replicas (*homes*) and drops it. A home that was read *before* the
//! handoff and the spare read *after* it both report nothing, and together they are a quorum. Only the spare's *floor* reveals this: an
//! upper bound on the ballots that it has dropped. So the round is repeated.
//!
//! A node's next record lies above the floor that it has reported, and dropping that record raises the floor. A node that is empty twice
//! under one floor has therefore held nothing in between. Once that is known of a quorum, the key was absent when the last round began.

use super::evidence::Evidence;
use super::operation::{Operation, Phase};
use crate::mutants::{Mutant, ScriptedMutant};
use crate::paxos::ballot::Ballot;

impl Operation {
    /// Rule: an empty reply whose floor is above every reported ballot counts only if an earlier round of the same operation saw that floor
    /// on that node. Otherwise a handoff could hide the key, or with `RF=3` a refill and a handoff could: the node that has dropped the
    /// newest state may be the only one that this quorum shares with the quorum that chose it.
    pub(super) fn may_miss_state(&self, evidence: &Evidence) -> bool {
        match self.phase {
            Phase::Read if Mutant::ForgottenWitnessInRead.is_active() => false,
            Phase::Prepare { .. } if Mutant::ForgottenWitnessInPrepare.is_active() => false,
            _ => !evidence.unresolved.is_empty(),
        }
    }

    /// Records the floors that a round has found, and the `ballot` that it has used. Returns true if the round must be repeated, because
    /// one of them is new.
    ///
    /// The floors of all earlier rounds are kept, because each may get the replies of another quorum. One from before the operation does not
    /// count: the node may have had a hint below it.
    pub(super) fn record_new_floors(&mut self, evidence: &Evidence, ballot: Ballot) -> bool {
        let is_new = |(rank, floor): (&usize, &Ballot)| !is_same_floor(self.unresolved.get(rank), *floor);
        let must_repeat = self.may_miss_state(evidence) && evidence.unresolved.iter().any(is_new);
        if must_repeat {
            self.unresolved.extend(&evidence.unresolved);
            self.seen = self.seen.max(ballot);
        }
        must_repeat
    }

    /// Whether a response may rely on the newest reported state without committing it again.
    pub(super) fn is_conclusive(&self, evidence: &Evidence) -> bool {
        !self.may_miss_state(evidence) && self.is_chosen(evidence) && !evidence.lacks_fence()
    }
}

/// Rule: a node's second empty reply confirms its first only if both have the same floor. Otherwise the node may have got the key and
/// dropped it in between.
fn is_same_floor(earlier: Option<&Ballot>, floor: Ballot) -> bool {
    earlier.is_some_and(|earlier| *earlier == floor || ScriptedMutant::AnyFloorConfirms.is_active())
}
