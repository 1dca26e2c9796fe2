//! Opening the database file, and the reasons to reject it.
//!
//! These are rejected, with the path and what to do: a missing or unwritable directory, a file that another process uses, a file that is no
//! SQLite database or is damaged, another program's database, and a database written by a newer version. Nothing is written to a file
//! before these checks are done.

mod error;
#[cfg(test)]
mod tests;

use std::fs::File;
use std::io::{ErrorKind, Read};
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

use register::Key;
use register::membership::Peer;
use rusqlite::config::DbConfig;
use rusqlite::{Connection, ErrorCode, OpenFlags, Transaction, TransactionBehavior};

use super::checksums::{Table, sum_keys};
use super::files::finish_replacement;
use super::node_row::{self, BARRED_VERSION, NodeRow};
use super::rows;
use super::schema::{self, APPLICATION_ID, OLDEST_VERSION, SCHEMA_VERSION};
use crate::simulated_disk::is_simulated;
use crate::storage::cluster::placement::Placement;
use crate::storage::commit_log::replay;
use crate::storage::error::damaged;
use crate::storage::heap::{self, Fingerprints, Heap, HeapError};
use crate::storage::read::disk::THREADS;
use crate::storage::space;

pub use error::OpenError;

/// The versions that need no migration.
const CURRENT_VERSIONS: [i32; 2] = [SCHEMA_VERSION, BARRED_VERSION];

/// How long the integrity check at start may take. It covers only part of a large database. The start also reads the keys and ballots of
/// all records to build the Merkle tree. The scrub checks the rest.
const CHECK_TIMEOUT: Duration = Duration::from_millis(500);

/// Prepared statements cached per connection: more than there are.
const STATEMENT_CACHE: usize = 48;

/// Size of the writer's page cache. SQLite reads a negative number as KiB. It holds the upper levels of the B-trees for a million
/// records. A larger one would fill with pages of the commit log and with leaves, which the operating system caches too.
const WRITER_CACHE: i64 = -2 * 1024;
/// The size to which a large transaction may grow that cache before SQLite writes its pages early, and perhaps twice.
const WRITER_SPILL: i64 = -12 * 1024;
/// Size of each reader's page cache. SQLite empties it after every commit of the writer, so a large one would only take memory.
const READER_CACHE: i64 = -256;

/// An open database, with the lock that keeps other processes out.
#[derive(Debug)]
pub(crate) struct Opened {
    pub(crate) writer: Connection,
    pub(crate) loaded: Loaded,
    pub(crate) lock: DatabaseLock,
}

/// Opens or creates the database at `path` when a process starts. `new_incarnation` is used if it is created. With `forget_ring` the node
/// no longer belongs to a ring.
pub(crate) fn open(
    path: &Path,
    fingerprints: &Fingerprints,
    new_incarnation: u64,
    forget_ring: bool,
) -> Result<Opened, OpenError> {
    let lock = lock_database(path)?;
    let sqlite = |source: rusqlite::Error| OpenError::of_sqlite(path, source);
    let heap_error = |source: HeapError| OpenError::of_heap(path, source);
    finish_replacement(path).map_err(heap_error)?;
    match read_header(path)? {
        // A failed sync may have ended the previous process.
        Header::Ours => rewrite_log(path).map_err(heap_error)?,
        Header::Missing => service::files::create_private(path)
            .map_err(|source| OpenError::NotWritable { path: path.to_owned(), source })?,
        Header::Unknown => {}
    }
    let mut connection = open_writer(path).map_err(sqlite)?;
    if connection.is_readonly("main").map_err(sqlite)? {
        // SQLite silently falls back to reading a file it may not write.
        return Err(OpenError::NotWritable { path: path.to_owned(), source: ErrorKind::PermissionDenied.into() });
    }
    let content = recognise(&connection, path, sqlite)?;
    if connection.is_readonly("main").map_err(sqlite)? {
        return Err(sqlite(damaged("its header forbids writing")));
    }
    if content == Content::Nothing {
        if let Some((_, segment)) = heap::segments_beside(path).map_err(heap_error)?.pop() {
            let detail = format!("it is empty, and {segment:?} has records of one that was here");
            return Err(OpenError::Corrupt { path: path.to_owned(), detail });
        }
        schema::create(&mut connection, new_incarnation).map_err(sqlite)?;
    } else {
        check_integrity(&connection, path, sqlite)?;
    }
    prepare_writer(&connection).map_err(sqlite)?;
    space::prepare_start(path);
    if content == Content::OldSchema {
        schema::migrate(&mut connection).map_err(sqlite)?;
    }
    let placement = Placement::read(&connection).map_err(|error| heap_error(error.into()))?;
    if forget_ring && let Some(place) = placement.place() {
        return Err(OpenError::HasDocument {
            path: path.to_owned(),
            number: place.document.number,
            name: Arc::clone(&place.name),
        });
    }
    let loaded = load(path, &connection, fingerprints, false, |node, peers| {
        node.begin(peers);
        if forget_ring {
            node.epoch = None;
        }
    });
    let loaded = loaded.map_err(heap_error)?;
    // This syncs the directory entries of the database and its log as well. SQLite does not report it if it cannot sync them.
    heap::sync_folder(path).map_err(heap_error)?;
    Ok(Opened { writer: connection, loaded, lock })
}

