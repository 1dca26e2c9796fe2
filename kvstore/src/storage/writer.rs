//! The writer: group commit on a single thread.
//!
//! It takes all queued requests, decides each in order on top of what the batch has changed so far, writes the changes in one transaction,
//! and responds only after the fsync that covers them. A batch is atomic: either all of its changes are durable, or its requests get
//! `Failed` and the database, cache and counters are as before.
//!
//! The changes go into the commit log. The same transaction moves a share of the older changes from the log into the heap ([`super::log`],
//! [`super::heap`]). A commit that is too large for the log goes directly into the heap, after everything that the log holds. So does
//! every commit while [space](super::space) is tight.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Instant;

use register::membership::Peer;
use register::{HlcTime, Key};
use rusqlite::{Connection, ErrorCode};

use super::batch::{Batch, Changes, is_hint};
use super::checkpoint::Checkpoints;
use super::damage::files::OpenFiles;
use super::error::{StoreError, is_sqlite_out_of_space};
use super::heap::{Heap, HeapChanges, HeapError, LiveRecords};
use super::job::{CommitError, Job, Origin, PendingReply};
use super::log::{CommitLog, Unapplied, UnappliedRecord};
use super::node_row::NodeRow;
use super::open;
use super::placement::Placement;
use super::rows::{self, KeyChange, Stored};
use super::shared::Shared;
use super::sweep_state::Sweep;

/// The thread's state.
pub(crate) struct Writer {
    pub(super) shared: Box<Shared>,
    pub(super) connection: Connection,
    checkpoints: Checkpoints,
    /// The end of the commit log.
    log: CommitLog,
    pub(super) heap: Heap,
    /// The node's row as committed.
    pub(super) node: NodeRow,
    /// The remembered peers as committed.
    pub(super) peers: Vec<Peer>,
    /// The node's placement as committed.
    pub(super) placement: Arc<Placement>,
    pub(super) sweep: Sweep,
    /// When the next [repair](super::damage) is due, and the last damaged key that was read again.
    pub(super) repair_at: Instant,
    pub(super) retried: Option<Key>,
    pub(super) open_files: OpenFiles,
    /// Set after a panic or a failed sync: the state in memory may differ from the disk.
    may_differ_from_disk: bool,
}

impl Writer {
    /// A writer that continues with the state of these files.
    pub(crate) fn new(
        shared: Box<Shared>,
        connection: Connection,
        checkpoints: Checkpoints,
        heap: Heap,
        node: NodeRow,
        peers: Vec<Peer>,
    ) -> Self {
        Self {
            placement: shared.view.placement(),
            sweep: Sweep::default(),
            repair_at: Instant::now(),
            retried: None,
            open_files: OpenFiles::of(&shared.path),
            shared,
            connection,
            checkpoints,
            log: CommitLog::new(node.log_start),
            heap,
            node,
            peers,
            may_differ_from_disk: false,
        }
    }

    /// Processes a batch, then keeps SQLite's log short and reclaims space.
    pub(super) fn work(&mut self, batch: &mut Vec<Job>, request_count: usize) {
        let work = catch_unwind(AssertUnwindSafe(|| {
            let checks_space = batch.iter().any(|job| matches!(job, Job::CheckSpace));
            let stops = batch.iter().any(|job| matches!(job, Job::Stop));
            self.shared.space.refresh();
            self.heap.limit_segments(self.shared.space.max_segment_bytes());
            self.process(batch, request_count);
            if stops {
                self.repair_before_stop();
            } else if checks_space && !self.needs_reopen() {
                self.repair_if_due();
            }
            self.checkpoint_wal_if_due();
            if self.shared.space.is_tight() {
                self.shared.space.refresh();
                if checks_space || self.shared.space.is_critical() {
                    self.reclaim();
                }
            }
        }));
        if work.is_err() {
            tracing::error!("the storage writer panicked; the outcome of its batch is unknown");
            self.may_differ_from_disk = true;
        }
        // After a panic this drops the remaining responses, which reports "unknown" to the clients that wait.
        batch.clear();
    }

