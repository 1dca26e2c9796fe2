//! What follows from the answers to a read or a prepare: more requests, another round, or an outcome.

use super::super::evidence::{Doubt, Evidence};
use super::super::round::Round;
use super::super::{Action, Consistency, Outcome};
use super::{Basis, Context, Next, Operation, Phase, Purpose, Settled, Timer, UNWATCHED};
use crate::ballot::Ballot;
use crate::change::{self, Answer, Applied, Command};
use crate::message::Request;
use crate::state::{Lineage, State};
use crate::teeth::{Tooth, bites};

/// What the newest state says of other attempts at the same request.
enum EarlierAttempt {
    /// None is part of it.
    NotMade,
    /// One is, made at this ballot.
    Made(Ballot),
    /// It does not reach back far enough to tell.
    CannotTell,
}

impl Operation {
    pub(super) fn advance(&mut self, cx: &mut Context<'_>) {
        // A home that certainly does not answer: no need to wait for the timer.
        if self.round.home_failed(self.members.lists.homes()) {
            self.spares_at_once = true;
            self.ask_spares(cx);
        }
        match &self.phase {
            Phase::Read => self.judge_read(cx),
            Phase::Look { .. } => self.judge_look(cx),
            Phase::WriteBack { .. } => self.judge_write_back(cx),
            Phase::Prepare { ballot } => {
                let ballot = *ballot;
                self.judge_prepare(cx, ballot);
            }
            Phase::Accept { .. } => self.judge_accept(cx),
            Phase::Learn { lost, ballot } => {
                let (lost, ballot) = (lost.clone(), *ballot);
                self.judge_learn(cx, &lost, ballot);
            }
            Phase::Paused(_) | Phase::Ended => {}
        }
    }

    /// Weighs the round's answers once there are enough; `None` while there are not, or when they ended the operation.
    pub(super) fn evidence(&mut self, cx: &mut Context<'_>, consistency: Consistency) -> Option<Evidence> {
        if !self.is_enough(consistency, self.round.heard()) {
            return None;
        }
        match Evidence::weigh(self.round.held(), self.members.lists.homes()) {
            Ok(evidence) => Some(evidence),
            Err(ballot) => {
                self.end(cx, Outcome::Corrupt { ballot });
                None
            }
        }
    }

    fn judge_read(&mut self, cx: &mut Context<'_>) {
        let unexplained = self.round.explain_digests(self.tellers());
        if !unexplained.is_empty() {
            for rank in unexplained {
                self.send(cx, rank, Request::Read);
            }
            return;
        }
        let Some(evidence) = self.evidence(cx, self.consistency) else {
            if matches!(self.phase, Phase::Read) && self.round.waiting() == 0 {
                self.pause(cx, Next::Begin);
            }
            return;
        };
        let expired = evidence
            .state
            .as_ref()
            .is_some_and(|state| state.is_expired(cx.now_unix_ms));
        let live = evidence.state.as_ref().filter(|_| !expired);
        let answer = change::read(&self.command, live, cx.now_unix_ms);
        let copies = evidence.holders.len();
        if self.consistency == Consistency::One {
            // A spare holds nothing of most keys: its empty answer counts only when no home can still answer.
            let home_heard = self.round.held().any(|(rank, _)| rank < self.members.lists.homes());
            if evidence.newest.is_zero() && !home_heard && self.round.waiting() > 0 {
                return;
            }
            return self.answered(cx, answer, copies);
        }
        // A read cannot resolve an expired value, a possibly dropped record or a missing fence. These need a prepare.
        let ended = expired && !bites(Tooth::ExpiryByOwnClock);
        let doubtful = !evidence.doubt.is_empty() && !bites(Tooth::ForgottenWitnessInRead);
        if ended || doubtful || evidence.forgets_a_fence() {
            return self.begin_change(cx);
        }
        if evidence.newest.is_zero() {
            return self.answered(cx, answer, copies);
        }
        let is_chosen = self.is_chosen(&evidence);
        let Some(state) = evidence.state else {
            return self.begin_change(cx);
        };
        let hasty = bites(Tooth::InspectionWithoutWriteBack) && self.command == Command::Inspect;
        if is_chosen || hasty || bites(Tooth::NoWriteBack) {
            // A quorum holds it, so it is chosen, and a lagging home may simply be given it.
            if self.read_repair {
                let behind = evidence
                    .behind
                    .into_iter()
                    .filter(|rank| *rank < self.members.lists.homes());
                let request = Request::Install {
                    ballot: evidence.newest,
                    state,
                };
                for rank in behind {
                    cx.actions.push(Action::Send {
                        round: UNWATCHED,
                        rank,
                        request: request.clone(),
                    });
                }
            }
            return self.answered(cx, answer, copies);
        }
        if self.must_prepare() {
            return self.begin_change(cx);
        }
        self.write_back(cx, &evidence.holders, evidence.newest, state, answer);
    }

