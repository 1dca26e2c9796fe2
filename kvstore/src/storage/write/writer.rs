//! The writer: group commit on a single thread.
//!
//! It takes all queued requests, decides each in order on top of what the batch has changed so far, writes the changes in one transaction,
//! and responds only after the fsync that covers them. A batch is atomic: either all of its changes are durable, or its requests get
//! `Failed` and the database, cache and counters are as before.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Instant;

use register::membership::Peer;
use rusqlite::Connection;

use super::batch::Batch;
use super::job::{CommitError, Job, Origin, PendingReply, not_written};
use super::shared::Shared;
use crate::storage::cluster::drops_state::Drops;
use crate::storage::cluster::placement::Placement;
use crate::storage::cluster::sweep_state::Sweep;
use crate::storage::commit_log::CommitLog;
use crate::storage::damage::repair_state::Repair;
use crate::storage::database::checkpoint::Checkpoints;
use crate::storage::database::files::OpenFiles;
use crate::storage::database::node_row::NodeRow;
use crate::storage::database::open;
use crate::storage::error::StoreError;
use crate::storage::heap::Heap;
use crate::storage::space::DatabaseFile;

/// The thread's state.
pub(crate) struct Writer {
    pub(crate) shared: Box<Shared>,
    pub(crate) connection: Connection,
    pub(super) checkpoints: Checkpoints,
    pub(super) database_file: DatabaseFile,
    /// The end of the commit log.
    pub(super) log: CommitLog,
    pub(crate) heap: Heap,
    /// The node's row as committed.
    pub(crate) node: NodeRow,
    /// The remembered peers as committed.
    pub(crate) peers: Vec<Peer>,
    /// The node's placement as committed.
    pub(crate) placement: Arc<Placement>,
    pub(crate) sweep: Sweep,
    pub(crate) drops: Drops,
    /// When a quiet node next looks for garbage to [reclaim](crate::storage::space::reclaim), and the commit number when it last did.
    pub(crate) reclaim_at: (Instant, u64),
    /// When the next [repair](crate::storage::damage) is due.
    pub(crate) repair_at: Instant,
    pub(crate) repair: Repair,
    pub(crate) open_files: OpenFiles,
    /// See [`Batch::overdraft`]. A start needs none, because it sets the limits above the records that it finds.
    overdraft: u64,
    /// Set after a panic or a failed sync: the state in memory may differ from the disk.
    pub(super) may_differ_from_disk: bool,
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
            drops: Drops::default(),
            reclaim_at: (Instant::now(), node.commit),
            repair_at: Instant::now(),
            repair: Repair::default(),
            overdraft: 0,
            open_files: OpenFiles::of(&shared.path),
            shared,
            connection,
            checkpoints,
            database_file: DatabaseFile::default(),
            log: CommitLog::new(node.log_start),
            heap,
            node,
            peers,
            may_differ_from_disk: false,
        }
    }

    /// Processes a batch, then keeps SQLite's log short and reclaims space.
    pub(crate) fn work(&mut self, batch: &mut Vec<Job>, request_count: usize) {
        let work = catch_unwind(AssertUnwindSafe(|| {
            let checks_space = batch.iter().any(|job| matches!(job, Job::CheckSpace));
            let stops = batch.iter().any(|job| matches!(job, Job::Stop));
            if checks_space || !self.shared.space.is_current(Instant::now()) {
                self.shared.space.refresh();
            }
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
                // SQLite shortens its log only in a commit, and the space that the log holds may be why all commits are rejected.
                if checks_space && self.shared.space.is_half_spent() && !self.needs_reopen() {
                    self.checkpoints.truncate(&self.connection, &mut self.shared.space);
                    self.shared.space.refresh();
                }
            } else if checks_space {
                self.reclaim_if_quiet();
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
    pub(crate) fn checkpoint_wal_if_due(&mut self) {
        if !self.needs_reopen() {
            self.checkpoints.poll_within(&self.connection, &mut self.shared.space);
        }
    }

    /// Whether the files have to be reopened before the next write.
    pub(crate) fn needs_reopen(&self) -> bool {
        self.may_differ_from_disk || self.checkpoints.have_failed()
    }

    /// Closes the files without a checkpoint.
    pub(crate) fn close(mut self) -> Box<Shared> {
        self.checkpoints.end();
        self.shared.readers.disconnect();
        self.shared
    }

    /// Empties SQLite's log and the commit log if the disk works. Otherwise the next start applies them.
    pub(crate) fn finish(mut self) {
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
                Job::Node { request, amendment, epoch, responder } => {
                    self.process_keys(&mut of_keys, request_count);
                    drop(responder.send(self.decide_node(&request, amendment, epoch)));
                }
                Job::Ring { adoption, responder } => {
                    self.process_keys(&mut of_keys, request_count);
                    drop(responder.send(self.decide_ring(adoption.as_deref())));
                }
                Job::Identity { assignment, responder } => {
                    self.process_keys(&mut of_keys, request_count);
                    drop(responder.send(self.decide_identity(assignment)));
                }
                Job::Abstain { request, epoch, responder } => {
                    self.process_keys(&mut of_keys, request_count);
                    let compared = self.placement.compare(self.node.epoch, epoch).map_err(StoreError::from);
                    drop(responder.send(compared.and_then(|()| self.abstain(request))));
                }
                Job::SetAside { request, responder } => drop(responder.send(Ok(self.decide_set_aside(request)))),
                Job::Scrub { responder } => drop(responder.send(self.begin_scrub())),
                Job::Bar { bar, epoch, responder } => {
                    self.process_keys(&mut of_keys, request_count);
                    drop(responder.send(self.set_bar(bar, epoch)));
                }
                Job::Sweep { may_end, responder } => sweeps.push((may_end, responder)),
                Job::CheckSpace => {}
                #[cfg(test)]
                Job::Sql { sql, responder } => {
                    self.process_keys(&mut of_keys, request_count);
                    let result = self.connection.execute_batch(sql);
                    drop(responder.send(result.map_err(|error| StoreError::Failed { reason: error.to_string() })));
                }
                #[cfg(test)]
                Job::Panic { responder } => panic!("on purpose, {responder:?} dropped"),
                other => of_keys.push(other),
            }
        }
        self.process_keys(&mut of_keys, request_count);
        for (may_end, responder) in sweeps {
            drop(responder.send(self.sweep_step(may_end)));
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
            self.shared.space.budget().map(|budget| budget.with_standing(self.node.standing)),
            self.shared
                .memory
                .with_standing(self.node.standing)
                .budget(self.node.records)
                .with_overdraft(self.overdraft),
            jobs.iter().map(Job::request_count).sum(),
        );
        let mut waiting = Vec::with_capacity(jobs.len());
        let mut probes = Vec::new();
        for job in jobs.drain(..) {
            match job {
                Job::Decide { requests, from, responder } => {
                    // The node may have taken another document while the job was queued.
                    if let Origin::Coordinator(sender) | Origin::Refill { epoch: sender, .. } = from
                        && let Err(error) = self.placement.compare(self.node.epoch, sender)
                    {
                        drop(responder.send(Err(error.into())));
                        continue;
                    }
                    let replies = requests.iter().map(|(key, request)| batch.decide(from, key, request)).collect();
                    waiting.push(PendingReply::Decide(replies, responder));
                }
                Job::Change { key, command, request, responder } => {
                    let result = batch.change(&self.shared.clock, &key, &command, request);
                    waiting.push(PendingReply::Change(result, responder));
                }
                Job::Probe { responder } => probes.push(responder),
                // The caller handles all other jobs.
                _ => {}
            }
        }
        self.overdraft = batch.overdraft();
        let (node, changes) = batch.into_changes();
        let segments = if probes.is_empty() { Ok(()) } else { self.probe_segments() };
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
            let failed = |error: &CommitError| StoreError::Failed { reason: error.reason().to_owned() };
            let outcome = result.as_ref().and(segments.as_ref()).map_err(failed).copied();
            drop(responder.send(outcome));
        }
        for responder in waiting {
            match &result {
                Ok(()) => responder.send(),
                Err(error) => responder.fail(error),
            }
        }
    }
}
