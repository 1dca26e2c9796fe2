//! An empty reply does not always mean that the key is absent.
//!
//! Suppose a fallback node (*spare*) hands a record off to both primary replicas (*homes*) and drops it. A home that was read *before* the
//! handoff and the spare read *after* it both report nothing, and together they are a quorum. Only the spare's *floor* reveals this: an
//! upper bound on the ballots that it has dropped. A read then continues with a prepare, and a prepare is repeated.

use super::evidence::Evidence;
use super::operation::{Operation, Phase};
use crate::mutants::Mutant;
use crate::paxos::ballot::Ballot;

impl Operation {
    /// Rule: an empty reply proves nothing if the node may have dropped a newer state. It may be the only node that this quorum shares with
    /// the one that chose that state.
    pub(super) fn may_miss_state(&self, evidence: &Evidence) -> bool {
        match self.phase {
            Phase::Read if Mutant::ForgottenWitnessInRead.is_active() => false,
            Phase::Prepare { .. } if Mutant::ForgottenWitnessInPrepare.is_active() => false,
            _ => !evidence.unresolved.is_empty(),
        }
    }

    /// Records the floors that the prepare at `ballot` found. Returns true if the prepare must be repeated, because one of them is new.
    ///
    /// A node that drops a record raises its floor above the record's promise. So if an earlier prepare saw the same floor there, each
    /// dropped state was on the homes before this round began, or was never chosen. The floors of all earlier prepares are kept, because
    /// each may get the replies of another quorum.
    pub(super) fn record_new_floors(&mut self, evidence: &Evidence, ballot: Ballot) -> bool {
        let is_new = |(rank, floor): (&usize, &Ballot)| self.unresolved.get(rank) != Some(floor);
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
