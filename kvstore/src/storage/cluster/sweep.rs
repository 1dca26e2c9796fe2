//! The sweep: dropping the records of stale partitions, which a ring change took from this node. It runs in steps between the batches of
//! requests.
//!
//! It walks table `keys` and deletes the stale ones without reading their records. Then it compacts the heap if that is worthwhile, and at
//! last it empties the stored set of stale partitions. Nothing else is stored: after a restart it walks again from the first key.
//!
//! No stale key can appear behind the walk, because every write to one fails. The Merkle tree is not updated meanwhile: readers see zeros
//! for stale partitions, and the last step makes that true. Like membership requests, the sweep takes no commit numbers.

use std::sync::Arc;
use std::time::{Duration, Instant};

use register::reconfiguration::NodeRingState;
use register::scan::Partitions;
use service::Shutdown;

use super::placement::Placement;
use super::sweep_state::{Sweep, SweepStep};
use crate::storage::Store;
use crate::storage::database::rows::{self, ListedRow};
use crate::storage::error::StoreError;
use crate::storage::heap::{HeapChanges, LiveRecords};
use crate::storage::write::job::{CommitError, Job, not_written};
use crate::storage::write::writer::Writer;

/// Maximum keys that one step visits.
const VISITED_AT_ONCE: usize = if cfg!(test) { 64 } else { 1_024 };
/// Maximum records that one step drops. Requests wait for the step, so it should take only a few milliseconds.
const DROPPED_AT_ONCE: usize = if cfg!(test) { 2 } else { 64 };
/// Bytes of the heap that one step compacts.
const COMPACTED_AT_ONCE: u64 = if cfg!(test) { 1_024 } else { 128 * 1024 };
/// The pause after a step, as a multiple of the step's time.
const PAUSE_FACTOR: u32 = 3;
/// Longest pause between two steps.
const MAX_PAUSE: Duration = Duration::from_millis(50);
/// Pause after a step that failed.
const RETRY_AFTER: Duration = Duration::from_secs(1);

impl Store {
    /// Sweeps whenever partitions are stale, until `shutdown`. Each step is followed by a longer pause, which leaves the
    /// writer to requests for most of the time.
    pub(crate) async fn keep_sweeping(&self, shutdown: Shutdown) {
        loop {
            let began = Instant::now();
            let pause = match self.sweep_step().await {
                Ok(true) => (began.elapsed() * PAUSE_FACTOR).min(MAX_PAUSE),
                Ok(false) => tokio::select! {
                    () = self.has_stale.notified() => Duration::ZERO,
                    () = shutdown.stopped() => return,
                },
                Err(StoreError::Closed) => return,
                Err(error) => {
                    tracing::warn!(%error, "a step of the sweep failed and will be retried");
                    RETRY_AFTER
                }
            };
            if !shutdown.sleep(pause).await {
                return;
            }
        }
    }

    /// Does one step of the sweep. Returns whether partitions are still stale.
    pub(crate) async fn sweep_step(&self) -> Result<bool, StoreError> {
        if self.placement().stale().is_none() {
            return Ok(false);
        }
        let step = |may_end| self.submit(move |responder| Job::Sweep { may_end, responder });
        if matches!(step(false).await?, SweepStep::End) {
            // A stale record that a damaged table hid from the walk would count again.
            self.verify_keys().await?;
            step(true).await?;
        }
        Ok(self.placement().stale().is_some())
    }
}

impl Writer {
    /// See [`Store::sweep_step`].
    pub(crate) fn sweep_step(&mut self, may_end: bool) -> Result<SweepStep, StoreError> {
        let placement = Arc::clone(&self.placement);
        let Some(place) = placement.place().filter(|_| placement.stale().is_some()) else {
            return Ok(SweepStep::default());
        };
        self.sweep.began.get_or_insert_with(Instant::now);
        match self.sweep.next.clone() {
            SweepStep::Drop { after } => self.sweep.next = self.drop_stale(&after)?,
            SweepStep::Compact { last } => self.sweep.next = self.compact(last),
            SweepStep::End if may_end => self.monitored(|writer| writer.end_sweep(place))?,
            SweepStep::End => {}
        }
        Ok(self.sweep.next.clone())
    }

