//! The node's Merkle tree, for anti-entropy. The writer updates it; coordinators compare its hashes with other replicas'.

use std::collections::HashSet;

use parking_lot::Mutex;
use register::partition::partition_of;
use register::repair::merkle::{LEAVES_PER_PARTITION, MerkleTree};
use register::scan::Partitions;
use register::{Ballot, Key};

/// The tree. Its mutex is held for memory operations only.
#[derive(Debug)]
pub(crate) struct SharedTree {
    /// Its sums are updated in place. If the writer panics in the middle, it rebuilds them.
    tree: Mutex<MerkleTree>,
    /// Partitions whose hashes still include a damaged record that was replaced.
    outdated: Mutex<Option<Partitions>>,
    /// Those that became so since the last rehash began.
    newly_outdated: Mutex<Option<Partitions>>,
}

impl SharedTree {
    pub(crate) fn new(tree: MerkleTree) -> Self {
        Self { tree: Mutex::new(tree), outdated: Mutex::default(), newly_outdated: Mutex::default() }
    }

    /// Applies changes: a key, its accepted ballot before, and its accepted ballot after.
    pub(crate) fn change<'a>(&self, changes: impl Iterator<Item = (&'a Key, Ballot, Ballot)>) {
        let mut tree = self.tree.lock();
        for (key, before, after) in changes {
            tree.change(key, before, after);
        }
    }

    /// Replaces the tree by one in which no partition is outdated.
    pub(crate) fn reset(&self, tree: MerkleTree) {
        *self.tree.lock() = tree;
        *self.outdated.lock() = None;
    }

    /// Records that the hashes of this key's partition have to be recomputed.
    pub(crate) fn outdate(&self, key: &Key) {
        for outdated in [&self.outdated, &self.newly_outdated] {
            outdated.lock().get_or_insert_default().insert(partition_of(key));
        }
    }

    fn outdated(&self) -> Option<Partitions> {
        self.outdated.lock().clone()
    }

    /// Records that these partitions hold nothing.
    pub(crate) fn clear(&self, emptied: &Partitions) {
        self.tree.lock().clear(|partition| emptied.contains(partition));
    }

    /// The outdated partitions, if any, and a copy of the tree (half a megabyte) in which they are empty.
    pub(crate) fn begin_rehash(&self) -> Option<(Partitions, MerkleTree)> {
        let (outdated, mut tree) = (self.outdated()?, self.tree.lock().clone());
        *self.newly_outdated.lock() = None;
        tree.clear(|partition| outdated.contains(partition));
        Some((outdated, tree))
    }

    /// Replaces the tree by that copy, once it has all keys.
    pub(crate) fn end_rehash(&self, tree: MerkleTree) {
        *self.tree.lock() = tree;
        *self.outdated.lock() = self.newly_outdated.lock().take();
    }

    /// The root of every partition, or the leaves of the given partitions, in their order. Those of `stale` partitions are zero.
    /// A hash that covers a `damaged` leaf or is outdated is random, so that it agrees with no other node's.
    pub(crate) fn hashes(
        &self,
        partitions: Option<&[u16]>,
        stale: Option<&Partitions>,
        damaged: &HashSet<usize>,
    ) -> Vec<u64> {
        let outdated = self.outdated().unwrap_or_default();
        let shown = |partition, is_damaged, hash| {
            if stale.is_some_and(|stale| stale.contains(partition)) {
                0
            } else if is_damaged || outdated.contains(partition) {
                rand::random()
            } else {
                hash
            }
        };
        let tree = self.tree.lock();
        let Some(partitions) = partitions else {
            let damaged: HashSet<usize> = damaged.iter().map(|leaf| leaf / LEAVES_PER_PARTITION).collect();
            let roots = tree.roots().into_iter().enumerate();
            return roots.map(|(partition, root)| shown(partition, damaged.contains(&partition), root)).collect();
        };
        let leaves = |partition| {
            let leaves = (partition * LEAVES_PER_PARTITION..).zip(tree.leaves(partition));
            leaves.map(move |(leaf, hash)| shown(partition, damaged.contains(&leaf), *hash))
        };
        partitions.iter().flat_map(|partition| leaves(usize::from(*partition))).collect()
    }
}
