//! The Merkle tree (Merkle 1987) with which anti-entropy finds the keys in which two replicas differ.
//!
//! Comparing all keys would cost as much as copying them. Instead the replicas compare one hash per partition, then the leaves of the
//! partitions that differ, and then only the keys of the leaves that differ. `kvfront/src/background/anti_entropy.rs` does that.
//!
//! The first bits of a key's hash choose its [partition](crate::partition), the next ones its *leaf*. The tree uses sums instead of hashes
//! of hashes, so that one change costs one addition: the root of a partition is the sum of its leaves, a leaf the sum of its records'
//! hashes. Two homes whose roots are equal hold the same ballots of the same keys, except with a probability of about 2^-64 per comparison.

use crate::hash::{finalise, high_bits, stable_hash};
use crate::partition::{PARTITION_BITS, PARTITIONS};
use crate::paxos::ballot::Ballot;
use crate::state::Key;

/// Bits of a key's hash, after those of the partition, that choose its leaf.
const LEAF_BITS: u32 = 4;

/// Leaves of one partition.
pub const LEAVES_PER_PARTITION: usize = 1 << LEAF_BITS;

/// Leaves of the whole tree.
pub const LEAVES: usize = PARTITIONS * LEAVES_PER_PARTITION;

/// A node's Merkle tree, kept up with every change of a record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MerkleTree(Vec<u64>);

impl Default for MerkleTree {
    fn default() -> Self {
        Self(vec![0; LEAVES])
    }
}

impl MerkleTree {
    /// Notes that a key's accepted ballot was `before` and is `after`; zero for nothing accepted. The ring's own keys are left out: they
    /// have other homes than their partition.
    pub fn change(&mut self, key: &Key, before: Ballot, after: Ballot) {
        if before == after || key.is_ring() {
            return;
        }
        // Hash the key only once: a starting node calls this for each of its records.
        let hash = stable_hash(key.as_text().as_bytes());
        let leaf = &mut self.0[high_bits(hash, PARTITION_BITS + LEAF_BITS)];
        if !before.is_zero() {
            *leaf = leaf.wrapping_sub(record_hash(hash, before));
        }
        if !after.is_zero() {
            *leaf = leaf.wrapping_add(record_hash(hash, after));
        }
    }

    /// Notes that these partitions hold nothing any more.
    pub fn clear(&mut self, is_emptied: impl Fn(usize) -> bool) {
        let partitions = self.0.chunks_mut(LEAVES_PER_PARTITION).enumerate();
        for (_, leaves) in partitions.filter(|(partition, _)| is_emptied(*partition)) {
            leaves.fill(0);
        }
    }

    /// The root of every partition.
    #[must_use]
    pub fn roots(&self) -> Vec<u64> {
        let sum = |leaves: &[u64]| leaves.iter().fold(0_u64, |sum, leaf| sum.wrapping_add(*leaf));
        self.0.chunks(LEAVES_PER_PARTITION).map(sum).collect()
    }

    /// The leaves of one partition; nothing when there is no such partition.
    #[must_use]
    pub fn leaves(&self, partition: usize) -> &[u64] {
        let start = partition.saturating_mul(LEAVES_PER_PARTITION);
        self.0.get(start..start + LEAVES_PER_PARTITION).unwrap_or_default()
    }
}

/// The leaf of a key, below [`LEAVES`]; those of partition `p` are `p * LEAVES_PER_PARTITION` and the next ones.
#[must_use]
pub fn leaf_of(key: &Key) -> usize {
    leaf_of_text(key.as_text())
}

/// The leaf of the key of this text form.
#[must_use]
pub fn leaf_of_text(key: &str) -> usize {
    high_bits(stable_hash(key.as_bytes()), PARTITION_BITS + LEAF_BITS)
}

/// The hash of one record: its key and the ballot of what it holds.
fn record_hash(key_hash: u64, accepted: Ballot) -> u64 {
    let time = finalise(key_hash ^ accepted.time.to_bits());
    finalise(time.rotate_left(32) ^ accepted.incarnation)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::partition::partition_of;
    use crate::paxos::ballot::HlcTime;

    fn ballot(n: u64) -> Ballot {
        Ballot { time: HlcTime::from_bits(n), incarnation: n % 3 }
    }

    #[test]
    fn a_leaf_lies_in_the_partition_of_its_keys() {
        let key = Key::data("order:1");
        assert_eq!(leaf_of(&key) / LEAVES_PER_PARTITION, partition_of(&key));
    }

    proptest! {
        /// Whatever the order of changes, the tree only depends on what is held in the end.
        #[test]
        fn the_tree_depends_on_what_is_held_only(changes in proptest::collection::vec((0u8..20, 0u64..6), 0..80)) {
            let name = |key: u8| Key::data(&key.to_string());
            let mut tree = MerkleTree::default();
            let mut held = std::collections::BTreeMap::new();
            for (key, accepted) in changes {
                let before = held.insert(key, ballot(accepted)).unwrap_or_default();
                tree.change(&name(key), before, ballot(accepted));
            }
            let mut fresh = MerkleTree::default();
            for (key, accepted) in &held {
                fresh.change(&name(*key), Ballot::ZERO, *accepted);
            }
            prop_assert_eq!(&tree, &fresh);
            let partition = partition_of(&name(0));
            let sum = tree.leaves(partition).iter().fold(0_u64, |sum, leaf| sum.wrapping_add(*leaf));
            prop_assert_eq!(tree.roots()[partition], sum);
        }
    }

    #[test]
    fn another_ballot_is_another_hash() {
        let (a, b) = (Key::data("a"), Key::data("b"));
        let mut tree = MerkleTree::default();
        tree.change(&a, Ballot::ZERO, ballot(1));
        let one = tree.clone();
        tree.change(&a, ballot(1), ballot(2));
        assert_ne!(tree, one);
        tree.change(&a, ballot(2), Ballot::ZERO);
        assert_eq!(tree, MerkleTree::default());
        let hash = |key: &Key| record_hash(stable_hash(key.as_text().as_bytes()), ballot(1));
        assert_ne!(hash(&a), hash(&b));
        assert!(tree.leaves(PARTITIONS).is_empty());
    }
}
