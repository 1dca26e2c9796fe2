//! Phase 2 of Paxos: the nodes store the new state. It is chosen once a quorum has done so.
//!
//! A [blind write](crate::command::lww) starts here. If only some nodes accept, the operation must [learn](super::learn) the outcome.

use super::Consistency;
use super::operation::{Basis, ChosenState, Context, LostChange, Next, Operation, Phase, Purpose};
use crate::command::{self, Answer};
use crate::mutants::Mutant;
use crate::paxos::ballot::Ballot;
use crate::paxos::message::Request;
use crate::state::State;

impl Operation {
    pub(super) fn begin_blind(&mut self, cx: &mut Context<'_>) {
        let Some(ballot) = self.next_ballot(cx) else { return };
        // Only blind commands come here, and each of them yields a state without needing the previous one.
        let Some(state) = command::blind_state(&self.command, ballot, self.request()) else {
            return self.begin_prepare(cx);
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
            let homes_reported = self.round.reported().filter(|rank| *rank < lists.homes());
            if lists.is_joint() {
                // Some of the homes of two lists may be a quorum already, and the others only late.
                !lists.is_quorum(homes_reported)
            } else {
                homes_reported.count() < lists.homes()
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

    pub(super) fn on_accept_reply(&mut self, cx: &mut Context<'_>) {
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
                self.copy_to_future_homes(cx);
            }
            // A state is chosen only with a quorum. After an `Abort` the operation starts over, so its response does not rest on that
            // state.
            if is_chosen && !matches!(purpose, Purpose::Abort { .. }) {
                self.chosen = ChosenState::Accepted;
            }
            return match purpose {
                Purpose::Change { answer } if self.asks_again() => self.ask_again(cx, answer, basis),
                Purpose::Change { answer } => {
                    self.cache_reservation(cx);
                    self.respond(cx, answer, acks);
                }
                Purpose::Confirm { answer } => self.respond(cx, answer, acks),
                Purpose::Adopt { lost } => {
                    self.cache_reservation(cx);
                    self.respond(cx, lost.answer, acks);
                }
                Purpose::Abort { .. } => {
                    self.seen = self.seen.max(ballot);
                    self.begin(cx, Next::Begin);
                }
            };
        }
        // Keep waiting only while the acks can still suffice, or while all nodes may yet reject the change: then it certainly had no
        // effect, and there is nothing to learn.
        let quorum_impossible = !self.is_enough(needed, self.round.acked_or_waiting());
        let all_may_reject = matches!(purpose, Purpose::Change { .. }) && self.round.may_have_no_effect();
        // Do not wait for a slow node once another has rejected: the next round does without it.
        let is_preempted = self.round.late && self.round.rejections() > 0;
        if self.round.waiting() > 0 && (!quorum_impossible || all_may_reject) && !is_preempted {
            return;
        }
        if self.round.rejections() == 0 && self.has_unused_spares() {
            return self.send_to_spares(cx);
        }

        self.seen = self.seen.max(self.round.higher);
        if basis == Basis::Nothing && self.round.fenced {
            // A fence rejected the blind write. Retry with a prepare, which reads the fence and keeps it.
            self.consistency = Consistency::Quorum;
            self.needs_prepare = true;
        }
        match purpose {
            // The cached state was stale. Start over without backoff: no other coordinator is in the middle of a change.
            Purpose::Change { .. } if basis == Basis::Memory && self.round.had_no_effect() => {
                self.begin(cx, Next::Begin);
            }
            _ if self.round.had_no_effect() && !matches!(purpose, Purpose::Adopt { .. } | Purpose::Abort { .. }) => {
                self.back_off(cx, Next::Begin);
            }
            Purpose::Confirm { .. } => self.back_off(cx, Next::Prepare),
            Purpose::Change { .. } if Mutant::SilentRetry.is_active() => self.back_off(cx, Next::Begin),
            Purpose::Change { answer } => self.back_off(cx, Next::Learn(LostChange::new(ballot, basis, answer))),
            Purpose::Adopt { lost } | Purpose::Abort { lost } => self.back_off(cx, Next::Learn(lost)),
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
