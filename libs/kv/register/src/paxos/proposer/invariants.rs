//! The proposer's [invariants](crate::invariant), checked before it proposes a state and before it responds.

use super::operation::{Basis, ChosenState, Context, Operation};
use super::{Action, Consistency};
use crate::invariant::{Violation, ensure};
use crate::paxos::ballot::Ballot;
use crate::paxos::message::Request;

impl Operation {
    pub(super) fn check_proposal(&self, ballot: Ballot, basis: Basis) -> Result<(), Violation> {
        let (lists, round) = (&self.members.lists, &self.round);
        if basis != Basis::Promises {
            return ensure(!lists.is_joint(), "under two lists, an accept follows a prepare");
        }
        let is_promised = round.request == Request::Prepare { ballot } && lists.is_quorum(round.reported());
        ensure(is_promised, "a quorum has promised the proposal's ballot")?;
        let is_newest = round.held().all(|(_, held)| held.accepted < ballot);
        ensure(is_newest, "a proposal is newer than the states that it is based on")
    }

    pub(super) fn check_response(&self, copies: usize) -> Result<(), Violation> {
        let is_chosen = self.consistency == Consistency::One || copies >= self.members.quorum();
        ensure(is_chosen, "a response is based on a state that a quorum holds")
    }

    /// Fails the operation, and discards all that it was about to send, cache or use for rejecting queued changes.
    pub(super) fn fail_on_violation(&mut self, cx: &mut Context<'_>, violation: Violation) {
        cx.actions.retain(|action| !matches!(action, Action::Send { .. }));
        cx.coordinator.memory.take(&self.key);
        self.chosen = ChosenState::Nothing;
        self.give_up(cx, &violation.to_string());
    }
}
