//! Messages that arrive twice, as through a proxy that retries.
//!
//! A change that all nodes reject is made again, or reported as failed. So a rejection must hold for every copy of its message, earlier or
//! later. One that does not is passed on as a failure instead, after which the proposer learns what became of its change.

use std::collections::BTreeMap;

use crate::membership::Standing;
use crate::mutants::Mutant;
use crate::paxos::ballot::HlcTime;
use crate::paxos::message::Reply;

/// Identifies a message. Copies have the same id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct MessageId {
    clock: HlcTime,
    checksum: u32,
}

impl MessageId {
    /// `clock` is the sender's, which differs in each of its messages. `checksum` tells the messages of different senders apart.
    #[must_use]
    pub const fn new(clock: HlcTime, checksum: u32) -> Self {
        Self { clock, checksum }
    }
}

/// A node's memory of the messages that it has passed to its acceptor.
#[derive(Debug)]
pub struct Deliveries {
    copies: BTreeMap<MessageId, u8>,
    capacity: usize,
    /// Messages up to this time may be missing from `copies`.
    forgotten_up_to: HlcTime,
}

impl Deliveries {
    /// Remembers the latest `capacity` messages. `stored_clock` is the node's clock at its start, which covers all that it has accepted.
    #[must_use]
    pub const fn new(capacity: usize, stored_clock: HlcTime) -> Self {
        Self { copies: BTreeMap::new(), capacity, forgotten_up_to: stored_clock }
    }

    /// Records a copy, after its clock and ring have passed and before it is decided.
    pub fn record(&mut self, id: MessageId) {
        let copies = self.copies.entry(id).or_default();
        *copies = copies.saturating_add(1);
        if self.copies.len() > self.capacity
            && let Some((oldest, _)) = self.copies.pop_first()
        {
            self.forget_up_to(oldest.clock);
        }
    }

    /// Notes that any message up to this time may have been accepted, for example by a lost disk.
    pub fn forget_up_to(&mut self, clock: HlcTime) {
        self.forgotten_up_to = self.forgotten_up_to.max(clock);
    }

    /// Rule: a node rejects only the first copy of a message, and fails any other, which the coordinator treats as a lost response. It
    /// remembers 16,384 messages; one that is older, or from before its restart or refill, may be a second copy. Otherwise the first copy
    /// could be accepted and then overwritten, the second rejected, and the coordinator would make its change twice.
    ///
    /// `is_recorded` says whether this copy got as far as [`Self::record`].
    #[must_use]
    pub fn may_be_duplicate(&self, id: MessageId, is_recorded: bool, standing: Standing) -> bool {
        let is_unknown = id.clock <= self.forgotten_up_to || matches!(standing, Standing::Blank | Standing::Returned);
        let is_repeated = self.copies.get(&id).is_some_and(|copies| *copies > is_recorded.into());
        (is_unknown || is_repeated) && !Mutant::DuplicateRejected.is_active()
    }
}

/// Turns a rejection into a failure if its message [may be a duplicate](Deliveries::may_be_duplicate).
pub fn withhold_rejection(reply: Reply, may_be_duplicate: impl Fn() -> bool) -> Reply {
    match reply {
        Reply::Refused { .. } | Reply::Fenced { .. } if may_be_duplicate() => {
            Reply::Failed { reason: "this node may have accepted another copy of the message".to_owned() }
        }
        reply => reply,
    }
}

/// Rule: when a node rejects a whole message for its clock, its addressee or its ring, the message counts as never sent only if the node
/// has a newer ring. Otherwise the cause could pass, as clocks advance and nodes catch up or restart, and the node would accept a late copy
/// of a change that was reported as failed.
///
/// The node cannot promise a higher ballot instead, because one from a wrong clock would block its key.
#[must_use]
pub fn is_rejection_final(has_newer_ring: bool, may_be_duplicate: bool) -> bool {
    (has_newer_ring || Mutant::EveryRejectionFinal.is_active()) && !may_be_duplicate
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(ms: u64) -> MessageId {
        MessageId::new(HlcTime::from_unix_ms(ms), 0)
    }

    #[test]
    fn only_the_single_copy_of_a_recent_message_is_no_duplicate() {
        let mut deliveries = Deliveries::new(2, HlcTime::from_unix_ms(10));
        let mut deliver = |ms| {
            deliveries.record(id(ms));
            deliveries.may_be_duplicate(id(ms), true, Standing::Voting)
        };
        assert!(deliver(10), "from before the start");
        assert!(!deliver(12) && !deliver(11), "the order does not matter");
        assert!(deliver(12));
        assert!(!deliver(13));
        assert!(deliver(11), "forgotten");
        assert!(deliveries.may_be_duplicate(id(13), false, Standing::Voting));
        assert!(!deliveries.may_be_duplicate(id(14), false, Standing::Voting));
        assert!(deliveries.may_be_duplicate(id(14), false, Standing::Returned));
    }
}
