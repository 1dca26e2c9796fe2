//! The budget of records: how a node keeps running when its index fills its memory.
//!
//! The index is made of hash tables that all double at about the same number of records. The budget ends before the doubling that would
//! not fit. New keys stop first, which leaves room for the records that deletes, locks and reads need. Opening the files has no budget.

use kv_api::internal::{MemoryStatus, consul};
use register::{Key, Record, Request};
use service::memory::internal::{hard_limit_bytes, scaled_to};

use super::budget::{NoRoom, Priority, value_bytes};
use crate::internal::SIMULATED_DISK;
use crate::storage::heap::Index;
use crate::storage::read::feed::MAX_FEED_BYTES;

/// The default of `MAX_CACHE_SIZE_BYTES` where memory is ample.
pub(crate) const FULL_CACHE_BYTES: usize = 32 << 20;
/// The least memory beside index, cache and change feed: for the program, its buffers, and the allocator's partly used pages.
const MIN_OTHER_BYTES: usize = 24 << 20;
/// The shares of the index's capacity at which new keys stop, and all new records. Its tables do not fill exactly alike.
const NEW_KEYS_PERCENT: u64 = 88;
const ALL_RECORDS_PERCENT: u64 = 94;

/// The numbers of records at which a node rejects more.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Memory {
    for_new_keys: u64,
    /// While another node is down, reads would otherwise take all the rest, with their promises and write-backs.
    for_reads: u64,
    for_all: u64,
}

/// How a node divides its memory.
struct Shares {
    /// The records that its index may hold.
    capacity: u64,
    /// The sum of all parts when they are full.
    needed_bytes: u64,
}

impl Shares {
    fn new(limit_bytes: usize, cache_bytes: usize) -> Self {
        let feed_bytes = scaled_to(limit_bytes, MAX_FEED_BYTES);
        let other_bytes = cache_bytes.saturating_add((feed_bytes + MIN_OTHER_BYTES).max(limit_bytes / 16 * 3));
        // A node that is too small for its other parts must still store something.
        let capacity = Index::capacity_within(limit_bytes.saturating_sub(other_bytes).max(limit_bytes / 3) as u64);
        Self {
            capacity,
            needed_bytes: Index::bytes_for(capacity).saturating_add(other_bytes as u64),
        }
    }
}

/// What an operator should know about a cache of this size.
fn warning(limit_bytes: usize, cache_bytes: usize) -> Option<String> {
    let shares = Shares::new(limit_bytes, cache_bytes);
    let (needed_mib, limit_mib) = (shares.needed_bytes.div_ceil(1 << 20), limit_bytes >> 20);
    let cache = format!("a cache of {cache_bytes} bytes (MAX_CACHE_SIZE_BYTES)");
    if shares.needed_bytes > limit_bytes as u64 {
        return Some(format!(
            "this node has {limit_mib} MiB of memory (SERVICE_MEMORY), but can need {needed_mib} with {cache}"
        ));
    }
    let usual = Shares::new(limit_bytes, scaled_to(limit_bytes, FULL_CACHE_BYTES));
    (shares.capacity < usual.capacity)
        .then(|| format!("with {cache}, this node stores fewer records than with the default"))
}

impl Memory {
    /// The limits of a node that has opened with so many `records`.
    pub(crate) fn of_process(cache_bytes: usize, records: u64) -> Self {
        let simulated = SIMULATED_DISK
            .get()
            .and_then(|machine| (machine.memory_bytes)().try_into().ok());
        let limit_bytes = simulated.unwrap_or_else(hard_limit_bytes);
        if let Some(warning) = warning(limit_bytes, cache_bytes) {
            tracing::warn!("{warning}");
        }
        Self::new(limit_bytes, cache_bytes, records)
    }

