//! Committing a batch: one transaction and its fsync, then publication to readers.
//!
//! The changes go into the commit log. The same transaction moves a share of the older changes from the log into the heap. A commit that is
//! too large for the log goes directly into the heap, after everything that the log holds. So does every commit while
//! [space](crate::storage::space) is tight.

use std::sync::Arc;
use std::time::Instant;

use register::{HlcTime, Key};
use rusqlite::ErrorCode;

use super::batch::{Changes, is_hint};
use super::job::{CommitError, not_written};
use super::writer::Writer;
use crate::storage::commit_log::{Unapplied, UnappliedRecord};
use crate::storage::database::node_row::NodeRow;
use crate::storage::database::open;
use crate::storage::database::rows::{self, KeyChange, Stored};
use crate::storage::error::is_sqlite_out_of_space;
use crate::storage::heap::{HeapChanges, HeapError, LiveRecords};

impl Writer {
    /// Runs a commit and reports its outcome to the node's health.
    pub(crate) fn monitored<T>(
        &mut self,
        commit: impl FnOnce(&mut Self) -> Result<T, CommitError>,
    ) -> Result<T, CommitError> {
        let (health, metrics) = (Arc::clone(&self.shared.health), self.shared.metrics.clone());
        health.commit(&metrics, CommitError::reason, || commit(self))
    }

    /// Makes changes durable and publishes them. The transaction is open.
    pub(crate) fn commit(&mut self, mut node: NodeRow, changes: Changes) -> Result<(), CommitError> {
        let Changes { key_changes, accepted } = changes;
        node.clock = self.clock_upper_bound(&node);
        let has_damage = self.shared.view.damaged_count() > 0;
        for (key, change) in &key_changes {
            if has_damage && self.shared.view.is_damaged(key) {
                self.shared.tree.outdate(key);
            }
            node.key_sum.change(key.as_text(), change.was.exists(), change.now.is_some());
            node.records = node.records - u64::from(change.was.exists()) + u64::from(change.now.is_some());
            node.hints = node.hints.saturating_sub(change.was_hint.into()) + u64::from(is_hint(change.now.as_deref()));
            node.clock = node.clock.max(newest(change.now.as_deref()));
        }
        let fits = if self.shared.space.is_tight() { Ok(None) } else { self.log.encode(&node, &key_changes) };
        match fits.map_err(|error| CommitError::Nothing(format!("cannot apply a commit: {error}")))? {
            Some(log_slots) => self.commit_to_log(node, &key_changes, log_slots)?,
            None => self.commit_to_heap(node, &key_changes)?,
        }
        self.shared.metrics.changes.inc_by(key_changes.len() as u64);
        self.shared.metrics.set_records(node.records, node.hints);
        self.shared.tree.change(key_changes.iter().map(|(key, change)| {
            let accepted = change.now.as_ref().map(|now| now.record.accepted);
            (key, change.was_accepted, accepted.unwrap_or_default())
        }));
        for (key, change) in &key_changes {
            self.repair.follow(key, change);
        }
        // After the view, so that a watcher that learns of a change and reads the key finds it.
        self.shared.feed.append(accepted, self.node.commit);
        let records = key_changes.iter().filter_map(|(_, change)| change.now.as_deref());
        let expiries_ms = records.filter_map(|stored| rows::ends_at_ms(&stored.record));
        self.shared.expiries.committed(expiries_ms);
        self.shared.metrics.set_cache(self.shared.view.cache_size());
        Ok(())
    }

    /// Commits changes that are no news for the feed, sorted by key, in a transaction of their own.
    pub(crate) fn commit_changes(
        &mut self,
        commit: u64,
        key_changes: Vec<(Key, KeyChange)>,
    ) -> Result<(), CommitError> {
        if key_changes.is_empty() {
            return Ok(());
        }
        let (mut node, accepted) = (self.node, Vec::new());
        node.commit = commit;
        self.begin().map_err(|error| not_written(error.into()))?;
        let result = self.monitored(|writer| writer.commit(node, Changes { key_changes, accepted }));
        self.roll_back();
        result
    }

    /// Commits the node's row. The log is emptied with it, because a replay would restore the counters of its last entry.
    pub(crate) fn commit_row(&mut self, mut node: NodeRow) -> Result<(), CommitError> {
        node.clock = self.clock_upper_bound(&node);
        self.begin().map_err(|error| not_written(error.into()))?;
        self.monitored(|writer| {
            writer.commit_to_heap_with(node, &[], |writer| Ok(node.update_all(&writer.connection)?))
        })
    }

