//! Local repair of damaged records and segments. The writer runs it in steps between batches.

use std::sync::Arc;
use std::time::{Duration, Instant};

use register::damage::Abstain;
use register::membership::DropRecords;
use register::partition::partition_of;
use register::{Ballot, Key, Standing};

use super::repair_state::{KeyWalk, Rehash};
use crate::storage::database::files;
use crate::storage::database::rows::{self, KeyChange, Stored};
use crate::storage::error::{StoreError, damaged};
use crate::storage::heap::{HeapError, LiveRecords, RecordLocation};
use crate::storage::write::batch::load_change;
use crate::storage::write::job::{CommitError, not_written};
use crate::storage::write::writer::Writer;

/// Damaged records that one step tries to read again.
const RETRIED_AT_ONCE: usize = 64;
/// A step of a walk ends after so many keys, or after this long.
const VISITED_AT_ONCE: usize = if cfg!(test) { 16 } else { 65_536 };
const TIME_SLICE: Duration = Duration::from_millis(50);
/// The pause after a step, as a multiple of the step's time.
const PAUSE_FACTOR: u32 = 8;
/// After this long, a stopping node begins to move the records of no further damaged segment.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);

impl Writer {
    /// Does [`Self::repair`] unless the last step was too recent.
    pub(crate) fn repair_if_due(&mut self) {
        if self.open_files.has_folder_changed(&self.shared.path) {
            self.check_names();
            self.shared.kept_folders.send_replace(files::kept_folders(&self.shared.path));
        }
        let began = Instant::now();
        if began >= self.repair_at {
            self.repair();
            self.repair_at = Instant::now() + began.elapsed() * PAUSE_FACTOR;
        }
    }

    /// Copies the records of damaged or deleted segments, which only this process may still be able to read.
    pub(crate) fn repair_before_stop(&mut self) {
        self.check_names();
        let deadline = Instant::now() + STOP_TIMEOUT;
        while self.heap.segments().any(|(segment, ..)| segment.is_suspect())
            && (Instant::now() < deadline || self.repair.drain.is_some())
            && self.drain_segment().is_ok()
        {}
    }

    /// Treats a file that was deleted or replaced as damaged.
    pub(super) fn check_names(&self) {
        if let Some(path) = self.open_files.replaced() {
            let error = damaged(format!("{path:?} was deleted or replaced while in use"));
            return self.shared.view.check_error(&error.into());
        }
        self.heap.segments().for_each(|(segment, ..)| segment.check_name());
    }

    /// Does one step of each kind that is needed. Without damage it touches no file.
    fn repair(&mut self) {
        let steps = [Self::retry_reads, Self::drain_segment, Self::rehash, Self::delete_drained];
        for step in steps {
            if let Err(error) = step(self) {
                tracing::debug!(error = error.reason(), "damage is not repaired yet");
            }
        }
        self.shared.update_damage_metrics();
    }

    /// Rewrites damaged records that the cache still has, or that the disk returns after all. They are still current, because the node has
    /// accepted nothing for their keys since.
    fn retry_reads(&mut self) -> Result<(), CommitError> {
        let view = &self.shared.view;
        let (damaged, is_end) = view.damaged(self.repair.retried.as_ref(), RETRIED_AT_ONCE);
        self.repair.retried = damaged.last().filter(|_| !is_end).map(|last| last.key.clone());
        let (mut key_changes, mut room) = (Vec::new(), self.shared.space.room() / 2);
        for key in damaged.into_iter().map(|damaged| damaged.key) {
            let on_disk = || view.location(key.as_text())?.read_again(&key).ok().map(Arc::new);
            if let Some(stored) = view.cached(&key).or_else(on_disk).filter(|stored| !stored.is_placeholder())
                && let Some(left) = room.checked_sub(stored.record.size_bytes() as u64)
            {
                room = left;
                key_changes.push((key, KeyChange::damaged(Ballot::ZERO).replaced_by(stored)));
            }
        }
        self.commit_changes(self.node.commit, key_changes)
    }

    /// Reads every live record of a segment that has shown damage. That identifies the damaged keys, and the others move to a new segment.
    fn drain_segment(&mut self) -> Result<(), CommitError> {
        let Some(segment) = self.heap.next_damaged(&self.shared.metrics.damage_found) else {
            return Ok(());
        };
        self.monitored(Self::flush_log)?;
        let view = Arc::clone(&self.shared.view);
        let has_room = view.live_bytes_in(segment.number()) <= self.shared.space.room() / 2;
        let begun = self.repair.drain.take().filter(|(number, _)| *number == segment.number());
        let (number, mut walk) = begun.unwrap_or_else(|| (segment.number(), KeyWalk::new(&self.placement)));
        let mut moved = Vec::new();
        let is_end = self.walk_step(&mut walk, |key, location| {
            match location.is_in(&segment).then(|| location.read_again(&key)) {
                // A damaged record that is readable again is left to `retry_reads`.
                Some(Ok(stored)) if has_room && stored.is_placeholder() == location.is_damaged() => {
                    moved.push((key, stored))
                }
                Some(Err(_)) => drop(view.report_damage(&key, &location)),
                _ => {}
            }
        })?;
        if !moved.is_empty() {
            self.rewrite(|writer| moved.iter().try_for_each(|(key, stored)| writer.heap.put(key, stored)))?;
        }
        if is_end {
            segment.clear_suspicion();
        } else {
            self.repair.drain = Some((number, walk));
        }
        Ok(())
    }

