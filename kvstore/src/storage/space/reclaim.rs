//! Returns garbage to the file system while [space](crate::storage::space) is tight, or the node is quiet.
//!
//! Ordinary cleaning advances only with writes, waits until half of the heap is garbage, and begins with the oldest segment, which may have
//! none. Here the segment with the largest share of garbage is evacuated: its live records are copied, and its file is deleted. That needs
//! room only for its live records.

use std::time::{Duration, Instant};

use crate::storage::heap::LiveRecords;
use crate::storage::write::job::{CommitError, not_written};
use crate::storage::write::writer::Writer;

/// No further segment is begun after this long, because requests wait meanwhile.
const TIME_SLICE: Duration = Duration::from_millis(50);
/// A node is quiet with fewer changes than this between two looks.
const QUIET_CHANGES: u64 = 256;
/// The pause between two looks, and its growth with the time that the last one took.
const LOOK_EVERY: Duration = Duration::from_secs(1);
const PAUSE_FACTOR: u32 = 8;
/// A quiet node leaves less garbage than this to ordinary cleaning.
const QUIET_GARBAGE_BYTES: u64 = 4 << 20;

impl Writer {
    /// Reclaims space that is not needed yet, if few requests would wait for that.
    pub(crate) fn reclaim_if_quiet(&mut self) {
        let (began, (due, commit)) = (Instant::now(), self.reclaim_at);
        if began < due {
            return;
        }
        if self.node.commit.saturating_sub(commit) < QUIET_CHANGES && self.has_much_garbage() {
            self.reclaim();
        }
        self.reclaim_at = (began + LOOK_EVERY.max(began.elapsed() * PAUSE_FACTOR), self.node.commit);
    }

    fn has_much_garbage(&self) -> bool {
        let (view, bytes) = (&self.shared.view, self.heap.bytes());
        // The sweep compacts by itself, once it has dropped all stale records.
        if bytes < QUIET_GARBAGE_BYTES || self.placement.stale().is_some() {
            return false;
        }
        // The last deletes are still in the commit log.
        let unapplied = view.unapplied();
        let outdated = unapplied.records().iter().filter_map(|(key, pending)| {
            let new_bytes = pending.stored.as_ref().map_or(0, |stored| stored.record.size_bytes());
            view.location(key.as_text())?.size_bytes().checked_sub(new_bytes as u64)
        });
        outdated.sum::<u64>() >= QUIET_GARBAGE_BYTES
            || bytes >= view.live_bytes() + QUIET_GARBAGE_BYTES && self.most_wasteful_segment().is_some()
    }

    /// Evacuates the segments that are worth it, for one time slice.
    pub(crate) fn reclaim(&mut self) {
        let began = Instant::now();
        let mut has_evacuated = false;
        // On a slow disk, emptying the log alone takes a slice.
        while (!has_evacuated || began.elapsed() < TIME_SLICE) && !self.needs_reopen() {
            // Until the log is applied, the heap does not know which of its records are garbage.
            let is_pending = !self.shared.view.unapplied().records().is_empty() || self.heap.has_emptied();
            let result = if is_pending {
                self.monitored(Self::flush_log)
            } else if let Some(segment) = self.most_wasteful_segment() {
                has_evacuated = true;
                self.monitored(|writer| writer.evacuate(segment))
            } else {
                return;
            };
            self.checkpoint_wal_if_due();
            self.shared.space.refresh();
            if result.is_err() {
                // The node's health reports it.
                return;
            }
        }
    }

    fn most_wasteful_segment(&self) -> Option<u64> {
        let space = &self.shared.space;
        // The scarcer space is, the more copying a freed byte is worth.
        let copied_per_freed = match (space.is_critical(), space.is_full()) {
            (true, _) => 1_024,
            (false, true) => 32,
            (false, false) => 3,
        };
        self.heap.most_wasteful(self.shared.view.as_ref(), copied_per_freed, space.room())
    }

    fn evacuate(&mut self, segment: u64) -> Result<(), CommitError> {
        self.begin().map_err(|error| not_written(error.into()))?;
        self.commit_to_heap_with(self.node, &[], |writer| writer.heap.evacuate(segment, writer.shared.view.as_ref()))?;
        // The next heap checkpoint deletes the file.
        self.flush_log()
    }
}
