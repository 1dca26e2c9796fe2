//! SQLite: one thread writes and commits all waiting transactions together, so that they share one sync of the disk.
//!
//! Each transaction is a savepoint, so one that fails is undone without the others. Readers have connections of their
//! own and never wait for the writer.
//!
//! SQLite's log is copied into the database between two commits, and not by SQLite itself, which would not report an
//! error. If a sync fails, the operating system may have dropped what it could not write, and a later sync can succeed without
//! it. So all connections are closed, SQLite's log is written again, and the database is opened anew.

mod statements;

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use parking_lot::{Mutex, RwLock};
use rusqlite::{Connection, ErrorCode, OpenFlags};
use tokio::sync::{Semaphore, mpsc, oneshot};

use self::statements::{Open, db_error};
use crate::call::{Access, Call, SNAPSHOTS, block, erased};
use crate::error::DbError;
use crate::migrations::{MigrationError, Migrations};

/// `PRAGMA application_id` of our files: "DDJB".
const APPLICATION_ID: i32 = 0x4444_4A42;
/// Capacity of the writer's queue. Further callers wait for room.
const QUEUE_MAX: usize = 1024;
/// Most transactions in one commit. More would let the first one wait too long.
const COMMIT_MAX: usize = 256;
/// Most concurrent reads.
const READERS: usize = 4;
/// Prepared statements that a connection keeps: more than a service has.
const STATEMENT_CACHE: usize = 128;
/// Length of the write-ahead log, in pages of 4 KiB, that triggers a checkpoint.
const CHECKPOINT_PAGES: u32 = 1_000;

/// An SQLite file that cannot be used. Each message says what to do.
#[derive(Debug, thiserror::Error)]
pub(super) enum OpenError {
    /// It cannot be read or written.
    #[error("DB_FILE {path:?}: {source}; its folder must exist, and this user must be allowed to write there")]
    Io {
        /// The file.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
    /// Another process uses it.
    #[error("DB_FILE {0:?}: another program uses it; stop that one, or choose another file")]
    InUse(PathBuf),
    /// The file is another program's database.
    #[error("DB_FILE {0:?}: this is a database of another program; choose another file")]
    Foreign(PathBuf),
    /// Its tables cannot be used.
    #[error("DB_FILE {path:?}: {source}")]
    Tables {
        /// The file.
        path: PathBuf,
        /// The migration error.
        source: MigrationError,
    },
    /// SQLite cannot use it.
    #[error("DB_FILE {path:?}: {source}; if it is damaged, restore a backup or move it away")]
    Sqlite {
        /// The file.
        path: PathBuf,
        /// The SQLite error.
        source: rusqlite::Error,
    },
}

/// An open file. Clones share it.
#[derive(Debug, Clone)]
pub(super) struct Sqlite {
    writer: mpsc::Sender<Call>,
    /// The writer empties the log after its next commit.
    empties_log: Arc<AtomicBool>,
    close_request: Arc<CloseRequest>,
    readers: Arc<Readers>,
}

/// Once this is set, the writer closes the database after its next commit and reports the result here.
type CloseRequest = Mutex<Option<oneshot::Sender<Result<(), DbError>>>>;

/// The pool of read connections. Each read holds the lock shared; closing all connections holds it exclusively.
#[derive(Debug)]
struct Readers {
    path: PathBuf,
    places: Arc<Semaphore>,
    snapshot_places: Arc<Semaphore>,
    idle: RwLock<Mutex<Vec<Connection>>>,
    is_closed: AtomicBool,
}

impl Sqlite {
    /// Opens the file, brings its tables up to date and starts the writer.
    pub(super) fn open(path: &Path, tables: Migrations) -> Result<Self, OpenError> {
        let io = |source| OpenError::Io { path: path.to_owned(), source };
        let sqlite = |source| OpenError::Sqlite { path: path.to_owned(), source };
        let lock = service::files::lock_beside(path).map_err(io)?.ok_or_else(|| OpenError::InUse(path.to_owned()))?;
        if path.exists() {
            // A failed sync may have ended the last process.
            sqlite::rewrite_log(path).map_err(io)?;
        } else {
            service::files::create_private(path).map_err(io)?;
        }
        let log_pages = Arc::default();
        let connection = open_writer(path, &log_pages).map_err(sqlite)?;
        if !is_ours(&connection).map_err(sqlite)? {
            return Err(OpenError::Foreign(path.to_owned()));
        }
        prepare(&connection).map_err(sqlite)?;
        migrate(&connection, tables).map_err(|source| OpenError::Tables { path: path.to_owned(), source })?;
        keep_savepoints_in_memory(&connection).map_err(sqlite)?;
        let readers = Arc::new(Readers {
            path: path.to_owned(),
            places: Arc::new(Semaphore::new(READERS)),
            snapshot_places: Arc::new(Semaphore::new(SNAPSHOTS)),
            idle: RwLock::default(),
            is_closed: AtomicBool::new(false),
        });
        let (writer, queue) = mpsc::channel(QUEUE_MAX);
        let empties_log = Arc::new(AtomicBool::new(false));
        let close_request = Arc::<CloseRequest>::default();
        let thread = Writer {
            close_request: Arc::clone(&close_request),
            connection: Some(connection),
            empties_log: Arc::clone(&empties_log),
            log_pages,
            readers: Arc::clone(&readers),
            lock,
        };
        std::thread::Builder::new().name("database".to_owned()).spawn(move || thread.run(queue)).map_err(io)?;
        Ok(Self { writer, empties_log, close_request, readers })
    }

