//! Phase 2 of Paxos: the nodes store the new state. It is chosen once a quorum has done so.
//!
//! A [blind write](crate::command::lww) starts here. If only some nodes accept, the operation must [learn](super::learn) the outcome.

use super::Consistency;
use super::operation::{Basis, ChosenState, Context, Next, Operation, Phase, Purpose, UnresolvedChange};
use crate::command::{self, Answer};
use crate::mutants::{Mutant, setup};
use crate::paxos::ballot::Ballot;
use crate::paxos::message::Request;
use crate::state::{Lineage, State};

impl Operation {
    /// `chosen` is the lineage of an earlier chosen state, if one is known. Watches and retries can still find its changes afterwards.
    pub(super) fn begin_blind(&mut self, cx: &mut Context<'_>, chosen: Lineage) {
        let Some(ballot) = self.next_ballot(cx) else { return };
        // Only blind commands come here, and each of them yields a state without needing the previous one.
        let Some(mut state) = command::blind_state(&self.command, ballot, self.request()) else {
            return self.begin_prepare(cx);
        };
        if !chosen.changes.is_empty() {
            state.lineage.changes = chosen.changes;
            state.lineage.push(ballot, self.request());
        }
        let purpose = Purpose::Change { answer: Answer::Written { version: ballot } };
        self.start_accept(cx, ballot, state, purpose, Basis::Nothing);
    }

    /// Proposes `state` at `ballot`.
    pub(super) fn start_accept(
        &mut self,
        cx: &mut Context<'_>,
        ballot: Ballot,
        state: State,
        purpose: Purpose,
        basis: Basis,
    ) {
        if let Err(violation) = self.check_proposal(ballot, basis) {
            return self.fail_on_violation(cx, violation);
        }
        // If all homes have promised, the spares get no accept, because they would only have to hand it off again. If a home is missing,
        // the accept goes to the spares at once, instead of waiting for that home a second time.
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
        self.send_withheld(cx);
        let needed = match purpose {
            // The lost change is ruled out only once a majority has accepted a higher ballot.
            Purpose::Abort { .. } => Consistency::Quorum,
            _ => self.consistency,
        };
        if self.is_enough(needed, self.round.acked()) {
            return self.on_accepted(cx, ballot, purpose, basis);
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
        // The spares can still complete the quorum at this ballot, which is cheaper than learning the outcome. A rejection shows that a
        // higher ballot exists, and then a spare that accepted ours would only leave more in doubt.
        if self.round.rejections() == 0 && self.has_unused_spares() {
            return self.send_to_spares(cx);
        }

        self.on_accept_failed(cx, ballot, purpose, basis);
    }

    /// Enough nodes have accepted: responds to the client, or starts over after an abort.
    fn on_accepted(&mut self, cx: &mut Context<'_>, ballot: Ballot, purpose: Purpose, basis: Basis) {
        let acks = self.round.acked().count();
        // With `Consistency::One`, enough acks need not be a quorum.
        if self.members.lists.is_quorum(self.round.acked()) {
            self.copy_to_future_homes(cx);
            if !matches!(purpose, Purpose::Abort { .. }) {
                self.chosen = ChosenState::Accepted;
            }
        }
        match purpose {
            Purpose::Change { answer } if setup::resends_accepts() => self.resend_accept(cx, answer, basis),
            Purpose::Change { answer } | Purpose::Adopt { lost: UnresolvedChange { answer, .. } } => {
                self.cache_reservation(cx);
                self.respond(cx, answer, acks);
            }
            Purpose::Confirm { answer } => self.respond(cx, answer, acks),
            Purpose::Abort { .. } => {
                // A quorum now holds a state without the lost change, at a higher ballot, so no prepare can ever pick that change up. Only
                // now is it safe to make it again.
                self.seen = self.seen.max(ballot);
                self.begin(cx, Next::Begin);
            }
        }
    }

    /// Too few nodes have accepted: retries if the round certainly had no effect, and otherwise learns its outcome.
    fn on_accept_failed(&mut self, cx: &mut Context<'_>, ballot: Ballot, purpose: Purpose, basis: Basis) {
        self.seen = self.seen.max(self.round.higher);
        if basis == Basis::Nothing && self.round.fenced {
            // A fence rejected the blind write. Retry with a prepare, which reads the fence and keeps it.
            self.consistency = Consistency::Quorum;
            self.needs_prepare = true;
        }
        // On slow nodes, the other coordinator may still be between its prepare and its accept.
        let may_preempt = !self.command.is_blind() && self.duel_round_ms(cx).is_some();
        match purpose {
            // The cached state was stale. Start over without backoff: no other coordinator is in the middle of a change.
            Purpose::Change { .. } if basis == Basis::Cache && self.round.had_no_effect() && !may_preempt => {
                self.begin(cx, Next::Begin);
            }
            // No node has stored this proposal, so a retry cannot apply it twice. That does not help an adoption or an abort: the earlier
            // change that it was to resolve is still in doubt.
            _ if self.round.had_no_effect() && !matches!(purpose, Purpose::Adopt { .. } | Purpose::Abort { .. }) => {
                self.back_off(cx, Next::Begin);
            }
            // This round made no change of the client's, so there is no outcome to learn.
            Purpose::Confirm { .. } => self.back_off(cx, Next::Prepare),
            Purpose::Change { answer } => {
                self.back_off(cx, learn_before_retry(UnresolvedChange::new(ballot, basis, answer)))
            }
            // The verdict on the lost change holds only once it is chosen. Another coordinator may have chosen the opposite meanwhile, so
            // look again.
            Purpose::Adopt { lost } | Purpose::Abort { lost } => self.back_off(cx, Next::Learn(lost)),
        }
    }

    /// Only for mutation tests: sends the chosen accept again if it requested a reservation. If that fails, it counts as a lost change.
    fn resend_accept(&mut self, cx: &mut Context<'_>, answer: Answer, basis: Basis) {
        match self.round.request.clone() {
            Request::Accept { ballot, state, reserve, .. } if reserve.is_some() => {
                let lost = UnresolvedChange::new(ballot, basis, answer);
                self.start_accept(cx, ballot, state, Purpose::Adopt { lost }, basis);
            }
            _ => self.respond(cx, answer, self.round.acked().count()),
        }
    }
}

/// Rule: a coordinator does not simply retry a change that some node may have accepted, but first learns its outcome by a prepare at a
/// higher ballot. Otherwise another coordinator could complete the first attempt, and the change would take effect twice.
fn learn_before_retry(lost: UnresolvedChange) -> Next {
    if Mutant::SilentRetry.is_active() {
        return Next::Begin;
    }
    Next::Learn(lost)
}
