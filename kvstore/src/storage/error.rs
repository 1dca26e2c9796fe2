//! The store's errors, and the classification of I/O and SQLite errors.

use std::convert::Infallible;
use std::{fmt, io};

use register::paxos::ballot::SkewError;
use register::{Ballot, Epoch};
use rusqlite::types::Type;
use rusqlite::{ErrorCode, ffi};

/// Whether the file system or the user's quota is full.
pub(super) fn is_io_out_of_space(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// Whether SQLite could not extend a file. It has a code of its own for the index of its log.
pub(super) fn is_sqlite_out_of_space(error: &rusqlite::Error) -> bool {
    matches!(error.sqlite_extended_error_code(), Some(ffi::SQLITE_FULL | ffi::SQLITE_IOERR_SHMSIZE))
}

/// The error for content of the database that fails a check.
pub(super) fn damaged(what: impl Into<String>) -> rusqlite::Error {
    rusqlite::Error::FromSqlConversionFailure(0, Type::Blob, what.into().into())
}

/// The text of an error, without the column and type that rusqlite puts before that of [`damaged`].
pub(super) fn describe(error: &rusqlite::Error) -> String {
    match error {
        rusqlite::Error::FromSqlConversionFailure(_, _, what) => what.to_string(),
        other => other.to_string(),
    }
}

/// Whether the database cannot be read, or does not hold what this program wrote.
pub(super) fn is_sqlite_damage(error: &rusqlite::Error) -> bool {
    use rusqlite::Error;
    match error {
        // Our statements are valid, so SQLite's generic error means that the stored schema is not.
        Error::SqliteFailure(error, _) | Error::SqlInputError { error, .. } => {
            matches!(error.code, ErrorCode::NotADatabase | ErrorCode::DatabaseCorrupt | ErrorCode::Unknown)
                || matches!(
                    error.extended_code.get(),
                    ffi::SQLITE_IOERR_READ
                        | ffi::SQLITE_IOERR_SHORT_READ
                        | ffi::SQLITE_IOERR_CORRUPTFS
                        | ffi::SQLITE_CONSTRAINT_PRIMARYKEY
                )
        }
        Error::FromSqlConversionFailure(..)
        | Error::InvalidColumnType(..)
        | Error::IntegralValueOutOfRange(..)
        | Error::Utf8Error(..)
        | Error::QueryReturnedNoRows
        | Error::StatementChangedRows(_) => true,
        _ => false,
    }
}

/// A request that was not served.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StoreError {
    /// The store is stopping. Nothing was changed.
    #[error("the node is stopping")]
    Closed,
    /// Nothing was changed; trying again may help.
    #[error("{reason}")]
    Failed {
        /// The cause.
        reason: String,
    },
    /// It may or may not have taken effect.
    #[error("{reason}")]
    Unknown {
        /// The cause.
        reason: String,
    },
    /// A conflicting ballot or clock lies too far in the future. Nothing was changed.
    #[error(transparent)]
    Skew(#[from] SkewError),
    /// The sender belongs to another ring. Nothing was changed.
    #[error(transparent)]
    Ring(#[from] RingError),
    /// Two different states have the same ballot. Nothing was changed.
    #[error("corruption: two different states under ballot {ballot}")]
    Corrupt {
        /// The ballot.
        ballot: Ballot,
    },
}

/// The sender's ring is not the node's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub struct RingError {
    /// The node's ring.
    pub own: Epoch,
    /// The sender's ring.
    pub sender: Epoch,
    /// The number of the node's ring document, if it stores one.
    pub document: Option<u64>,
}

impl fmt::Display for RingError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (own, sender) = (self.own.0, self.sender.0);
        match self.document {
            None => write!(
                f,
                "another ring: BACKENDS or RF of the sender (epoch {sender:016x}) are not those this node was set up with (epoch \
                 {own:016x}); give every kvfront the former BACKENDS and RF, and change them with `dronedispatch ring`; ADOPT_RING=1 \
                 only renames nodes, and moves no keys"
            ),
            Some(number) => write!(
                f,
                "another ring: this node has ring document {number} (epoch {own:016x}), the sender has epoch {sender:016x}; a kvfront of \
                 this cluster catches up by itself, unless its release is older than ring documents"
            ),
        }
    }
}

/// A value cannot be encoded.
pub(crate) type EncodeError = postcard::SerializerError<Infallible, Infallible>;
/// Stored bytes cannot be decoded.
pub(crate) type DecodeError = postcard::DeserializerError<postcard::UnexpectedEnd, Infallible>;
