//! Allocates the pages that a transaction adds to the database, before it commits.
//!
//! A commit writes them only to SQLite's log. If the database had no room for them afterwards, no checkpoint could end, the log would keep
//! its space, and even deletes would fail for good. SQLite ignores a file's bytes beyond the size in its header.

use std::fs::File;
use std::path::Path;

use rusqlite::Connection;

use super::reserve::allocate;
use crate::storage::heap::HeapError;

/// A handle of the database. It stays open as long as SQLite's, because closing it would release their locks.
#[derive(Debug, Default)]
pub(crate) struct DatabaseFile {
    file: Option<File>,
    /// Its length before the open transaction extended it.
    former_bytes: Option<u64>,
}

impl DatabaseFile {
    /// Extends the file to the size that the open transaction gives it. No checkpoint may be running.
    pub(crate) fn extend(&mut self, path: &Path, connection: &Connection) -> Result<(), HeapError> {
        let pragma = |name| connection.pragma_query_value(None, name, |row| row.get::<_, u32>(0).map(u64::from));
        let needed = pragma("page_count")? * pragma("page_size")?;
        // A deleted database is being rebuilt.
        self.file = self.file.take().or_else(|| File::options().write(true).open(path).ok());
        let Some(file) = &self.file else { return Ok(()) };
        let bytes = file.metadata().map_err(HeapError::io(path))?.len();
        self.former_bytes = (needed > bytes).then_some(bytes);
        allocate(file, bytes, needed.saturating_sub(bytes)).map_err(HeapError::io(path))
    }

    /// Gives the space back, unless the transaction was committed.
    pub(crate) fn end_transaction(&mut self, is_committed: bool) {
        if let (Some(bytes), Some(file), false) = (self.former_bytes.take(), &self.file, is_committed) {
            // If this fails, the next checkpoint shortens the file.
            let _ = file.set_len(bytes);
        }
    }
}