    /// Recomputes the hashes of partitions in which a damaged record was replaced, and counts the hints again. Both had included the old
    /// record, which could not be read to subtract it.
    fn rehash(&mut self) -> Result<(), CommitError> {
        // The sweep clears partitions of the tree at its end, which changes the placement.
        let begun = self.repair.rehash.take().filter(|begun| Arc::ptr_eq(&begun.walk.placement, &self.placement));
        let begin = || {
            let (partitions, tree) = self.shared.tree.begin_rehash()?;
            Some(Rehash { walk: KeyWalk::new(&self.placement), partitions, tree })
        };
        let Some(mut rehash) = begun.or_else(begin) else {
            return Ok(());
        };
        self.monitored(Self::flush_log)?;
        let view = &self.shared.view;
        let is_end = self.walk_step(&mut rehash.walk, |key, location| {
            match rehash.partitions.contains(partition_of(&key)).then(|| location.read(&key)) {
                Some(Ok(stored)) => rehash.tree.change(&key, Ballot::ZERO, stored.record.accepted),
                Some(Err(_)) => drop(view.report_damage(&key, &location)),
                None => {}
            }
        })?;
        if !is_end {
            self.repair.rehash = Some(rehash);
            return Ok(());
        }
        let hints = rows::count_hints(&self.connection).map_err(HeapError::from);
        self.node.hints = hints.inspect_err(|error| view.check_error(error)).map_err(not_written)?;
        self.shared.metrics.set_records(self.node.records, self.node.hints);
        self.shared.tree.end_rehash(rehash.tree);
        Ok(())
    }

    fn delete_drained(&mut self) -> Result<(), CommitError> {
        let Some(number) = self.heap.drained(self.shared.view.as_ref()) else {
            return Ok(());
        };
        self.rewrite(|writer| writer.heap.discard(number))?;
        // The next heap checkpoint deletes the file.
        self.monitored(Self::flush_log)
    }

    /// Stores placeholders for keys that the refill of this node cannot restore.
    pub(crate) fn abstain(&mut self, Abstain { incarnation, mut keys }: Abstain) -> Result<(), StoreError> {
        let above = match self.node.standing {
            Standing::Filling { above } if incarnation == self.node.incarnation => above,
            _ => {
                let reason = format!("abstain: this node is not being filled under incarnation {incarnation}");
                return Err(StoreError::Failed { reason });
            }
        };
        if let Some(key) = keys.iter().find(|key| self.placement.is_stale(key.as_text())) {
            let reason = format!("abstain: the old records of the partition of {key:?} are still being dropped");
            return Err(StoreError::Failed { reason });
        }
        keys.sort();
        keys.dedup();
        let (mut commit, mut key_changes) = (self.node.commit, Vec::new());
        for key in keys {
            let change = load_change(&self.shared.view, &key);
            // What this refill has brought may be the last intact copy.
            let promised = change.now.as_ref().map_or(Ballot::ZERO, |stored| stored.record.promised);
            if (DropRecords::Accepted { up_to: above }).drops(change.was_accepted, promised) {
                commit += 1;
                key_changes.push((key, change.replaced_by(Arc::new(Stored::placeholder(commit)))));
            }
        }
        Ok(self.commit_changes(commit, key_changes)?)
    }

    /// Commits a change of the heap that changes no record.
    fn rewrite(&mut self, write: impl FnMut(&mut Self) -> Result<(), HeapError>) -> Result<(), CommitError> {
        self.begin().map_err(|error| not_written(error.into()))?;
        self.monitored(|writer| writer.commit_to_heap_with(writer.node, &[], write))
    }

    /// Calls `each` with the next keys and their locations. Returns whether those were the last. The commit log must be empty.
    fn walk_step(&self, walk: &mut KeyWalk, mut each: impl FnMut(Key, RecordLocation)) -> Result<bool, CommitError> {
        let (view, began) = (&self.shared.view, Instant::now());
        let mut step = || -> rusqlite::Result<bool> {
            let mut statement = self.connection.prepare_cached("SELECT key FROM keys WHERE key > ? ORDER BY key")?;
            let mut found = statement.query([&walk.after])?;
            for visited in 1.. {
                let Some(row) = found.next()? else { break };
                walk.after = row.get(0)?;
                walk.sum.change(&walk.after, false, true);
                if let (Some(key), Some(location)) = (Key::from_text(&walk.after), view.location(&walk.after)) {
                    each(key, location);
                }
                if visited == VISITED_AT_ONCE || began.elapsed() > TIME_SLICE {
                    return Ok(false);
                }
            }
            // A sweep verifies the table at its own end.
            if Arc::ptr_eq(&walk.placement, &self.placement) && self.placement.stale().is_none() {
                walk.sum.verify(self.node.key_sum)?;
            }
            Ok(true)
        };
        step().map_err(HeapError::from).inspect_err(|error| view.check_error(error)).map_err(not_written)
    }
}
