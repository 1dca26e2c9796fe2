//! The placement of keys: each key's preference list under a ring document.

use std::fmt;
use std::sync::Arc;

use register::paxos::quorum::List;
use register::reconfiguration::{Document, Layout, Member, Phase};
use register::{Key, Lists};

/// The number of a chosen document.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct DocumentId(pub(crate) u64);

impl DocumentId {
    pub(crate) const FIRST: Self = Self(1);

    pub(super) fn index(self) -> usize {
        usize::try_from(self.0 - 1).expect("each document is in memory")
    }
}

impl fmt::Debug for DocumentId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "document {}", self.0)
    }
}

/// A set of nodes, one bit each.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct NodeSet(pub(crate) u32);

impl NodeSet {
    pub(crate) fn of<'a>(members: impl IntoIterator<Item = &'a Member>) -> Self {
        let bits = members.into_iter().map(|member| 1 << number(&member.name));
        Self(bits.fold(0, |set, bit| set | bit))
    }

    pub(crate) fn contains(self, node: usize) -> bool {
        self.0 >> node & 1 == 1
    }

    pub(crate) fn iter(self) -> impl Iterator<Item = usize> + Clone {
        (0..(u32::BITS - self.0.leading_zeros()) as usize).filter(move |node| self.contains(*node))
    }
}

/// The number behind the name of a node or a seat.
pub(crate) fn number(name: &str) -> u8 {
    name.parse().expect("nodes and seats are named by their numbers")
}

/// The nodes of one key under one document.
#[derive(Debug)]
pub(crate) struct Ranked {
    pub(crate) lists: Lists,
    /// Nodes by rank.
    pub(crate) nodes: Vec<u8>,
    pub(crate) names: Vec<Arc<str>>,
}

/// A ring document, with the preference lists and node sets derived from it.
#[derive(Debug)]
pub(crate) struct View {
    pub(crate) document: Document,
    /// The clients' keys, and then the register of the next document.
    pub(crate) keys: Vec<Ranked>,
    /// The nodes of the last settled ring.
    pub(crate) settled: NodeSet,
    /// The nodes of both rings.
    pub(crate) members: NodeSet,
    /// The members, and the nodes that have just left.
    pub(crate) recipients: NodeSet,
}

impl View {
    pub(crate) fn id(&self) -> DocumentId {
        DocumentId(self.document.number)
    }

    /// The last settled document. Its lists are the old lists of a change.
    pub(crate) fn settled_id(&self) -> DocumentId {
        DocumentId(self.document.settled_at)
    }
}

/// A key and its position on the hash ring.
#[derive(Debug)]
pub(crate) struct KeyPlacement {
    /// The nodes' ring positions (seats), clockwise from the key.
    pub(crate) seats: Vec<u8>,
    pub(crate) is_lock: bool,
    /// The key.
    pub(crate) key: Key,
}

/// The key's preference list: the first nodes clockwise from it.
fn list_of(layout: &Layout, placement: &KeyPlacement) -> Vec<u8> {
    let on_seat = |seat: &u8| layout.nodes.iter().find(|node| number(&node.seat) == *seat);
    let nodes = placement.seats.iter().filter_map(on_seat).map(|node| number(&node.name));
    nodes.take(layout.list_len()).collect()
}

pub(super) fn rank(document: &Document, placement: &KeyPlacement) -> (Lists, Vec<u8>) {
    let nodes = list_of(&document.ring, placement);
    let homes = document.ring.rf;
    let Some(next) = document.next_ring() else {
        return (Lists::one(homes, nodes.len()), nodes);
    };
    let old = List { nodes: &nodes, homes };
    let new = List { nodes: &list_of(next, placement), homes: next.rf };
    match document.phase {
        Phase::Joint(_) => Lists::joint(old, new),
        _ => Lists::copying(old, new),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use register::partition::partition_of;

    use super::*;
    use crate::ring::KINDS;

    /// Each key draws its own list, and a list belongs to a partition.
    #[test]
    fn no_two_keys_share_a_partition() {
        let most = KINDS.iter().map(|kind| kind.keys.1).max().unwrap();
        let keys = (0..most).flat_map(|key| [Key::data(&key.to_string()), Key::lock(&key.to_string())]);
        let partitions: BTreeSet<usize> = keys.map(|key| partition_of(&key)).collect();
        assert_eq!(partitions.len(), 2 * usize::from(most));
    }
}
