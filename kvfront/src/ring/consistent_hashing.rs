//! Consistent hashing: which nodes hold a key.
//!
//! With `hash(key) % nodes`, adding a node would move almost every key. So keys and nodes are hashed onto the same circle, and a key belongs
//! to the first distinct nodes clockwise from it: its *preference list*. A new node takes over only the arcs just before its own positions,
//! and no copy moves between the old nodes.
//!
//! - Each node has [`VNODES_PER_NODE`] positions (*virtual nodes*), which evens out the shares.
//! - The circle is cut into [`PARTITIONS`] equal arcs. The keys of one share a list, so a lookup is one hash and one index.
//! - The first RF nodes of a list are the key's *homes*. The others are *spares*, which stand in for a home that is down.
//! - With availability zones, a list skips a node whose zone it already has, until it has all zones. See [`walk`].
//!
//! Positions come from [`stable_hash`], which golden tests pin, so that every kvfront and every release places keys alike.

use std::sync::Arc;

use register::hash::stable_hash;
use register::partition::{PARTITION_BITS, PARTITIONS};
use register::paxos::quorum::List;
use register::reconfiguration::{Layout, Zones};

use super::backend::Backend;
use super::hashring_adapter::{VNode, sort_clockwise};

/// Virtual nodes per node: the shares of the nodes then differ by about a tenth.
pub(crate) const VNODES_PER_NODE: usize = 128;

/// The preference lists of one ring layout. Nodes are numbered as in the backends of the whole document.
#[derive(Debug)]
pub(super) struct Circle {
    /// By partition. Neighbours that begin at the same virtual node share their list.
    lists: Vec<Arc<[usize]>>,
    members: Vec<usize>,
    rf: usize,
    zones: Zones,
}

impl Circle {
    /// `backends` has every node of `layout`, which has at least one.
    pub(super) fn of(layout: &Layout, backends: &[Backend]) -> Self {
        let seat_of = |(node, backend): (usize, &Backend)| Some((node, layout.member(&backend.name)?.hashed_seat()));
        let seats: Vec<(usize, &str)> = backends.iter().enumerate().filter_map(seat_of).collect();
        let vnodes = clockwise(&seats);
        let zones = Zones::of_ring(layout, backends.iter().map(|backend| &*backend.name));
        let mut lists: Vec<Arc<[usize]>> = Vec::with_capacity(PARTITIONS);
        let mut last_first = None;
        for partition in 0..PARTITIONS as u64 {
            let start = partition << (u64::BITS - PARTITION_BITS);
            let first = vnodes.partition_point(|vnode| vnode.point < start);
            lists.push(match lists.last() {
                Some(list) if last_first == Some(first) => Arc::clone(list),
                _ => walk(&vnodes, first, layout.list_len(), &zones),
            });
            last_first = Some(first);
        }
        Self { lists, members: seats.iter().map(|(node, _)| *node).collect(), rf: layout.rf, zones }
    }

    pub(super) fn list(&self, partition: usize) -> List<'_, usize> {
        List { nodes: &self.lists[partition], homes: self.rf }
    }

    pub(super) fn has(&self, node: usize) -> bool {
        self.members.binary_search(&node).is_ok()
    }

    /// Whether every list has a majority without the missing nodes, wherever on the circle they are.
    pub(super) fn has_quorums(&self, is_available: impl Fn(usize) -> bool) -> bool {
        self.zones.tolerates(|node| self.has(node) && !is_available(node))
    }

    /// For each node, the number of partitions that it is a home of.
    pub(super) fn home_partitions(&self, nodes: usize) -> Vec<usize> {
        let mut counts = vec![0; nodes];
        for &node in self.lists.iter().flat_map(|list| &list[..self.rf]) {
            counts[node] += 1;
        }
        counts
    }
}

/// The virtual nodes, by position. A *seat* is the name that a node's positions are hashed from; its replacement inherits it.
fn clockwise(seats: &[(usize, &str)]) -> Vec<VNode> {
    let vnodes = seats.iter().flat_map(|&(node, seat)| {
        (0..VNODES_PER_NODE).map(move |i| VNode { point: stable_hash(format!("{seat}#{i}").as_bytes()), node })
    });
    sort_clockwise(vnodes.collect())
}

/// The first `list_len` distinct nodes met clockwise from the virtual node `first`.
///
/// Lap N around the circle takes a node only if the list has fewer than N of its zone. So the homes are in different zones, and no zone
/// has a majority of the list. Without zones, one lap is enough.
fn walk(vnodes: &[VNode], first: usize, list_len: usize, zones: &Zones) -> Arc<[usize]> {
    let mut nodes = Vec::with_capacity(list_len);
    for lap in 1..=list_len {
        let len_after_lap = zones.list_len_after(lap).min(list_len);
        for &VNode { node, .. } in vnodes[first..].iter().chain(&vnodes[..first]) {
            if nodes.len() == len_after_lap {
                break;
            }
            let of_its_zone = nodes.iter().filter(|&&taken| zones.are_in_one_zone(taken, node));
            if !nodes.contains(&node) && of_its_zone.count() < lap {
                nodes.push(node);
            }
        }
        if nodes.len() == list_len {
            break;
        }
    }
    nodes.into()
}
