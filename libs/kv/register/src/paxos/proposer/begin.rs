//! The start of an attempt: choosing its first phase, its ballot and its backoff.

use super::operation::{Context, Next, Operation, Phase, Timer};
use super::preference::is_preferred;
use crate::paxos::ballot::{Ballot, SkewError};
use crate::paxos::message::Request;
use crate::state::Lineage;

/// The most retries of a round that has failed for lack of room. Each writes on the other nodes, and room seldom appears within a deadline.
const RETRIES_WITHOUT_ROOM: u32 = 2;

impl Operation {
    pub(super) fn begin(&mut self, cx: &mut Context<'_>, next: Next) {
        match next {
            Next::Begin if self.command.is_read() && !self.needs_prepare => {
                self.start_round(cx, Phase::Read, Request::Read, self.spares_at_once);
            }
            Next::Begin if self.must_prepare() => self.begin_prepare(cx),
            Next::Begin => {
                // Writes that run beside this one take new ballots, which would overtake the reserved one and get it rejected.
                if self.concurrent || !self.try_fast_path(cx) {
                    self.begin_uncached(cx);
                }
            }
            Next::Prepare => self.begin_prepare(cx),
            Next::Learn(lost) => self.begin_learn(cx, lost),
        }
    }

    /// A client's request may have been made by another attempt, which a blind write would not see.
    pub(super) fn may_write_blindly(&self) -> bool {
        self.command.is_blind() && !self.needs_prepare && !self.retry.has_client_id()
    }

    fn begin_uncached(&mut self, cx: &mut Context<'_>) {
        if self.may_write_blindly() {
            self.begin_blind(cx, Lineage::default());
        } else {
            self.begin_prepare(cx);
        }
    }

    /// Generates a ballot above `seen`. That makes any reservation for this key useless, so it is dropped.
    pub(super) fn next_ballot_above(&mut self, cx: &mut Context<'_>, seen: Ballot) -> Result<Ballot, SkewError> {
        cx.coordinator.memory.take(&self.key);
        let ballot = cx.coordinator.clock.ballot_above(seen, cx.now_unix_ms)?;
        self.record_ballot(ballot);
        Ok(ballot)
    }

    /// Generates a ballot above all that were seen. Ends the operation if one of those exceeds the clock skew limit.
    pub(super) fn next_ballot(&mut self, cx: &mut Context<'_>) -> Option<Ballot> {
        match self.next_ballot_above(cx, self.seen) {
            Ok(ballot) => Some(ballot),
            Err(error) => {
                self.end(cx, self.unavailable(error.to_string()));
                None
            }
        }
    }

    /// Records the use of a ballot. From the second one on, the operation must check for other attempts at its request: the client may have
    /// retried since the first.
    pub(super) fn record_ballot(&mut self, ballot: Ballot) {
        if self.retry.has_client_id() {
            self.other_attempts_from = self.other_attempts_from.or(self.first_ballot);
            self.first_ballot = self.first_ballot.or(Some(ballot.time));
        }
    }

    /// Begins `next` after a random backoff, which is longer if the competing coordinator is preferred for this key.
    pub(super) fn back_off(&mut self, cx: &mut Context<'_>, next: Next) {
        if !self.may_retry(cx) {
            return self.give_up(cx, "the deadline has passed");
        }
        // A rejection means contention, which a retry can overcome. So only a round that failed for lack of room alone ends early.
        if self.round.lacks_room && self.round.rejections() == 0 && self.tries >= RETRIES_WITHOUT_ROOM {
            return self.give_up(cx, "too few nodes have room");
        }
        // The next ballot must exceed the one that beat ours. If its coordinator's clock is ahead, our own clock would not get there, and
        // the retry would be rejected again.
        self.seen = self.seen.max(self.round.higher);
        let (other, own) = (self.round.higher.incarnation, cx.coordinator.clock.incarnation());
        let after_ms = cx.coordinator.pause_ms(self.tries, is_preferred(&self.key, other, own));
        let after_ms = after_ms.max(self.paced_pause_ms(cx).unwrap_or(0));
        self.tries += 1;
        // A new round number, so that replies and timers of the previous round are ignored.
        self.round.number += 1;
        self.phase = Phase::Paused(next);
        cx.wake(Timer::Backoff.number(self.round.number), after_ms);
    }
}
