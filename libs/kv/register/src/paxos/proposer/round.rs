//! One round: a request to several nodes, and what each has answered.

use crate::mutants::Mutant;
use crate::paxos::ballot::Ballot;
use crate::paxos::message::{Held, Reply, Request};
use crate::state::digest_of;

/// Where one node stands in a round.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Slot {
    /// Not asked.
    Unasked,
    /// Asked, no answer yet.
    Waiting,
    /// It said what it holds (a read or a promise).
    Held(Held),
    /// It told the digest of what it holds, and no other node has told a state with this digest yet.
    Digest(u64),
    /// It took the accept; `reserved`: and promised the ballot asked for along with it.
    Acked { reserved: bool },
    /// It refused: nothing was changed there.
    Refused,
    /// No answer will come. `delivered` false: the question certainly never arrived.
    Failed { delivered: bool },
}

/// One round of messages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Round {
    pub(super) number: u32,
    pub(super) request: Request,
    slots: Vec<Slot>,
    /// The highest ballot that a refusal told.
    pub(super) higher: Ballot,
    /// A node refused it for having seen a higher fence.
    pub(super) fenced: bool,
    /// The last failure, for the error message.
    pub(super) trouble: Option<String>,
    /// A node that was asked has been silent for long.
    pub(super) late: bool,
    /// The ranks that cannot read their record.
    pub(super) abstaining: Vec<usize>,
}

impl Round {
    pub(super) fn new(number: u32, request: Request, nodes: usize) -> Self {
        Self {
            number,
            request,
            slots: vec![Slot::Unasked; nodes],
            higher: Ballot::ZERO,
            fenced: false,
            trouble: None,
            late: false,
            abstaining: Vec::new(),
        }
    }

    pub(super) fn ask(&mut self, rank: usize) {
        self.slots[rank] = Slot::Waiting;
    }

    /// This node is known to hold what the round is about.
    pub(super) fn holds_already(&mut self, rank: usize) {
        self.slots[rank] = Slot::Acked { reserved: false };
    }

    pub(super) fn is_unasked(&self, rank: usize) -> bool {
        self.slots[rank] == Slot::Unasked
    }

