//! Checkpoints outside the commit path: copying SQLite's write-ahead log into the database file, so that the log can start again at its
//! beginning.
//!
//! By default SQLite makes a checkpoint inside the COMMIT that makes the log too long. That commit takes a hundred times as long as the
//! others, and everybody who waits for it waits for the checkpoint too. Here a separate thread makes the checkpoint over its own connection
//! while the writer continues. Because the log keeps growing, the thread never reaches its end. So the writer copies the small rest between
//! two batches, and the next commit can start the log again. A reader that uses the log at that moment prevents this; the writer tries
//! again after as much has been written once more.
//!
//! A checkpoint that finds the disk full loses nothing, because the log keeps its content. After a checkpoint whose sync failed, there is
//! no other checkpoint, and the log does not start again, until the database has been reopened ([`crate::storage::write::recovery`]).

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use prometheus_client::metrics::histogram::Histogram;
use rusqlite::Connection;

use super::open::{self, OpenError};
use crate::simulated_disk::is_simulated;
use crate::storage::error::is_sqlite_out_of_space;
use crate::storage::health::Health;
use crate::storage::space::Space;

/// Length of the log, in frames (pages of 4 KiB), from which a checkpoint is worthwhile.
const DUE_FRAMES: u32 = 1_000;
/// Replaces [`DUE_FRAMES`] on a quiet node. Its frames are mostly the 1,024 pages of the commit log in rotation, and a checkpoint copies
/// each page only once. The log stays below the 16 MiB that its file keeps.
const QUIET_FRAMES: u32 = 4 * DUE_FRAMES;
/// A node is quiet if it takes longer than this to write [`DUE_FRAMES`].
const QUIET_AFTER: Duration = Duration::from_secs(30);
/// Maximum remaining frames that the writer copies itself. If there are more, the thread makes another round.
const MAX_INLINE_FRAMES: u32 = 200;
/// Maximum rounds of the thread for one checkpoint. If the writer is faster than the thread, the writer copies the rest, however much that
/// is.
const MAX_ROUNDS: u32 = 4;
/// While disk space is tight: the length from which the writer makes a checkpoint, and the size that the log's file is cut to.
const TIGHT_FRAMES: u32 = 64;
const TIGHT_FILE_BYTES: i64 = 512 * 1024;

/// The writer's handle for scheduling checkpoints.
#[derive(Debug)]
pub(crate) struct Checkpoints {
    /// Length of the log after the last commit, in frames.
    frames: Arc<AtomicU32>,
    /// Length of the log at which the next checkpoint is due.
    due_at: u32,
    /// When the log last started again.
    began: Instant,
    /// Length of the log when the writer last checked it.
    seen: u32,
    /// The round that the thread is working on.
    round: Option<Round>,
    /// While space is tight: the usual limit on the size of the log's file.
    usual_file_bytes: Option<i64>,
    thread: Option<Thread>,
    checkpointer: Checkpointer,
}

/// The checkpoint operation, shared by the thread and the writer.
#[derive(Debug, Clone)]
struct Checkpointer {
    /// A sync failed.
    has_failed: Arc<AtomicBool>,
    health: Arc<Health>,
    seconds: Histogram,
}

#[derive(Debug, Clone, Copy)]
struct Round {
    number: u32,
    /// Length of the log when the round began.
    frames: u32,
}

#[derive(Debug)]
struct Thread {
    trigger: SyncSender<()>,
    busy: Arc<AtomicBool>,
    handle: JoinHandle<()>,
}

impl Checkpoints {
    /// Replaces SQLite's automatic checkpoints on `writer`'s connection, and starts the thread. Reports a failed sync to `health`.
    ///
    /// # Errors
    /// An error of SQLite or of the operating system.
    pub(crate) fn start(
        path: &Path,
        writer: &mut Connection,
        seconds: Histogram,
        health: Arc<Health>,
    ) -> Result<Self, OpenError> {
        let sqlite = |source| OpenError::of_sqlite(path, source);
        let frames = Arc::new(AtomicU32::new(0));
        let reported = Arc::clone(&frames);
        // This takes the place of SQLite's own hook, which would make a checkpoint.
        let hook = move |_: &mut _, pages| {
            reported.store(u32::try_from(pages).unwrap_or_default(), Ordering::Relaxed);
            Ok(())
        };
        writer.wal_hook(Some(hook)).map_err(sqlite)?;
        let connection = open::open_checkpointer(path).map_err(sqlite)?;
        let (trigger, triggered) = sync_channel(1);
        let busy = Arc::new(AtomicBool::new(false));
        let checkpointer = Checkpointer { has_failed: Arc::default(), health, seconds };
        let (thread_busy, thread_checkpointer) = (Arc::clone(&busy), checkpointer.clone());
        let handle = std::thread::Builder::new()
            .name("kv-checkpoint".to_owned())
            .spawn(move || {
                while triggered.recv().is_ok() {
                    thread_checkpointer.checkpoint(&connection);
                    thread_busy.store(false, Ordering::Release);
                }
            })
            .map_err(|source| OpenError::Thread { source })?;
        let mut checkpoints = Self {
            frames,
            due_at: DUE_FRAMES,
            began: Instant::now(),
            seen: 0,
            round: None,
            usual_file_bytes: None,
            thread: Some(Thread { trigger, busy, handle }),
            checkpointer,
        };
        if is_simulated() {
            // The writer then makes all checkpoints itself.
            checkpoints.end();
        }
        Ok(checkpoints)
    }

