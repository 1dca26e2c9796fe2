//! The ring documents of a world, and the nodes that each gives the keys.

use std::fmt;
use std::rc::Rc;
use std::sync::Arc;

use register::hashing::partition_of;
use register::lists::List;
use register::ring::{Adoption, Document, Layout, Member, Phase};
use register::scan::Partitions;
use register::{Epoch, Key, Lists};

use crate::world::{KeyPlacement, Trouble, World, small};

/// The epoch of every world's first ring.
const FIRST_EPOCH: Epoch = Epoch(1);

/// The number of a chosen document.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct DocumentId(pub(crate) u64);

impl DocumentId {
    pub(crate) const FIRST: Self = Self(1);

    fn index(self) -> usize {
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

/// A document, with what follows from it.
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
    pub(crate) told: NodeSet,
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

/// The key's preference list: the nodes in the order in which its walk around the circle meets their seats.
fn list_of(layout: &Layout, place: &KeyPlacement) -> Vec<u8> {
    let on_seat = |seat: &u8| layout.nodes.iter().find(|node| number(&node.seat) == *seat);
    let nodes = place.seats.iter().filter_map(on_seat).map(|node| number(&node.name));
    nodes.take(layout.list_len()).collect()
}

fn rank(document: &Document, place: &KeyPlacement) -> (Lists, Vec<u8>) {
    let nodes = list_of(&document.ring, place);
    let homes = document.ring.rf;
    let Some(next) = document.next_ring() else {
        return (Lists::one(homes, nodes.len()), nodes);
    };
    let old = List { nodes: &nodes, homes };
    let new = List {
        nodes: &list_of(next, place),
        homes: next.rf,
    };
    match document.phase {
        Phase::Joint(_) => Lists::joint(old, new),
        _ => Lists::copying(old, new),
    }
}

impl World<'_> {
    pub(crate) fn view(&self, id: DocumentId) -> &Rc<View> {
        &self.views[id.index()]
    }

    /// The newest document that any coordinator knows to be chosen.
    pub(crate) fn newest_view(&self) -> &Rc<View> {
        self.views.last().expect("a world begins with its first document")
    }

    /// The document that a coordinator works under.
    pub(crate) fn view_of(&self, front: usize) -> &Rc<View> {
        self.view(self.fronts[front].following.document)
    }

    /// The index under which nodes keep the register of the next document. One is enough, as it is dropped with each document.
    pub(crate) fn successor_slot(&self) -> usize {
        self.placements.len()
    }

    /// The key with this index under a coordinator's document.
    pub(crate) fn key_name(&self, front: usize, key: usize) -> Key {
        match self.placements.get(key) {
            Some(place) => place.key.clone(),
            None => self.view_of(front).document.successor_key(),
        }
    }

    pub(crate) fn node_name(&mut self, node: usize) -> Arc<str> {
        self.arena.text(u32::from(small(node)))
    }

    pub(crate) fn member(&mut self, node: usize, seat: usize) -> Member {
        Member {
            name: self.node_name(node),
            url: self.node_name(node),
            seat: self.node_name(seat),
        }
    }

    pub(crate) fn add_first_view(&mut self) {
        let count = self.kind.changes.map_or(self.kind.nodes, |changes| changes.first_nodes);
        let ring = Layout {
            nodes: (0..usize::from(count)).map(|node| self.member(node, node)).collect(),
            rf: usize::from(self.kind.homes),
        };
        self.add_view(Document::first(ring, FIRST_EPOCH));
    }

    fn add_view(&mut self, document: Document) {
        let settled = NodeSet::of(&document.ring.nodes);
        let mut ranks: Vec<_> = self.placements.iter().map(|place| rank(&document, place)).collect();
        ranks.push((document.own_lists(), settled.iter().map(small).collect()));
        let ranked = |(lists, nodes): (Lists, Vec<u8>)| Ranked {
            names: nodes.iter().map(|node| self.node_name(usize::from(*node))).collect(),
            lists,
            nodes,
        };
        let keys = ranks.into_iter().map(ranked).collect();
        let members = NodeSet::of(document.members());
        self.views.push(Rc::new(View {
            keys,
            settled,
            members,
            told: NodeSet(members.0 | NodeSet::of(&document.left).0),
            document,
        }));
    }

    /// A coordinator has found this document in the register of its successor. All coordinators must find the same there.
    pub(crate) fn record_chosen(&mut self, document: Document) -> DocumentId {
        let id = DocumentId(document.number);
        match self.views.get(id.index()) {
            Some(known) if known.document == document => {}
            Some(_) => self.bad(Trouble::Absurd(format!("{id:?} was chosen twice"))),
            None => {
                self.note_begun(format_args!("chosen: {}", Summary(&document)));
                self.add_view(document);
                self.count_newest_document();
            }
        }
        id
    }

    /// A document as it is told to one node.
    pub(crate) fn adoption(&mut self, id: DocumentId, node: usize) -> Adoption {
        let name = self.node_name(node);
        let view = self.view(id);
        let mut keeps = Partitions::default();
        for (place, ranked) in self.placements.iter().zip(&self.view(view.settled_id()).keys) {
            if ranked.nodes.contains(&small(node)) {
                keeps.insert(partition_of(&place.key));
            }
        }
        Adoption {
            document: view.document.clone(),
            name,
            keeps,
        }
    }
}

/// A document in one line, for traces.
struct Summary<'a>(&'a Document);

impl fmt::Display for Summary<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(document) = self;
        write!(f, "document {}, {:?}", document.number, document.stage())?;
        for layout in [Some(&document.ring), document.next_ring()].into_iter().flatten() {
            write!(f, ", rf {} on", layout.rf)?;
            layout.nodes.iter().try_for_each(|node| write!(f, " n{}", node.name))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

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
