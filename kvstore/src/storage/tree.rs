//! The node's hash tree. The writer updates it; readers compare it with other replicas.

use std::sync::{Mutex, MutexGuard, PoisonError};

use register::repair::merkle::{LEAVES_PER_PARTITION, MerkleTree};
use register::scan::Partitions;
use register::{Ballot, Key};

/// The tree. Its mutex is held for memory operations only.
#[derive(Debug)]
pub(crate) struct SharedTree(Mutex<MerkleTree>);

impl SharedTree {
    pub(crate) fn new(tree: MerkleTree) -> Self {
        Self(Mutex::new(tree))
    }

    /// Applies changes: a key, its accepted ballot before, and its accepted ballot after.
    pub(crate) fn change<'a>(&self, changes: impl Iterator<Item = (&'a Key, Ballot, Ballot)>) {
        let mut tree = self.lock();
        for (key, before, after) in changes {
            tree.change(key, before, after);
        }
    }

    /// Replaces the tree.
    pub(crate) fn replace(&self, tree: MerkleTree) {
        *self.lock() = tree;
    }

    /// Notes that these partitions hold nothing.
    pub(crate) fn clear(&self, emptied: &Partitions) {
        self.lock().clear(|partition| emptied.contains(partition));
    }

    /// A copy of the tree (half a megabyte).
    pub(crate) fn copy(&self) -> MerkleTree {
        self.lock().clone()
    }

    /// The root of every partition, or the leaves of the given partitions, in their order. Those of `stale` partitions are zero.
    pub(crate) fn hashes(&self, partitions: Option<&[u16]>, stale: Option<&Partitions>) -> Vec<u64> {
        let is_stale = |partition| stale.is_some_and(|stale| stale.contains(partition));
        let tree = self.lock();
        let Some(partitions) = partitions else {
            let roots = tree.roots().into_iter().enumerate();
            return roots
                .map(|(partition, root)| if is_stale(partition) { 0 } else { root })
                .collect();
        };
        let leaves = |partition| {
            if is_stale(partition) {
                &[0; LEAVES_PER_PARTITION]
            } else {
                tree.leaves(partition)
            }
        };
        partitions
            .iter()
            .flat_map(|partition| leaves(usize::from(*partition)))
            .copied()
            .collect()
    }

    fn lock(&self) -> MutexGuard<'_, MerkleTree> {
        // The sums are updated in place. If the writer panics in the middle, it rebuilds them.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