    /// Makes a checkpoint if one is due. No transaction is open.
    pub(super) fn checkpoint_wal_if_due(&mut self) {
        if !self.needs_reopen() {
            self.checkpoints.poll_within(&self.connection, &mut self.shared.space);
        }
    }

    /// Whether the files have to be reopened before the next write.
    pub(super) fn needs_reopen(&self) -> bool {
        self.may_differ_from_disk || self.checkpoints.have_failed()
    }

    /// Closes the files without a checkpoint.
    pub(super) fn close(mut self) -> Box<Shared> {
        self.checkpoints.end();
        self.shared.readers.disconnect();
        self.shared
    }

    /// Empties SQLite's log and the commit log if the disk works. Otherwise the next start applies them.
    pub(super) fn finish(mut self) {
        self.checkpoints.end();
        if !self.needs_reopen()
            && let Err(error) = self.flush_log()
        {
            tracing::debug!(error = error.reason(), "cannot empty the commit log at shutdown");
        }
        if self.needs_reopen() {
            return;
        }
        self.shared.readers.disconnect();
        if let Err(error) = open::checkpoint_and_close(self.connection) {
            tracing::debug!(%error, "checkpoint failed at shutdown");
        }
        // The next start may need the space of the files that SQLite has just deleted.
        self.shared.space.refresh();
    }

    /// Requests about the node itself are decided on durable state. So a batch is committed before such a request, and a new one begins
    /// after it. The sweep waits for all requests of its batch.
    fn process(&mut self, jobs: &mut Vec<Job>, request_count: usize) {
        #[expect(clippy::cast_precision_loss, reason = "a metric")]
        let request_count = request_count as f64;
        let mut of_keys = Vec::with_capacity(jobs.len());
        let mut sweeps = Vec::new();
        for job in jobs.drain(..) {
            match job {
                Job::Node {
                    request,
                    epoch,
                    responder,
                } => {
                    self.process_keys(&mut of_keys, request_count);
                    drop(responder.send(self.decide_node(&request, epoch)));
                }
                Job::Ring { adoption, responder } => {
                    self.process_keys(&mut of_keys, request_count);
                    drop(responder.send(self.decide_ring(adoption.as_deref())));
                }
                Job::Identity { assignment, responder } => {
                    self.process_keys(&mut of_keys, request_count);
                    drop(responder.send(self.decide_identity(assignment)));
                }
                Job::Abstain {
                    request,
                    epoch,
                    responder,
                } => {
                    self.process_keys(&mut of_keys, request_count);
                    let compared = self.placement.compare(self.node.epoch, epoch).map_err(StoreError::from);
                    drop(responder.send(compared.and_then(|()| self.abstain(request))));
                }
                Job::Scrub { responder } => drop(responder.send(self.begin_scrub())),
                Job::Sweep { responder } => sweeps.push(responder),
                Job::CheckSpace => {}
                #[cfg(test)]
                Job::Sql { sql, responder } => {
                    self.process_keys(&mut of_keys, request_count);
                    let result = self.connection.execute_batch(sql);
                    drop(responder.send(result.map_err(|error| StoreError::Failed {
                        reason: error.to_string(),
                    })));
                }
                #[cfg(test)]
                Job::Panic { responder } => panic!("on purpose, {responder:?} dropped"),
                other => of_keys.push(other),
            }
        }
        self.process_keys(&mut of_keys, request_count);
        for responder in sweeps {
            drop(responder.send(self.sweep_step()));
        }
    }