    pub(super) fn empty_log(&self) {
        self.empties_log.store(true, Ordering::Relaxed);
    }

    pub(super) fn has_to_empty_log(&self) -> bool {
        self.empties_log.load(Ordering::Relaxed)
    }

    /// Commits what is queued, closes all connections and releases the file. A second call does nothing.
    pub(super) async fn close(&self) -> Result<(), DbError> {
        if self.readers.is_closed.swap(true, Ordering::Relaxed) {
            return Ok(());
        }
        let (report, closed) = oneshot::channel();
        let (request, mut report) = (Arc::clone(&self.close_request), Some(report));
        // The request passes through the queue, so that it comes after the writes that wait there.
        let (call, outcome) = Call::new(erased(move |_| {
            *request.lock() = report.take();
            Ok::<(), DbError>(())
        }));
        self.start(call, Access::Write).await;
        outcome.await.map_err(|_| DbError::closed())??;
        closed.await.map_err(|_| DbError::closed())?
    }

    /// Queues a write for the writer thread, or runs a read on a read connection.
    pub(super) async fn start(&self, call: Call, access: Access) {
        let places = match access {
            // If the writer has ended, the caller learns of it because the call is dropped.
            Access::Write | Access::Record => return drop(self.writer.send(call).await),
            Access::Read => &self.readers.places,
            Access::Snapshot => &self.readers.snapshot_places,
        };
        let readers = Arc::clone(&self.readers);
        block(places, move || readers.run(call)).await;
    }
}

impl Readers {
    fn run(&self, mut call: Call) {
        let idle = self.idle.read();
        if self.is_closed.load(Ordering::Relaxed) {
            return call.end(Err(DbError::closed()));
        }
        let connection = idle.lock().pop();
        let read = || {
            let connection = connection.map_or_else(|| open_reader(&self.path), Ok)?;
            connection.execute_batch("BEGIN")?;
            call.run(&mut Open::new(&connection));
            connection.execute_batch("ROLLBACK")?;
            Ok(connection)
        };
        let ended = read().map(|connection| {
            idle.lock().push(connection);
        });
        call.end(ended.map_err(|error| db_error(&error)));
    }
}

/// The thread that writes.
struct Writer {
    /// None after a failed sync, until the database is open again.
    connection: Option<Connection>,
    empties_log: Arc<AtomicBool>,
    close_request: Arc<CloseRequest>,
    /// Length of the log after the last commit.
    log_pages: Arc<AtomicU32>,
    readers: Arc<Readers>,
    lock: File,
}

impl Writer {
    fn run(mut self, mut queue: mpsc::Receiver<Call>) {
        let mut calls = Vec::with_capacity(COMMIT_MAX);
        while queue.blocking_recv_many(&mut calls, COMMIT_MAX) > 0 {
            let committed = self.commit(&mut calls);
            if let Err(error) = &committed {
                tracing::error!(%error, transactions = calls.len(), "the database did not commit");
            }
            for call in calls.drain(..) {
                call.end(committed.clone());
            }
            let close_request = self.close_request.lock().take();
            if let Some(report) = close_request {
                // A caller that has given up needs no result.
                let _ = report.send(self.close());
                return;
            }
            self.checkpoint();
        }
    }

    /// Moves the log into the database. The lock on the file ends with the writer.
    fn close(mut self) -> Result<(), DbError> {
        let connection = self.take_connection()?;
        let idle = self.readers.idle.write();
        idle.lock().clear();
        let closed = sqlite::close_whole(connection);
        // A child process that is just being started shares the open file, so closing it would not end the lock at once.
        drop(self.lock.unlock());
        match closed {
            Ok(true) => Ok(()),
            Ok(false) => Err(DbError::Unavailable("another program is reading it".to_owned())),
            Err(error) => Err(db_error(&error)),
        }
    }

    fn take_connection(&mut self) -> Result<Connection, DbError> {
        self.connection.take().map_or_else(|| self.reopen(), Ok)
    }

    /// Runs the calls and commits them together. An error fails all of them.
    fn commit(&mut self, calls: &mut [Call]) -> Result<(), DbError> {
        let connection = self.take_connection()?;
        let ran = run_together(&connection, calls);
        let is_committing = ran.is_ok();
        let result = ran.and_then(|()| Ok(connection.execute_batch("COMMIT")?));
        if !matches!(&result, Err(Failure::Sqlite(error)) if sqlite::is_failed_sync(error)) {
            // SQLite has ended the transaction itself after some errors.
            if !connection.is_autocommit() {
                drop(connection.execute_batch("ROLLBACK"));
            }
            self.connection = Some(connection);
        }
        result.map_err(|failure| match &failure {
            Failure::RolledBack => DbError::Unavailable(failure.to_string()),
            // The commit may be in the log all the same.
            Failure::Sqlite(error)
                if is_committing && error.sqlite_error_code() == Some(ErrorCode::SystemIoFailure) =>
            {
                DbError::OutcomeUnknown(error.to_string())
            }
            Failure::Sqlite(error) => db_error(error),
        })
    }

