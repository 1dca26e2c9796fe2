//! Disk reads of records and lists. They do not go through the writer.
//!
//! Reading a record that the operating system has in memory takes a microsecond: far less than passing the call to a blocking thread and
//! its result back. So records are read directly in the calling task. But an async task must not wait for the disk, because other tasks
//! need its thread. After two slow reads in a call, the rest of the call runs on a blocking thread, as lists always do. After two slow
//! reads in a row, all calls of the next second do. (A single slow read may only mean that the thread lost its processor for a moment.)
//!
//! Nothing that is read can be lost again: data that is not synced where it is read from is also in the commit log.
//!
//! Lists need the database. They fail while it is closed after a failed sync ([`crate::storage::write::recovery`]).

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, RwLock};
use register::Key;
use register::message::List;
use register::scan::ScanRange;
use rusqlite::{Connection, TransactionBehavior};
use tokio::sync::Semaphore;

use super::pages::{self, Page, RecordSnapshot, ScanPage, Walk};
use super::view::View;
use crate::simulated_disk::{run_blocking, simulate_read_time};
use crate::storage::database::rows::Stored;
use crate::storage::error::StoreError;
use crate::storage::heap::{HeapError, ReadBuffer, RecordLocation};

/// Calls that may wait for the disk at a time, and connections for lists. Further calls queue.
pub(crate) const THREADS: usize = 4;

/// Maximum keys of one call that are read in the calling task.
const MAX_INLINE_KEYS: usize = 256;

/// How long one call may read in the calling task, however fast each record is.
const MAX_INLINE_TIME: Duration = SLOW_READ.saturating_mul(4);

/// A read that took longer probably had to wait for the disk.
const SLOW_READ: Duration = if cfg!(test) {
    // Tests must not depend on how busy the machine is.
    Duration::from_mins(1)
} else {
    Duration::from_millis(1)
};

/// Slow reads in a row after which calls no longer read in their own task.
const MAX_SLOW_READS: u32 = 2;

/// How long calls then read on blocking threads only.
const SLOW_PAUSE: Duration = Duration::from_secs(1);

/// Bytes of records read for one call. Its remaining keys are rejected. The limit is above the largest message between coordinator and
/// node, so only values that have grown meanwhile can reach it.
const MAX_READ_BYTES: usize = 32 * 1024 * 1024;

/// How often a list tries to get a consistent snapshot of keys, heap and commit log. Table `keys` shows a commit slightly before the writer
/// publishes it.
const SNAPSHOT_TRIES: u32 = 1_000;
/// Pause between two tries.
const SNAPSHOT_PAUSE: Duration = Duration::from_millis(1);

/// A key whose record is to be read, and its location.
pub(crate) type ReadTarget = (Key, RecordLocation);
/// The record, or why it cannot be read.
pub(crate) type RecordResult = Result<Arc<Stored>, ReadError>;

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ReadError {
    #[error("one read would return more than {MAX_READ_BYTES} bytes; request fewer keys")]
    TooMuch,
    #[error("{}", register::damage::ABSTAINS)]
    Damaged,
}

/// Reads records and lists, with blocking threads and connections for them.
#[derive(Debug, Clone)]
pub(crate) struct Readers {
    inline_reads: Arc<InlineReads>,
    /// Unused connections; none while the database is closed. A user of a connection holds the outer lock for reading.
    idle: Arc<RwLock<Mutex<Vec<Connection>>>>,
    permits: Arc<Semaphore>,
}

impl Readers {
    /// Reads lists over these [`THREADS`] connections.
    pub(crate) fn new(connections: Vec<Connection>) -> Self {
        Self {
            inline_reads: Arc::new(InlineReads::new()),
            idle: Arc::new(RwLock::new(Mutex::new(connections))),
            permits: Arc::new(Semaphore::new(THREADS)),
        }
    }

    /// Closes all connections. Blocks until the current snapshots have been read, which takes milliseconds.
    pub(crate) fn disconnect(&self) {
        self.connect(Vec::new());
    }

    /// Uses these connections from here on.
    pub(crate) fn connect(&self, connections: Vec<Connection>) {
        *self.idle.write() = Mutex::new(connections);
    }

    /// Runs `work` on a blocking thread.
    pub(crate) async fn in_thread<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, StoreError> {
        let permit = Arc::clone(&self.permits).acquire_owned().await;
        let permit = permit.map_err(|_| StoreError::Closed)?;
        let task = run_blocking(move || {
            let done = work();
            drop(permit);
            done
        });
        task.await.map_err(|error| StoreError::Failed { reason: format!("the task of a read failed: {error}") })
    }

    /// The records of keys, in the same order. A record that cannot be read fails its own key only.
    pub(crate) async fn records(&self, wanted: &Arc<[ReadTarget]>) -> Result<Vec<RecordResult>, StoreError> {
        let mut read = ReadBatch::default();
        if wanted.len() <= MAX_INLINE_KEYS && self.inline_reads.are_allowed() {
            self.inline_reads.read(&mut read, wanted);
            simulate_read_time().await;
        }
        if read.records.len() < wanted.len() {
            let wanted = Arc::clone(wanted);
            read = self
                .in_thread(move || {
                    while let Some(wanted) = wanted.get(read.records.len()) {
                        read.next(wanted);
                    }
                    read
                })
                .await?;
        }
        Ok(read.records)
    }

