//! How rounds begin: which ballot, which state, which nodes are asked.

use super::super::memory::{FRESH_MS, Remembered};
use super::super::preference::goes_before;
use super::super::round::Round;
use super::super::{Action, Consistency, Outcome};
use super::{Basis, Context, LostChange, Next, Operation, Phase, Purpose, Timer};
use crate::ballot::{Ballot, SkewError};
use crate::change::{self, Answer, Applied};
use crate::message::Request;
use crate::state::State;
use crate::teeth::{Tooth, bites};

/// One read in this many asks all homes for their full states: a digest does not show that the state behind it can no longer be read.
const READS_IN_FULL: u64 = 64;

impl Operation {
    pub(super) fn begin(&mut self, cx: &mut Context<'_>, next: Next) {
        match next {
            Next::Begin if self.command.is_read() && !self.by_change => {
                self.start_round(cx, Phase::Read, Request::Read, self.spares_at_once);
            }
            Next::Begin if self.must_prepare() => self.begin_change(cx),
            Next::Begin => {
                if self.among_others || !self.propose_remembered(cx) {
                    self.begin_unremembered(cx);
                }
            }
            Next::Change => self.begin_change(cx),
            Next::Learn(lost) => self.begin_learn(cx, lost),
        }
    }

    /// Draws a ballot above `seen`. A reservation for this key lies below it and is of no use, so it is forgotten.
    fn draw_above(&mut self, cx: &mut Context<'_>, seen: Ballot) -> Result<Ballot, SkewError> {
        cx.coordinator.memory.take(&self.key);
        let ballot = cx.coordinator.clock.ballot_above(seen, cx.now_unix_ms)?;
        self.uses(ballot);
        Ok(ballot)
    }

    /// Draws a ballot above everything seen; ends the operation when what was seen lies beyond the skew bound.
    fn draw(&mut self, cx: &mut Context<'_>) -> Option<Ballot> {
        match self.draw_above(cx, self.seen) {
            Ok(ballot) => Some(ballot),
            Err(error) => {
                self.end(cx, self.unavailable(error.to_string()));
                None
            }
        }
    }

    /// Records that a ballot is used. From the second ballot on, a client's request must look for other attempts: the client may have sent
    /// one since the first ballot.
    fn uses(&mut self, ballot: Ballot) {
        if self.retry.is_clients() {
            self.other_attempts_from = self.other_attempts_from.or(self.first_ballot);
            self.first_ballot = self.first_ballot.or(Some(ballot.time));
        }
    }

    /// Applies the command to the remembered state, and proposes the result at the reserved ballot. Where that state refuses the command,
    /// the nodes are asked, as only they may refuse it. False when nothing usable is remembered: the command goes the ordinary way.
    fn propose_remembered(&mut self, cx: &mut Context<'_>) -> bool {
        let Some(remembered) = cx.coordinator.memory.take(&self.key) else {
            return false;
        };
        let (state, reserved) = (&remembered.state, remembered.reserved);
        // A change happens at the time of its ballot, and the reserved one is in the past: nothing that depends on time is made or judged
        // at it.
        let timeless = self.command.is_timeless_change() && state.expires_at_ms.is_none();
        let fresh = reserved.time.unix_ms().saturating_add(FRESH_MS) >= cx.now_unix_ms;
        let made_before = self.other_attempts_from.is_some() || state.lineage.made_by(self.request()).is_some();
        if !timeless || !fresh || made_before || self.consistency == Consistency::One {
            return false;
        }
        let Applied { next, answer } = change::apply(&self.command, Some(state), reserved, self.request());
        match next {
            Some(next) if answer.tells_of_a_change() => {
                self.uses(reserved);
                self.start_accept(cx, reserved, next, Purpose::Change { answer }, Basis::Memory);
                true
            }
            _ if bites(Tooth::RefusalFromMemory) => {
                self.answered(cx, answer, self.members.lists.fewest_for_quorum());
                true
            }
            // A read is enough to refuse it. A prepare would void the reservation for the next change.
            _ if !self.retry.may_be_repetition() => {
                self.start_round(cx, Phase::Look { remembered }, Request::Read, self.spares_at_once);
                true
            }
            _ => false,
        }
    }

    fn begin_unremembered(&mut self, cx: &mut Context<'_>) {
        // A client's request may have been made by another attempt, which a blind write would not see.
        if self.command.is_blind() && !self.by_change && !self.retry.is_clients() {
            self.begin_blind(cx);
        } else {
            self.begin_change(cx);
        }
    }

    fn begin_blind(&mut self, cx: &mut Context<'_>) {
        let Some(ballot) = self.draw(cx) else { return };
        // Only blind commands come here, and each of them yields a state without needing the previous one.
        let Some(state) = change::blind_state(&self.command, ballot, self.request()) else {
            return self.begin_change(cx);
        };
        let purpose = Purpose::Change {
            answer: Answer::Written { version: ballot },
        };
        self.start_accept(cx, ballot, state, purpose, Basis::Nothing);
    }

    pub(super) fn begin_change(&mut self, cx: &mut Context<'_>) {
        let Some(ballot) = self.draw(cx) else { return };
        self.start_round(
            cx,
            Phase::Prepare { ballot },
            Request::Prepare { ballot },
            self.spares_at_once,
        );
    }

