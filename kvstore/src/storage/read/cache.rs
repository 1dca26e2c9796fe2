//! The LRU cache of records, with exact limits in items and in bytes.
//!
//! The crate `lru` counts entries only, so the sum of bytes is kept here. The sum stays exact because an entry's weight never changes while
//! it is in the cache: records are immutable behind their `Arc`.
//!
//! Once the cache is full, a record is admitted only at its second read within a short time (the doorkeeper of `TinyLFU`; Einziger,
//! Friedman & Manes, ACM Transactions on Storage 2017). So one pass over all records does not evict the ones that are in frequent use, and
//! does not pay for insertions either.
//!
//! Every written record enters the cache, and most are never read again. So idle records are evicted even while there is room, and the
//! cache's size follows the records in use.

use std::sync::Arc;
use std::time::{Duration, Instant};

use lru::LruCache;
use register::Key;

use crate::storage::Stored;

/// Bytes an entry takes besides key text and record: the list node with its two links, the table's slot and the `Arc` counters. The
/// estimate is on the large side, so that the limit in bytes holds for many small records too.
pub(crate) const ENTRY_OVERHEAD_BYTES: usize = 128;

/// Limits of the cache. A zero in either field turns the cache off.
#[derive(Debug, Clone, Copy)]
pub struct CacheLimits {
    /// Maximum records kept.
    pub items: usize,
    /// Maximum bytes kept, keys and bookkeeping included.
    pub bytes: usize,
}

/// Number of recent reads that are remembered: about as many as the cache holds records by default.
const DOORKEEPER_MARKS: usize = if cfg!(test) { 8 } else { 16_384 };

/// A record is idle once it has not been used during a whole period of at least this length.
const PERIOD: Duration = Duration::from_secs(120);
/// Maximum idle records evicted at a time, because readers wait meanwhile.
const MAX_IDLE_EVICTIONS: usize = 64;

#[derive(Debug)]
struct Entry {
    stored: Arc<Stored>,
    /// The period of its last use. Reading the clock would cost more than the lookup.
    used_in: u64,
}

/// The cache. It is not synchronised; see [`super::view::View`].
#[derive(Debug)]
pub(crate) struct Cache {
    entries: LruCache<Key, Entry>,
    period: u64,
    period_began: Instant,
    bytes: usize,
    limits: CacheLimits,
    /// Recently read keys. One part of a key's hash selects the slot, the rest is stored there. A new key overwrites the old one.
    doorkeeper: Box<[u16]>,
}

impl Cache {
    pub(crate) fn new(limits: CacheLimits) -> Self {
        Self {
            entries: LruCache::unbounded(),
            period: 0,
            period_began: Instant::now(),
            bytes: 0,
            limits,
            doorkeeper: vec![0; DOORKEEPER_MARKS].into(),
        }
    }

    /// The record. It becomes the most recently used.
    pub(crate) fn get(&mut self, key: &Key) -> Option<Arc<Stored>> {
        let entry = self.entries.get_mut(key)?;
        entry.used_in = self.period;
        Some(Arc::clone(&entry.stored))
    }

    /// The record; does not count as a use.
    pub(crate) fn peek(&self, key: &Key) -> Option<&Stored> {
        self.entries.peek(key).map(|entry| &*entry.stored)
    }

    /// Inserts or replaces a record, then evicts the least recently used records until the limits hold. A record larger than the whole
    /// cache is not kept, and an older record of its key is removed.
    pub(crate) fn put(&mut self, key: Key, stored: Arc<Stored>) {
        let weight = weight(&key, &stored);
        if weight > self.limits.bytes || self.limits.items == 0 {
            self.remove(&key);
            return;
        }
        let old_weight = self.peek(&key).map_or(0, |old| self::weight(&key, old));
        let used_in = self.period;
        self.entries.put(key, Entry { stored, used_in });
        self.bytes = self.bytes - old_weight + weight;
        while self.entries.len() > self.limits.items || self.bytes > self.limits.bytes {
            let Some((key, evicted)) = self.entries.pop_lru() else {
                break;
            };
            self.bytes -= self::weight(&key, &evicted.stored);
        }
    }

    /// Evicts some of the idle records.
    pub(crate) fn evict_idle(&mut self, now: Instant) {
        if now.duration_since(self.period_began) >= PERIOD {
            (self.period, self.period_began) = (self.period + 1, now);
        }
        for _ in 0..MAX_IDLE_EVICTIONS {
            match self.entries.peek_lru() {
                Some((key, entry)) if entry.used_in + 1 < self.period => self.remove(&key.clone()),
                _ => break,
            }
        }
    }

    /// Whether a record that was just read may be inserted: yes while there is room, or if its key was read a short time ago.
    #[expect(clippy::cast_possible_truncation, reason = "parts of a hash are meant")]
    pub(crate) fn admits(&mut self, key: &Key, hash: u64, stored: &Stored) -> bool {
        let is_full = self.entries.len() >= self.limits.items || self.bytes + weight(key, stored) > self.limits.bytes;
        let mark = (hash >> 48) as u16;
        !is_full || std::mem::replace(&mut self.doorkeeper[hash as usize % DOORKEEPER_MARKS], mark) == mark
    }