    fn process_keys(&mut self, jobs: &mut Vec<Job>, request_count: f64) {
        if jobs.is_empty() {
            return;
        }
        let began = self.begin();
        let mut batch = Batch::new(
            self.node,
            &self.shared.view,
            &self.placement,
            self.shared.space.budget(),
        );
        let mut waiting = Vec::with_capacity(jobs.len());
        let mut probes = Vec::new();
        for job in jobs.drain(..) {
            match job {
                Job::Decide {
                    requests,
                    from,
                    responder,
                } => {
                    // The node may have taken another document while the job was queued.
                    if let Origin::Coordinator(sender) = from
                        && let Err(error) = self.placement.compare(self.node.epoch, sender)
                    {
                        drop(responder.send(Err(error.into())));
                        continue;
                    }
                    let replies = requests
                        .iter()
                        .map(|(key, request)| batch.decide(from, key, request))
                        .collect();
                    waiting.push(PendingReply::Decide(replies, responder));
                }
                Job::Change {
                    key,
                    command,
                    request,
                    responder,
                } => {
                    let result = batch.change(&self.shared.clock, &key, &command, request);
                    waiting.push(PendingReply::Change(result, responder));
                }
                Job::Probe { responder } => probes.push(responder),
                // The caller handles all other jobs.
                _ => {}
            }
        }
        let (node, changes) = batch.into_changes();
        let mut result = Ok(());
        if !changes.key_changes.is_empty() {
            self.shared.metrics.batch_requests.observe(request_count);
            result = self.monitored(|writer| {
                began.map_err(|error| not_written(error.into()))?;
                writer.commit(node, changes)
            });
        } else if !probes.is_empty() {
            result = self.monitored(Self::fence);
        }
        self.roll_back();
        for responder in probes {
            let failed = |error: &CommitError| StoreError::Failed {
                reason: error.reason().to_owned(),
            };
            let outcome = result.as_ref().map_err(failed).copied();
            drop(responder.send(outcome));
        }
        for responder in waiting {
            match &result {
                Ok(()) => responder.send(),
                Err(error) => responder.fail(error),
            }
        }
    }

    /// Runs a commit and reports its outcome to the node's health.
    pub(super) fn monitored<T>(
        &mut self,
        commit: impl FnOnce(&mut Self) -> Result<T, CommitError>,
    ) -> Result<T, CommitError> {
        let (health, metrics) = (Arc::clone(&self.shared.health), self.shared.metrics.clone());
        health.commit(&metrics, CommitError::reason, || commit(self))
    }

