//! The adapter to the `hashring` crate, which sorts the virtual nodes by the positions that we compute.

use std::hash::{BuildHasher, Hash, Hasher};

use hashring::HashRing;
use register::hash::stable_hash;

/// Sorts at least one virtual node by position. `get_with_replicas` copies the whole circle on each call, so it is called only once.
pub(super) fn sort_clockwise(vnodes: Vec<VNode>) -> Vec<VNode> {
    let mut circle = HashRing::with_hasher(PointHasher::default());
    circle.batch_add(vnodes);
    // `get_with_replicas(_, n)` returns n + 1 virtual nodes.
    circle.get_with_replicas(&Point(0), circle.len() - 1).expect("the ring holds at least one node")
}

/// A virtual node: one of a node's positions on the circle.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct VNode {
    pub(super) point: u64,
    pub(super) node: usize,
}

impl Hash for VNode {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.point);
    }
}

/// A position on the circle to look up.
#[derive(Debug, Clone, Copy)]
struct Point(u64);

impl Hash for Point {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.0);
    }
}

/// Passes a position through unchanged, so that no library's hash decides where data lives.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
struct PointHasher(u64);

impl Hasher for PointHasher {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        self.0 = stable_hash(bytes);
    }

    fn write_u64(&mut self, point: u64) {
        self.0 = point;
    }
}

impl BuildHasher for PointHasher {
    type Hasher = Self;

    fn build_hasher(&self) -> Self {
        Self(0)
    }
}
