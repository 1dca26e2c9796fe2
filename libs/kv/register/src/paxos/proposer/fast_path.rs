//! The fast path: a change without a prepare, at the ballot that the previous accept reserved. [`memory`](super::memory) explains why that
//! is safe.

use super::Consistency;
use super::memory::Reservation;
use super::operation::{Basis, ChosenState, Context, Next, Operation, Phase, Purpose};
use crate::command::{self, Applied};
use crate::mutants::{Mutant, setup};
use crate::paxos::ballot::Ballot;
use crate::paxos::message::Request;
use crate::state::State;

impl Operation {
    /// Applies the command to the cached state, and proposes the result at the reserved ballot. Returns false if the command needs the
    /// normal path.
    pub(super) fn try_fast_path(&mut self, cx: &mut Context<'_>) -> bool {
        // The entry is removed, not copied. If two changes used one reserved ballot, nodes could hold different states under it.
        let Some(cached) = cx.coordinator.memory.take(&self.key) else {
            return false;
        };
        let (state, reserved) = (&cached.state, cached.reserved);
        // A change happens at the time of its ballot, and the reserved one is in the past. So nothing may depend on time.
        let timeless = self.command.is_timeless_change() && state.expires_at_ms.is_none();
        let fresh = cached.is_fresh(cx.now_unix_ms);
        // Another attempt at this request may have taken effect. Only the prepare path checks for that, and returns the earlier result.
        let made_before = self.other_attempts_from.is_some() || state.lineage.made_by(self.request()).is_some();
        if !timeless || !fresh || made_before || self.consistency == Consistency::One {
            return false;
        }
        // Rule: a blind write takes a new ballot instead of the reserved one, and its lineage still lists the cached changes. Otherwise its
        // ballot could be below that of another coordinator's put, which would hide its outcome if a node stayed silent.
        //
        // The new ballot costs no further round. A key with a fence keeps the reserved one, because no blind write passes a fence.
        if self.may_write_blindly() && state.fence == 0 {
            self.begin_blind(cx, cached.state.lineage);
            return true;
        }
        // Rule: after a change that needed the spare, the reserved ballot is used only if a home is suspected. Otherwise the accept would
        // go to a home that is silent but not yet suspected, and another coordinator's put at a higher ballot could hide its outcome.
        if cached.needed_spare && self.members.suspected_home().is_none() {
            return false;
        }
        let Applied { next, answer } = command::apply(&self.command, Some(state), reserved, self.request());
        match next {
            Some(next) if answer.reports_change() => {
                if self.retry.has_client_id() {
                    // Retries begin from now on, as after a prepare. A blind write since the reservation hides none of them.
                    self.record_ballot(cx.coordinator.clock.ballot(cx.now_unix_ms));
                }
                self.start_accept(cx, reserved, next, Purpose::Change { answer }, Basis::Cache);
                true
            }
            _ if !rejection_needs_quorum() => {
                self.respond(cx, answer, self.members.lists.fewest_for_quorum());
                true
            }
            // A read is enough to reject it. A prepare would void the reservation for the next change.
            _ if !self.retry.may_be_repetition() => {
                self.start_round(cx, Phase::Revalidate { cached }, Request::Read, self.spares_at_once);
                true
            }
            _ => false,
        }
    }

    /// The next ballot, to be reserved along with an accept if the next change could use it.
    pub(super) fn reservation(&self, cx: &mut Context<'_>, state: &State, purpose: &Purpose) -> Option<Ballot> {
        let is_resent = setup::resends_accepts() && matches!(purpose, Purpose::Adopt { .. });
        let useful = (is_resent || matches!(purpose, Purpose::Change { .. }))
            && self.consistency == Consistency::Quorum
            && !self.concurrent
            && self.command.is_timeless_change()
            && state.expires_at_ms.is_none()
            && !cx.coordinator.memory.is_off();
        useful.then(|| cx.coordinator.clock.ballot(cx.now_unix_ms))
    }

    /// Rule: a coordinator uses a reserved ballot only if a quorum has promised it. Otherwise its next change, which skips the prepare,
    /// could overwrite a change that it has not seen.
    fn is_reservation_granted(&self) -> bool {
        self.members.lists.is_quorum(self.round.reserved()) || Mutant::ReservationNotGranted.is_active()
    }

    /// Caches the state that was just chosen, if its reservation was granted.
    pub(super) fn cache_reservation(&self, cx: &mut Context<'_>) {
        if let Request::Accept { state, reserve: Some(reserved), .. } = &self.round.request
            && self.is_reservation_granted()
        {
            let cached = Reservation { state: state.clone(), reserved: *reserved, needed_spare: self.spares_at_once };
            cx.coordinator.memory.keep(&self.key, cached);
        }
    }

    /// Rejects the command if it fails on the state that a quorum holds. Otherwise, or if that state is uncertain, starts a prepare.
    pub(super) fn on_revalidation_reply(&mut self, cx: &mut Context<'_>) {
        let Some(evidence) = self.evidence(cx, Consistency::Quorum) else {
            if matches!(self.phase, Phase::Revalidate { .. }) && self.round.waiting() == 0 {
                self.back_off(cx, Next::Prepare);
            }
            return;
        };
        let copies = evidence.holders.len();
        // A read commits nothing, so a rejection may rest only on a state that is chosen already. One on a minority could still vanish.
        let certain = self.is_conclusive(&evidence);
        let found = evidence.state.filter(|_| certain).and_then(|state| {
            let rejection = command::timeless_rejection(&self.command, &state, self.request())?;
            Some((state, rejection))
        });
        let Some((state, rejection)) = found else {
            return self.begin_prepare(cx);
        };
        if let Phase::Revalidate { cached } = &self.phase
            && cached.state == state
        {
            // The reservation is unused, and no higher ballot is known: it still serves the next change.
            cx.coordinator.memory.keep(&self.key, cached.clone());
        }
        self.chosen = ChosenState::Found(state);
        self.respond(cx, rejection, copies);
    }
}

/// Rule: a coordinator never rejects a command on its cached state alone. Otherwise it could reject a CAS that should succeed, because
/// another coordinator has changed the key since.
fn rejection_needs_quorum() -> bool {
    !Mutant::RefusalFromMemory.is_active()
}
