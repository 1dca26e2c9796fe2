//! Disk space: how a node keeps serving when its disk is full.
//!
//! Records are appended, so even a delete needs space before it frees any, and so does a restart. The node therefore allocates a
//! [`Reserve`] in advance, which no other program can take. It releases part of it only when a write has failed for lack of space, repeats
//! that write, and allocates again what is left.
//!
//! - While space is *tight*, commits bypass the commit log and SQLite's log is kept short. Then earlier commits need no further space, and
//!   a restart has nothing to replay. Garbage is [reclaimed](crate::storage::space::reclaim) eagerly.
//! - The disk is *full* when less than half a reserve is free beside the reserve. The [budget] then rejects growth.
//!
//! [`memory`] limits the number of records in a similar way.
//!
//! None of this affects durability: a change is acknowledged after its sync, and a rejected one has changed nothing.

mod budget;
mod growth;
mod memory;
mod reclaim;
pub(super) mod reserve;
mod usage;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use kv_api::{DiskState, DiskStatus};
use rustix::process::{Resource, getrlimit};
use tokio::sync::watch;

use crate::simulated_disk::SIMULATED_DISK;
use crate::storage::heap::folder_of;
use crate::storage::metrics::StoreMetrics;
pub(crate) use budget::Budget;
pub(crate) use growth::DatabaseFile;
pub(crate) use memory::{FULL_CACHE_BYTES, Memory, RecordBudget};
use reserve::Reserve;
use usage::Usage;

/// The reserve takes at most one part in this many of its file system.
const VOLUME_PARTS: u64 = 8;
/// With less free space, the two logs and the records that wait in them might not fit.
const TIGHT_BYTES: u64 = 32 << 20;
/// A smaller file system is always tight: its reserve could not absorb the logs if another program filled it at once.
const SMALL_VOLUME_BYTES: u64 = 128 << 20;
/// With this much free space beyond a reserve, a measurement is reused for [`AMPLE_FOR`]. No disk writes that much in that time.
const AMPLE_BYTES: u64 = 2 << 30;
const AMPLE_FOR: Duration = Duration::from_millis(50);

/// The measured usage of the file system, and the node's reserve there.
#[derive(Debug)]
pub(crate) struct Space {
    database: PathBuf,
    reserve: Reserve,
    max_reserve_bytes: u64,
    /// `None` without a reserve, and on a file system that reports no size. Nothing is rationed then.
    usage: Option<Usage>,
    /// When `usage` was measured; `None` once a write has run out of space.
    measured_at: Option<Instant>,
    status: watch::Sender<Option<DiskStatus>>,
    metrics: StoreMetrics,
}

impl Space {
    /// Touches no file before [`Self::release`] or [`Self::refresh`].
    pub(crate) fn new(database: &Path, reserve_bytes: u64, metrics: StoreMetrics) -> Self {
        // A larger file would end the process with SIGXFSZ.
        let max_file_bytes = getrlimit(Resource::Fsize).current.unwrap_or(u64::MAX);
        Self {
            database: database.to_owned(),
            reserve: Reserve::beside(database),
            max_reserve_bytes: reserve_bytes.min(max_file_bytes),
            usage: None,
            measured_at: None,
            status: watch::Sender::new(None),
            metrics,
        }
    }

    /// The status as of each [`Self::refresh`].
    pub(crate) fn subscribe(&self) -> watch::Receiver<Option<DiskStatus>> {
        self.status.subscribe()
    }

    /// Whether the last measurement still serves for a batch. A new one takes two system calls, each with a path to resolve.
    pub(crate) fn is_current(&self, now: Instant) -> bool {
        let is_ample = |usage: Usage| usage.free.saturating_sub(usage.target) >= AMPLE_BYTES;
        self.usage.is_some_and(is_ample) && self.measured_at.is_some_and(|at| now < at + AMPLE_FOR)
    }

    /// Measures the file system, restores the reserve as far as there is space, and publishes the status.
    pub(crate) fn refresh(&mut self) {
        let usage = self.measure();
        self.measured_at = Some(Instant::now());
        self.usage = usage.filter(|usage| usage.target > 0);
        // A restart alone does not end the `Full` state.
        let was_full = self.is_full() || self.status.borrow().is_none();
        let status = usage.map(|usage| DiskStatus {
            state: usage.state(was_full),
            free_bytes: usage.free,
            total_bytes: usage.total,
            reserve_bytes: usage.reserved,
        });
        let before = self.status.send_replace(status);
        let Some(status) = status else { return };
        self.metrics.set_disk(&status);
        let (folder, free_bytes) = (folder_of(&self.database), status.free_bytes);
        match status.state {
            state if state == before.map_or(DiskState::Ok, |before| before.state) => {}
            DiskState::Ok => tracing::info!(?folder, free_bytes, "the disk has enough space again"),
            DiskState::Low => tracing::warn!(?folder, free_bytes, "disk space is low; all writes are accepted"),
            DiskState::Full => {
                tracing::error!(?folder, free_bytes, "the disk is full; new keys and longer values are rejected")
            }
        }
    }

