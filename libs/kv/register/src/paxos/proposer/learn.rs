//! Learns the outcome of a change that only some nodes accepted.
//!
//! Another proposer may have completed it, so a plain retry could apply it twice. A prepare at a higher ballot finds the newest state. If
//! that descends from the change, the change is *adopted*. If not, it is *aborted*, and the operation starts over.

use super::evidence::Evidence;
use super::operation::{Basis, Context, Next, Operation, Phase, Purpose, UnresolvedChange};
use super::prepare::initial_tombstone;
use super::{Consistency, Outcome};
use crate::mutants::Mutant;
use crate::paxos::ballot::Ballot;
use crate::paxos::message::Request;
use crate::state::{Descent, Lineage};

impl Operation {
    pub(super) fn begin_learn(&mut self, cx: &mut Context<'_>, lost: UnresolvedChange) {
        // The ballot must exceed that of the lost change. The nodes that promise it then reject a delayed accept of that change, so it
        // cannot reach a quorum after we have looked.
        match self.next_ballot_above(cx, self.seen.max(lost.ballot)) {
            Ok(ballot) => {
                let phase = Phase::Learn { lost, ballot };
                self.start_round(cx, phase, Request::Prepare { ballot }, self.spares_at_once);
            }
            // Unlike elsewhere, this is not `Unavailable`, which would tell the client that nothing was changed.
            Err(error) => self.end(cx, Outcome::Unknown { reason: error.to_string() }),
        }
    }

    /// Determines the outcome of the change at `lost.ballot` from the promises for the higher `ballot`.
    pub(super) fn on_learn_reply(&mut self, cx: &mut Context<'_>, lost: &UnresolvedChange, ballot: Ballot) {
        if self.round.rejections() > 0 {
            return self.back_off(cx, Next::Learn(lost.clone()));
        }
        let Some(evidence) = self.evidence(cx, Consistency::Quorum) else {
            if matches!(self.phase, Phase::Learn { .. }) && self.round.waiting() == 0 {
                self.back_off(cx, Next::Learn(lost.clone()));
            }
            return;
        };
        // The change may be in a state that a spare has just handed off and dropped. Judging without that state could abort a change that
        // was chosen, and then make it again.
        if self.record_new_floors(&evidence, ballot) {
            return self.begin_learn(cx, lost.clone());
        }
        if may_have_been_collected(&evidence, lost) {
            return self.unknown(cx, "the key is gone, and a replica may have held the change before");
        }
        let newest = evidence.newest;
        let state = evidence
            .with_fence()
            // Even if the key is absent, an abort must commit something, or a later prepare could still find the change on a node outside
            // this quorum.
            .unwrap_or_else(|| initial_tombstone(ballot, evidence.floor));
        let descent = match state.lineage.descent(lost.ballot) {
            // A state at a lower ballot cannot descend from our change.
            Descent::Unknown if newest < lost.ballot => Descent::NotPart,
            descent => descent,
        };
        let lost = lost.clone();
        match descent {
            // It is in the newest state (maybe with other changes on top): commit that, and it has taken effect.
            Descent::Part => self.start_accept(cx, ballot, state, Purpose::Adopt { lost }, Basis::Promises),
            // Had the change been chosen, every later change made through a prepare would descend from it. The lineage rules out a blind
            // write in between. So it was not chosen. Once the newest state is committed at a higher ballot, it never can be.
            Descent::NotPart => self.start_accept(cx, ballot, state, Purpose::Abort { lost }, Basis::Promises),
            Descent::Unknown if self.is_overwritten(&lost, &state.lineage) => {
                if self.is_chosen(&evidence) {
                    // Chosen already.
                    self.respond(cx, lost.answer, evidence.holders.len());
                } else {
                    self.start_accept(cx, ballot, state, Purpose::Adopt { lost }, Basis::Promises);
                }
            }
            // The lineage is too short, or a blind write has cut it. A retry could apply the change twice, and reporting success could
            // acknowledge a change that was never made.
            Descent::Unknown => {
                self.unknown(cx, "another change was made meanwhile, and it is unknown whether it replaced this one");
            }
        }
    }

    /// Whether a lost blind write may be reported as done because a later blind write of this coordinator has replaced it. That is so once
    /// a state is chosen that descends from the later write.
    ///
    /// The later write generated its ballot after the lost one had, so it takes effect while the lost one is under way, and it reads
    /// nothing. Whether the lost write was chosen or not, every history in which it took effect right before the later one fits all
    /// responses.
    ///
    /// That does not hold for another coordinator's write, nor if the lost write used a reserved ballot: the other write may have a higher
    /// ballot and still have ended before this one was requested.
    fn is_overwritten(&self, lost: &UnresolvedChange, lineage: &Lineage) -> bool {
        let root = lineage.blind_root().filter(|_| self.command.is_blind() && lost.is_own_ballot);
        root.is_some_and(|root| root > lost.ballot && root.incarnation == lost.ballot.incarnation)
    }
}

/// Rule: if a coordinator looks for its unacknowledged change and finds no state at all, but a floor at or above the change's ballot, it
/// reports the outcome as unknown. Otherwise it would repeat a change that may have been chosen, deleted and collected.
fn may_have_been_collected(evidence: &Evidence, lost: &UnresolvedChange) -> bool {
    evidence.newest.is_zero() && evidence.floor >= lost.ballot && !Mutant::LearnIgnoresDropped.is_active()
}