/// The state that was read from a store's files.
#[derive(Debug)]
pub(crate) struct Loaded {
    pub(crate) found: heap::Opened,
    pub(crate) node: NodeRow,
    pub(crate) peers: Vec<Peer>,
    pub(crate) placement: Arc<Placement>,
    /// The commit log had damage, though it named every key.
    pub(crate) was_log_damaged: bool,
}

/// Opens the heap, applies the commit log, and applies `change` to the node's row, all durably. For `has_readers` see [`Heap::open`].
pub(crate) fn load(
    path: &Path,
    connection: &Connection,
    fingerprints: &Fingerprints,
    has_readers: bool,
    change: impl FnOnce(&mut NodeRow, &[Peer]),
) -> Result<Loaded, HeapError> {
    let transaction = Transaction::new_unchecked(connection, TransactionBehavior::Immediate)?;
    Table::ALL.iter().try_for_each(|table| table.verify(&transaction))?;
    let before = NodeRow::read(&transaction)?;
    // Before the heap deletes what follows its last heap checkpoint: if the log is broken, a salvage finds records there.
    let logged = replay::read(&transaction)?;
    let mut found = Heap::open(path, &transaction, fingerprints, has_readers)?;
    let mut node = logged.node;
    if logged.end != node.log_start {
        replay::apply(&transaction, &mut found, fingerprints, &logged.records)?;
        let (slots, records) = (logged.end - node.log_start, logged.records.len());
        tracing::info!(slots, records, "the commit log was applied");
        node.mark_log_flushed(logged.end);
    }
    if logged.has_key_sum {
        found.key_sum.verify(node.key_sum)?;
    }
    if !logged.is_intact {
        tracing::error!(?path, "the commit log is damaged; the node abstains for the keys that it cannot read");
    }
    (node.key_sum, node.hints) = (found.key_sum, rows::count_hints(&transaction)?);
    let peers = node_row::read_peers(&transaction)?;
    let placement = Arc::new(Placement::read(&transaction)?);
    change(&mut node, &peers);
    if node != before {
        node.update_all(&transaction)?;
    }
    transaction.commit()?;
    found.index.apply(&found.heap.commit());
    if !found.index.is_complete() {
        name_damaged_keys(connection, &mut found.index, fingerprints, &node)?;
    }
    Ok(Loaded { found, node, peers, placement, was_log_damaged: !logged.is_intact })
}

/// Fails if a key has no record at all, not even a damaged one.
fn name_damaged_keys(
    connection: &Connection,
    index: &mut heap::Index,
    fingerprints: &Fingerprints,
    node: &NodeRow,
) -> rusqlite::Result<()> {
    let mut missing = 0;
    sum_keys(connection, |text| match (index.get(fingerprints.of(text)), Key::from_text(text)) {
        (Some(location), Some(key)) => {
            index.damaged.extend(location.is_damaged().then_some((key, node.ballot_bound())))
        }
        _ => missing += 1,
    })?;
    match missing {
        0 => Ok(()),
        keys => Err(damaged(format!("{keys} keys have no record in the segments beside it"))),
    }
}

/// Commits a change of the clock's high-water mark and nothing else. This commit always writes to the log. So afterwards no earlier failed
/// commit can take effect.
pub(crate) fn fence(connection: &Connection) -> rusqlite::Result<()> {
    let transaction = Transaction::new_unchecked(connection, TransactionBehavior::Immediate)?;
    let mut node = NodeRow::read(&transaction)?;
    node.clock = node.clock.next();
    node.update(&transaction)?;
    transaction.commit()
}

