//! The end of an operation: a response, a definite failure, or an unknown outcome.

use super::evidence::Evidence;
use super::operation::{Context, Next, Operation, Phase, Purpose};
use super::{Action, Consistency, Outcome};
use crate::command::Answer;

impl Operation {
    /// Whether the responses of these ranks are enough for this consistency.
    pub(super) fn is_enough(&self, consistency: Consistency, mut ranks: impl Iterator<Item = usize> + Clone) -> bool {
        match consistency {
            Consistency::Quorum => self.members.lists.is_quorum(ranks),
            Consistency::One => ranks.next().is_some(),
        }
    }

    /// Whether a quorum holds the newest state.
    pub(super) fn is_chosen(&self, evidence: &Evidence) -> bool {
        self.members.lists.is_quorum(evidence.holders.iter().copied())
    }

    /// The minimum number of replies, for error messages.
    fn needed(&self) -> usize {
        match self.consistency {
            Consistency::Quorum => self.members.lists.fewest_for_quorum(),
            Consistency::One => 1,
        }
    }

    pub(super) fn has_unused_spares(&self) -> bool {
        (self.members.lists.homes()..self.members.lists.voters()).any(|rank| self.round.is_unsent(rank))
    }

    pub(super) fn respond(&mut self, cx: &mut Context<'_>, answer: Answer, copies: usize) {
        match self.check_response(copies) {
            Ok(()) => self.end(cx, Outcome::Answered { answer, copies }),
            Err(violation) => self.fail_on_violation(cx, violation),
        }
    }

    pub(super) fn unknown(&mut self, cx: &mut Context<'_>, reason: &str) {
        self.end(cx, Outcome::Unknown { reason: reason.to_owned() });
    }

    /// This attempt changed nothing; an earlier one may have.
    pub(super) fn unavailable(&self, reason: String) -> Outcome {
        if self.retry.may_be_repetition() && !self.command.is_read() {
            return self.unknown_outcome(&format!("an earlier attempt may have taken effect; {reason}"));
        }
        Outcome::Unavailable {
            answered: self.round.responded(),
            needed: self.needed(),
            of: self.members.lists.voters(),
            silent: self.round.silent(),
            reason,
        }
    }

    fn unknown_outcome(&self, reason: &str) -> Outcome {
        let (answered, of, needed) = (self.round.responded(), self.members.lists.voters(), self.needed());
        let reason = format!("{answered} of {of} replicas answered, {needed} are needed: {reason}");
        Outcome::Unknown { reason }
    }

    /// Fails the operation. The outcome is unknown if the change may have taken effect, and unavailable otherwise.
    pub(super) fn give_up(&mut self, cx: &mut Context<'_>, why: &str) {
        let reason = match &self.round.last_error {
            Some(last_error) => format!("{why}; last error: {last_error}"),
            None => why.to_owned(),
        };
        let maybe_done = match &self.phase {
            // The state being confirmed may contain the change of an earlier attempt.
            Phase::Accept { purpose: Purpose::Confirm { answer }, .. } => answer.reports_change(),
            Phase::Accept { purpose: Purpose::Change { .. }, .. } => !self.round.had_no_effect(),
            // Resolving a lost change.
            Phase::Accept { .. } => true,
            Phase::Learn { .. } | Phase::Paused(Next::Learn(_)) => true,
            _ => false,
        };
        let outcome = if maybe_done { self.unknown_outcome(&reason) } else { self.unavailable(reason) };
        self.end(cx, outcome);
    }

    pub(super) fn end(&mut self, cx: &mut Context<'_>, outcome: Outcome) {
        self.phase = Phase::Ended;
        // The key's state is in doubt, so the next change must read it from the nodes instead of the cache.
        if matches!(outcome, Outcome::Unknown { .. } | Outcome::Corrupt { .. }) {
            cx.coordinator.memory.take(&self.key);
        }
        cx.actions.push(Action::Done(outcome));
    }
}
