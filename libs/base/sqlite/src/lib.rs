//! SQLite as every database here uses it: what was committed survives a power cut.
//!
//! A failed sync needs care ([`is_failed_sync`]). The operating system may have dropped what it could not write, and a later sync can
//! succeed without it. After one, all connections are closed, the log is written again ([`rewrite_log`]), and the database is opened anew.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rusqlite::config::DbConfig;
use rusqlite::{Connection, OpenFlags, ffi};

/// How long a connection waits for another one's lock. Within one process only checkpoints hold a lock for long.
const BUSY_TIMEOUT: Duration = Duration::from_secs(5);

/// After a checkpoint the log is truncated to this size, so that a burst of writes does not occupy the disk for ever.
const LOG_KEEP_BYTES: i64 = 16 * 1024 * 1024;

/// Opens a connection that caches this many prepared statements. It makes no checkpoint when it is closed: after a failed sync that could
/// overwrite the database with what is not in the log any more.
///
/// # Errors
/// What SQLite says.
pub fn connect(path: &Path, flags: OpenFlags, statements: usize) -> rusqlite::Result<Connection> {
    let connection = Connection::open_with_flags(path, flags | OpenFlags::SQLITE_OPEN_NO_MUTEX)?;
    connection.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, true)?;
    // Otherwise SQLite compiles some statements again for each value.
    connection.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_QPSG, true)?;
    connection.busy_timeout(BUSY_TIMEOUT)?;
    connection.set_prepared_statement_cache_capacity(statements);
    Ok(connection)
}

/// Makes a connection's writes durable, with a write-ahead log, and a sync in every commit.
///
/// # Errors
/// What SQLite says.
pub fn make_durable(connection: &Connection) -> rusqlite::Result<()> {
    connection.pragma_update(None, "journal_mode", "WAL")?;
    // FULL instead of NORMAL: what was answered must survive a power cut right after it.
    connection.pragma_update(None, "synchronous", "FULL")?;
    // On macOS a plain fsync leaves data in the drive's cache. On other systems these two settings have no effect.
    connection.pragma_update(None, "fullfsync", true)?;
    connection.pragma_update(None, "checkpoint_fullfsync", true)?;
    connection.pragma_update(None, "journal_size_limit", LOG_KEEP_BYTES)
}

/// Copies the whole log into the database and empties the log, unless a reader is using it. Returns whether the log is empty.
///
/// # Errors
/// What SQLite says.
pub fn try_to_empty_log(connection: &Connection) -> rusqlite::Result<bool> {
    connection.busy_timeout(Duration::ZERO)?;
    let is_busy = connection.query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |row| row.get::<_, bool>(0));
    connection.busy_timeout(BUSY_TIMEOUT)?;
    Ok(!is_busy?)
}

/// Closes the last connection to a healthy database: all data goes into the database file, and SQLite deletes its log. Returns
/// false if a reader prevented that.
///
/// # Errors
/// What SQLite says. The log then keeps its content.
pub fn close_whole(connection: Connection) -> rusqlite::Result<bool> {
    let is_busy: bool = connection.query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |row| row.get(0))?;
    connection.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, is_busy)?;
    connection.close().map_err(|(_, error)| error)?;
    Ok(!is_busy)
}

/// Whether SQLite failed to sync a file. Everything written since the last successful sync may then be lost, even if later syncs succeed.
#[must_use]
pub fn is_failed_sync(error: &rusqlite::Error) -> bool {
    let code = error.sqlite_extended_error_code();
    matches!(code, Some(ffi::SQLITE_IOERR_FSYNC | ffi::SQLITE_IOERR_DIR_FSYNC))
}

/// Overwrites the log of a database with its own content, so that everything in it is on disk. Nobody may have the database open. Without a
/// log it does nothing.
///
/// # Errors
/// What the system says.
pub fn rewrite_log(database: &Path) -> io::Result<()> {
    service::files::rewrite(&log_of(database))
}

/// The name of SQLite's log beside the database.
#[must_use]
pub fn log_of(database: &Path) -> PathBuf {
    let mut path = database.as_os_str().to_owned();
    path.push("-wal");
    path.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_closed_database_keeps_its_log_and_a_rewritten_log_its_commits() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.db");
        let flags = OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_CREATE;
        rewrite_log(&path).expect("no log is no error");
        let writer = connect(&path, flags, 8).unwrap();
        make_durable(&writer).unwrap();
        let sync: i64 = writer.pragma_query_value(None, "synchronous", |row| row.get(0)).unwrap();
        assert_eq!(sync, 2, "FULL");
        writer.execute_batch("CREATE TABLE t (x); INSERT INTO t VALUES (7)").unwrap();
        drop(writer);
        assert!(std::fs::metadata(log_of(&path)).unwrap().len() > 0, "a checkpoint was made");
        rewrite_log(&path).unwrap();
        let reader = connect(&path, OpenFlags::SQLITE_OPEN_READ_ONLY, 8).unwrap();
        assert_eq!(reader.query_row("SELECT x FROM t", [], |row| row.get::<_, i64>(0)).unwrap(), 7);
    }
}