/// Overwrites SQLite's log with its own content, so that everything in it is on disk. [`crate::storage::write::recovery`] says why that is
/// necessary. Nobody may have the database open.
pub(crate) fn rewrite_log(database: &Path) -> Result<(), HeapError> {
    sqlite::rewrite_log(database).map_err(|source| HeapError::Io { path: sqlite::log_of(database), source })
}

/// Opens the writer's connection. Nothing is known about the file yet.
pub(crate) fn open_writer(path: &Path) -> rusqlite::Result<Connection> {
    connect(path, OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_CREATE)
}

/// Opens the file in which a new database is built. An incomplete draft is deleted, so it needs no journal on the disk.
pub(crate) fn open_draft(draft: &Path) -> rusqlite::Result<Connection> {
    let connection = open_writer(draft)?;
    connection.execute_batch("PRAGMA journal_mode = MEMORY; PRAGMA fullfsync = ON")?;
    Ok(connection)
}

/// Configures the writer's connection, once the database is known to be a kvstore's.
pub(crate) fn prepare_writer(connection: &Connection) -> rusqlite::Result<()> {
    sqlite::make_durable(connection)?;
    connection.pragma_update(None, "cache_spill", WRITER_SPILL)?;
    connection.pragma_update(None, "cache_size", WRITER_CACHE)
}

/// Opens the read-only connections.
pub(crate) fn open_readers(path: &Path) -> rusqlite::Result<Vec<Connection>> {
    (0..THREADS).map(|_| open_reader(path)).collect()
}

pub(crate) fn open_reader(path: &Path) -> rusqlite::Result<Connection> {
    let connection = connect(path, OpenFlags::SQLITE_OPEN_READ_ONLY)?;
    connection.pragma_update(None, "cache_size", READER_CACHE)?;
    Ok(connection)
}

/// Checks that the header of a database in use still names this program and this schema.
pub(crate) fn check_header(connection: &Connection) -> rusqlite::Result<()> {
    for (field, expected) in [("application_id", &[APPLICATION_ID][..]), ("user_version", &CURRENT_VERSIONS)] {
        let found: i32 = connection.pragma_query_value(None, field, |row| row.get(0))?;
        if !expected.contains(&found) {
            return Err(damaged(format!("{field} is {found}; expected one of {expected:?}")));
        }
    }
    Ok(())
}

/// Opens the connection for checkpoints. It syncs in the same way as the writer.
pub(crate) fn open_checkpointer(path: &Path) -> rusqlite::Result<Connection> {
    let connection = connect(path, OpenFlags::SQLITE_OPEN_READ_WRITE)?;
    sqlite::make_durable(&connection)?;
    Ok(connection)
}

/// Opens a connection that makes no checkpoint when it is closed. Only the writer may decide to make one ([`checkpoint_and_close`]).
fn connect(path: &Path, flags: OpenFlags) -> rusqlite::Result<Connection> {
    sqlite::connect(path, flags, STATEMENT_CACHE)
}

/// Closes the last connection to a healthy database. All data goes into the database file, and SQLite deletes its log.
pub(crate) fn checkpoint_and_close(connection: Connection) -> rusqlite::Result<()> {
    connection.execute_batch("PRAGMA wal_checkpoint(TRUNCATE)")?;
    connection.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, false)?;
    connection.close().map_err(|(_, error)| error)
}

/// The lock on a database, until it is dropped.
#[derive(Debug)]
pub(crate) struct DatabaseLock(File);

impl Drop for DatabaseLock {
    /// Closing the file is not enough: a child process that another thread is just starting has a copy of it.
    fn drop(&mut self) {
        drop(self.0.unlock());
    }
}

/// Takes the lock file beside the database. The lock ends with the process, however that ends.
pub(crate) fn lock_database(path: &Path) -> Result<DatabaseLock, OpenError> {
    let dir = heap::folder_of(path);
    if !dir.is_dir() {
        return Err(OpenError::NoDirectory { path: path.to_owned(), dir: dir.to_owned() });
    }
    let locked =
        service::files::lock_beside(path).map_err(|source| OpenError::NotWritable { path: path.to_owned(), source })?;
    locked.map(DatabaseLock).ok_or_else(|| OpenError::InUse { path: path.to_owned() })
}

/// Whether this file is a kvstore's database.
///
/// # Errors
/// It cannot be read.
pub fn is_database(path: &Path) -> Result<bool, OpenError> {
    match read_header(path) {
        Err(OpenError::Foreign { .. }) => Ok(false),
        header => Ok(header? == Header::Ours),
    }
}