    /// Refuses the command on the state that a quorum holds. Where that does not refuse it, or is not certain, the command goes the
    /// ordinary way.
    fn judge_look(&mut self, cx: &mut Context<'_>) {
        let Some(evidence) = self.evidence(cx, Consistency::Quorum) else {
            if matches!(self.phase, Phase::Look { .. }) && self.round.waiting() == 0 {
                self.pause(cx, Next::Change);
            }
            return;
        };
        let copies = evidence.holders.len();
        let certain = evidence.doubt.is_empty() && self.is_chosen(&evidence) && !evidence.forgets_a_fence();
        let found = evidence.state.filter(|_| certain).and_then(|state| {
            let refusal = change::timeless_refusal(&self.command, &state, self.request())?;
            Some((state, refusal))
        });
        let Some((state, refusal)) = found else {
            return self.begin_change(cx);
        };
        if let Phase::Look { remembered } = &self.phase
            && remembered.state == state
        {
            // The reservation is unused, and no higher ballot is known: it still serves the next change.
            cx.coordinator.memory.keep(&self.key, remembered.clone());
        }
        self.settled = Settled::Found(state);
        self.answered(cx, refusal, copies);
    }

    /// Writes back a newest state that only some nodes hold. It must reach a quorum before it is returned, or a later read could return an
    /// older one.
    fn write_back(&mut self, cx: &mut Context<'_>, holders: &[usize], ballot: Ballot, state: State, answer: Answer) {
        let request = Request::Accept {
            ballot,
            state,
            blind: !bites(Tooth::BlindOverFence),
            reserve: None,
            hint_for: None,
        };
        // Where a home did not answer the read, the spare that did takes the write-back too.
        let spares = self.spares_at_once || self.round.held().any(|(rank, _)| rank >= self.members.lists.homes());
        self.round = Round::new(self.round.number + 1, request, self.members.lists.voters());
        // Nodes that hold it already count, and are not asked.
        for rank in holders {
            self.round.holds_already(*rank);
        }
        self.phase = Phase::WriteBack { answer };
        for rank in 0..self.members.lists.voters() {
            if self.round.is_unasked(rank) && (rank < self.members.lists.homes() || spares) {
                self.ask(cx, rank);
            }
        }
        cx.wake(
            Timer::Spare.number(self.round.number),
            cx.coordinator.limits.spare_after_ms,
        );
        cx.wake(Timer::Phase.number(self.round.number), cx.coordinator.limits.phase_ms);
    }

    fn judge_write_back(&mut self, cx: &mut Context<'_>) {
        let Phase::WriteBack { answer } = &self.phase else {
            return;
        };
        if self.members.lists.is_quorum(self.round.acked()) {
            let (answer, copies) = (answer.clone(), self.round.acked().count());
            self.send_along(cx);
            self.answered(cx, answer, copies);
        } else if self.round.waiting() == 0 || self.round.late && self.round.refusals() > 0 {
            // A promise stands in the way, or a node is silent: commit it at a ballot of our own.
            self.seen = self.seen.max(self.round.higher);
            self.begin_change(cx);
        }
    }

