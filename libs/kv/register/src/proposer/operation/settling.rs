//! What follows from the answers to an accept, and how an operation learns what became of a change that only some nodes took.

use super::super::Consistency;
use super::judging::{known, nothing};
use super::{Basis, Context, LostChange, Next, Operation, Phase, Purpose, Settled};
use crate::ballot::Ballot;
use crate::change::Answer;
use crate::message::Request;
use crate::state::{Descent, Lineage};
use crate::teeth::{Tooth, bites};

impl Operation {
    pub(super) fn judge_accept(&mut self, cx: &mut Context<'_>) {
        let Phase::Accept { ballot, purpose, basis } = &self.phase else {
            return;
        };
        let (ballot, purpose, basis) = (*ballot, purpose.clone(), *basis);
        let acks = self.round.acked().count();
        let needed = match purpose {
            // The lost change is ruled out only once a majority has accepted a higher ballot.
            Purpose::Bury { .. } => Consistency::Quorum,
            _ => self.consistency,
        };
        if self.is_enough(needed, self.round.acked()) {
            let is_chosen = self.members.lists.is_quorum(self.round.acked());
            if is_chosen {
                self.send_along(cx);
            }
            // A state is chosen only with a quorum. After a `Bury` the operation starts over, so its answer does not rest on that state.
            if is_chosen && !matches!(purpose, Purpose::Bury { .. }) {
                self.settled = Settled::Accepted;
            }
            return match purpose {
                Purpose::Change { answer } if self.asks_again() => self.ask_again(cx, answer, basis),
                Purpose::Change { answer } => {
                    self.remember(cx);
                    self.answered(cx, answer, acks);
                }
                Purpose::Confirm { answer } => self.answered(cx, answer, acks),
                Purpose::Adopt { lost } => {
                    self.remember(cx);
                    self.answered(cx, lost.answer, acks);
                }
                Purpose::Bury { .. } => {
                    self.seen = self.seen.max(ballot);
                    self.begin(cx, Next::Begin);
                }
            };
        }
        // Wait for more answers only while the acks can still suffice, or while all nodes may refuse the change: then it certainly was not
        // made, and there is nothing to learn.
        let hopeless = !self.is_enough(needed, self.round.acked_or_waiting());
        let all_may_refuse = matches!(purpose, Purpose::Change { .. }) && self.round.may_be_as_if_never_sent();
        // Nor wait for a silent node while another has refused: the next round does without it.
        let in_vain = self.round.late && self.round.refusals() > 0;
        if self.round.waiting() > 0 && (!hopeless || all_may_refuse) && !in_vain {
            return;
        }
        if self.round.refusals() == 0 && self.has_unasked_spares() {
            return self.ask_spares(cx);
        }

        self.seen = self.seen.max(self.round.higher);
        if basis == Basis::Nothing && self.round.fenced {
            // A fence refused the blind write. Retry with a prepare, which reads the fence and keeps it.
            self.consistency = Consistency::Quorum;
            self.by_change = true;
        }
        match purpose {
            // The key was changed since its state was remembered. Start over without it, at once: no other coordinator is in the middle of
            // a change.
            Purpose::Change { .. } if basis == Basis::Memory && self.round.as_if_never_sent() => {
                self.begin(cx, Next::Begin);
            }
            _ if self.round.as_if_never_sent() && !matches!(purpose, Purpose::Adopt { .. } | Purpose::Bury { .. }) => {
                self.pause(cx, Next::Begin);
            }
            Purpose::Confirm { .. } => self.pause(cx, Next::Change),
            Purpose::Change { .. } if bites(Tooth::SilentRetry) => self.pause(cx, Next::Begin),
            Purpose::Change { answer } => self.pause(cx, Next::Learn(LostChange::new(ballot, basis, answer))),
            Purpose::Adopt { lost } | Purpose::Bury { lost } => self.pause(cx, Next::Learn(lost)),
        }
    }

    /// Only for a tooth: whether a reservation is still to be asked for.
    fn asks_again(&self) -> bool {
        let asked = matches!(self.round.request, Request::Accept { reserve: Some(_), .. });
        asked && bites(Tooth::ReservationByRepetition)
    }

    /// Only for a tooth: sends once more what was just chosen, for a reservation. If the nodes refuse it now, it is handled like a lost
    /// change.
    fn ask_again(&mut self, cx: &mut Context<'_>, answer: Answer, basis: Basis) {
        if let Request::Accept { ballot, state, .. } = self.round.request.clone() {
            let lost = LostChange::new(ballot, basis, answer);
            self.start_accept(cx, ballot, state, Purpose::Adopt { lost }, basis);
        }
    }

    /// Whether a lost blind write may be reported as done because a later blind write of this coordinator has replaced it. That is so once
    /// a state is chosen that descends from the later write.
    ///
    /// The later write drew its ballot after the lost one had, so it takes effect while the lost one is under way, and it reads nothing.
    /// Whether the lost write was chosen or not, every history in which it took effect right before the later one fits all answers.
    ///
    /// That does not hold for a write of another coordinator, nor where the lost write's ballot had been reserved before: the other write
    /// may have a higher ballot and still have ended before this one was asked for.
    fn is_overwritten(&self, lost: &LostChange, lineage: &Lineage) -> bool {
        let root = lineage
            .blind_root()
            .filter(|_| self.command.is_blind() && lost.is_drawn);
        root.is_some_and(|root| root > lost.ballot && root.incarnation == lost.ballot.incarnation)
    }

    /// Some nodes took the change at `lost.ballot`, some did not, and this prepare at a higher ballot tells what became of it.
    pub(super) fn judge_learn(&mut self, cx: &mut Context<'_>, lost: &LostChange, ballot: Ballot) {
        if self.round.refusals() > 0 {
            return self.pause(cx, Next::Learn(lost.clone()));
        }
        let Some(evidence) = self.evidence(cx, Consistency::Quorum) else {
            if matches!(self.phase, Phase::Learn { .. }) && self.round.waiting() == 0 {
                self.pause(cx, Next::Learn(lost.clone()));
            }
            return;
        };
        if !evidence.doubt.is_empty() && !known(&evidence.doubt, &self.doubt) {
            // As in a prepare, ask again: a record that a spare has handed over and dropped is on the homes by now.
            self.doubt = evidence.doubt;
            self.seen = self.seen.max(ballot);
            return self.begin_learn(cx, lost.clone());
        }
        // The change may have been chosen and then collected everywhere. If a state exists, its lineage tells. If none does, the floors are
        // the only evidence.
        let dropped = evidence.floor >= lost.ballot && !bites(Tooth::LearnIgnoresDropped);
        if evidence.newest.is_zero() && dropped {
            return self.unknown(cx, "the key is gone, and a replica may have held the change before");
        }
        let newest = evidence.newest;
        let state = evidence.with_fence().unwrap_or_else(|| nothing(ballot, evidence.floor));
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
            Descent::NotPart => self.start_accept(cx, ballot, state, Purpose::Bury { lost }, Basis::Promises),
            Descent::Unknown if self.is_overwritten(&lost, &state.lineage) => {
                if self.is_chosen(&evidence) {
                    // Chosen already.
                    self.answered(cx, lost.answer, evidence.holders.len());
                } else {
                    self.start_accept(cx, ballot, state, Purpose::Adopt { lost }, Basis::Promises);
                }
            }
            Descent::Unknown => {
                self.unknown(
                    cx,
                    "another change was made meanwhile, and whether it replaced this one cannot be told",
                );
            }
        }
    }
}