    /// Makes changes durable and publishes them. The transaction is open.
    pub(super) fn commit(&mut self, mut node: NodeRow, changes: Changes) -> Result<(), CommitError> {
        let Changes { key_changes, accepted } = changes;
        node.clock = self.clock_upper_bound(&node);
        let has_damage = self.shared.view.damaged_count() > 0;
        for (key, change) in &key_changes {
            if has_damage && self.shared.view.is_damaged(key) {
                self.shared.tree.outdate(key);
            }
            node.key_sum
                .change(key.as_text(), change.was.exists(), change.now.is_some());
            node.records = node.records - u64::from(change.was.exists()) + u64::from(change.now.is_some());
            node.hints = node.hints.saturating_sub(change.was_hint.into()) + u64::from(is_hint(change.now.as_deref()));
            node.clock = node.clock.max(newest(change.now.as_deref()));
        }
        let fits = if self.shared.space.is_tight() {
            Ok(None)
        } else {
            self.log.encode(&node, &key_changes)
        };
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
        // After the view, so that a watcher that learns of a change and reads the key finds it.
        self.shared.feed.append(accepted, self.node.commit);
        let records = key_changes.iter().filter_map(|(_, change)| change.now.as_deref());
        let expiries_ms = records.filter_map(|stored| rows::ends_at_ms(&stored.record));
        self.shared.expiries.committed(expiries_ms);
        self.shared.metrics.set_cache(self.shared.view.cache_size());
        Ok(())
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
            let changes = key_changes
                .iter()
                .map(|(key, change)| (key.clone(), change.now.clone(), change.was));
            unapplied.committed(node, pace.begins, &share, changes);
        };
        self.shared.view.publish(changed, note, &heap_changes);
        if pace.begins {
            self.shared
                .metrics
                .set_heap(self.heap.bytes(), self.shared.view.live_bytes());
        }
        Ok(())
    }

    /// Writes all records into the heap, starting with those in the log.
    fn commit_to_heap(&mut self, node: NodeRow, key_changes: &[(Key, KeyChange)]) -> Result<(), CommitError> {
        self.commit_to_heap_with(node, key_changes, |_| Ok(()))
    }

    /// The same, with further writes in the transaction.
    pub(super) fn commit_to_heap_with(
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
                (
                    key.clone(),
                    UnappliedRecord::over(before, change.now.clone(), change.was),
                )
            });
            writer.apply(&changed.collect::<Vec<_>>())?;
            also(writer)?;
            writer.heap.checkpoint(&writer.connection)?;
            Ok(node.update(&writer.connection)?)
        })?;
        self.node = node;
        let changed = key_changes.iter().map(|(key, change)| (key.clone(), change.to_cache()));
        self.shared
            .view
            .publish(changed, |unapplied| *unapplied = Unapplied::none(node), &heap_changes);
        self.shared
            .metrics
            .set_heap(self.heap.bytes(), self.shared.view.live_bytes());
        Ok(())
    }

    /// Writes all records of the log into the heap in a transaction of its own. Afterwards the log is empty.
    pub(super) fn flush_log(&mut self) -> Result<(), CommitError> {
        self.roll_back();
        self.begin().map_err(|error| not_written(error.into()))?;
        self.commit_to_heap(self.node, &[])
    }

    /// Runs `write` on the database and the heap, then commits, or undoes both. The transaction is open. Fails at once if the files have to
    /// be reopened. If the disk is full, it releases space from the reserve and runs `write` again in a new transaction.
    pub(super) fn transact<T>(
        &mut self,
        mut write: impl FnMut(&mut Self) -> Result<T, HeapError>,
    ) -> Result<(T, HeapChanges), CommitError> {
        loop {
            match self.transact_once(&mut write) {
                Err(CommitError::NoSpace(_)) if !self.needs_reopen() && self.shared.space.release() => {
                    self.begin().map_err(|error| not_written(error.into()))?;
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
        let written = write(self).and_then(|done| self.heap.flush().map(|()| done));
        let written = written.inspect_err(|error| self.shared.view.check_error(error));
        let committed = written.map_err(not_written).and_then(|done| {
            // If a checkpoint has failed meanwhile, the transaction may have read outdated pages.
            self.check_writable()?;
            self.commit_open().map(|()| done)
        });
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

    fn check_writable(&self) -> Result<(), CommitError> {
        if self.needs_reopen() || self.shared.view.has_damaged_database() {
            let reason = "the disk has failed, and what is on it was not read again yet";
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
    pub(super) fn clock_upper_bound(&self, node: &NodeRow) -> HlcTime {
        node.clock.max(self.shared.clock.last()).max(node.floor.time)
    }

    /// Begins a transaction. It takes no lock until it first reads, and no write lock until it first writes.
    pub(super) fn begin(&self) -> rusqlite::Result<()> {
        self.end("BEGIN")
    }

    /// Rolls back the open transaction, if there is one.
    pub(super) fn roll_back(&self) {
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
    pub(super) fn commit_open(&mut self) -> Result<(), CommitError> {
        let started = Instant::now();
        let committed = self.end("COMMIT");
        self.shared
            .metrics
            .commit_seconds
            .observe(started.elapsed().as_secs_f64());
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
    fn fence(&mut self) -> Result<(), CommitError> {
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

/// Maps an error that happened before the COMMIT.
#[expect(clippy::needless_pass_by_value, reason = "the shape `map_err` takes")]
pub(super) fn not_written(error: HeapError) -> CommitError {
    let reason = format!("cannot write the database: {error}");
    if error.is_out_of_space() {
        CommitError::NoSpace(reason)
    } else {
        CommitError::Nothing(reason)
    }
}

/// The latest time in a record's ballots.
fn newest(stored: Option<&Stored>) -> HlcTime {
    stored.map_or(HlcTime::ZERO, |stored| {
        stored.record.accepted.time.max(stored.record.promised.time)
    })
}
