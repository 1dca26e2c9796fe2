//! Identifies keys in the in-memory index of the heap (the log-structured record store).
//!
//! Keys are identified by a 96-bit fingerprint, a hash with a random per-process seed. Among a hundred million keys, the chance
//! that two share one is below 10^-13, and nobody outside can search for such a pair. If it happened, the record would name its real key,
//! and the read would fail instead of returning another key's value.

use std::hash::{BuildHasher, Hash, Hasher, RandomState};

/// Identifies a key in the index.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(C, packed(4))]
pub(crate) struct Fingerprint(u64, u32);

impl Hash for Fingerprint {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.0);
    }
}

impl Fingerprint {
    /// Part of the fingerprint, usable as a hash.
    pub(crate) fn hash(self) -> u64 {
        self.0
    }

    /// The other part. It is independent of [`Self::hash`], so it can choose between hash tables.
    pub(super) fn second_hash(self) -> u64 {
        self.1.into()
    }
}

/// Computes fingerprints.
#[derive(Debug, Clone, Default)]
pub(crate) struct Fingerprints(RandomState, RandomState);

impl Fingerprints {
    /// The fingerprint of the key with this text form.
    pub(crate) fn of(&self, key: &str) -> Fingerprint {
        Fingerprint(self.0.hash_one(key), (self.1.hash_one(key) >> u32::BITS) as u32)
    }
}