/// The kind of a file, according to its first bytes.
#[derive(Debug, PartialEq, Eq)]
enum Header {
    /// A kvstore's database.
    Ours,
    /// There is no file.
    Missing,
    /// The file is empty, or only SQLite can tell.
    Unknown,
}

/// Reads the first bytes directly, so that SQLite does not touch a file that is not its own.
fn read_header(path: &Path) -> Result<Header, OpenError> {
    const MAGIC: &[u8] = b"SQLite format 3\0";
    /// The offset of `PRAGMA application_id`: <https://www.sqlite.org/fileformat2.html#application_id>
    const APPLICATION_ID_AT: usize = 68;
    let foreign = |what: &str| Err(OpenError::Foreign { path: path.to_owned(), what: what.to_owned() });
    let file = match File::open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Header::Missing),
        Err(source) => {
            return Err(OpenError::NotWritable { path: path.to_owned(), source });
        }
    };
    if path.is_dir() {
        return foreign("is a directory");
    }
    let mut head = Vec::new();
    let reading = file.take(APPLICATION_ID_AT as u64 + 4).read_to_end(&mut head);
    reading.map_err(|source| OpenError::NotWritable { path: path.to_owned(), source })?;
    if !head.is_empty() && !head.starts_with(MAGIC) {
        return foreign("is not a SQLite database");
    }
    let is_ours = head.get(APPLICATION_ID_AT..) == Some(&APPLICATION_ID.to_be_bytes());
    Ok(if is_ours { Header::Ours } else { Header::Unknown })
}

/// The content of a usable database.
#[derive(Debug, PartialEq, Eq)]
enum Content {
    Nothing,
    /// A kvstore's tables that have to be migrated.
    OldSchema,
    CurrentSchema,
}

/// Distinguishes an empty database from a kvstore's. Rejects anything else.
fn recognise(
    connection: &Connection,
    path: &Path,
    sqlite: impl Fn(rusqlite::Error) -> OpenError + Copy,
) -> Result<Content, OpenError> {
    let application: i32 = connection.pragma_query_value(None, "application_id", |row| row.get(0)).map_err(sqlite)?;
    let version: i32 = connection.pragma_query_value(None, "user_version", |row| row.get(0)).map_err(sqlite)?;
    let tables: i64 =
        connection.query_row("SELECT count(*) FROM sqlite_schema", [], |row| row.get(0)).map_err(sqlite)?;
    match (application, tables) {
        (0, 0) => Ok(Content::Nothing),
        (APPLICATION_ID, 1..) if CURRENT_VERSIONS.contains(&version) => Ok(Content::CurrentSchema),
        (APPLICATION_ID, 1..) if (OLDEST_VERSION..SCHEMA_VERSION).contains(&version) => Ok(Content::OldSchema),
        (APPLICATION_ID, 1..) => Err(OpenError::OtherSchema { path: path.to_owned(), found: version }),
        (APPLICATION_ID, _) => {
            let detail = "it has no tables".to_owned();
            Err(OpenError::Corrupt { path: path.to_owned(), detail })
        }
        (other, tables) => {
            let what = format!(
                "is a SQLite database of another program (application id {other}, {tables} tables and indexes)"
            );
            Err(OpenError::Foreign { path: path.to_owned(), what })
        }
    }
}

/// `PRAGMA quick_check`, interrupted after [`CHECK_TIMEOUT`].
fn check_integrity(
    connection: &Connection,
    path: &Path,
    sqlite: impl Fn(rusqlite::Error) -> OpenError,
) -> Result<(), OpenError> {
    let (done, waiting) = channel::<()>();
    let interrupt = connection.get_interrupt_handle();
    let timer = std::thread::spawn(move || {
        if !is_simulated() && matches!(waiting.recv_timeout(CHECK_TIMEOUT), Err(RecvTimeoutError::Timeout)) {
            interrupt.interrupt();
        }
    });
    let verdict = connection.query_row("PRAGMA quick_check(1)", [], |row| row.get::<_, String>(0));
    drop(done);
    // The thread only waits and interrupts, so it cannot panic. It must have ended before the connection runs anything else.
    let _ = timer.join();
    match verdict {
        Ok(verdict) if verdict == "ok" => Ok(()),
        Ok(detail) => Err(OpenError::Corrupt { path: path.to_owned(), detail }),
        Err(error) if error.sqlite_error_code() == Some(ErrorCode::OperationInterrupted) => {
            tracing::info!(?path, "the database is large: its integrity was checked for {CHECK_TIMEOUT:?} only");
            Ok(())
        }
        Err(error) => Err(sqlite(error)),
    }
}
