//! Quorum reads: fetch the replicas' copies, and return the newest.
//!
//! A read needs no prepare and no disk write while a quorum agrees. Some primary replicas (*homes*) send only a digest, and are read in
//! full if it differs. Copies that differ lead to [read repair](super::read_repair).

use super::Consistency;
use super::operation::{Context, Next, Operation, Phase};
use crate::command;
use crate::mutants::Mutant;
use crate::paxos::ballot::Ballot;
use crate::paxos::message::Request;

/// One read in this many fetches the full state from all homes: a digest does not show that its state has become unreadable.
const READS_IN_FULL: u64 = 64;
/// If an absent key's [floors](super::empty_reply) still rise after so many rounds, a prepare follows. Its promises hold them still.
const MAX_READ_ROUNDS: u32 = 3;

impl Operation {
    pub(super) fn on_read_reply(&mut self, cx: &mut Context<'_>) {
        let unmatched = self.round.resolve_digests(self.full_reads());
        // A digest that matches no state shows only that the home differs, not whether it is newer or older. That takes its full record.
        if !unmatched.is_empty() {
            for rank in unmatched {
                self.send(cx, rank, Request::Read);
            }
            return;
        }
        let Some(evidence) = self.evidence(cx, self.consistency) else {
            if matches!(self.phase, Phase::Read) && self.round.waiting() == 0 {
                self.back_off(cx, Next::Begin);
            }
            return;
        };
        let expired = evidence.state.as_ref().is_some_and(|state| state.is_expired(cx.now_unix_ms));
        let live = evidence.state.as_ref().filter(|_| !expired);
        let answer = command::read(&self.command, live, cx.now_unix_ms);
        let copies = evidence.holders.len();
        if self.consistency == Consistency::One {
            if evidence.newest.is_zero() && !self.round.abstaining.is_empty() {
                // A damaged record shows that the key may exist. Only a quorum can deny that.
                self.consistency = Consistency::Quorum;
                return self.advance(cx);
            }
            // A fallback node holds nothing of most keys: its empty reply counts only when no home can still respond.
            let home_replied = self.round.held().any(|(rank, _)| rank < self.members.lists.homes());
            if evidence.newest.is_zero() && !home_replied && self.round.waiting() > 0 {
                return;
            }
            return self.respond(cx, answer, copies);
        }
        if evidence.newest.is_zero() {
            // No node has a state, but one with a new floor may have just handed the key off to a home that was read too early. So the read
            // is repeated. Handoffs of other keys raise that floor too, and could keep it going for ever; a prepare ends that, because a
            // promise fixes the floor that the node reports for this key.
            return match self.record_new_floors(&evidence, Ballot::ZERO) {
                false => self.respond(cx, answer, copies),
                true if self.round.number < MAX_READ_ROUNDS => self.begin(cx, Next::Begin),
                true => self.begin_prepare(cx),
            };
        }
        // A read cannot resolve an expired value, a possibly dropped record or a missing fence. These need a prepare.
        if must_commit_expiry(expired) || self.may_miss_state(&evidence) || evidence.lacks_fence() {
            return self.begin_prepare(cx);
        }
        self.repair_and_respond(cx, evidence, answer);
    }

    /// The number of homes that are read in full. The others send a digest, for which they need not load the state. Every quorum of homes
    /// includes a full read, so a read never depends on one particular node.
    pub(super) fn full_reads(&self) -> usize {
        let homes = self.members.lists.homes();
        let all_in_full = self.request().0.is_multiple_of(READS_IN_FULL) || self.members.lists.is_joint();
        if all_in_full || self.spares_at_once || self.consistency == Consistency::One {
            homes
        } else {
            (homes + 1).saturating_sub(self.members.lists.fewest_for_quorum()).clamp(1, homes)
        }
    }
}

/// Rule: a value is reported as expired only once a tombstone for it is chosen. Otherwise a coordinator with a slower clock would return
/// the value again.
fn must_commit_expiry(is_expired: bool) -> bool {
    is_expired && !Mutant::ExpiryByOwnClock.is_active()
}