    /// Writes the encoded entry to the log, and a share of the older records into the heap.
    fn commit_to_log(
        &mut self,
        mut node: NodeRow,
        key_changes: &[(Key, KeyChange)],
        log_slots: u64,
    ) -> Result<(), CommitError> {
        let unapplied = self.shared.view.unapplied();
        let pace = self.log.pace(node.log_fresh, unapplied.left(), log_slots);
        let share = unapplied.share(pace.apply, key_changes);
        drop(unapplied);
        if pace.begins {
            (node.log_start, node.log_fresh) = (node.log_fresh, self.log.next());
            node.heap_version += 1;
        }
        let (end, heap_changes) = self.transact(|writer| {
            writer.heap.clean(writer.shared.view.as_ref())?;
            writer.apply(&share)?;
            if pace.begins {
                writer.heap.checkpoint(&writer.connection)?;
                node.update(&writer.connection)?;
            }
            Ok(writer.log.write(&writer.connection)?)
        })?;
        self.log.written(end);
        self.node = node;
        let changed = key_changes.iter().map(|(key, change)| (key.clone(), change.to_cache()));
        let note = |unapplied: &mut Unapplied| {
            let changes = key_changes.iter().map(|(key, change)| (key.clone(), change.now.clone(), change.was));
            unapplied.committed(node, pace.begins, &share, changes);
        };
        self.shared.view.publish(changed, note, &heap_changes);
        if pace.begins {
            self.shared.metrics.set_heap(self.heap.bytes(), self.shared.view.live_bytes());
        }
        Ok(())
    }

    /// Writes all records into the heap, starting with those in the log.
    fn commit_to_heap(&mut self, node: NodeRow, key_changes: &[(Key, KeyChange)]) -> Result<(), CommitError> {
        self.commit_to_heap_with(node, key_changes, |_| Ok(()))
    }

    /// Like [`Self::commit_to_heap`], with further writes in the transaction.
    pub(crate) fn commit_to_heap_with(
        &mut self,
        mut node: NodeRow,
        key_changes: &[(Key, KeyChange)],
        mut also: impl FnMut(&mut Self) -> Result<(), HeapError>,
    ) -> Result<(), CommitError> {
        if self.shared.space.is_tight() {
            self.heap.skip_cleaning();
            self.shared.view.list_retries.wait();
        }
        node.mark_log_flushed(self.log.next());
        let ((), heap_changes) = self.transact(|writer| {
            writer.heap.clean(writer.shared.view.as_ref())?;
            let unapplied = writer.shared.view.unapplied();
            writer.apply(&unapplied.all(key_changes))?;
            let changed = key_changes.iter().map(|(key, change)| {
                let before = unapplied.records().get(key);
                (key.clone(), UnappliedRecord::over(before, change.now.clone(), change.was))
            });
            writer.apply(&changed.collect::<Vec<_>>())?;
            also(writer)?;
            writer.heap.checkpoint(&writer.connection)?;
            Ok(node.update(&writer.connection)?)
        })?;
        self.node = node;
        let changed = key_changes.iter().map(|(key, change)| (key.clone(), change.to_cache()));
        self.shared.view.publish(changed, |unapplied| *unapplied = Unapplied::none(node), &heap_changes);
        self.shared.metrics.set_heap(self.heap.bytes(), self.shared.view.live_bytes());
        Ok(())
    }

    /// Writes all records of the log into the heap in a transaction of its own. Afterwards the log is empty.
    pub(crate) fn flush_log(&mut self) -> Result<(), CommitError> {
        self.roll_back();
        self.begin().map_err(|error| not_written(error.into()))?;
        self.commit_to_heap(self.node, &[])
    }

    /// Runs `write` on the database and the heap, then commits, or undoes both. The transaction is open. Fails at once if the files have to
    /// be reopened. If the disk is full, it releases space from the reserve and runs `write` again in a new transaction.
    pub(crate) fn transact<T>(
        &mut self,
        mut write: impl FnMut(&mut Self) -> Result<T, HeapError>,
    ) -> Result<(T, HeapChanges), CommitError> {
        loop {
            let mut is_in_segment = false;
            let result = self.transact_once(|writer| {
                let written = write(writer).and_then(|done| writer.heap.flush().map(|()| done));
                is_in_segment = matches!(written, Err(HeapError::Io { .. }));
                written
            });
            match result {
                Err(CommitError::NoSpace(_)) if !self.needs_reopen() && self.shared.space.release() => {
                    self.begin().map_err(|error| not_written(error.into()))?;
                }
                Err(error) if is_in_segment => {
                    self.shared.health.segment_failed(error.reason());
                    return Err(error);
                }
                result => return result,
            }
        }
    }