    /// The total and the free bytes of the file system.
    fn volume(&self) -> Option<(u64, u64)> {
        if let Some(disk) = SIMULATED_DISK.get() {
            return Some((disk.volume)());
        }
        let volume = rustix::fs::statvfs(folder_of(&self.database)).ok().filter(|volume| volume.f_blocks > 0)?;
        let total = volume.f_blocks.saturating_mul(volume.f_frsize);
        Some((total, volume.f_bavail.saturating_mul(volume.f_frsize)))
    }

    fn measure(&mut self) -> Option<Usage> {
        let (total, free) = self.volume()?;
        let mut target = self.max_reserve_bytes.min(total / VOLUME_PARTS);
        let held = self.reserve.bytes();
        // A deleted database needs no reserve, and a new file would only waste space.
        if held < target && matches!(self.database.try_exists(), Ok(false)) {
            target = 0;
        }
        let room = free.saturating_add(held);
        let is_resized = self.reserve.resize(held, target.min(room));
        let reserved = if is_resized { target.min(room) } else { self.reserve.bytes() };
        Some(Usage {
            total,
            // A quota may withhold what the file system reports as free.
            free: if is_resized { room.saturating_sub(reserved) } else { 0 },
            reserved,
            target,
        })
    }

    /// Releases part of the reserve after a write has run out of space. False if nothing is left.
    pub(crate) fn release(&mut self) -> bool {
        self.measured_at = None;
        self.reserve.release()
    }

    /// Whether space is so scarce that commits bypass the commit log.
    pub(crate) fn is_tight(&self) -> bool {
        self.usage.is_some_and(|usage| usage.total < SMALL_VOLUME_BYTES || usage.free < TIGHT_BYTES.max(usage.target))
    }

    /// While space is tight: the size of a segment that there is always room to evacuate.
    pub(crate) fn max_segment_bytes(&self) -> Option<u64> {
        self.usage.filter(|_| self.is_tight()).map(|usage| usage.min_room())
    }

    /// Whether growth is rejected.
    pub(crate) fn is_full(&self) -> bool {
        self.status.borrow().is_some_and(|status| status.state == DiskState::Full)
    }

    /// Whether more than a quarter of the reserve is spent.
    pub(crate) fn is_critical(&self) -> bool {
        self.usage.is_some_and(|usage| usage.room() < usage.target - usage.target / 4)
    }

    /// Whether half of the reserve is spent, so that the [budget] rejects more than growth.
    pub(crate) fn is_half_spent(&self) -> bool {
        self.usage.is_some_and(|usage| usage.room() <= usage.target / 2)
    }

    /// Bytes that the node can still write, the reserve included.
    pub(crate) fn room(&self) -> u64 {
        self.usage.map_or(u64::MAX, |usage| usage.room())
    }

    /// The space budget of the next batch.
    pub(crate) fn budget(&self) -> Option<Budget> {
        self.usage.map(|usage| Budget::new(usage, self.is_full()))
    }
}

/// Prepares the reserve for a start, while nothing writes the database. On a full disk, SQLite's log gets a quarter of it for the first
/// commits: a start is slow, and another program could take what is released for a second attempt. SQLite ignores zeros after its log.
pub(crate) fn prepare_start(database: &Path) {
    let mut reserve = Reserve::beside(database);
    reserve.empty_if_sparse();
    let Ok(volume) = rustix::fs::statvfs(folder_of(database)) else {
        return;
    };
    let blocks = (reserve.bytes() / 4).checked_div(volume.f_frsize).unwrap_or_default();
    if volume.f_bavail < blocks
        && let Err(error) = reserve.transfer(blocks * volume.f_frsize, &sqlite::log_of(database))
    {
        tracing::warn!(%error, "cannot extend the write-ahead log from the disk reserve");
    }
}

#[cfg(test)]
mod tests {
    use service::metrics::Metrics;

    use super::*;

    #[test]
    fn a_measurement_is_reused_only_briefly_and_while_space_is_ample() {
        let dir = tempfile::tempdir().unwrap();
        let metrics = StoreMetrics::new(&Metrics::new("kvstore"));
        let mut space = Space::new(&dir.path().join("kv.db"), 1 << 20, metrics);
        let now = Instant::now();
        space.measured_at = Some(now);
        for (free, is_reused) in [(AMPLE_BYTES, false), (2 * AMPLE_BYTES, true)] {
            space.usage = Some(Usage { total: 1 << 40, free, reserved: 1 << 20, target: 1 << 20 });
            assert_eq!(space.is_current(now), is_reused);
            assert!(!space.is_current(now + AMPLE_FOR));
        }
        space.release();
        assert!(!space.is_current(now));
    }

    #[test]
    fn a_deleted_reserve_comes_back_only_beside_its_database() {
        let dir = tempfile::tempdir().unwrap();
        let (database, reserve) = (dir.path().join("kv.db"), dir.path().join("kv.db-reserve"));
        std::fs::write(&database, "").unwrap();
        let mut space = Space::new(&database, 1 << 20, StoreMetrics::new(&Metrics::new("kvstore")));
        for _ in 0..2 {
            space.refresh();
            std::fs::remove_file(&reserve).unwrap();
        }
        std::fs::remove_file(&database).unwrap();
        space.refresh();
        assert!(!reserve.exists());
        assert!(!space.is_full());
    }
}