    fn new(limit_bytes: usize, cache_bytes: usize, records: u64) -> Self {
        let capacity = Shares::new(limit_bytes, cache_bytes).capacity;
        // An index that is larger already needs no memory for its free slots.
        let allocated = capacity * records.div_ceil(capacity).next_power_of_two();
        let for_new_keys = capacity * NEW_KEYS_PERCENT / 100;
        let for_all = (allocated * ALL_RECORDS_PERCENT / 100).max(records + (allocated - records) / 8);
        Self {
            for_new_keys,
            for_reads: for_new_keys.max(records).midpoint(for_all),
            for_all,
        }
    }

    pub(crate) fn status(self, records: u64) -> MemoryStatus {
        MemoryStatus {
            records,
            max_records: self.for_new_keys,
        }
    }

    /// The budget of the next batch.
    pub(crate) fn budget(self, records: u64) -> RecordBudget {
        RecordBudget { limits: self, records }
    }
}

/// The records that one batch may add.
#[derive(Debug)]
pub(crate) struct RecordBudget {
    limits: Memory,
    records: u64,
}

impl RecordBudget {
    /// Takes the room for replacing `old` with `new`.
    pub(crate) fn spend(
        &mut self,
        key: &Key,
        request: &Request,
        old: Option<&Record>,
        new: &Record,
    ) -> Result<(), NoRoom> {
        let has_room_for_reads = self.records < self.limits.for_reads;
        let fits = self.records < self.limits.for_new_keys
            || match Priority::of(key, request, old, new) {
                // A promise or a tombstone would be collected, so a value in its place is a new key too.
                Priority::Growth => old.and_then(value_bytes).is_some(),
                Priority::WriteBack => old.is_some() || has_room_for_reads,
                Priority::Access | Priority::Essential => true,
                Priority::Promise if key.is_data() && !key.name().starts_with(consul::SESSION_PREFIX) => {
                    has_room_for_reads
                }
                _ => old.is_some() || self.records < self.limits.for_all,
            };
        self.records += u64::from(fits && old.is_none());
        fits.then_some(()).ok_or(NoRoom::Memory)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_leave_room_for_locks_and_sessions() {
        reads_leave_room_for(Key::lock("a"));
        reads_leave_room_for(Key::data("consul:session/a"));
    }

    fn reads_leave_room_for(other: Key) {
        let mut budget = Memory {
            for_new_keys: 88,
            for_reads: 91,
            for_all: 94,
        }
        .budget(88);
        let ballot = register::Ballot::ZERO;
        let mut granted = |key: Key| {
            (0..9)
                .filter(|_| {
                    budget
                        .spend(&key, &Request::Prepare { ballot }, None, &Record::empty(ballot))
                        .is_ok()
                })
                .count()
        };
        assert_eq!((granted(Key::data("a")), granted(other)), (3, 3));
    }

    #[test]
    fn the_budget_ends_before_the_doubling_that_would_not_fit() {
        let limits = |mib: usize, records| {
            let memory = Memory::new(mib << 20, scaled_to(mib << 20, FULL_CACHE_BYTES), records);
            (memory.for_new_keys, memory.for_all)
        };
        // The index doubles at 1,835,008 records, from 66 MiB.
        assert_eq!(limits(128, 0), (1_614_807, 1_724_907));
        assert_eq!(limits(192, 0), limits(128, 0));
        assert_eq!(limits(256, 0).0, 2 * 1_614_807);
        assert_eq!(limits(128, 1_800_000), (1_614_807, 1_804_376), "locks still fit");
        assert_eq!(
            Memory::new(128 << 20, 16 << 20, 1_800_000).for_reads,
            1_802_188,
            "and so do reads"
        );
        assert_eq!(limits(192, 2_000_000), (1_614_807, limits(256, 0).1));
    }

    #[test]
    fn the_defaults_fit_in_sum_and_a_large_cache_is_warned_of() {
        for mib in 54..=2_048 {
            assert_eq!(warning(mib << 20, scaled_to(mib << 20, FULL_CACHE_BYTES)), None);
        }
        assert!(warning(64 << 20, 32 << 20).unwrap().contains("can need 81 with"));
        assert!(warning(128 << 20, 32 << 20).unwrap().contains("fewer records"));
        assert_eq!(warning(1 << 30, 128 << 20), None);
    }
}