    fn transact_once<T>(
        &mut self,
        write: impl FnOnce(&mut Self) -> Result<T, HeapError>,
    ) -> Result<(T, HeapChanges), CommitError> {
        self.check_writable().inspect_err(|_| self.roll_back())?;
        let written = write(self).inspect_err(|error| self.shared.view.check_error(error));
        let committed = written.map_err(not_written).and_then(|done| {
            // If a checkpoint has failed meanwhile, the transaction may have read outdated pages.
            self.check_writable()?;
            if self.shared.space.is_tight() && !self.checkpoints.is_busy() {
                self.database_file.extend(&self.shared.path, &self.connection).map_err(not_written)?;
            }
            self.commit_open().map(|()| done)
        });
        self.database_file.end_transaction(committed.is_ok());
        match committed {
            Ok(done) => Ok((done, self.heap.commit())),
            Err(error) => {
                if matches!(error, CommitError::NoSpace(_)) {
                    self.heap.truncate_uncommitted();
                }
                self.heap.roll_back(!matches!(error, CommitError::Unknown(_)));
                self.may_differ_from_disk |= self.heap.needs_reopen();
                self.roll_back();
                Err(error)
            }
        }
    }

    /// If a segment file has failed, checks whether they work again.
    pub(super) fn probe_segments(&mut self) -> Result<(), CommitError> {
        Arc::clone(&self.shared.health).check_segments(|| {
            loop {
                match self.heap.probe() {
                    Err(error) if error.is_out_of_space() && self.shared.space.release() => {}
                    result => return result.map_err(not_written),
                }
            }
        })
    }

    fn check_writable(&self) -> Result<(), CommitError> {
        if self.needs_reopen() || self.shared.view.has_damaged_database() {
            let reason = "the disk has failed, and its data has not been reloaded yet";
            return Err(CommitError::Nothing(reason.to_owned()));
        }
        Ok(())
    }

    fn apply(&mut self, records: &[(Key, UnappliedRecord)]) -> Result<(), HeapError> {
        for (key, pending) in records {
            rows::write_key(&self.connection, key, pending.stored.as_deref(), pending.row)?;
            match &pending.stored {
                Some(stored) => self.heap.put(key, stored)?,
                None => self.heap.remove(key),
            }
        }
        Ok(())
    }

    /// An upper bound of all ballots that are stored, or that the node has drawn or observed.
    pub(crate) fn clock_upper_bound(&self, node: &NodeRow) -> HlcTime {
        node.clock.max(self.shared.clock.last()).max(node.floor.time)
    }

    /// Begins a transaction. It takes no lock until it first reads, and no write lock until it first writes.
    pub(crate) fn begin(&self) -> rusqlite::Result<()> {
        self.end("BEGIN")
    }

    /// Rolls back the open transaction, if there is one.
    pub(crate) fn roll_back(&self) {
        if !self.connection.is_autocommit()
            && let Err(error) = self.end("ROLLBACK")
        {
            tracing::error!(%error, "cannot roll back");
        }
    }

    fn end(&self, statement: &'static str) -> rusqlite::Result<()> {
        self.connection.prepare_cached(statement)?.execute([]).map(drop)
    }

    /// Commits the open transaction.
    pub(crate) fn commit_open(&mut self) -> Result<(), CommitError> {
        let started = Instant::now();
        let committed = self.end("COMMIT");
        self.shared.metrics.commit_seconds.observe(started.elapsed().as_secs_f64());
        self.classify_commit(committed)
    }

    /// Classifies the result of a COMMIT: durable, certainly failed, or unknown.
    fn classify_commit(&mut self, committed: rusqlite::Result<()>) -> Result<(), CommitError> {
        let Err(error) = committed else { return Ok(()) };
        self.may_differ_from_disk |= sqlite::is_failed_sync(&error);
        self.roll_back();
        let reason = format!("cannot commit to the database: {error}");
        // In these two cases the frame that makes the commit valid, which is written last, was not written.
        match error.sqlite_error_code() {
            Some(ErrorCode::DiskFull) => return Err(CommitError::NoSpace(reason)),
            Some(ErrorCode::DatabaseBusy) => return Err(CommitError::Nothing(reason)),
            _ => {}
        }
        // The frames may be on disk although their fsync failed, and after a crash the commit would take effect. Another commit overwrites
        // them and rules that out.
        match self.fence() {
            Ok(()) if is_sqlite_out_of_space(&error) => Err(CommitError::NoSpace(reason)),
            Ok(()) => Err(CommitError::Nothing(reason)),
            Err(_) => Err(CommitError::Unknown(reason)),
        }
    }

    /// Makes sure that no earlier failed commit can still take effect, see [`open::fence`].
    pub(super) fn fence(&mut self) -> Result<(), CommitError> {
        self.roll_back();
        let mut fenced = open::fence(&self.connection);
        while fenced.as_ref().is_err_and(is_sqlite_out_of_space) && self.shared.space.release() {
            fenced = open::fence(&self.connection);
        }
        fenced.map_err(|error| {
            self.may_differ_from_disk |= sqlite::is_failed_sync(&error);
            let reason = format!("cannot commit to the database: {error}");
            self.shared.view.check_error(&error.into());
            CommitError::Unknown(reason)
        })
    }
}

/// The latest time in a record's ballots.
fn newest(stored: Option<&Stored>) -> HlcTime {
    stored.map_or(HlcTime::ZERO, |stored| stored.record.accepted.time.max(stored.record.promised.time))
}
