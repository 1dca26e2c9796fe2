//! The parts of a ring document (one version of the ring's configuration) that watchers need.

use std::sync::Arc;

use register::Ballot;
use register::hash::stable_hash;
use register::reconfiguration::{Document, Member, Stage, Zones};

use super::position::Cursor;

/// One node of either ring.
#[derive(Debug, Clone, Copy)]
pub(super) struct NodeView {
    pub(super) name_hash: u64,
    /// It is in the settled ring.
    pub(super) is_member: bool,
    /// Its feed's cursor when the last ring change began.
    pub(super) at_change: Option<Cursor>,
}

/// See the [module](self).
#[derive(Debug, Clone)]
pub(super) struct RingView {
    /// By node number.
    pub(super) nodes: Vec<NodeView>,
    /// A majority of a list of the settled ring. Whatever is chosen under this document is on this many of its members.
    pub(super) quorum: usize,
    pub(super) zones: Arc<Zones>,
    pub(super) number: u64,
    pub(super) stage: Stage,
    /// See [`Document::formed_from`].
    pub(super) formed_from: u64,
    /// See [`Document::formed_at`].
    pub(super) formed_at: u64,
    /// An upper bound of the ballots that only an earlier ring has chosen.
    pub(super) bar: Ballot,
}

impl RingView {
    pub(super) fn of(document: &Document) -> Self {
        let node = |node: &Member| {
            let peer = document.peers.iter().find(|peer| peer.name == node.name);
            NodeView {
                name_hash: stable_hash(node.name.as_bytes()),
                is_member: document.ring.member(&node.name).is_some(),
                at_change: peer.map(|peer| Cursor { incarnation: peer.incarnation, commit: peer.commit, run: None }),
            }
        };
        let members = document.members();
        Self {
            zones: Arc::new(Zones::of_document(document, members.iter().map(|node| &*node.name))),
            nodes: members.into_iter().map(node).collect(),
            quorum: document.ring.list_len() - document.ring.may_be_missing(),
            number: document.number,
            stage: document.stage(),
            formed_from: document.formed_from,
            formed_at: document.formed_at,
            bar: document.bar,
        }
    }

    /// The number of the node whose name has this hash.
    pub(super) fn node(&self, name_hash: u64) -> Option<usize> {
        self.nodes.iter().position(|node| node.name_hash == name_hash)
    }

    /// The name hashes of the settled ring.
    pub(super) fn members(&self) -> Vec<u64> {
        let members = self.nodes.iter().filter(|node| node.is_member);
        members.map(|node| node.name_hash).collect()
    }

    /// The number of members that is certain to intersect every quorum.
    pub(super) fn cover(&self) -> usize {
        self.nodes.iter().filter(|node| node.is_member).count() + 1 - self.quorum
    }

    /// Whether these nodes may be a quorum of some list, so that a change may be on no other node.
    pub(super) fn may_be_quorum(&self, includes: impl Fn(usize) -> bool) -> bool {
        self.zones.weight(|node| !self.is_learner(node) && includes(node)) >= self.quorum
    }

    /// Whether the node is joining and counts in no quorum yet, so that its feed is not needed.
    pub(super) fn is_learner(&self, node: usize) -> bool {
        self.stage == Stage::Copying && !self.nodes[node].is_member
    }

    /// The initial cursor for a node that a watcher under document `known_at` did not know: where it joined, if that is recorded.
    pub(super) fn joined_at(&self, node: usize, known_at: u64) -> Option<Cursor> {
        let is_just_formed = known_at < self.formed_at && self.formed_at == self.number;
        let node = &self.nodes[node];
        node.at_change.filter(|_| !node.is_member || is_just_formed)
    }
}
