//! The fast path's cache: the last chosen state and the reserved ballot of each key that this coordinator changed recently.
//!
//! An accept also requests a promise for the coordinator's next ballot. A quorum that accepts and grants this *reservation* is in the same
//! position as after a prepare: each node had exactly this state as its newest when it promised, and rejects lower ballots. So the next
//! change can be computed from the cached state, and sent as an accept at the reserved ballot. If another coordinator has changed the key
//! meanwhile, it used a higher ballot, and the nodes reject ours.
//!
//! A cached state is used only for proposals, never for responses: it could be older than what another coordinator has committed since.
//! Each entry is used once, so no ballot is proposed twice. Losing entries costs a round trip and nothing else.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap};
use std::hash::{Hash, Hasher};

use crate::paxos::ballot::Ballot;
use crate::state::{Key, State};

/// A reservation older than this, in milliseconds, is not used: a change's ballot says when it was made.
pub(crate) const FRESH_MS: u64 = 1_000;

/// Limits of the cache. The least recently changed key is evicted first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct MemoryLimits {
    /// Keys. Default 10,000: reservations stay fresh for a second, so this covers changes of 10,000 different keys per second.
    pub entries: usize,
    /// Bytes of keys and states, [`ENTRY_BYTES`] for each entry included. Default 16 MiB.
    pub bytes: usize,
}

impl MemoryLimits {
    /// Turns the cache and reservations off.
    pub const NONE: Self = Self { entries: 0, bytes: 0 };
}

impl Default for MemoryLimits {
    fn default() -> Self {
        Self { entries: 10_000, bytes: 16 << 20 }
    }
}

/// An entry's overhead beside its key's text and its state: two key pointers, the reserved ballot and the sequence numbers.
pub(crate) const ENTRY_BYTES: usize = 2 * size_of::<Key>() + size_of::<Ballot>() + 2 * size_of::<u64>();

/// A key's last chosen state, and the ballot that a quorum reserved for the next change.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Reservation {
    /// The chosen state.
    pub(super) state: State,
    /// The ballot that a quorum promised together with accepting it.
    pub(super) reserved: Ballot,
    /// A home was suspected, late or failed during that change.
    pub(super) needed_spare: bool,
}

impl Reservation {
    /// Whether the reservation may still be used.
    pub(super) fn is_fresh(&self, now_unix_ms: u64) -> bool {
        self.reserved.time.unix_ms().saturating_add(FRESH_MS) >= now_unix_ms
    }
}

/// An LRU cache. Using an entry removes it, so the order of insertion is also the order of use.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Memory {
    limits: MemoryLimits,
    /// Never iterated: its order is random, and a simulation must repeat.
    entries: HashMap<Key, (u64, Reservation)>,
    /// The keys by sequence number, oldest first.
    order: BTreeMap<u64, Key>,
    bytes: usize,
}

impl Hash for Memory {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        (self.limits, self.order.len()).hash(hasher);
        for key in self.order.values() {
            (key, self.entries.get(key)).hash(hasher);
        }
    }
}

impl Memory {
    pub(super) fn new(limits: MemoryLimits) -> Self {
        Self { limits, entries: HashMap::new(), order: BTreeMap::new(), bytes: 0 }
    }

    pub(super) fn is_off(&self) -> bool {
        self.limits.entries == 0
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Keeps this for the next change of the key, in place of anything reserved before.
    pub(super) fn keep(&mut self, key: &Key, cached: Reservation) {
        let bytes = size_of_entry(key, &cached);
        if bytes > self.limits.bytes || self.is_off() {
            return;
        }
        let entry = self.entries.entry(key.clone());
        if let Entry::Occupied(entry) = &entry {
            let (number, held) = entry.get();
            // Operations can end out of order. The entry with the higher ballot is the newer one, and nodes would reject the other.
            if held.reserved > cached.reserved {
                return;
            }
            self.order.remove(number);
            self.bytes -= size_of_entry(key, held);
        }
        // Numbering continues from the last entry, not from a counter, so that caches with the same entries compare equal more often.
        let number = self.order.last_key_value().map_or(0, |(last, _)| last + 1);
        self.order.insert(number, key.clone());
        entry.insert_entry((number, cached));
        self.bytes += bytes;
        while self.entries.len() > self.limits.entries || self.bytes > self.limits.bytes {
            let Some((_, oldest)) = self.order.first_key_value() else {
                return;
            };
            let oldest = oldest.clone();
            self.take(&oldest);
        }
    }

    /// Drops the oldest entries up to the first fresh one.
    pub(super) fn drop_stale(&mut self, now_unix_ms: u64) {
        while let Some((_, oldest)) = self.order.first_key_value()
            && self.entries.get(oldest).is_some_and(|(_, held)| !held.is_fresh(now_unix_ms))
        {
            self.take(&oldest.clone());
        }
    }

    /// Removes and returns the key's entry.
    pub(super) fn take(&mut self, key: &Key) -> Option<Reservation> {
        let (number, cached) = self.entries.remove(key)?;
        self.order.remove(&number);
        self.bytes -= size_of_entry(key, &cached);
        Some(cached)
    }
}

fn size_of_entry(key: &Key, cached: &Reservation) -> usize {
    ENTRY_BYTES + key.as_text().len() + cached.state.size_bytes()
}
