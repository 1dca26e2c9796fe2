//! The budget of records: how a node keeps running when its index fills its memory.
//!
//! The index is made of hash tables that all double at about the same number of records. The budget ends before the doubling that would
//! not fit. New keys stop first, which leaves room for the records that deletes, locks and reads need. Opening the files has no budget.

use kv_api::{MemoryStatus, consul, reserved};
use register::repair::refill::room::claims_room;
use register::{Key, Record, Request, Standing};
use service::memory::{hard_limit_bytes, scaled_to};

use super::budget::{NoRoom, Priority, value_bytes};
use crate::simulated_disk::SIMULATED_DISK;
use crate::storage::heap::Index;
use crate::storage::read::feed::MAX_FEED_BYTES;

/// The default of `MAX_CACHE_SIZE_BYTES` where memory is ample.
pub(crate) const FULL_CACHE_BYTES: usize = 32 << 20;
/// The least memory beside index, cache and change feed: for the program, its buffers, and the allocator's partly used pages.
const MIN_OTHER_BYTES: usize = 24 << 20;
/// The shares of the index's capacity at which new keys stop, and all new records. Its tables do not fill exactly alike.
const NEW_KEYS_PERCENT: u64 = 88;
const ALL_RECORDS_PERCENT: u64 = 94;
/// The records beyond that share for the stops and recalls of single drones: two for each drone of the largest fleet.
const DRONE_STOPS_MAX: u64 = 10_000;

/// The numbers of records at which a node rejects more.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Memory {
    for_new_keys: u64,
    /// While another node is down, reads would otherwise take all the rest, with their promises and write-backs.
    for_reads: u64,
    for_all: u64,
    /// A refill needs promises from the other nodes, however full they are. kvfront soon drops them again.
    for_refills: u64,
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
        Self { capacity, needed_bytes: Index::bytes_for(capacity).saturating_add(other_bytes as u64) }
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
        let simulated = SIMULATED_DISK.get().and_then(|machine| (machine.memory_bytes)().try_into().ok());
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
            for_refills: for_all + (allocated - for_all).div_ceil(6),
        }
    }

    /// A node that is being refilled may use all its room. It also gets the tombstones that the others have piled up meanwhile, and those
    /// are collected only once it votes.
    pub(crate) fn with_standing(mut self, standing: Standing) -> Self {
        if matches!(standing, Standing::Filling { .. }) {
            (self.for_new_keys, self.for_reads) = (self.for_all, self.for_all);
        }
        self
    }

    pub(crate) fn status(self, records: u64) -> MemoryStatus {
        MemoryStatus { records, max_records: self.for_new_keys }
    }

    /// The budget of the next batch.
    pub(crate) fn budget(self, records: u64) -> RecordBudget {
        RecordBudget { limits: self, records, overdraft: 0 }
    }

    /// The number of other records at which a change is rejected, if there is any.
    fn limit(self, key: &Key, request: &Request, old: Option<&Record>, new: &Record) -> Option<u64> {
        // A mere promise would be dropped, so a state in its place needs room of its own.
        let replaces_record = old.is_some_and(|old| old.state.is_some() || new.state.is_none());
        match Priority::of(key, request, old, new) {
            _ if key.is_ring()
                || key.is_data() && reserved::is_reserved_record(key.name(), value_bytes(new).unwrap_or(0)) =>
            {
                None
            }
            // A tombstone would be collected, so a value in its place is a new key too.
            Priority::Growth if old.and_then(value_bytes).is_none() => Some(self.for_new_keys),
            _ if replaces_record => None,
            Priority::WriteBack => Some(self.for_reads),
            Priority::Promise if claims_room(request) => Some(self.for_refills),
            Priority::Promise if key.is_data() && !key.name().starts_with(consul::SESSION_PREFIX) => {
                Some(self.for_reads)
            }
            _ => Some(self.for_all),
        }
    }
}

/// The records that one batch may add.
#[derive(Debug)]
pub(crate) struct RecordBudget {
    limits: Memory,
    records: u64,
    /// The records beyond `for_all` that no limit applies to: the ring's own, API keys and stops.
    overdraft: u64,
}

impl RecordBudget {
    /// Carries on the [overdraft](Self::overdraft) of the previous batch, as far as the node is still beyond its limit.
    pub(crate) fn with_overdraft(self, overdraft: u64) -> Self {
        let overdraft = overdraft.min(self.records.saturating_sub(self.limits.for_all));
        Self { overdraft, ..self }
    }

    /// The room for a refill's claims begins after these records. They would otherwise use it up, and the refill would never end.
    pub(crate) const fn overdraft(&self) -> u64 {
        self.overdraft
    }

    /// Takes the room for replacing `old` with `new`.
    pub(crate) fn spend(
        &mut self,
        key: &Key,
        request: &Request,
        old: Option<&Record>,
        new: &Record,
    ) -> Result<(), NoRoom> {
        let other_records = self.records.saturating_sub(u64::from(old.is_some()));
        let limits = Memory { for_refills: self.limits.for_refills + self.overdraft, ..self.limits };
        let fits = self.records < limits.for_new_keys
            || match limits.limit(key, request, old, new) {
                Some(limit) => other_records < limit,
                None => {
                    let overdraws = old.is_none() && self.records >= limits.for_all;
                    let is_spent = self.overdraft >= DRONE_STOPS_MAX && reserved::is_drone_stop_key(key.name());
                    self.overdraft += u64::from(overdraws && !is_spent);
                    !(overdraws && is_spent)
                }
            };
        self.records += u64::from(fits && old.is_none());
        fits.then_some(()).ok_or(NoRoom::Memory)
    }
}

