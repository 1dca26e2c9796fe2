//! The sequence of ring documents (versioned ring configurations) that consensus has chosen, and their statistics.

use std::fmt;
use std::rc::Rc;
use std::sync::Arc;

use register::partition::partition_of;
use register::reconfiguration::{Adoption, Document, Layout, Member, Stage};
use register::scan::Partitions;
use register::{Epoch, Key, Lists};

use super::view::{DocumentId, NodeSet, Ranked, View, rank};
use crate::ids::small;
use crate::world::{World, WorldError};

/// The epoch of every world's first ring.
const FIRST_EPOCH: Epoch = Epoch(1);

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
            Some(placement) => placement.key.clone(),
            None => self.view_of(front).document.successor_key(),
        }
    }

    pub(crate) fn node_name(&mut self, node: usize) -> Arc<str> {
        self.arena.text(u32::from(small(node)))
    }

    pub(crate) fn member(&mut self, node: usize, seat: usize) -> Member {
        Member { name: self.node_name(node), url: self.node_name(node), seat: self.node_name(seat) }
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
        let mut ranks: Vec<_> = self.placements.iter().map(|placement| rank(&document, placement)).collect();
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
            recipients: NodeSet(members.0 | NodeSet::of(&document.left).0),
            document,
        }));
    }

    /// A coordinator has found this document in the register of its successor. All coordinators must find the same there.
    pub(crate) fn record_chosen(&mut self, document: Document) -> DocumentId {
        let id = DocumentId(document.number);
        match self.views.get(id.index()) {
            Some(known) if known.document == document => {}
            Some(_) => self.fail(WorldError::Inconsistent(format!("{id:?} was chosen twice"))),
            None => {
                self.trace_line(format_args!("chosen: {}", Summary(&document)));
                self.add_view(document);
                self.count_newest_document();
            }
        }
        id
    }

    /// The message that sends this document to a node.
    pub(crate) fn adoption(&mut self, id: DocumentId, node: usize) -> Adoption {
        let name = self.node_name(node);
        let view = self.view(id);
        let mut keeps = Partitions::default();
        for (placement, ranked) in self.placements.iter().zip(&self.view(view.settled_id()).keys) {
            if ranked.nodes.contains(&small(node)) {
                keeps.insert(partition_of(&placement.key));
            }
        }
        Adoption { document: view.document.clone(), name, keeps }
    }

    pub(super) fn count_newest_document(&mut self) {
        let [.., before, view] = &self.views[..] else { return };
        let old = Rc::clone(self.view(before.settled_id()));
        let counts = &mut self.ring_counts;
        match (before.document.stage(), view.document.stage()) {
            (Stage::Joint, Stage::Copying) => counts.copied_again += 1,
            (stage, _) if view.document.is_abandoned() => counts.abandoned[usize::from(stage == Stage::Joint)] += 1,
            (_, Stage::Settled) => {
                counts.completed += 1;
                counts.rf_changed += u64::from(old.document.ring.rf != view.document.ring.rf);
                for key in (0..self.placements.len()).filter(|key| before.keys[*key].lists.is_changing()) {
                    let new = &view.keys[key].nodes;
                    let shared = old.keys[key].nodes.iter().filter(|node| new.contains(node));
                    counts.lists_sharing[shared.count().min(3)] += 1;
                }
            }
            _ => {}
        }
    }

    /// The index of the ring's present phase in the counts of disks. None for a node outside it, and where the ring never changes.
    pub(crate) fn phase_of(&self, node: usize) -> Option<usize> {
        let view = self.newest_view();
        (self.kind.changes.is_some() && view.members.contains(node)).then(|| view.document.stage() as usize)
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