    /// Records an answer. For [`Reply::Corrupt`] it returns the ballot as an error. A second answer to one question is ignored.
    pub(super) fn answer(&mut self, rank: usize, reply: Reply) -> Result<(), Ballot> {
        if self.slots.get(rank) != Some(&Slot::Waiting) {
            return Ok(());
        }
        if reply.is_abstention() {
            self.abstaining.push(rank);
        }
        self.slots[rank] = match reply {
            Reply::Holds(held) | Reply::Promised(held) => Slot::Held(held),
            Reply::Digest(digest) => Slot::Digest(digest),
            Reply::Accepted { reserved } => Slot::Acked { reserved },
            Reply::Installed | Reply::Forgotten | Reply::Retired(_) => Slot::Acked { reserved: false },
            Reply::Refused { higher } => {
                self.higher = self.higher.max(higher);
                Slot::Refused
            }
            Reply::Fenced { .. } => {
                self.fenced = true;
                Slot::Refused
            }
            Reply::Failed { reason } => {
                self.trouble = Some(reason);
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
            self.trouble = Some(reason);
        }
    }

    /// Resolves digests: a node whose digest is that of a state another node told in full holds this state. Gives the nodes whose digest
    /// matches none: they have to tell their states. It gives none while one of the first `tellers` may still tell a matching one.
    pub(super) fn explain_digests(&mut self, tellers: usize) -> Vec<usize> {
        let tells_later = !self.late && self.slots[..tellers].contains(&Slot::Waiting);
        let mut unexplained = Vec::new();
        for rank in 0..self.slots.len() {
            let Slot::Digest(digest) = self.slots[rank] else {
                continue;
            };
            match self.slots.iter().find(|slot| slot.tells(digest)).cloned() {
                Some(held) => self.slots[rank] = held,
                None if tells_later => {}
                None => unexplained.push(rank),
            }
        }
        unexplained
    }

    /// Nodes that have not answered by now count as silent.
    pub(super) fn give_up_waiting(&mut self) {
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

    /// Nodes that said what they hold.
    pub(super) fn heard(&self) -> impl Iterator<Item = usize> + Clone {
        self.ranks(|slot| matches!(slot, Slot::Held(_)))
    }

    /// Nodes that took it.
    pub(super) fn acked(&self) -> impl Iterator<Item = usize> + Clone {
        self.ranks(|slot| matches!(slot, Slot::Acked { .. }))
    }

    /// Nodes that took it, or may still say so.
    pub(super) fn acked_or_waiting(&self) -> impl Iterator<Item = usize> + Clone {
        self.ranks(|slot| matches!(slot, Slot::Acked { .. } | Slot::Waiting))
    }

    /// Nodes that took it and granted the reservation.
    pub(super) fn reserved(&self) -> impl Iterator<Item = usize> + Clone {
        self.ranks(|slot| *slot == Slot::Acked { reserved: true })
    }

    pub(super) fn refusals(&self) -> usize {
        self.count(|slot| *slot == Slot::Refused)
    }

    pub(super) fn waiting(&self) -> usize {
        self.count(|slot| *slot == Slot::Waiting)
    }

    /// Nodes that said anything at all.
    pub(super) fn answered(&self) -> usize {
        self.count(|slot| {
            matches!(
                slot,
                Slot::Held(_) | Slot::Digest(_) | Slot::Acked { .. } | Slot::Refused
            )
        })
    }

    /// True when a node failed among the first `homes`.
    pub(super) fn home_failed(&self, homes: usize) -> bool {
        self.slots[..homes]
            .iter()
            .any(|slot| matches!(slot, Slot::Failed { .. }))
    }

    /// The first home that has not given what was asked: the one a spare's record is kept for.
    pub(super) fn missing_home(&self, homes: usize) -> usize {
        self.slots[..homes]
            .iter()
            .position(|slot| !matches!(slot, Slot::Acked { .. } | Slot::Held(_) | Slot::Digest(_)))
            .unwrap_or(0)
    }

    /// Ranks that were asked and did not answer.
    pub(super) fn silent(&self) -> Vec<usize> {
        let silent = |slot: &Slot| matches!(slot, Slot::Waiting | Slot::Failed { .. });
        self.slots
            .iter()
            .enumerate()
            .filter(|(_, slot)| silent(slot))
            .map(|(rank, _)| rank)
            .collect()
    }

    /// True when no node took it and none ever will: every node that was asked refused it or never got it.
    pub(super) fn as_if_never_sent(&self) -> bool {
        self.slots.iter().all(Slot::is_harmless)
    }

    /// True while [`Self::as_if_never_sent`] may still become true: no node is known to have taken it, or to have failed after it may have
    /// arrived.
    pub(super) fn may_be_as_if_never_sent(&self) -> bool {
        let harmless = |slot: &Slot| slot.is_harmless() || *slot == Slot::Waiting;
        self.slots.iter().all(harmless)
    }
}

impl Slot {
    /// True when the node sent a full state with this digest.
    fn tells(&self, digest: u64) -> bool {
        match self {
            Self::Held(Held {
                accepted,
                state: Some(state),
                ..
            }) => digest_of(*accepted, state) == digest || Mutant::AnyDigestMatches.is_active(),
            _ => false,
        }
    }

    /// True when this node has not taken it and never will.
    fn is_harmless(&self) -> bool {
        match self {
            Self::Unasked | Self::Refused => true,
            Self::Failed { delivered } => !delivered || Mutant::SilenceIsNever.is_active(),
            Self::Waiting | Self::Held(_) | Self::Digest(_) | Self::Acked { .. } => false,
        }
    }
}
