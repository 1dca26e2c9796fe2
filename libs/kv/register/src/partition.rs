//! Partitions: the first half of consistent hashing.
//!
//! The first bits of a key's hash choose its partition, whatever nodes there are. All keys of a partition have the same preference list.
//! The second half, from partitions to nodes, is in `kvfront/src/ring/consistent_hashing.rs`.

use crate::hash::{high_bits, stable_hash};
use crate::state::Key;

/// Bits of a key's hash that choose its partition.
pub const PARTITION_BITS: u32 = 12;

/// Partitions of the key space.
pub const PARTITIONS: usize = 1 << PARTITION_BITS;

/// The partition of a key, below [`PARTITIONS`].
#[must_use]
pub fn partition_of(key: &Key) -> usize {
    partition_of_text(key.as_text())
}

/// The partition of the key of this text form.
#[must_use]
pub fn partition_of_text(key: &str) -> usize {
    high_bits(stable_hash(key.as_bytes()), PARTITION_BITS)
}