    /// Forces all reads onto blocking threads, or allows direct reads again.
    #[cfg(test)]
    pub(crate) fn only_in_threads(&self, only: bool) {
        self.inline_reads.pause_until(if only { u64::MAX } else { 0 });
    }

    /// Runs `read` on a consistent snapshot of all records.
    pub(crate) async fn run_on_snapshot<T, F>(&self, view: &Arc<View>, read: F) -> Result<T, StoreError>
    where
        T: Send + 'static,
        F: Fn(&RecordSnapshot<'_>) -> Result<T, HeapError> + Send + 'static,
    {
        let (view, idle) = (Arc::clone(view), Arc::clone(&self.idle));
        let task = self.in_thread(move || {
            let idle = idle.read();
            let Some(mut connection) = (!view.has_damaged_database()).then(|| idle.lock().pop()).flatten() else {
                let reason = "the disk has failed, and the database is being reopened; retry".to_owned();
                return Err(StoreError::Failed { reason });
            };
            let result = read_snapshot(&mut connection, &view, read).inspect_err(|error| view.check_error(error));
            idle.lock().push(connection);
            result.map_err(|error| StoreError::Failed { reason: format!("cannot read the database: {error}") })
        });
        task.await?
    }

    /// A page of a [`List`]. A list that skips most of the records it visits uses several snapshots, until it finds something or reaches
    /// the end. Other calls are served in between.
    pub(crate) async fn page(&self, view: &Arc<View>, list: List, limit: usize) -> Result<Page, StoreError> {
        let mut walk = match Walk::new(list) {
            Ok(walk) => walk,
            Err(list) => {
                return self.run_on_snapshot(view, move |snapshot| pages::read_page(snapshot, &list, limit)).await;
            }
        };
        let mut before: Option<Page> = None;
        loop {
            let (mut page, ahead) = self
                .run_on_snapshot(view, move |snapshot| {
                    let mut walk = walk.clone();
                    let page = walk.step(snapshot, limit)?;
                    Ok((page, walk))
                })
                .await?;
            if let Some(before) = before {
                if (before.incarnation, before.standing) != (page.incarnation, page.standing) {
                    let reason = "the node's standing changed during the listing; retry".to_owned();
                    return Err(StoreError::Failed { reason });
                }
                // The floor from before the walk. If it rises during the walk, the next page shows it.
                page.floor = before.floor;
            }
            if page.end || !page.records.is_empty() || !page.damaged.is_empty() {
                return Ok(page);
            }
            (walk, before) = (ahead, Some(page));
            tokio::task::yield_now().await;
        }
    }

    /// A page of a scan.
    pub(crate) async fn scan(&self, view: &Arc<View>, range: ScanRange, limit: usize) -> Result<ScanPage, StoreError> {
        self.run_on_snapshot(view, move |snapshot| pages::read_scan(snapshot, &range, limit)).await
    }

    /// Closes the connections after the current reads have ended.
    pub(crate) async fn close(&self) {
        self.inline_reads.pause_until(u64::MAX);
        let all = u32::try_from(THREADS).unwrap_or(u32::MAX);
        if let Ok(permits) = self.permits.acquire_many(all).await {
            permits.forget();
        }
        self.permits.close();
        self.disconnect();
    }
}

/// Takes snapshots until one is consistent, and reads it.
fn read_snapshot<T>(
    connection: &mut Connection,
    view: &View,
    read: impl Fn(&RecordSnapshot<'_>) -> Result<T, HeapError>,
) -> Result<T, HeapError> {
    let mut overtaken = None;
    for again in 0..SNAPSHOT_TRIES {
        if again > 0 {
            overtaken.get_or_insert_with(|| view.list_retries.add());
            // This runs on a blocking thread.
            std::thread::sleep(SNAPSHOT_PAUSE);
        }
        let (unapplied, placement) = view.unapplied_and_placement();
        // Dropping it ends the transaction.
        let transaction = connection.transaction_with_behavior(TransactionBehavior::Deferred)?;
        let Some(snapshot) = RecordSnapshot::new(&transaction, view, unapplied, placement)? else {
            continue;
        };
        match read(&snapshot) {
            Err(HeapError::StaleSnapshot) => {}
            result => return result,
        }
    }
    Err(HeapError::StaleSnapshot)
}

/// The records that a call has read so far.
#[derive(Debug, Default)]
struct ReadBatch {
    buffer: ReadBuffer,
    records: Vec<RecordResult>,
    bytes: usize,
}

impl ReadBatch {
    /// Reads the next record, unless the call has exceeded its limit.
    fn next(&mut self, (key, location): &ReadTarget) {
        let record = if self.bytes >= MAX_READ_BYTES {
            Err(ReadError::TooMuch)
        } else {
            let stored = self.buffer.read_stored(location, key).map(Arc::new);
            stored.map_err(|_| ReadError::Damaged)
        };
        self.bytes += record.as_ref().map_or(0, |stored| stored.record.size_bytes());
        self.records.push(record);
    }
}

/// Decides whether calls may read in their own task.
#[derive(Debug)]
struct InlineReads {
    slow_in_a_row: AtomicU32,
    epoch: Instant,
    /// The end of the pause of inline reads, in milliseconds since `epoch`.
    paused_until_ms: AtomicU64,
}

impl InlineReads {
    fn new() -> Self {
        Self { slow_in_a_row: AtomicU32::new(0), epoch: Instant::now(), paused_until_ms: AtomicU64::new(0) }
    }

    fn are_allowed(&self) -> bool {
        self.paused_until_ms.load(Ordering::Relaxed) <= self.now_ms()
    }

    fn pause_until(&self, ms: u64) {
        self.paused_until_ms.store(ms, Ordering::Relaxed);
    }

    /// Records the duration of a read. Returns true if the next records have to be read on a blocking thread.
    fn is_slow_after(&self, took: Duration) -> bool {
        if took <= SLOW_READ {
            self.slow_in_a_row.store(0, Ordering::Relaxed);
            return false;
        }
        let slow = self.slow_in_a_row.fetch_add(1, Ordering::Relaxed) + 1;
        if slow >= MAX_SLOW_READS {
            self.pause_until(self.now_ms() + millis(SLOW_PAUSE));
        }
        slow >= MAX_SLOW_READS
    }

    fn now_ms(&self) -> u64 {
        millis(self.epoch.elapsed())
    }

    /// Reads records until reading gets slow.
    fn read(&self, reading: &mut ReadBatch, wanted: &[ReadTarget]) {
        let began = Instant::now();
        let (mut before, mut slow) = (began, 0);
        for wanted in wanted {
            reading.next(wanted);
            let now = Instant::now();
            // Counted per call as well: fast reads of other calls reset the shared counter.
            slow += u32::from(now - before > SLOW_READ);
            if self.is_slow_after(now - before) || slow >= MAX_SLOW_READS || now - began > MAX_INLINE_TIME {
                break;
            }
            before = now;
        }
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::database::open;
    use crate::storage::heap::tests::{Bench, key, stored};
    use crate::storage::read::view::Lookup;

    /// Keys with records. The eighth record belongs to another key.
    fn wanted(bench: &mut Bench, count: u64) -> Arc<[ReadTarget]> {
        let records = (0..count).map(|number| (number, Some(stored(number))));
        bench.commit(&records.collect(), false, true);
        let location = |number| match bench.view.look_up_key(&key(number)) {
            Lookup::Located(location) => (key(number), location),
            other => panic!("{other:?}"),
        };
        (0..count).map(|number| if number == 7 { (key(7), location(8).1) } else { location(number) }).collect()
    }

    fn readers() -> (tempfile::TempDir, Readers) {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("kv.db");
        Connection::open(&path).unwrap().execute_batch("CREATE TABLE t (n)").unwrap();
        let readers = Readers::new(open::open_readers(&path).unwrap());
        (dir, readers)
    }

    #[tokio::test]
    async fn inline_and_threaded_reads_agree() {
        let (mut bench, (_dir, readers)) = (Bench::new(), readers());
        // More keys than are read directly, exactly as many, and fewer.
        for count in [MAX_INLINE_KEYS as u64 + 1, MAX_INLINE_KEYS as u64, 9] {
            let wanted = wanted(&mut bench, count);
            for in_threads in [true, false] {
                readers.only_in_threads(in_threads);
                let read = readers.records(&wanted).await.unwrap();
                assert_eq!(read.len(), wanted.len());
                for (number, record) in (0..).zip(read) {
                    match record {
                        Ok(record) => assert_eq!(*record, stored(number)),
                        Err(why) => assert!(number == 7 && matches!(why, ReadError::Damaged), "{why}"),
                    }
                }
            }
        }
        readers.close().await;
        let wanted = wanted(&mut bench, 8);
        assert_eq!(readers.records(&wanted).await, Err(StoreError::Closed));
    }

    #[tokio::test]
    async fn slow_disk_reads_move_to_threads() {
        let (mut bench, (_dir, readers)) = (Bench::new(), readers());
        let inline_reads = &readers.inline_reads;
        let (slow, fast) = (SLOW_READ * 2, SLOW_READ / 2);
        assert!(
            !inline_reads.is_slow_after(slow) && !inline_reads.is_slow_after(fast) && !inline_reads.is_slow_after(slow)
        );
        assert!(inline_reads.are_allowed(), "never two in a row");
        assert!(inline_reads.is_slow_after(slow) && !inline_reads.are_allowed());
        let wanted = wanted(&mut bench, 9);
        assert_eq!(readers.records(&wanted).await.unwrap()[1], Ok(Arc::new(stored(1))));
        assert!(!inline_reads.are_allowed(), "it was read elsewhere");
        // After the pause, direct reads are tried again.
        readers.only_in_threads(false);
        let mut reading = ReadBatch::default();
        inline_reads.read(&mut reading, &wanted);
        assert!(inline_reads.are_allowed() && reading.records.len() == wanted.len());
    }
}
