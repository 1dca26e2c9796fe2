//! Phase 2 of Paxos: the nodes store the new state. It is chosen once a quorum has done so.
//!
//! A [blind write](crate::command::lww) starts here. If only some nodes accept, the operation must [learn](super::learn) the outcome.

use super::Consistency;
use super::operation::{Basis, Context, LostChange, Next, Operation, Phase, Purpose, Settled};
use crate::command::{self, Answer};
use crate::mutants::Mutant;
use crate::paxos::ballot::Ballot;
use crate::paxos::message::Request;
use crate::state::State;

impl Operation {
    pub(super) fn begin_blind(&mut self, cx: &mut Context<'_>) {
        let Some(ballot) = self.draw(cx) else { return };
        // Only blind commands come here, and each of them yields a state without needing the previous one.
        let Some(state) = command::blind_state(&self.command, ballot, self.request()) else {
            return self.begin_change(cx);
        };
        let purpose = Purpose::Change {
            answer: Answer::Written { version: ballot },
        };
        self.start_accept(cx, ballot, state, purpose, Basis::Nothing);
    }

    pub(super) fn start_accept(
        &mut self,
        cx: &mut Context<'_>,
        ballot: Ballot,
        state: State,
        purpose: Purpose,
        basis: Basis,
    ) {
        // A fallback node (spare) that has promised in place of a primary replica (home) also gets the accept. No other spare does.
        let spares = if basis == Basis::Promises {
            let lists = &self.members.lists;
            let homes_heard = self.round.heard().filter(|rank| *rank < lists.homes());
            if lists.is_joint() {
                // Some of the homes of two lists may be a quorum already, and the others only late.
                !lists.is_quorum(homes_heard)
            } else {
                homes_heard.count() < lists.homes()
            }
        } else {
            self.spares_at_once
        };
        let request = Request::Accept {
            ballot,
            reserve: self.reservation(cx, &state, &purpose),
            state,
            blind: basis == Basis::Nothing,
            hint_for: None,
        };
        self.start_round(cx, Phase::Accept { ballot, purpose, basis }, request, spares);
    }

    pub(super) fn judge_accept(&mut self, cx: &mut Context<'_>) {
        let Phase::Accept { ballot, purpose, basis } = &self.phase else {
            return;
        };
        let (ballot, purpose, basis) = (*ballot, purpose.clone(), *basis);
        let acks = self.round.acked().count();
        let needed = match purpose {
            // The lost change is ruled out only once a majority has accepted a higher ballot.
            Purpose::Abort { .. } => Consistency::Quorum,
            _ => self.consistency,
        };
        if self.is_enough(needed, self.round.acked()) {
            let is_chosen = self.members.lists.is_quorum(self.round.acked());
            if is_chosen {
                self.send_along(cx);
            }
            // A state is chosen only with a quorum. After an `Abort` the operation starts over, so its response does not rest on that
            // state.
            if is_chosen && !matches!(purpose, Purpose::Abort { .. }) {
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
                Purpose::Abort { .. } => {
                    self.seen = self.seen.max(ballot);
                    self.begin(cx, Next::Begin);
                }
            };
        }
        // Keep waiting only while the acks can still suffice, or while all nodes may yet reject the change: then it certainly had no
        // effect, and there is nothing to learn.
        let hopeless = !self.is_enough(needed, self.round.acked_or_waiting());
        let all_may_refuse = matches!(purpose, Purpose::Change { .. }) && self.round.may_be_as_if_never_sent();
        // Do not wait for a slow node once another has rejected: the next round does without it.
        let in_vain = self.round.late && self.round.refusals() > 0;
        if self.round.waiting() > 0 && (!hopeless || all_may_refuse) && !in_vain {
            return;
        }
        if self.round.refusals() == 0 && self.has_unasked_spares() {
            return self.ask_spares(cx);
        }

        self.seen = self.seen.max(self.round.higher);
        if basis == Basis::Nothing && self.round.fenced {
            // A fence rejected the blind write. Retry with a prepare, which reads the fence and keeps it.
            self.consistency = Consistency::Quorum;
            self.by_change = true;
        }
        match purpose {
            // The cached state was stale. Start over without backoff: no other coordinator is in the middle of a change.
            Purpose::Change { .. } if basis == Basis::Memory && self.round.as_if_never_sent() => {
                self.begin(cx, Next::Begin);
            }
            _ if self.round.as_if_never_sent() && !matches!(purpose, Purpose::Adopt { .. } | Purpose::Abort { .. }) => {
                self.pause(cx, Next::Begin);
            }
            Purpose::Confirm { .. } => self.pause(cx, Next::Change),
            Purpose::Change { .. } if Mutant::SilentRetry.is_active() => self.pause(cx, Next::Begin),
            Purpose::Change { answer } => self.pause(cx, Next::Learn(LostChange::new(ballot, basis, answer))),
            Purpose::Adopt { lost } | Purpose::Abort { lost } => self.pause(cx, Next::Learn(lost)),
        }
    }

    /// Only for a mutant: whether a reservation is still to be asked for.
    fn asks_again(&self) -> bool {
        let asked = matches!(self.round.request, Request::Accept { reserve: Some(_), .. });
        asked && Mutant::ReservationByRepetition.is_active()
    }

    /// Only for a mutant: sends once more what was just chosen, for a reservation. If the nodes reject it now, it is handled like a lost
    /// change.
    fn ask_again(&mut self, cx: &mut Context<'_>, answer: Answer, basis: Basis) {
        if let Request::Accept { ballot, state, .. } = self.round.request.clone() {
            let lost = LostChange::new(ballot, basis, answer);
            self.start_accept(cx, ballot, state, Purpose::Adopt { lost }, basis);
        }
    }
}
