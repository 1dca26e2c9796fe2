//! The ring document, a numbered version of the cluster's configuration, and the transitions from one document to the next.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::rules::{RingRules, Stage};
use super::verification::Verification;
use crate::command::{Command, Expect};
use crate::hash::stable_hash;
use crate::membership::{Epoch, Peer};
use crate::paxos::ballot::Ballot;
use crate::paxos::quorum::Lists;
use crate::state::Key;

/// A node of a ring.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Member {
    /// Its name.
    pub name: Arc<str>,
    /// Its address.
    pub url: Arc<str>,
    /// The text from which its ring positions are hashed: its own name, or the seat of the node that it replaced. In a ring with
    /// availability zones, `ZONE/` stands before that.
    pub seat: Arc<str>,
}

/// Everything that decides where keys live.
// `stored_layout.rs` has its serialisation.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Layout {
    /// Sorted by name. Names and seats are distinct.
    pub nodes: Vec<Member>,
    /// Copies of a key at rest.
    pub rf: usize,
}

impl Layout {
    /// The node of this name.
    #[must_use]
    pub fn member(&self, name: &str) -> Option<&Member> {
        self.nodes.iter().find(|node| &*node.name == name)
    }

    /// Nodes of a preference list: 2·RF − 1, or all there are.
    #[must_use]
    pub fn list_len(&self) -> usize {
        list_len_of(self.rf, self.nodes.len())
    }

    /// The number of nodes that may be down while each preference list still has a quorum, whatever their zones.
    #[must_use]
    pub fn may_be_missing(&self) -> usize {
        may_be_missing_from(self.list_len())
    }
}

/// [`Layout::list_len`], for those who know only a ring's numbers.
#[must_use]
pub fn list_len_of(rf: usize, nodes: usize) -> usize {
    rf.saturating_mul(2).saturating_sub(1).min(nodes)
}

/// The largest minority of so many nodes.
pub(super) const fn may_be_missing_from(nodes: usize) -> usize {
    nodes.saturating_sub(1) / 2
}

/// The progress of a ring change. See the [module](super).
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// No change is under way.
    Settled,
    /// The homes of this next ring are being filled.
    Copying(Layout),
    /// This next ring votes beside the old one.
    Joint(Layout),
}

/// One state of the ring.
///
/// Document 1 comes from the settings and is stored nowhere. Each later one is chosen in a write-once register ([`Self::successor_key`])
/// under the document before it, and is then kept by every node that learns of it.
///
/// Its JSON is stored on the nodes' disks, so a new field needs a default.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Document {
    /// 1, 2, 3 and so on, without gaps.
    pub number: u64,
    /// The id that messages under this document carry.
    pub epoch: Epoch,
    /// The epoch of document 1. Clusters with the same settings share it.
    pub origin: Epoch,
    /// The epoch of document 2, which tells such clusters apart. None in document 1.
    pub cluster: Option<Epoch>,
    /// The last settled ring.
    pub ring: Layout,
    /// The change that is under way.
    pub phase: Phase,
    /// The number of the last settled document.
    pub settled_at: u64,
    /// The number of the settled document from which the change began that made [`Self::ring`]. 0 for the first ring.
    pub formed_from: u64,
    /// The number of the document that completed that change. 1 for the first ring.
    pub formed_at: u64,
    /// The minimum ballot: prepares and accepts at or below it are rejected. It is above every promise that an earlier ring gave.
    pub bar: Ballot,
    /// An upper bound on the ballots that earlier rings dropped: a node without a record of a key cannot rule out one up to this.
    pub floor: Ballot,
    /// The peer entries of both rings when the last change began. Every node that adopts the document merges them into its own.
    pub peers: Vec<Peer>,
    /// The nodes that the end of the last change left outside: removed ones, or the newcomers of an abandoned change.
    pub left: Vec<Member>,
    /// The start of the last change, in Unix milliseconds. 0 in document 1.
    pub began_unix_ms: u64,
}

impl Document {
    /// Document 1: the ring of the settings, under the epoch that they give.
    #[must_use]
    pub const fn first(ring: Layout, epoch: Epoch) -> Self {
        Self {
            number: 1,
            epoch,
            origin: epoch,
            cluster: None,
            ring,
            phase: Phase::Settled,
            settled_at: 1,
            formed_from: 0,
            formed_at: 1,
            bar: Ballot::ZERO,
            floor: Ballot::ZERO,
            peers: Vec::new(),
            left: Vec::new(),
            began_unix_ms: 0,
        }
    }

    /// The ring that a change under way leads to.
    #[must_use]
    pub const fn next_ring(&self) -> Option<&Layout> {
        match &self.phase {
            Phase::Settled => None,
            Phase::Copying(next) | Phase::Joint(next) => Some(next),
        }
    }

    /// The phase, without its ring.
    #[must_use]
    pub const fn stage(&self) -> Stage {
        match self.phase {
            Phase::Settled => Stage::Settled,
            Phase::Copying(_) => Stage::Copying,
            Phase::Joint(_) => Stage::Joint,
        }
    }

