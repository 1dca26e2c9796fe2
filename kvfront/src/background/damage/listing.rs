//! Merges the nodes' lists of damaged keys, page by page.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use register::partition::partition_of;
use register::{Ballot, Key};

use crate::coordinator::Coordinator;
use crate::ring::quorum_of;
use crate::transport::Lifecycle;

/// A key that some nodes cannot read.
#[derive(Debug)]
pub(crate) struct Damaged {
    pub(crate) key: Key,
    /// Those nodes, each with the bound of its lost promises.
    pub(crate) above_by_node: BTreeMap<usize, Ballot>,
}

impl Damaged {
    /// Whether the other nodes are a quorum. One that is down counts, because it may return with its copy.
    pub(crate) fn is_restorable(&self, coordinator: &Coordinator) -> bool {
        let can_read = |node: &usize| !self.above_by_node.contains_key(node);
        if self.key.is_ring() {
            // A node that is being filled lists the keys that it cannot get, except for the ring's own: its refill waits for those.
            let is_filling = |node| coordinator.transport.view(node).lifecycle == Lifecycle::Filling;
            return coordinator.ring.preference(&self.key).is_quorum(|node| can_read(&node) && !is_filling(node));
        }
        // If only the next list lacks a quorum, the change returns to copying, and the key is restored then.
        let nodes = coordinator.ring.settled_list(partition_of(&self.key)).nodes;
        nodes.iter().copied().filter(can_read).count() >= quorum_of(nodes.len())
    }
}

/// One pass over the damaged keys of the nodes that respond.
pub(crate) struct DamageListing<'a> {
    coordinator: &'a Coordinator,
    /// The nodes that may have keys after `after`.
    nodes: Vec<usize>,
    after: Option<Key>,
    has_ended: bool,
}

impl<'a> DamageListing<'a> {
    pub(crate) fn new(coordinator: &'a Coordinator) -> Self {
        let nodes = (0..coordinator.transport.len()).filter(|node| coordinator.transport.view(*node).responds());
        Self { coordinator, nodes: nodes.collect(), after: None, has_ended: false }
    }

    /// The next keys, in order. There is at least one page, which may be empty.
    pub(crate) async fn next(&mut self) -> Option<Vec<Damaged>> {
        if self.has_ended {
            return None;
        }
        let (transport, after) = (&self.coordinator.transport, &self.after);
        let query = |node| async move { Some((node, transport.damaged_keys(node, after.clone()).await?)) };
        let pages = join_all(std::mem::take(&mut self.nodes).into_iter().map(query)).await;
        // A page says nothing about the keys after its last one.
        let open = pages.iter().flatten().filter(|(_, page)| !page.end);
        self.after = open.filter_map(|(_, page)| Some(&page.keys.last()?.key)).min().cloned();
        self.has_ended = self.after.is_none();
        let mut keys: BTreeMap<Key, BTreeMap<usize, Ballot>> = BTreeMap::new();
        for (node, page) in pages.into_iter().flatten().filter(|(_, page)| !page.keys.is_empty()) {
            self.nodes.push(node);
            for damaged in page.keys {
                if self.after.as_ref().is_none_or(|bound| damaged.key <= *bound) {
                    keys.entry(damaged.key).or_default().insert(node, damaged.above);
                }
            }
        }
        Some(keys.into_iter().map(|(key, above_by_node)| Damaged { key, above_by_node }).collect())
    }
}