    /// Copies a long log into the database, so that the next commit starts the log again.
    fn checkpoint(&mut self) {
        let empties_log = self.empties_log.load(Ordering::Relaxed);
        if !empties_log && self.log_pages.load(Ordering::Relaxed) < CHECKPOINT_PAGES {
            return;
        }
        let Some(connection) = &self.connection else { return };
        let copied = if empties_log {
            sqlite::try_to_empty_log(connection).map(|is_empty| self.empties_log.store(!is_empty, Ordering::Relaxed))
        } else {
            connection.query_row("PRAGMA wal_checkpoint(PASSIVE)", [], |_| Ok(()))
        };
        if let Err(error) = copied {
            // A full disk loses nothing: the log keeps its content.
            tracing::error!(%error, "checkpoint of the write-ahead log failed");
            if sqlite::is_failed_sync(&error) {
                self.connection = None;
            }
        }
    }

    /// Writes SQLite's log again and opens the database, while nobody else has it open.
    fn reopen(&self) -> Result<Connection, DbError> {
        let idle = self.readers.idle.write();
        idle.lock().clear();
        let path = &self.readers.path;
        sqlite::rewrite_log(path).map_err(|error| DbError::Unavailable(error.to_string()))?;
        let open = || {
            let connection = open_writer(path, &self.log_pages)?;
            prepare(&connection)?;
            keep_savepoints_in_memory(&connection)?;
            Ok(connection)
        };
        open().map_err(|error| db_error(&error))
    }
}

/// Begins a transaction and runs each call in a savepoint.
fn run_together(connection: &Connection, calls: &mut [Call]) -> Result<(), Failure> {
    let execute = |sql: &str| connection.prepare_cached(sql)?.execute([]);
    execute("BEGIN IMMEDIATE")?;
    for call in calls {
        execute("SAVEPOINT work")?;
        let succeeded = call.run(&mut Open::new(connection));
        if connection.is_autocommit() {
            return Err(Failure::RolledBack);
        }
        if !succeeded {
            execute("ROLLBACK TO work")?;
        }
        execute("RELEASE work")?;
    }
    Ok(())
}

/// Why calls that run together were not committed.
#[derive(Debug, thiserror::Error)]
enum Failure {
    /// After some errors of one call, such as a full disk, SQLite undoes the others too. They can be retried.
    #[error("a failed statement rolled back the whole commit")]
    RolledBack,
    #[error(transparent)]
    Sqlite(#[from] rusqlite::Error),
}

fn open_writer(path: &Path, log_pages: &Arc<AtomicU32>) -> rusqlite::Result<Connection> {
    let mut connection = sqlite::connect(path, OpenFlags::SQLITE_OPEN_READ_WRITE, STATEMENT_CACHE)?;
    let length = Arc::clone(log_pages);
    // This replaces SQLite's own hook, which would run checkpoints.
    let hook = move |_: &mut _, pages| {
        length.store(u32::try_from(pages).unwrap_or_default(), Ordering::Relaxed);
        Ok(())
    };
    connection.wal_hook(Some(hook))?;
    Ok(connection)
}

fn open_reader(path: &Path) -> rusqlite::Result<Connection> {
    sqlite::connect(path, OpenFlags::SQLITE_OPEN_READ_ONLY, STATEMENT_CACHE)
}

/// Whether the database is empty or one of ours.
fn is_ours(connection: &Connection) -> rusqlite::Result<bool> {
    let id: i32 = connection.pragma_query_value(None, "application_id", |row| row.get(0))?;
    let tables: i64 = connection.query_row("SELECT count(*) FROM sqlite_schema", [], |row| row.get(0))?;
    Ok(id == APPLICATION_ID || (id == 0 && tables == 0))
}

fn prepare(connection: &Connection) -> rusqlite::Result<()> {
    connection.pragma_update(None, "application_id", APPLICATION_ID)?;
    // What is deleted is overwritten, see `Database::scrub`.
    connection.pragma_update(None, "secure_delete", true)?;
    sqlite::make_durable(connection)
}

/// Keeps savepoint journals in memory: writing them to a temporary file would take most of the writer's time. Migrations run
/// without this setting, because it also keeps their sorts in memory.
fn keep_savepoints_in_memory(connection: &Connection) -> rusqlite::Result<()> {
    connection.pragma_update(None, "temp_store", "MEMORY")
}

fn migrate(connection: &Connection, tables: Migrations) -> Result<(), MigrationError> {
    let db = |error: rusqlite::Error| MigrationError::Db(db_error(&error));
    connection.execute_batch("BEGIN IMMEDIATE").map_err(db)?;
    tables.run(&mut Open::new(connection))?;
    connection.execute_batch("COMMIT").map_err(db)
}
