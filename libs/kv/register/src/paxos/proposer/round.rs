//! One round of the proposer: a request to several nodes, and the tally of their replies. A node's *rank* is its index in the key's
//! preference list, which begins with the primary replicas (*homes*).

use std::cmp::Reverse;

use crate::failure::{Failure, is_lack_of_room};
use crate::mutants::Mutant;
use crate::paxos::ballot::Ballot;
use crate::paxos::message::{Held, Reply, Request};
use crate::state::digest_of;

/// One node's status in a round.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Slot {
    /// No request was sent.
    Unsent,
    /// The reply is outstanding.
    Waiting,
    /// It reported its copy, to a read or a prepare.
    Held(Held),
    /// It reported a digest that matches no full state so far.
    Digest(u64),
    /// It accepted. With `reserved`, it also promised the next ballot.
    Acked { reserved: bool },
    /// It rejected the request, and changed nothing.
    Rejected,
    /// No response will come. `delivered` false: the request certainly never arrived.
    Failed { delivered: bool },
}

/// One round of messages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Round {
    pub(super) number: u32,
    pub(super) request: Request,
    slots: Vec<Slot>,
    /// The highest ballot reported in a rejection.
    pub(super) higher: Ballot,
    /// A node rejected it for having seen a higher fence.
    pub(super) fenced: bool,
    /// A node is too full for it.
    pub(super) lacks_room: bool,
    /// The last failure, for the error message.
    pub(super) last_error: Option<String>,
    /// A reply is overdue.
    pub(super) late: bool,
    /// The ranks that cannot read their record.
    pub(super) abstaining: Vec<usize>,
}

impl Round {
    pub(super) fn new(number: u32, request: Request, nodes: usize) -> Self {
        Self {
            number,
            request,
            slots: vec![Slot::Unsent; nodes],
            higher: Ballot::ZERO,
            fenced: false,
            lacks_room: false,
            last_error: None,
            late: false,
            abstaining: Vec::new(),
        }
    }

    pub(super) fn mark_sent(&mut self, rank: usize) {
        self.slots[rank] = Slot::Waiting;
    }

    /// Counts a node that already holds the proposed state as an ack.
    pub(super) fn holds_already(&mut self, rank: usize) {
        self.slots[rank] = Slot::Acked { reserved: false };
    }

    pub(super) fn is_unsent(&self, rank: usize) -> bool {
        self.slots[rank] == Slot::Unsent
    }

    /// Records a response. For [`Reply::Corrupt`] it returns the ballot as an error. A second response to one request is ignored.
    pub(super) fn record_reply(&mut self, rank: usize, reply: Reply) -> Result<(), Ballot> {
        if self.slots.get(rank) != Some(&Slot::Waiting) {
            return Ok(());
        }
        self.slots[rank] = match reply {
            Reply::Holds(held) | Reply::Promised(held) => Slot::Held(held),
            Reply::Digest(digest) => Slot::Digest(digest),
            Reply::Accepted { reserved } => Slot::Acked { reserved },
            Reply::Installed | Reply::Forgotten | Reply::Retired(_) => Slot::Acked { reserved: false },
            Reply::Refused { higher } => {
                self.higher = self.higher.max(higher);
                Slot::Rejected
            }
            Reply::Fenced { .. } => {
                self.fenced = true;
                Slot::Rejected
            }
            Reply::Failed { reason } => {
                if Failure::parse(&reason) == Some(Failure::Damaged) {
                    self.abstaining.push(rank);
                }
                self.lacks_room |= is_lack_of_room(&reason);
                self.last_error = Some(reason);
                // It says that nothing was changed; still, its transaction may have reached the disk, so it counts as delivered.
                Slot::Failed { delivered: true }
            }
            Reply::Corrupt { ballot } => return Err(ballot),
        };
        Ok(())
    }

    pub(super) fn fail(&mut self, rank: usize, delivered: bool, reason: String) {
        if self.slots.get(rank) == Some(&Slot::Waiting) {
            self.slots[rank] = Slot::Failed { delivered };
            self.last_error = Some(reason);
        }
    }

    /// Replaces each digest by another node's matching state. Returns the nodes without a match, which must be read in full, but none while
    /// one of the first `full_reads` nodes may still send a match.
    pub(super) fn resolve_digests(&mut self, full_reads: usize) -> Vec<usize> {
        let may_match_later = !self.late && self.slots[..full_reads].contains(&Slot::Waiting);
        let mut unmatched = Vec::new();
        for rank in 0..self.slots.len() {
            let Slot::Digest(digest) = self.slots[rank] else {
                continue;
            };
            match self.slots.iter().find(|slot| slot.matches_digest(digest)).cloned() {
                Some(held) => self.slots[rank] = held,
                None if may_match_later => {}
                None => unmatched.push(rank),
            }
        }
        unmatched
    }

    /// Marks all outstanding requests as timed out.
    pub(super) fn time_out(&mut self) {
        for slot in &mut self.slots {
            if *slot == Slot::Waiting {
                *slot = Slot::Failed { delivered: true };
            }
        }
    }

