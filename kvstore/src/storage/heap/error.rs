//! Errors of reading and writing the heap.

use std::path::{Path, PathBuf};

use register::Key;

use crate::storage::error::{DecodeError, describe, is_io_out_of_space, is_sqlite_damage, is_sqlite_out_of_space};

/// An error of the heap, or of the database beside it.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HeapError {
    /// A file cannot be read or written.
    #[error("{path:?}: {source}")]
    Io { path: PathBuf, source: std::io::Error },
    /// A file does not have the expected content.
    #[error("{path:?} is damaged {what}")]
    Damaged { path: PathBuf, what: String },
    /// A record exceeds the length that the heap guarantees to store.
    #[error("the record of {key:?} takes {bytes} bytes; less than {limit} fit")]
    TooLong { key: Key, bytes: usize, limit: usize },
    /// The database has the key, but the heap has no record of it.
    #[error("{key:?} has no record")]
    Missing { key: String },
    /// A commit has outdated the snapshot; start the read again.
    #[error("the records kept changing during the read; retry")]
    StaleSnapshot,
    /// An error of SQLite.
    #[error("{}", describe(.0))]
    Sqlite(#[from] rusqlite::Error),
}

impl HeapError {
    /// Adds the file's path to an I/O error.
    pub(crate) fn io(path: &Path) -> impl Fn(std::io::Error) -> Self + Copy {
        move |source| Self::Io { path: path.to_owned(), source }
    }

    /// A description of the damage, if this error shows that the database is damaged.
    pub(crate) fn database_damage(&self) -> Option<String> {
        match self {
            Self::Sqlite(source) => is_sqlite_damage(source).then(|| describe(source)),
            Self::Missing { .. } => Some(format!("table keys: {self}")),
            _ => None,
        }
    }

    /// Whether more disk space would help.
    pub(crate) fn is_out_of_space(&self) -> bool {
        match self {
            Self::Io { source, .. } => is_io_out_of_space(source),
            Self::Sqlite(source) => is_sqlite_out_of_space(source),
            _ => false,
        }
    }
}

/// A segment's entry cannot be used. With its file and offset, this becomes a [`HeapError::Damaged`].
#[derive(Debug, thiserror::Error)]
pub(crate) enum EntryError {
    #[error("the checksum is wrong")]
    Checksum,
    #[error("{0}")]
    Encoding(DecodeError),
    /// It is truncated, or is not the one that the index or the manifest has for this offset.
    #[error("it is not the entry that was written")]
    Unexpected,
    #[error("there is {found:?} instead of {expected:?}")]
    WrongKey { found: String, expected: String },
    #[error("its key is in no known namespace")]
    UnknownNamespace,
    #[error("invalid lineage of {bytes} bytes")]
    InvalidLineage { bytes: usize },
}