    /// Whether a sync failed. The database then has to be reopened.
    pub(crate) fn have_failed(&self) -> bool {
        self.checkpointer.has_failed.load(Ordering::Acquire)
    }

    /// Keeps the log short. The writer calls this between two batches.
    fn poll(&mut self, writer: &Connection, now: Instant) {
        let frames = self.frames.load(Ordering::Relaxed);
        if frames < self.seen {
            // The log has started again.
            (self.due_at, self.began) = (DUE_FRAMES, now);
        }
        self.seen = frames;
        match self.round {
            None if frames < self.due_at => {}
            None if frames < QUIET_FRAMES && now.duration_since(self.began) > QUIET_AFTER => {}
            None => self.start_round(1, frames),
            Some(_) if self.is_busy() => {}
            Some(round) if frames.saturating_sub(round.frames) > MAX_INLINE_FRAMES && round.number < MAX_ROUNDS => {
                self.start_round(round.number + 1, frames);
            }
            Some(_) => {
                self.checkpointer.checkpoint(writer);
                self.round = None;
                self.due_at = frames.saturating_add(DUE_FRAMES);
            }
        }
    }

    /// Like [`Self::poll`], but while space is tight the writer makes early checkpoints itself, if necessary out of the reserve.
    pub(crate) fn poll_within(&mut self, writer: &Connection, space: &mut Space) {
        if let Err(error) = self.limit_file(writer, space.is_tight()) {
            tracing::warn!(%error, "cannot limit the size of the write-ahead log");
        }
        if !space.is_tight() {
            return self.poll(writer, Instant::now());
        }
        if self.frames.load(Ordering::Relaxed) >= TIGHT_FRAMES && !self.is_busy() {
            while self.checkpointer.checkpoint(writer) == Attempt::OutOfSpace && space.release() {}
            // The next commit reports the true length. No checkpoint is due before that.
            self.frames.store(0, Ordering::Relaxed);
            self.round = None;
        }
    }

    /// Returns the log's whole file to the file system, unless a reader is using it.
    pub(crate) fn truncate(&self, writer: &Connection, space: &mut Space) {
        let truncate = || sqlite::try_to_empty_log(writer).map(drop);
        while !self.is_busy() && self.checkpointer.run(truncate) == Attempt::OutOfSpace && space.release() {}
    }

    fn limit_file(&mut self, writer: &Connection, is_tight: bool) -> rusqlite::Result<()> {
        const LIMIT: &str = "journal_size_limit";
        if is_tight && self.usual_file_bytes.is_none() {
            self.usual_file_bytes = Some(writer.pragma_query_value(None, LIMIT, |row| row.get(0))?);
            writer.pragma_update(None, LIMIT, TIGHT_FILE_BYTES)?;
            // The file is cut only after a checkpoint, so one is due now.
            self.frames.fetch_max(TIGHT_FRAMES, Ordering::Relaxed);
        } else if let Some(usual) = self.usual_file_bytes.take_if(|_| !is_tight) {
            writer.pragma_update(None, LIMIT, usual)?;
        }
        Ok(())
    }

    /// Ends the thread. A checkpoint in progress is finished first.
    pub(crate) fn end(&mut self) {
        if let Some(Thread { trigger, handle, .. }) = self.thread.take() {
            drop(trigger);
            // The panic hook has logged a panic, and the thread leaves nothing to clean up.
            let _ = handle.join();
        }
    }

    fn start_round(&mut self, number: u32, frames: u32) {
        self.round = Some(Round { number, frames });
        if let Some(thread) = &self.thread {
            thread.busy.store(true, Ordering::Release);
            if thread.trigger.try_send(()).is_err() {
                // The thread has died. The writer continues without it.
                thread.busy.store(false, Ordering::Release);
            }
        }
    }

    /// Whether the thread is making a checkpoint.
    pub(crate) fn is_busy(&self) -> bool {
        let busy = |thread: &Thread| thread.busy.load(Ordering::Acquire) && !thread.handle.is_finished();
        self.thread.as_ref().is_some_and(busy)
    }
}

/// Whether a checkpoint should be repeated with more space.
#[derive(PartialEq, Eq)]
enum Attempt {
    Ended,
    OutOfSpace,
}

impl Checkpointer {
    /// Copies as much as readers permit into the database file, without waiting for anybody.
    fn checkpoint(&self, connection: &Connection) -> Attempt {
        self.run(|| connection.query_row("PRAGMA wal_checkpoint(PASSIVE)", [], |_| Ok(())))
    }