    fn drop_stale(&mut self, after: &str) -> Result<SweepStep, CommitError> {
        let (stale, last) = self.stale_after(after).map_err(|error| not_written(error.into()))?;
        if !stale.is_empty() {
            self.monitored(|writer| writer.commit_drops(&stale))?;
            self.sweep.dropped += stale.len() as u64;
        }
        Ok(match last {
            Some(after) => SweepStep::Drop { after },
            None if self.heap.is_wasteful(self.shared.view.live_bytes()) => {
                SweepStep::Compact { last: self.heap.last_segment() }
            }
            None => SweepStep::End,
        })
    }

    /// The next stale keys, and the last key that was visited, unless that was the last of all.
    fn stale_after(&self, after: &str) -> rusqlite::Result<(Vec<ListedRow>, Option<String>)> {
        let sql = "SELECT key, hint_commit FROM keys WHERE key > ? ORDER BY key";
        let mut statement = self.connection.prepare_cached(sql)?;
        let mut found = statement.query([after])?;
        let (mut stale, mut visited) = (Vec::new(), 0);
        while let Some(row) = found.next()? {
            let key = row.get_ref(0)?.as_str()?;
            if self.placement.is_stale(key) {
                stale.push(ListedRow::of(row)?);
            }
            visited += 1;
            if visited == VISITED_AT_ONCE || stale.len() == DROPPED_AT_ONCE {
                return Ok((stale, Some(key.to_owned())));
            }
        }
        Ok((stale, None))
    }

    /// The commit log is emptied in the same transaction, because a replay would restore the record count of its last entry.
    fn commit_drops(&mut self, stale: &[ListedRow]) -> Result<(), CommitError> {
        let mut node = self.node;
        node.subtract_dropped(stale);
        self.begin().map_err(|error| not_written(error.into()))?;
        self.commit_to_heap_with(node, &[], |writer| {
            for ListedRow { key, .. } in stale {
                rows::delete_key(&writer.connection, key)?;
                writer.heap.remove_without_cleaning(key);
            }
            Ok(())
        })?;
        self.shared.view.evict(stale.iter().map(|row| &row.key));
        self.shared.metrics.changes.inc_by(stale.len() as u64);
        self.shared.metrics.set_records(node.records, node.hints);
        self.shared.metrics.set_cache(self.shared.view.cache_size());
        Ok(())
    }

    /// Compacts a portion. It needs room for copies, so where space is tight the sweep leaves that to [`crate::storage::space::reclaim`].
    fn compact(&mut self, last: u64) -> SweepStep {
        if self.heap.is_cleaned_through(last) || self.shared.space.is_tight() {
            return SweepStep::End;
        }
        self.heap.compact_next(COMPACTED_AT_ONCE, last);
        match self.monitored(Self::flush_log) {
            Ok(()) => SweepStep::Compact { last },
            Err(error) => {
                tracing::warn!(error = error.reason(), "the sweep ends without compacting the heap");
                SweepStep::End
            }
        }
    }

    fn end_sweep(&mut self, place: &NodeRingState) -> Result<(), CommitError> {
        let swept = Arc::new(Placement::of(NodeRingState { stale: Partitions::default(), ..place.clone() }));
        self.begin().map_err(|error| not_written(error.into()))?;
        // Its heap checkpoint also deletes the last compacted segments.
        self.commit_to_heap_with(self.node, &[], |writer| Ok(swept.write(&writer.connection)?))?;
        self.shared.tree.clear(&place.stale);
        self.placement = Arc::clone(&swept);
        self.shared.announce(&self.node, &swept);
        self.shared.view.publish_placement(self.node, swept, &HeapChanges::default(), &[]);
        let Sweep { dropped, began, .. } = std::mem::take(&mut self.sweep);
        tracing::info!(
            partitions = place.stale.count(),
            dropped,
            records = self.node.records,
            milliseconds = began.map(|began| began.elapsed().as_millis()),
            "the sweep has ended"
        );
        Ok(())
    }
}