    pub(super) fn begin_learn(&mut self, cx: &mut Context<'_>, lost: LostChange) {
        match self.draw_above(cx, self.seen.max(lost.ballot)) {
            Ok(ballot) => {
                let phase = Phase::Learn { lost, ballot };
                self.start_round(cx, phase, Request::Prepare { ballot }, self.spares_at_once);
            }
            Err(error) => self.end(
                cx,
                Outcome::Unknown {
                    reason: error.to_string(),
                },
            ),
        }
    }

    pub(super) fn start_accept(
        &mut self,
        cx: &mut Context<'_>,
        ballot: Ballot,
        state: State,
        purpose: Purpose,
        basis: Basis,
    ) {
        // A spare that has just promised in place of a home takes the accept in its place too. Otherwise no spare is given a copy.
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

    /// The ballot to ask for along with an accept: the next one, where the next change can make use of it.
    fn reservation(&self, cx: &mut Context<'_>, state: &State, purpose: &Purpose) -> Option<Ballot> {
        let asks_again = bites(Tooth::ReservationByRepetition) && matches!(purpose, Purpose::Adopt { .. });
        let useful = (asks_again || matches!(purpose, Purpose::Change { .. }))
            && self.consistency == Consistency::Quorum
            && !self.among_others
            && self.command.is_timeless_change()
            && state.expires_at_ms.is_none()
            && !cx.coordinator.memory.is_off();
        useful.then(|| cx.coordinator.clock.ballot(cx.now_unix_ms))
    }

    /// Keeps what was just chosen for the next change, if a quorum granted the ballot asked for.
    pub(super) fn remember(&self, cx: &mut Context<'_>) {
        if let Request::Accept {
            state,
            reserve: Some(reserved),
            ..
        } = &self.round.request
            && (self.members.lists.is_quorum(self.round.reserved()) || bites(Tooth::ReservationNotGranted))
        {
            let remembered = Remembered {
                state: state.clone(),
                reserved: *reserved,
            };
            cx.coordinator.memory.keep(&self.key, remembered);
        }
    }

    fn start_round(&mut self, cx: &mut Context<'_>, phase: Phase, request: Request, spares: bool) {
        self.round = Round::new(self.round.number + 1, request, self.members.lists.voters());
        self.phase = phase;
        for rank in 0..self.members.lists.homes() {
            self.ask(cx, rank);
        }
        if spares {
            self.ask_spares(cx);
        }
        cx.wake(
            Timer::Spare.number(self.round.number),
            cx.coordinator.limits.spare_after_ms,
        );
        cx.wake(Timer::Phase.number(self.round.number), cx.coordinator.limits.phase_ms);
    }

    pub(super) fn ask_spares(&mut self, cx: &mut Context<'_>) {
        for rank in self.members.lists.homes()..self.members.lists.voters() {
            if self.round.is_unasked(rank) {
                self.ask(cx, rank);
            }
        }
    }

    pub(super) fn ask(&mut self, cx: &mut Context<'_>, rank: usize) {
        let mut request = self.round.request.clone();
        if matches!(self.phase, Phase::Read) && (self.tellers()..self.members.lists.homes()).contains(&rank) {
            request = Request::ReadDigest;
        }
        if let Request::Accept { hint_for, .. } = &mut request
            && !self.members.lists.is_any_home(rank)
        {
            let home = self.hinted_home();
            *hint_for = Some(self.members.names[home].clone());
        }
        self.send(cx, rank, request);
    }

    pub(super) fn send(&mut self, cx: &mut Context<'_>, rank: usize, request: Request) {
        self.round.ask(rank);
        cx.actions.push(Action::Send {
            round: self.round.number,
            rank,
            request,
        });
    }

    /// How many homes a read asks for their states. The others tell a digest, for which they need neither read nor send the state. Enough
    /// homes send their states that every quorum of homes includes one, so a read never depends on one particular node.
    pub(super) fn tellers(&self) -> usize {
        let homes = self.members.lists.homes();
        let all_tell = self.request().0.is_multiple_of(READS_IN_FULL) || self.members.lists.is_joint();
        if all_tell || self.spares_at_once || self.consistency == Consistency::One {
            homes
        } else {
            (homes + 1)
                .saturating_sub(self.members.lists.fewest_for_quorum())
                .clamp(1, homes)
        }
    }

    /// The home that a spare stands in for: one suspected to be away, else the first that has not answered.
    fn hinted_home(&self) -> usize {
        let suspected = self.members.suspected_home();
        suspected.unwrap_or_else(|| self.round.missing_home(self.members.lists.homes()))
    }

    /// Begins `next` after a random pause, a longer one when the coordinator that was in the way is preferred for this key.
    pub(super) fn pause(&mut self, cx: &mut Context<'_>, next: Next) {
        self.seen = self.seen.max(self.round.higher);
        let (other, own) = (self.round.higher.incarnation, cx.coordinator.clock.incarnation());
        let after_ms = cx.coordinator.pause_ms(self.tries, goes_before(&self.key, other, own));
        self.tries += 1;
        // A number of its own, so that answers and timers of the round before are ignored.
        self.round.number += 1;
        self.phase = Phase::Paused(next);
        cx.wake(Timer::Pause.number(self.round.number), after_ms);
    }
}
