//! The workload: the mix of client operations.

/// The operations of the clients in a kind of world: weights, and shares per thousand.
#[derive(Debug, Clone, Copy)]
pub struct Work {
    /// Weight of reads.
    pub get: u32,
    /// Weight of writes.
    pub put: u32,
    /// Weight of deletes.
    pub delete: u32,
    /// Weight of compare-and-swaps by value.
    pub cas: u32,
    /// Weight of compare-and-swaps and deletes by version.
    pub cas_version: u32,
    /// Weight of increments. Where it is not 0, all values are counters, and there are no conditions on versions.
    pub incr: u32,
    /// Share of the operations on values that are conditional writes, as HTTP's preconditions and a CAS with a time to live make them.
    pub write_if_per_mille: u32,
    /// Share of changes that carry a fence.
    pub fence_per_mille: u32,
    /// Share of puts, conditional writes and increments whose value expires.
    pub ttl_per_mille: u32,
    /// Time to live of these values, in milliseconds.
    pub ttl_ms: u64,
    /// Share of gets, puts and deletes that accept a single response.
    pub one_per_mille: u32,
    /// Share of changes that a client retries with the same id if the outcome is unknown.
    pub retry_per_mille: u32,
    /// Share of a client's steps that are batches.
    pub batch_per_mille: u32,
    /// Share of the keys that are locks.
    pub lock_per_mille: u32,
    /// Share of the operations on locks that are inspections.
    pub inspect_per_mille: u32,
    /// Time to live of locks, in milliseconds.
    pub lock_ttl_ms: u64,
}

impl Work {
    /// Reads, writes, deletes and compare-and-swaps.
    pub(crate) const PLAIN: Self = Self {
        get: 35,
        put: 15,
        delete: 10,
        cas: 30,
        cas_version: 10,
        incr: 0,
        write_if_per_mille: 0,
        fence_per_mille: 0,
        ttl_per_mille: 0,
        ttl_ms: 3_000,
        one_per_mille: 0,
        retry_per_mille: 0,
        batch_per_mille: 0,
        lock_per_mille: 0,
        inspect_per_mille: 0,
        lock_ttl_ms: LONG_TTL_MS,
    };

    /// Mostly increments, many of them retried.
    pub(crate) const COUNTERS: Self =
        Self { get: 22, put: 4, delete: 4, cas: 5, cas_version: 0, incr: 65, retry_per_mille: 700, ..Self::PLAIN };

    /// Locks, half of whose operations are inspections.
    pub(crate) const INSPECTIONS: Self =
        Self { lock_per_mille: 1_000, inspect_per_mille: 500, retry_per_mille: 300, ..Self::PLAIN };

    /// Mostly reads, so that cached pages of scans are often current. Some values expire.
    pub(crate) const SCANS: Self = Self { get: 200, ttl_per_mille: 300, ..Self::PLAIN };

    /// Whether the key with this index is a lock.
    pub(crate) fn is_lock(&self, key: usize, keys: usize) -> bool {
        (key * 1_000) < keys * self.lock_per_mille as usize
    }
}

/// A lock with this time to live never expires in any world.
pub(crate) const LONG_TTL_MS: u64 = 36_000_000;
