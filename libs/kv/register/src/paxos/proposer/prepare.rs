//! Phase 1 of Paxos: a quorum promises to reject lower ballots, and returns its states.
//!
//! The command is applied to the newest of them, and the result goes on to [phase 2](super::accept).

use super::Consistency;
use super::evidence::Evidence;
use super::operation::{Basis, ChosenState, Context, Next, Operation, Phase, Purpose};
use crate::command::{self, Answer, Applied, Command};
use crate::mutants::{Mutant, setup};
use crate::paxos::ballot::Ballot;
use crate::paxos::message::Request;
use crate::state::{Lineage, State};

/// The result of searching the newest state's recent changes (its lineage) for another attempt at the same request.
enum EarlierAttempt {
    /// No attempt took effect.
    NotMade,
    /// An attempt took effect at this ballot.
    Made(Ballot),
    /// The lineage does not reach back far enough.
    Unknown,
}

impl Operation {
    /// Generates a ballot, and requests promises for it.
    pub(super) fn begin_prepare(&mut self, cx: &mut Context<'_>) {
        let Some(ballot) = self.next_ballot(cx) else { return };
        self.start_round(cx, Phase::Prepare { ballot }, Request::Prepare { ballot }, self.spares_at_once);
    }

    /// Waits for the promises of a quorum, then proposes.
    pub(super) fn on_prepare_reply(&mut self, cx: &mut Context<'_>, ballot: Ballot) {
        if self.round.rejections() > 0 {
            // Another coordinator used a higher ballot: back off, then exceed it.
            return self.back_off(cx, Next::Prepare);
        }
        let Some(evidence) = self.evidence(cx, Consistency::Quorum) else {
            // There is no quorum of promises yet. The phase is checked because `evidence` ends the operation if it finds corruption, and a
            // backoff would revive it.
            if matches!(self.phase, Phase::Prepare { .. }) && self.round.waiting() == 0 {
                self.back_off(cx, Next::Prepare);
            }
            return;
        };
        // A node may have handed off and dropped a state that is newer than all in these promises, and a proposal would then overwrite that
        // state unseen. Ask again: if its floor stays the same, the node has held nothing in between. Nobody competes, so there is no
        // backoff.
        if self.record_new_floors(&evidence, ballot) {
            return self.begin_prepare(cx);
        }
        self.propose(cx, ballot, &evidence);
    }

    /// Applies the command to the state with the highest ballot among the promises, and sends the result as an accept.
    fn propose(&mut self, cx: &mut Context<'_>, ballot: Ballot, evidence: &Evidence) {
        let copies = evidence.holders.len();
        // No floor is new, so an empty quorum shows that the key is absent.
        let agreed = evidence.newest.is_zero() || self.is_conclusive(evidence);
        // The newest state may be a blind write that reached a node without the key's fence. Building on it as it is would erase the fence,
        // and let a former lock holder write again.
        let state = evidence.with_fence();
        let earlier = self.earlier_attempt(state.as_ref(), evidence.floor);
        let Applied { next, answer } = match (&earlier, &state) {
            // Applying the command could make the change twice, and rejecting it could deny a change that was made.
            (EarlierAttempt::Unknown, _) => {
                return self.unknown(
                    cx,
                    "an earlier attempt may have taken effect: what the key remembers does not reach back to it",
                );
            }
            // The client gets the result of that attempt. A CAS that was applied again would fail on its own earlier change.
            (EarlierAttempt::Made(made), Some(state)) => command::repeated(&self.command, state, *made, ballot),
            _ => command::apply(&self.command, state.as_ref(), ballot, self.request()),
        };
        if answer == Answer::ResultForgotten {
            return self.unknown(cx, command::RESULT_FORGOTTEN);
        }
        let is_new = matches!(earlier, EarlierAttempt::NotMade) && answer.reports_change();
        // An earlier attempt may lie on a node outside this quorum, where a later prepare could find and complete it. If we told the client
        // that nothing has changed, that would turn out false. Committing the current state at our higher ballot rules the attempt out.
        let may_still_be_chosen =
            self.retry.may_be_repetition() && !self.command.is_read() && !matches!(earlier, EarlierAttempt::Made(_));
        let next = next.map(|mut next| {
            if state.is_none() {
                // There is no previous state. As in `initial_tombstone`, changes up to the floor may have been dropped and are unknown.
                next.lineage.since = next.lineage.since.max(evidence.floor);
            }
            next
        });
        match next {
            Some(next) if is_new => self.start_accept(cx, ballot, next, Purpose::Change { answer }, Basis::Promises),
            // A tombstone for an expired value. Committing it is idempotent.
            Some(next) => self.start_accept(cx, ballot, next, Purpose::Confirm { answer }, Basis::Promises),
            // Nothing changes, and a quorum already holds the state: phase 2 is not needed.
            None if agreed && !self.settle && !may_still_be_chosen => {
                self.chosen = state.map_or(ChosenState::Nothing, ChosenState::Found);
                self.respond(cx, answer, copies);
            }
            // Nothing changes, but the response depends on a state that may be on only a minority. A later read could miss that state and
            // contradict the response, so it is committed first.
            None => {
                let state = state.unwrap_or_else(|| initial_tombstone(ballot, evidence.floor));
                self.start_accept(cx, ballot, state, Purpose::Confirm { answer }, Basis::Promises);
            }
        }
    }

    /// Searches `state` for another attempt at this request. Without a state, one may have been dropped at a ballot up to `floor`.
    ///
    /// An attempt at a ballot below this prepare's that is not in the newest state was never chosen, and never will be: the quorum that
    /// promised no longer accepts it. An attempt above it will prepare at this quorum, and find ours. Only blind writes replace a state
    /// without reading it, and lineages are limited in length; `since` accounts for both.
    fn earlier_attempt(&self, state: Option<&State>, floor: Ballot) -> EarlierAttempt {
        if !must_deduplicate(&self.command) || setup::ignores_request_ids() {
            return EarlierAttempt::NotMade;
        }
        if let Some(made) = state.and_then(|state| state.lineage.made_by(self.request())) {
            return EarlierAttempt::Made(made);
        }
        let since = state.map_or(floor, |state| state.lineage.since);
        match self.other_attempts_from {
            Some(from) if since.time >= from => EarlierAttempt::Unknown,
            _ => EarlierAttempt::NotMade,
        }
    }
}

/// The tombstone to commit when no node reported a state. Changes up to `floor` may have been dropped, so its lineage leaves them unknown.
/// No later change is part of it.
pub(super) fn initial_tombstone(ballot: Ballot, floor: Ballot) -> State {
    let lineage = Lineage { since: floor, changes: Vec::new() };
    State { value: None, version: ballot, fence: 0, expires_at_ms: None, lineage }
}

/// Rule: before a coordinator applies a change, it searches the lineage of the newest state for the change's request id. Otherwise a change
/// that a client retries after a lost response would take effect twice.
fn must_deduplicate(command: &Command) -> bool {
    !command.is_read() && !Mutant::RetryTwice.is_active()
}