    fn judge_prepare(&mut self, cx: &mut Context<'_>, ballot: Ballot) {
        if self.round.refusals() > 0 {
            // Another coordinator used a higher ballot: pause for a moment, then go above it.
            return self.pause(cx, Next::Change);
        }
        let Some(evidence) = self.evidence(cx, Consistency::Quorum) else {
            if matches!(self.phase, Phase::Prepare { .. }) && self.round.waiting() == 0 {
                self.pause(cx, Next::Change);
            }
            return;
        };
        let doubtful = !evidence.doubt.is_empty() && !bites(Tooth::ForgottenWitnessInPrepare);
        if doubtful && !known(&evidence.doubt, &self.doubt) {
            // A node dropped something before it answered. Ask once more: what it dropped is on the homes by now, or was never chosen.
            self.doubt = evidence.doubt;
            self.seen = self.seen.max(ballot);
            return self.begin_change(cx);
        }
        let copies = evidence.holders.len();
        let agreed = !doubtful && self.is_chosen(&evidence) && !evidence.forgets_a_fence();
        let state = evidence.with_fence();
        let earlier = self.earlier_attempt(state.as_ref(), evidence.floor);
        let Applied { next, answer } = match (&earlier, &state) {
            (EarlierAttempt::CannotTell, _) => {
                return self.unknown(
                    cx,
                    "an earlier attempt may have taken effect: what the key remembers does not reach back to it",
                );
            }
            (EarlierAttempt::Made(made), Some(state)) => change::repeated(&self.command, state, *made, ballot),
            _ => change::apply(&self.command, state.as_ref(), ballot, self.request()),
        };
        if answer == Answer::ResultForgotten {
            return self.unknown(cx, change::RESULT_FORGOTTEN);
        }
        let is_new = matches!(earlier, EarlierAttempt::NotMade) && answer.tells_of_a_change();
        // A minority may have accepted an earlier attempt, which could still be chosen. Do not answer until that is ruled out.
        let may_come_through =
            self.retry.may_be_repetition() && !self.command.is_read() && !matches!(earlier, EarlierAttempt::Made(_));
        let next = next.map(|mut next| {
            if state.is_none() {
                // There is no previous state. As in `nothing`, changes up to the floor may have been dropped and are unknown.
                next.lineage.since = next.lineage.since.max(evidence.floor);
            }
            next
        });
        match next {
            Some(next) if is_new => self.start_accept(cx, ballot, next, Purpose::Change { answer }, Basis::Promises),
            // A tombstone for an expired value. Committing it is idempotent.
            Some(next) => self.start_accept(cx, ballot, next, Purpose::Confirm { answer }, Basis::Promises),
            None if agreed && !self.settle && !may_come_through => {
                self.settled = state.map_or(Settled::Nothing, Settled::Found);
                self.answered(cx, answer, copies);
            }
            None => {
                let state = state.unwrap_or_else(|| nothing(ballot, evidence.floor));
                self.start_accept(cx, ballot, state, Purpose::Confirm { answer }, Basis::Promises);
            }
        }
    }

    /// Looks for another attempt at this request in `state`. Where there is no state, one may have been dropped up to `floor`.
    ///
    /// An attempt at a ballot below this prepare's that is not in the newest state was never chosen, and never will be: the quorum that
    /// promised no longer takes it. An attempt above it will prepare at this quorum, and find ours. Only blind writes replace a state
    /// without reading it, and lineages are limited in length; `since` accounts for both.
    fn earlier_attempt(&self, state: Option<&State>, floor: Ballot) -> EarlierAttempt {
        if self.command.is_read() || bites(Tooth::RetryTwice) || bites(Tooth::SilentRetry) {
            return EarlierAttempt::NotMade;
        }
        if let Some(made) = state.and_then(|state| state.lineage.made_by(self.request())) {
            return EarlierAttempt::Made(made);
        }
        let since = state.map_or(floor, |state| state.lineage.since);
        match self.other_attempts_from {
            Some(from) if since.time >= from => EarlierAttempt::CannotTell,
            _ => EarlierAttempt::NotMade,
        }
    }
}

/// True when each doubtful floor was already the same before the nodes were last asked.
pub(super) fn known(doubt: &Doubt, before: &Doubt) -> bool {
    doubt.iter().all(|(rank, floor)| before.get(rank) == Some(floor))
}

/// The tombstone to commit when no node reported a state. Changes up to `floor` may have been dropped, so its lineage leaves them unknown.
/// No later change is part of it.
pub(super) fn nothing(ballot: Ballot, floor: Ballot) -> State {
    let lineage = Lineage {
        since: floor,
        changes: Vec::new(),
    };
    State {
        value: None,
        version: ballot,
        fence: 0,
        expires_at_ms: None,
        lineage,
    }
}