    fn run(&self, checkpoint: impl FnOnce() -> rusqlite::Result<()>) -> Attempt {
        if self.has_failed.load(Ordering::Acquire) {
            return Attempt::Ended;
        }
        let started = Instant::now();
        let done = checkpoint();
        self.seconds.observe(started.elapsed().as_secs_f64());
        match done {
            Ok(()) => {}
            Err(error) if sqlite::is_failed_sync(&error) => {
                self.has_failed.store(true, Ordering::Release);
                self.health.failed(&format!("cannot sync the database: {error}"));
            }
            Err(error) if is_sqlite_out_of_space(&error) => return Attempt::OutOfSpace,
            Err(error) => tracing::warn!(%error, "checkpoint failed; the data stays in the write-ahead log"),
        }
        Attempt::Ended
    }
}

#[cfg(test)]
mod tests {
    use tempfile::TempDir;

    use super::*;

    /// A database with one table, and checkpoints for its only connection.
    struct Bench {
        writer: Connection,
        checkpoints: Checkpoints,
        dir: TempDir,
    }

    impl Bench {
        fn new() -> Self {
            let dir = TempDir::new().unwrap();
            let path = dir.path().join("kv.db");
            let mut writer = Connection::open(&path).unwrap();
            writer
                .execute_batch("PRAGMA journal_mode = WAL; CREATE TABLE t (n INTEGER PRIMARY KEY, bytes BLOB)")
                .unwrap();
            let seconds = service::metrics::Metrics::new("test").latency("checkpoint_seconds", "…");
            let checkpoints = Checkpoints::start(&path, &mut writer, seconds, Arc::default()).unwrap();
            Self { writer, checkpoints, dir }
        }

        /// One commit of a page or two.
        fn commit(&self, number: u32) {
            self.writer.execute("REPLACE INTO t VALUES (?, zeroblob(3000))", [number % 50]).unwrap();
        }

        /// Looks at the log this long after it began.
        fn poll_after(&mut self, elapsed: Duration) {
            self.checkpoints.poll(&self.writer, self.checkpoints.began + elapsed);
        }

        fn frames(&self) -> u32 {
            self.checkpoints.frames.load(Ordering::Relaxed)
        }

        fn database_bytes(&self) -> u64 {
            std::fs::metadata(self.dir.path().join("kv.db")).unwrap().len()
        }
    }

    #[test]
    fn the_log_keeps_restarting_under_any_write_load() {
        let mut bench = Bench::new();
        let (mut most, mut again) = (0, 0);
        for number in 0..20 * DUE_FRAMES {
            let before = bench.frames();
            bench.commit(number);
            again += u32::from(bench.frames() < before);
            most = most.max(bench.frames());
            bench.poll_after(Duration::ZERO);
        }
        assert!(again >= 2, "{again} times in {} commits", 20 * DUE_FRAMES);
        assert!(most < 10 * DUE_FRAMES, "the log had {most} frames");
        bench.checkpoints.end();
    }

    #[test]
    fn a_reader_delays_it_and_nothing_is_lost() {
        let mut bench = Bench::new();
        let reader = Connection::open(bench.dir.path().join("kv.db")).unwrap();
        bench.commit(0);
        reader.execute_batch("BEGIN").unwrap();
        let count = |connection: &Connection| -> i64 {
            connection.query_row("SELECT count(*) FROM t", [], |row| row.get(0)).unwrap()
        };
        assert_eq!(count(&reader), 1);
        for number in 1..3 * DUE_FRAMES {
            bench.commit(number);
            bench.poll_after(Duration::ZERO);
        }
        assert_eq!(count(&reader), 1, "its snapshot stays");
        assert!(bench.frames() > 3 * DUE_FRAMES, "it could not begin again");
        let before = bench.database_bytes();
        reader.execute_batch("COMMIT").unwrap();
        let enough = (0..10 * DUE_FRAMES).any(|number| {
            let before = bench.frames();
            bench.commit(number);
            bench.poll_after(Duration::ZERO);
            bench.frames() < before
        });
        assert!(enough, "it has begun again once the reader had gone");
        assert_eq!(count(&reader), 50);
        assert!(bench.database_bytes() > before, "what was written has arrived");
        bench.checkpoints.end();
    }

    #[test]
    fn without_its_thread_the_writer_does_it_all() {
        let mut bench = Bench::new();
        bench.checkpoints.end();
        let mut again = false;
        for number in 0..3 * DUE_FRAMES {
            let before = bench.frames();
            bench.commit(number);
            again |= bench.frames() < before;
            bench.poll_after(Duration::ZERO);
        }
        assert!(again);
    }

    #[test]
    fn a_quiet_node_waits_for_a_longer_log() {
        let is_due = |frames, elapsed| {
            let mut bench = Bench::new();
            bench.checkpoints.end();
            bench.checkpoints.frames.store(frames, Ordering::Relaxed);
            bench.poll_after(elapsed);
            bench.checkpoints.round.is_some()
        };
        assert!(is_due(DUE_FRAMES, QUIET_AFTER));
        assert!(!is_due(QUIET_FRAMES - 1, 2 * QUIET_AFTER));
        assert!(is_due(QUIET_FRAMES, 2 * QUIET_AFTER));
    }
}