    /// Drops a record.
    pub(crate) fn remove(&mut self, key: &Key) {
        if let Some(old) = self.entries.pop(key) {
            self.bytes -= weight(key, &old.stored);
        }
    }

    /// Drops everything.
    pub(crate) fn clear(&mut self) {
        self.entries.clear();
        self.bytes = 0;
    }

    /// Records kept.
    pub(crate) fn items(&self) -> usize {
        self.entries.len()
    }

    /// Bytes kept.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }
}

fn weight(key: &Key, stored: &Stored) -> usize {
    ENTRY_OVERHEAD_BYTES + key.as_text().len() + stored.record.size_bytes()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use register::{Ballot, HlcTime, Record, State};

    use super::*;

    fn stored(value_bytes: usize) -> Arc<Stored> {
        let ballot = Ballot { time: HlcTime::from_unix_ms(1), incarnation: 1 };
        let value = Some("x".repeat(value_bytes).into());
        let state =
            State { value, version: ballot, fence: 0, expires_at_ms: None, lineage: register::Lineage::default() };
        let record = Record {
            accepted: ballot,
            state: Some(state),
            promised: Ballot::ZERO,
            floor: Ballot::ZERO,
            hint_for: None,
        };
        Arc::new(Stored::new(record, 1))
    }

    #[derive(Debug, Clone)]
    enum Step {
        Put(u8, usize),
        Get(u8),
        Remove(u8),
        Clear,
    }

    fn steps() -> impl Strategy<Value = Vec<Step>> {
        let step = prop_oneof![
            6 => (any::<u8>(), 0usize..3_000).prop_map(|(key, bytes)| Step::Put(key % 40, bytes)),
            3 => any::<u8>().prop_map(|key| Step::Get(key % 40)),
            2 => any::<u8>().prop_map(|key| Step::Remove(key % 40)),
            1 => Just(Step::Clear),
        ];
        proptest::collection::vec(step, 0..200)
    }

    proptest! {
        #[test]
        fn the_sum_is_exact_and_the_limits_hold(steps in steps(), items in 0usize..20, bytes in 0usize..20_000) {
            let mut cache = Cache::new(CacheLimits { items, bytes });
            for step in steps {
                match step {
                    Step::Put(key, size) => cache.put(Key::data(&key.to_string()), stored(size)),
                    Step::Get(key) => { cache.get(&Key::data(&key.to_string())); }
                    Step::Remove(key) => cache.remove(&Key::data(&key.to_string())),
                    Step::Clear => cache.clear(),
                }
                let sum: usize = cache.entries.iter().map(|(key, entry)| weight(key, &entry.stored)).sum();
                prop_assert_eq!(cache.bytes(), sum);
                prop_assert!(cache.bytes() <= bytes && cache.items() <= items);
            }
        }
    }

    #[test]
    fn the_least_recently_used_goes_first() {
        let mut cache = Cache::new(CacheLimits { items: 2, bytes: usize::MAX });
        let key = |name| Key::data(name);
        cache.put(key("a"), stored(1));
        cache.put(key("b"), stored(1));
        cache.get(&key("a"));
        cache.put(key("c"), stored(1));
        assert!(["a", "b", "c"].map(|name| cache.peek(&key(name)).is_some()) == [true, false, true]);
    }

    #[test]
    fn a_record_that_is_read_once_evicts_no_other() {
        let mut cache = Cache::new(CacheLimits { items: 2, bytes: usize::MAX });
        let offer = |cache: &mut Cache, number: u64| {
            let (key, stored) = (Key::data(&number.to_string()), stored(1));
            if cache.admits(&key, number << 48 | number, &stored) {
                cache.put(key, stored);
            }
        };
        let held = |cache: &Cache| -> Vec<u64> {
            let is_held = |number: &u64| cache.peek(&Key::data(&number.to_string())).is_some();
            (1..=9).filter(is_held).collect()
        };
        offer(&mut cache, 1);
        offer(&mut cache, 2);
        assert_eq!(held(&cache), [1, 2], "while there is room");
        (3..=7).for_each(|number| offer(&mut cache, number));
        assert_eq!(held(&cache), [1, 2]);
        offer(&mut cache, 5);
        assert_eq!(held(&cache), [2, 5], "it came again");
    }

    #[test]
    fn a_record_larger_than_the_cache_leaves_no_older_version_behind() {
        let mut cache = Cache::new(CacheLimits { items: 10, bytes: 2_000 });
        let key = Key::data("a");
        cache.put(key.clone(), stored(10));
        cache.put(key.clone(), stored(5_000));
        assert!(cache.peek(&key).is_none());
        assert_eq!(cache.bytes(), 0);
    }

    #[test]
    fn idle_records_are_evicted_although_there_is_room() {
        let mut cache = Cache::new(CacheLimits { items: 10, bytes: usize::MAX });
        let (used, idle, start) = (Key::data("used"), Key::data("idle"), Instant::now());
        cache.put(used.clone(), stored(1));
        cache.put(idle, stored(1));
        cache.evict_idle(start + 10 * PERIOD);
        assert_eq!(cache.items(), 2, "both may have been used a moment ago");
        cache.get(&used);
        cache.evict_idle(start + 11 * PERIOD);
        assert!(cache.peek(&used).is_some());
        assert_eq!((cache.items(), cache.bytes()), (1, weight(&used, &stored(1))));
    }
}
