//! Classifies PostgreSQL's errors.

use std::error::Error as _;

use tokio_postgres::Error;
use tokio_postgres::error::{Severity, SqlState};

use crate::error::DbError;

/// The classes of SQLSTATE that a retry may get past: connection exception (which PgBouncer uses for all its errors),
/// transaction rollback, insufficient resources, operator intervention and system error.
const TRANSIENT_CLASSES: [&str; 5] = ["08", "40", "53", "57", "58"];
/// The SQLSTATE of `transaction_timeout`, since PostgreSQL 17.
const TRANSACTION_TIMEOUT: &str = "25P04";

pub(super) fn with_cause(error: &Error) -> String {
    let cause = error.source().map_or_default(|cause| format!(": {cause}"));
    format!("{error}{cause}")
}

pub(super) fn has_class(error: &Error, class: &str) -> bool {
    error.code().is_some_and(|code| code.code().starts_with(class))
}

/// Whether the connection has ended with this error.
pub(super) fn is_disconnect(error: &Error) -> bool {
    match error.as_db_error() {
        Some(reported) => {
            has_class(error, "08") || matches!(reported.parsed_severity(), Some(Severity::Fatal | Severity::Panic))
        }
        None => error.is_closed() || error.source().is_some_and(|cause| cause.is::<std::io::Error>()),
    }
}

/// Whether the server refused a write because it is a standby, or a primary that was demoted.
pub(super) fn is_read_only(error: &Error) -> bool {
    error.code() == Some(&SqlState::READ_ONLY_SQL_TRANSACTION)
}

pub(super) fn db_error(error: &Error) -> DbError {
    let text = with_cause(error);
    match error.code() {
        Some(&SqlState::UNIQUE_VIOLATION) => DbError::Conflict(text),
        Some(&SqlState::UNTRANSLATABLE_CHARACTER) => DbError::NotEncodable(text),
        Some(code) if code.code() == TRANSACTION_TIMEOUT => DbError::Unavailable(text),
        Some(
            &SqlState::READ_ONLY_SQL_TRANSACTION
            | &SqlState::IDLE_IN_TRANSACTION_SESSION_TIMEOUT
            | &SqlState::LOCK_NOT_AVAILABLE,
        ) => DbError::Unavailable(text),
        Some(_) if TRANSIENT_CLASSES.iter().any(|class| has_class(error, class)) => DbError::Unavailable(text),
        None if is_disconnect(error) => DbError::Unavailable(text),
        _ => DbError::Unexpected(text),
    }
}
