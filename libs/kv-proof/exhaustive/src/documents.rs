//! The ring documents of a configuration, and the key's nodes under each.
//!
//! Every node is a member of every ring, and a change only moves the key's partition. So a node that leaves the list keeps voting for other
//! keys, and may get the partition back. The key's list is the nodes with the first seats.

use std::sync::Arc;

use register::partition::partition_of;
use register::paxos::proposer::Members;
use register::paxos::quorum::List;
use register::reconfiguration::{Adoption, Document, Layout, Member, Phase};
use register::scan::Partitions;
use register::{Epoch, Key, Lists};

use crate::ring_change::FIRST_LIST;
use crate::topology::{HOMES, MAX_NODES, NODES};

/// The epoch of document 1.
pub(crate) const ORIGIN: Epoch = Epoch(1);

/// The only key.
pub(crate) fn key() -> Key {
    Key::data("k")
}

pub(crate) fn name(node: usize) -> Arc<str> {
    format!("n{node}").into()
}

/// The nodes of the key under one document.
#[derive(Debug, Clone)]
pub(crate) struct Placement {
    /// The number of the document.
    pub(crate) document: u8,
    pub(crate) lists: Lists,
    /// The node of each rank.
    pub(crate) nodes: Vec<usize>,
    /// The list in the last settled ring.
    pub(crate) settled: Vec<usize>,
    /// The nodes that are suspected to be down.
    suspected: Vec<usize>,
}

impl Placement {
    pub(crate) fn under(document: &Document) -> Self {
        let settled = list_in(&document.ring);
        let (lists, nodes) = match &document.phase {
            Phase::Settled => (Lists::one(HOMES, NODES), settled.clone()),
            Phase::Copying(next) => Lists::copying(list(&settled), list(&list_in(next))),
            Phase::Joint(next) => Lists::joint(list(&settled), list(&list_in(next))),
        };
        Self { document: number_of(document), lists, nodes, settled, suspected: Vec::new() }
    }

    /// As a coordinator sees it that suspects these nodes.
    pub(crate) fn suspecting(&self, nodes: &[usize]) -> Self {
        Self { suspected: nodes.to_vec(), ..self.clone() }
    }

    pub(crate) fn members(&self) -> Members {
        Members {
            lists: self.lists.clone(),
            names: self.nodes.iter().copied().map(name).collect(),
            suspected: self.nodes.iter().map(|node| self.suspected.contains(node)).collect(),
        }
    }
}

pub(crate) fn number_of(document: &Document) -> u8 {
    u8::try_from(document.number).expect("a configuration has few documents")
}

const fn list(nodes: &[usize]) -> List<'_, usize> {
    List { nodes, homes: HOMES }
}

pub(crate) fn layout(list: [usize; NODES]) -> Layout {
    let member = |node: usize| {
        let rank = list.iter().position(|listed| *listed == node);
        Member { name: name(node), url: name(node), seat: rank.unwrap_or(NODES + node).to_string().into() }
    };
    Layout { nodes: (0..MAX_NODES).map(member).collect(), rf: HOMES }
}

fn list_in(layout: &Layout) -> Vec<usize> {
    let mut nodes: Vec<usize> = (0..layout.nodes.len()).collect();
    nodes.sort_by_key(|node| &layout.nodes[*node].seat);
    nodes.truncate(layout.list_len());
    nodes
}

pub(crate) fn first() -> Document {
    Document::first(layout(FIRST_LIST), ORIGIN)
}

/// The document as it is sent to this node.
pub(crate) fn adoption(document: &Document, node: usize) -> Adoption {
    let mut keeps = Partitions::default();
    if list_in(&document.ring).contains(&node) {
        keeps.insert(partition_of(&key()));
    }
    Adoption { document: document.clone(), name: name(node), keeps }
}
