//! Errors of opening a database.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::storage::database::node_row::BARRED_VERSION;
use crate::storage::database::schema::OLDEST_VERSION;
use crate::storage::error::{describe, is_io_out_of_space, is_sqlite_damage, is_sqlite_out_of_space};
use crate::storage::heap::HeapError;

/// A database that cannot be used. Each message names the file and says what to do.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The secret or a certificate cannot be used.
    #[error(transparent)]
    Setting(#[from] service::settings::SettingError),
    /// There is no such directory.
    #[error(
        "DB_FILE {path:?}: the directory {dir:?} does not exist; create it (or mount the volume there), or set DB_FILE to another place"
    )]
    NoDirectory {
        /// The database file.
        path: PathBuf,
        /// The missing directory.
        dir: PathBuf,
    },
    /// The directory or the file cannot be written.
    #[error(
        "DB_FILE {path:?}: cannot be written ({source}); give this user write permission on the file and its directory"
    )]
    NotWritable {
        /// The database file.
        path: PathBuf,
        /// The I/O error.
        source: std::io::Error,
    },
    /// Another process uses it.
    #[error("DB_FILE {path:?}: in use by another kvstore; stop that one, or give each its own DB_FILE")]
    InUse {
        /// The database file.
        path: PathBuf,
    },
    /// It is not a database of kvstore.
    #[error("DB_FILE {path:?}: {what}; it was left untouched. Set DB_FILE to another file, or move this one away")]
    Foreign {
        /// The database file.
        path: PathBuf,
        /// A description of the file.
        what: String,
    },
    /// It was written by another version of this program.
    #[error(
        "DB_FILE {path:?}: has schema version {found}, this program knows {OLDEST_VERSION} to {BARRED_VERSION}; use the program that wrote it"
    )]
    OtherSchema {
        /// The database file.
        path: PathBuf,
        /// Its schema version.
        found: i32,
    },
    /// `ADOPT_RING` was given to a node that has a ring document.
    #[error(
        "ADOPT_RING is 1, but DB_FILE {path:?} holds ring document {number} as node {name}; it applies only to a ring that has \
         never been changed. Start without ADOPT_RING, and change the ring with `dronedispatch ring`"
    )]
    HasDocument {
        /// The database file.
        path: PathBuf,
        /// The number of its document.
        number: u64,
        /// The node's name there.
        name: Arc<str>,
    },
    /// It is damaged.
    #[error(
        "DB_FILE {path:?}: the database is damaged ({detail}); keep it for inspection: move all files that begin with its name away, \
         and start with an empty disk, or restore a backup"
    )]
    Corrupt {
        /// The database file.
        path: PathBuf,
        /// The damage that was found.
        detail: String,
    },
    /// A file cannot be read or written for another reason.
    #[error("DB_FILE: {path:?}: {source}")]
    Io {
        /// The file.
        path: PathBuf,
        /// The I/O error.
        source: std::io::Error,
    },
    /// The writer's thread cannot be started.
    #[error("cannot start the storage writer: {source}")]
    Thread {
        /// The operating system's error.
        source: std::io::Error,
    },
    /// The database cannot be reopened after a failed sync.
    #[error(
        "DB_FILE {path:?}: the disk has failed to write, and another program has the database open; close it, so that this one can reopen it"
    )]
    HeldOpen {
        /// The database file.
        path: PathBuf,
    },
    /// Any other SQLite error.
    #[error("DB_FILE {path:?}: {source}")]
    Sqlite {
        /// The database file.
        path: PathBuf,
        /// SQLite's error.
        source: rusqlite::Error,
    },
}

impl OpenError {
    /// Whether more disk space would help.
    pub(crate) fn is_out_of_space(&self) -> bool {
        matches!(self, Self::Io { source, .. } if is_io_out_of_space(source))
    }

    /// A description of the damage, without the advice.
    pub(crate) fn damage(&self) -> String {
        match self {
            Self::Corrupt { detail: what, .. } | Self::Foreign { what, .. } => what.clone(),
            Self::NotWritable { source, .. } => source.to_string(),
            other => other.to_string(),
        }
    }

    /// Maps an SQLite error to what it means for the database.
    pub(crate) fn of_sqlite(path: &Path, source: rusqlite::Error) -> Self {
        let path = path.to_owned();
        if is_sqlite_damage(&source) {
            let detail = describe(&source);
            Self::Corrupt { path, detail }
        } else if is_sqlite_out_of_space(&source) {
            // SQLite's own message may say no more than "disk I/O error".
            let advice = format!("the disk is full ({source}); free a few megabytes and start again");
            let source = std::io::Error::new(ErrorKind::StorageFull, advice);
            Self::Io { path, source }
        } else {
            Self::Sqlite { path, source }
        }
    }

    /// Maps an error of the heap, or of the database beside it.
    pub(crate) fn of_heap(path: &Path, source: HeapError) -> Self {
        let corrupt = |detail| Self::Corrupt { path: path.to_owned(), detail };
        match source {
            HeapError::Sqlite(rusqlite::Error::QueryReturnedNoRows) => {
                corrupt("the node's own row is missing".to_owned())
            }
            HeapError::Sqlite(other) => Self::of_sqlite(path, other),
            HeapError::Io { path: file, source } => match source.kind() {
                ErrorKind::NotFound => corrupt(format!("{file:?} is missing")),
                ErrorKind::UnexpectedEof => corrupt(format!("{file:?} ends too early")),
                ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem => Self::NotWritable { path: file, source },
                _ => Self::Io { path: file, source },
            },
            damage => corrupt(damage.to_string()),
        }
    }
}
