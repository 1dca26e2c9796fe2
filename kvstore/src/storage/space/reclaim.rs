//! Returns garbage to the file system while [space](crate::storage::space) is tight.
//!
//! Ordinary cleaning waits until half of the heap is garbage, and begins with the oldest segment, which may have none. Here the segment
//! with the largest share of garbage is evacuated: its live records are copied, and its file is deleted. That needs room only for its live
//! records.

use std::time::{Duration, Instant};

use crate::storage::write::job::{CommitError, not_written};
use crate::storage::write::writer::Writer;

/// No further segment is begun after this long, because requests wait meanwhile.
const TIME_SLICE: Duration = Duration::from_millis(50);

impl Writer {
    /// Evacuates the segments that are worth it, for one time slice.
    pub(crate) fn reclaim(&mut self) {
        let began = Instant::now();
        while began.elapsed() < TIME_SLICE && !self.needs_reopen() {
            // Until the log is applied, the heap does not know which of its records are garbage.
            let is_pending = !self.shared.view.unapplied().records().is_empty() || self.heap.has_emptied();
            let result = if is_pending {
                self.monitored(Self::flush_log)
            } else if let Some(segment) = self.most_wasteful_segment() {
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
        self.heap
            .most_wasteful(self.shared.view.as_ref(), copied_per_freed, space.room())
    }

    fn evacuate(&mut self, segment: u64) -> Result<(), CommitError> {
        self.begin().map_err(|error| not_written(error.into()))?;
        self.commit_to_heap_with(self.node, &[], |writer| {
            writer.heap.evacuate(segment, writer.shared.view.as_ref())
        })?;
        // The next heap checkpoint deletes the file.
        self.flush_log()
    }
}
