//! The storage's metrics.

use kv_api::{DiskState, DiskStatus};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use register::Standing;
use service::metrics::Metrics;

/// Bounds of the batch size histogram, in requests per transaction.
const BATCH_BOUNDS: [f64; 11] = [1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0, 128.0, 256.0, 1_024.0, 4_096.0];

/// Counters of a store. Clones share them.
#[derive(Debug, Clone)]
pub struct StoreMetrics {
    /// Transactions committed.
    pub transactions: Counter,
    /// Transactions that failed.
    pub failures: Counter,
    /// Records written or dropped.
    pub changes: Counter,
    pub(crate) batch_requests: Histogram,
    pub(crate) commit_seconds: Histogram,
    pub(crate) checkpoint_seconds: Histogram,
    /// Reads served from memory.
    pub cache_hits: Counter,
    /// Reads of records that were not in the cache.
    pub cache_misses: Counter,
    pub(crate) cache_items: Gauge,
    pub(crate) cache_bytes: Gauge,
    /// Records held.
    pub records: Gauge,
    /// Records stored as hints for another node.
    pub hints: Gauge,
    pub(crate) voting: Gauge,
    max_records: Gauge,
    ring_document: Gauge,
    stale_partitions: Gauge,
    heap_bytes: Gauge,
    heap_live_bytes: Gauge,
    disk_state: Gauge,
    disk_free_bytes: Gauge,
    disk_reserve_bytes: Gauge,
    damaged_keys: Gauge,
    kept_folders: Gauge,
    pub(crate) damage_found: Counter,
    pub(crate) scrub_passes: Counter,
}

impl StoreMetrics {
    /// Registers the counters.
    #[must_use]
    pub fn new(metrics: &Metrics) -> Self {
        let counter = |name, help| metrics.register(name, help, Counter::default());
        let gauge = |name, help| metrics.register(name, help, Gauge::default());
        Self {
            transactions: counter("commits", "Transactions committed, each covered by one fsync"),
            failures: counter("commit_failures", "Transactions that failed (disk full, I/O error)"),
            changes: counter("changes", "Records written or dropped"),
            batch_requests: metrics.register(
                "commit_batch_requests",
                "Requests per batch",
                Histogram::new(BATCH_BOUNDS),
            ),
            commit_seconds: metrics.latency("commit_seconds", "Seconds of the COMMIT, fsync included"),
            checkpoint_seconds: metrics
                .latency("checkpoint_seconds", "Seconds of a checkpoint, which commits do not wait for"),
            cache_hits: counter("cache_hits", "Reads served from memory, including those of absent keys"),
            cache_misses: counter("cache_misses", "Reads that missed the cache"),
            cache_items: gauge("cache_items", "Records in the cache"),
            cache_bytes: gauge("cache_bytes", "Bytes in the cache"),
            records: gauge("records", "Records held, tombstones and promises included"),
            max_records: gauge(
                "max_records",
                "Records that fit into the memory; with this many, new keys are rejected",
            ),
            hints: gauge("hints", "Records held for another node"),
            voting: gauge("voting", "1 while the node votes for all its keys, else 0"),
            ring_document: gauge("ring_document", "Number of the node's ring document"),
            stale_partitions: gauge(
                "stale_partitions",
                "Partitions whose records the node is dropping after a change of the ring",
            ),
            heap_bytes: gauge("heap_bytes", "Bytes of the segments that records are kept in"),
            heap_live_bytes: gauge("heap_live_bytes", "Bytes of live records in the segments"),
            damaged_keys: gauge("damaged_keys", "Keys whose record is damaged and not restored yet"),
            kept_folders: gauge("damage_kept_folders", "Folders with damaged files that are kept for a rescue"),
            damage_found: counter("damage_found", "Damaged files that were found, repaired ones included"),
            scrub_passes: counter("scrub_passes", "Complete checks of all files"),
            disk_state: gauge("disk_state", "0 with enough disk space, 1 while it is low, 2 while growth is rejected"),
            disk_free_bytes: gauge("disk_free_bytes", "Free bytes of the file system, without the reserve"),
            disk_reserve_bytes: gauge("disk_reserve_bytes", "Bytes that are left of the reserve for a full disk"),
        }
    }

    pub(crate) fn set_cache(&self, (items, bytes): (usize, usize)) {
        self.cache_items.set(saturating(items as u64));
        self.cache_bytes.set(saturating(bytes as u64));
    }

    pub(crate) fn set_heap(&self, bytes: u64, live_bytes: u64) {
        self.heap_bytes.set(saturating(bytes));
        self.heap_live_bytes.set(saturating(live_bytes));
    }

    pub(crate) fn set_disk(&self, disk: &DiskStatus) {
        self.disk_state.set(match disk.state {
            DiskState::Ok => 0,
            DiskState::Low => 1,
            DiskState::Full => 2,
        });
        self.disk_free_bytes.set(saturating(disk.free_bytes));
        self.disk_reserve_bytes.set(saturating(disk.reserve_bytes));
    }

    pub(crate) fn set_damaged(&self, keys: u64, kept_folders: usize) {
        self.kept_folders.set(saturating(kept_folders as u64));
        self.damaged_keys.set(saturating(keys));
    }

    pub(crate) fn set_standing(&self, standing: Standing) {
        self.voting.set((standing == Standing::Voting).into());
    }

    pub(crate) fn set_ring(&self, document: u64, stale_partitions: u32) {
        self.ring_document.set(saturating(document));
        self.stale_partitions.set(stale_partitions.into());
    }

    pub(crate) fn set_max_records(&self, records: u64) {
        self.max_records.set(saturating(records));
    }

    pub(crate) fn set_records(&self, records: u64, hints: u64) {
        self.records.set(saturating(records));
        self.hints.set(saturating(hints));
    }
}

fn saturating(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}