#[cfg(test)]
mod tests {
    use register::paxos::acceptor::{Change, decide};
    use register::repair::refill::room::claim_room;
    use register::{Ballot, HlcTime, Lineage, State};

    use super::*;

    const MEMORY: Memory = Memory { for_new_keys: 88, for_reads: 91, for_all: 94, for_refills: 95 };

    fn ballot(sec: u64) -> Ballot {
        Ballot { time: HlcTime::from_unix_ms(1_000 * sec), incarnation: 1 }
    }

    fn accept(version_sec: u64, value: Option<&str>) -> Request {
        let state = State {
            value: value.map(Into::into),
            version: ballot(version_sec),
            fence: 0,
            expires_at_ms: None,
            lineage: Lineage::default(),
        };
        Request::Accept { ballot: ballot(100), state, blind: false, reserve: None, hint_for: None }
    }

    /// The most records with which a node ends up after these requests for a new key, up to 99.
    fn most_records(memory: Memory, key: &Key, requests: &[&Request]) -> u64 {
        let fits = |records: &u64| {
            let (mut budget, mut old) = (memory.budget(records - 1), None);
            requests.iter().all(|request| {
                let Change::Put(new) = decide(old.as_ref(), Ballot::ZERO, request).change else {
                    panic!("{request:?}")
                };
                budget.spend(key, request, old.replace(new.clone()).as_ref(), &new).is_ok()
            })
        };
        (1..100).rfind(fits).unwrap()
    }

    #[test]
    fn reads_leave_room_for_locks_and_only_a_refill_s_promises_get_the_rest() {
        let (data, lock, session) = (Key::data("a"), Key::lock("a"), Key::data("consul:session/a"));
        let prepare = &Request::Prepare { ballot: ballot(100) };
        let (put, write_back, delete) = (&accept(100, Some("1")), &accept(1, Some("1")), &accept(100, None));
        let claim = &claim_room(ballot(99).time);
        for (key, requests, most) in [
            (&data, &[put][..], 88),
            (&data, &[prepare, put], 88),
            (&data, &[prepare], 91),
            (&data, &[prepare, write_back], 91),
            (&data, &[delete], 94),
            (&session, &[prepare], 94),
            (&lock, &[prepare, put], 94),
            (&data, &[claim, prepare], 95),
            (&data, &[claim, write_back], 91),
            (&data, &[claim, delete], 94),
            (&Key::data("auth:key:1"), &[prepare, put], 99),
            (&Key::data("fleet_out_of_service"), &[prepare, put], 99),
            (&Key::data("out_of_service:a"), &[prepare, put], 99),
            (&Key::ring("2"), &[prepare, put], 99),
        ] {
            assert_eq!(most_records(MEMORY, key, requests), most, "{key:?}: {requests:?}");
        }
        let filling = MEMORY.with_standing(Standing::Filling { above: ballot(99) });
        assert_eq!(most_records(filling, &data, &[put]), 94);
        assert!(!filling.status(93).is_full() && filling.status(94).is_full());
    }

    #[test]
    fn records_without_a_limit_do_not_use_up_the_room_for_claims() {
        let fits = |budget: &mut RecordBudget, key: Key, request: &Request| {
            let Change::Put(new) = decide(None, Ballot::ZERO, request).change else { panic!("{request:?}") };
            budget.spend(&key, request, None, &new).is_ok()
        };
        let (claim, mut budget) = (claim_room(ballot(99).time), MEMORY.budget(94));
        for key in [Key::ring("7.driver"), Key::data("auth:key:1")] {
            assert!(fits(&mut budget, key, &accept(100, Some("1"))));
        }
        // The second is the node once those two records are gone.
        for records in [96, 94] {
            let mut next = MEMORY.budget(records).with_overdraft(budget.overdraft());
            assert!(!fits(&mut next, Key::data("a"), &accept(100, None)));
            assert!(fits(&mut next, Key::data("a"), &claim) && !fits(&mut next, Key::data("b"), &claim));
        }
    }

    #[test]
    fn the_stops_of_drones_are_bounded_and_leave_room_for_that_of_the_fleet() {
        let (put, mut budget) = (accept(100, Some("1")), MEMORY.budget(94));
        let Change::Put(new) = decide(None, Ballot::ZERO, &put).change else { panic!("{put:?}") };
        let mut fits = |name: &str| budget.spend(&Key::data(name), &put, None, &new).is_ok();
        assert_eq!((0..20_000).filter(|number| fits(&format!("out_of_service:{number}"))).count(), 10_000);
        assert!(fits("fleet_out_of_service"));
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
        assert_eq!(Memory::new(128 << 20, 16 << 20, 1_800_000).for_reads, 1_802_188, "and so do reads");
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