    /// The nodes of both rings, sorted by name. A node of both has the URL that the next ring gives it.
    #[must_use]
    pub fn members(&self) -> Vec<&Member> {
        let next = self.next_ring().map_or(&[][..], |next| &next.nodes);
        let mut members: Vec<&Member> = next.iter().chain(&self.ring.nodes).collect();
        members.sort_by(|a, b| a.name.cmp(&b.name));
        members.dedup_by(|a, b| a.name == b.name);
        members
    }

    /// Whether either ring has a node of this name.
    #[must_use]
    pub fn has_member(&self, name: &str) -> bool {
        self.ring.member(name).is_some() || self.next_ring().is_some_and(|next| next.member(name).is_some())
    }

    /// Whether the ring is settled because its last change was abandoned.
    #[must_use]
    pub const fn is_abandoned(&self) -> bool {
        self.settled_at == self.number && self.formed_at != self.number
    }

    /// The acceptor rules that this document adds for every key.
    #[must_use]
    pub const fn rules(&self) -> RingRules {
        RingRules { stage: self.stage(), bar: self.bar, floor: self.floor }
    }

    /// Whether `other` is a later document of the same cluster. Document 1 names no cluster, so any later one may follow it.
    #[must_use]
    pub fn is_followed_by(&self, other: &Self) -> bool {
        other.number > self.number && (self.cluster.is_none() || self.cluster == other.cluster)
    }

    /// The register in which the next document is chosen.
    #[must_use]
    pub fn successor_key(&self) -> Key {
        Key::ring(&(self.number + 1).to_string())
    }

    /// The lock of the coordinator that drives the change under this document. It saves work; safety does not depend on it.
    #[must_use]
    pub fn driver_key(&self) -> Key {
        Key::ring(&format!("{}.driver", self.number))
    }

    /// The ranks of both keys above: each node of [`Self::ring`] is a home. Newcomers decide nothing, so a change can always be abandoned.
    #[must_use]
    pub const fn own_lists(&self) -> Lists {
        Lists::one(self.ring.nodes.len(), self.ring.nodes.len())
    }

    /// The command that proposes this document, on the [key](Self::successor_key) of the document before it. Whether it succeeds or not,
    /// the register then holds the successor.
    #[must_use]
    pub fn proposal(&self) -> Command {
        Command::Cas { expect: Expect::Version(None), new: self.to_json().into(), fence: None }
    }

    /// The stored form.
    #[must_use]
    pub(crate) fn to_json(&self) -> String {
        serde_json::to_string(self).expect("a document has no map, so it always has a JSON form")
    }

    /// Reads what [`Self::to_json`] wrote.
    ///
    /// # Errors
    /// The text is not a valid document.
    pub fn from_json(text: &str) -> Result<Self, serde_json::Error> {
        serde_json::from_str(text)
    }

    /// After copying: both rings vote. None in another phase.
    #[must_use]
    pub fn join(&self) -> Option<Self> {
        let Phase::Copying(next) = &self.phase else { return None };
        Some(self.successor(|document| document.phase = Phase::Joint(next.clone())))
    }

    /// From the joint phase back to copying, when the next ring is unhealthy. None in another phase.
    #[must_use]
    pub fn copy_again(&self) -> Option<Self> {
        let Phase::Joint(next) = &self.phase else { return None };
        Some(self.successor(|document| document.phase = Phase::Copying(next.clone())))
    }

    /// The next ring alone. `verification` was made under this document, and every list that changes has passed it. None unless joint.
    #[must_use]
    pub fn complete(&self, verification: &Verification) -> Option<Self> {
        let Phase::Joint(next) = &self.phase else { return None };
        Some(self.successor(|document| {
            document.settle(next, &self.ring);
            document.formed_from = self.settled_at;
            document.formed_at = document.number;
            document.bar = self.bar.max(verification.bar());
            document.floor = self.floor.max(verification.floor());
        }))
    }

    /// The old ring alone, which has everything that was chosen. None when no change is under way.
    #[must_use]
    pub fn abandon(&self) -> Option<Self> {
        let next = self.next_ring()?;
        Some(self.successor(|document| document.settle(&self.ring, next)))
    }

    fn settle(&mut self, kept: &Layout, other: &Layout) {
        let left = other.nodes.iter().filter(|node| kept.member(&node.name).is_none());
        self.left = left.cloned().collect();
        self.ring = kept.clone();
        self.phase = Phase::Settled;
        self.settled_at = self.number;
    }

    /// The epoch hashes the whole document with the epoch before it. It is stored, so later versions need not hash alike.
    pub(super) fn successor(&self, change: impl FnOnce(&mut Self)) -> Self {
        let mut document = self.clone();
        document.number += 1;
        change(&mut document);
        document.epoch = Epoch(stable_hash(document.to_json().as_bytes()));
        document.cluster.get_or_insert(document.epoch);
        document
    }
}
