//! Indexes without a global counter.
//!
//! A key's `ModifyIndex` is the time of its write in Unix microseconds, raised above the key's previous index if clocks disagree. Values get
//! even indexes and deletes odd ones, so a client's index shows whether it last saw the key absent.
//!
//! A list cannot use its highest `ModifyIndex`: a write can arrive late with a lower one. The low bits of its index are a digest of its keys
//! instead, from which any adapter can tell whether the list has changed. The high bits only make the index grow.

use std::hash::Hasher as _;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use siphasher::sip::SipHasher13;

/// Some clients read indexes as doubles, which are exact below this.
const MAX_INDEX: u64 = 1 << 53;
/// The number of different digests. It leaves 31 bits for seconds.
const DIGESTS: u64 = 1 << 22;
/// Lists count seconds from 2026, so 31 bits last until 2094.
const LIST_EPOCH_SEC: u64 = 1_767_225_600;

/// Issues increasing even indexes, also within one millisecond.
#[derive(Default)]
pub(crate) struct IndexClock(AtomicU64);

impl IndexClock {
    pub(crate) fn next(&self, now_ms: u64, previous: u64) -> u64 {
        self.0.fetch_max(now_ms * 1_000, Relaxed);
        self.0.fetch_add(2, Relaxed).max((previous | 1).saturating_add(1))
    }
}

/// The state that a read found, reduced to what its `X-Consul-Index` needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fingerprint {
    /// The index of a key's record, or 0 without one.
    Key(u64),
    List {
        newest: u64,
        digest: u64,
    },
}

/// Computes the fingerprint of a list, item by item.
#[derive(Default)]
pub(crate) struct ListDigest {
    hasher: SipHasher13,
    newest: u64,
}

impl ListDigest {
    pub(crate) fn add(&mut self, name: &[u8], index: u64) {
        self.hasher.write(name);
        self.hasher.write(&index.to_le_bytes());
        self.newest = self.newest.max(index);
    }

    /// Delete markers stay out of the hash, or their expiry would look like a change.
    pub(crate) fn add_deleted(&mut self, index: u64) {
        self.newest = self.newest.max(index);
    }

    pub(crate) fn finish(&self) -> Fingerprint {
        Fingerprint::List { newest: self.newest, digest: self.hasher.finish() % DIGESTS }
    }
}

impl Fingerprint {
    /// The index for a client that sent `known`, or 0 if it sent none. It equals `known` if the client is up to date, and is never 0.
    pub(crate) fn index_for(self, known: u64) -> u64 {
        let known = if known < MAX_INDEX - DIGESTS { known } else { 0 };
        match self {
            // The expiry of a delete marker neither wakes a client nor lowers its index.
            Self::Key(0) => known | 1,
            Self::Key(index) => index,
            Self::List { newest, digest } => {
                let seconds = (newest.min(MAX_INDEX) / 1_000_000).saturating_sub(LIST_EPOCH_SEC);
                // The first number that ends in the digest, and is below neither the time nor the client's index.
                let lowest = known.max(seconds.max(1) * DIGESTS);
                lowest + digest.wrapping_sub(lowest) % DIGESTS
            }
        }
    }
}