    pub(super) fn held(&self) -> impl Iterator<Item = (usize, &Held)> + Clone {
        self.slots.iter().enumerate().filter_map(|(rank, slot)| match slot {
            Slot::Held(held) => Some((rank, held)),
            _ => None,
        })
    }

    pub(super) fn count(&self, wanted: impl Fn(&Slot) -> bool) -> usize {
        self.slots.iter().filter(|slot| wanted(slot)).count()
    }

    fn ranks(&self, wanted: impl Fn(&Slot) -> bool + Clone) -> impl Iterator<Item = usize> + Clone {
        (0..self.slots.len()).filter(move |rank| wanted(&self.slots[*rank]))
    }

    /// Nodes that reported their copies.
    pub(super) fn reported(&self) -> impl Iterator<Item = usize> + Clone {
        self.ranks(|slot| matches!(slot, Slot::Held(_)))
    }

    /// Nodes whose replies are outstanding.
    pub(super) fn awaited(&self) -> impl Iterator<Item = usize> {
        self.ranks(|slot| *slot == Slot::Waiting)
    }

    /// Nodes that were not sent the request.
    pub(super) fn unsent(&self) -> impl Iterator<Item = usize> {
        self.ranks(|slot| *slot == Slot::Unsent)
    }

    /// Nodes that accepted.
    pub(super) fn acked(&self) -> impl Iterator<Item = usize> + Clone {
        self.ranks(|slot| matches!(slot, Slot::Acked { .. }))
    }

    /// Nodes that accepted, or still may.
    pub(super) fn acked_or_waiting(&self) -> impl Iterator<Item = usize> + Clone {
        self.ranks(|slot| matches!(slot, Slot::Acked { .. } | Slot::Waiting))
    }

    /// Nodes that accepted and granted the reservation.
    pub(super) fn reserved(&self) -> impl Iterator<Item = usize> + Clone {
        self.ranks(|slot| *slot == Slot::Acked { reserved: true })
    }

    pub(super) fn rejections(&self) -> usize {
        self.count(|slot| *slot == Slot::Rejected)
    }

    pub(super) fn waiting(&self) -> usize {
        self.count(|slot| *slot == Slot::Waiting)
    }

    /// The number of nodes that responded.
    pub(super) fn responded(&self) -> usize {
        self.count(|slot| matches!(slot, Slot::Held(_) | Slot::Digest(_) | Slot::Acked { .. } | Slot::Rejected))
    }

    /// True when a node failed among the first `homes`.
    pub(super) fn home_failed(&self, homes: usize) -> bool {
        self.slots[..homes].iter().any(|slot| matches!(slot, Slot::Failed { .. }))
    }

    /// The home that a spare stands in for: one that failed, else one that has not responded, and among equals the `likely` one.
    pub(super) fn missing_home(&self, homes: usize, likely: Option<usize>) -> Option<usize> {
        let is_missing = |rank: &usize| matches!(self.slots[*rank], Slot::Unsent | Slot::Waiting | Slot::Failed { .. });
        let has_failed = |rank: usize| matches!(self.slots[rank], Slot::Failed { .. });
        (0..homes).filter(is_missing).max_by_key(|&rank| (has_failed(rank), Some(rank) == likely, Reverse(rank)))
    }

    /// Ranks whose requests failed or are outstanding.
    pub(super) fn silent(&self) -> Vec<usize> {
        let silent = |slot: &Slot| matches!(slot, Slot::Waiting | Slot::Failed { .. });
        self.slots.iter().enumerate().filter(|(_, slot)| silent(slot)).map(|(rank, _)| rank).collect()
    }

    /// Whether the round certainly had no effect: each node rejected the request or never received it.
    pub(super) fn had_no_effect(&self) -> bool {
        self.slots.iter().all(Slot::had_no_effect)
    }

    /// Whether [`Self::had_no_effect`] may still become true once the outstanding replies arrive.
    pub(super) fn may_have_no_effect(&self) -> bool {
        let may_have_no_effect = |slot: &Slot| slot.had_no_effect() || *slot == Slot::Waiting;
        self.slots.iter().all(may_have_no_effect)
    }
}

impl Slot {
    /// Rule: a home's digest counts only for a state that has this very digest. Otherwise a stale home would count towards the quorum of
    /// the newest state.
    fn matches_digest(&self, digest: u64) -> bool {
        match self {
            Self::Held(Held { accepted, state: Some(state), .. }) => {
                digest_of(*accepted, state) == digest || Mutant::AnyDigestMatches.is_active()
            }
            _ => false,
        }
    }

    /// Rule: a request counts as having had no effect only if the node rejected it or certainly never got it. Otherwise a change that timed
    /// out would be repeated or reported as failed, although the node has stored it or still may.
    fn had_no_effect(&self) -> bool {
        match self {
            Self::Unsent | Self::Rejected => true,
            Self::Failed { delivered } => !delivered || Mutant::SilenceIsNever.is_active(),
            Self::Waiting | Self::Held(_) | Self::Digest(_) | Self::Acked { .. } => false,
        }
    }
}
