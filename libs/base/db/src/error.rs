//! Why a transaction failed.

const NOT_ENCODABLE: &str =
    "a text has a character that the database's encoding cannot store; the database must use UTF8";

/// Why a transaction failed. The texts come from the database: they are for logs, not for clients.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DbError {
    /// A constraint was violated, such as a unique key. Retries have not helped.
    #[error("conflict with another transaction: {0}")]
    Conflict(String),
    /// The database cannot be used now: it cannot be reached, is busy or read-only, or its disk is full. Nothing was changed.
    #[error("the database cannot be used: {0}")]
    Unavailable(String),
    /// The change may or may not have taken effect, for example because the reply to its commit was lost.
    #[error("the database did not confirm the change: {0}")]
    OutcomeUnknown(String),
    /// A text has a character that the encoding of a PostgreSQL database lacks.
    #[error("unexpected database response: {NOT_ENCODABLE}: {0}")]
    NotEncodable(String),
    /// The database refused a statement, or its answer was not understood.
    #[error("unexpected database response: {0}")]
    Unexpected(String),
}

impl DbError {
    /// Whether the same transaction may succeed later, without a repair.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        matches!(self, Self::Unavailable(_) | Self::OutcomeUnknown(_))
    }

    pub(crate) fn closed() -> Self {
        Self::Unavailable("it is closed".to_owned())
    }
}

impl From<DbError> for error::Error {
    fn from(cause: DbError) -> Self {
        match cause {
            // A sender would retry after a server error, and hold back its later events.
            DbError::NotEncodable(_) => Self::invalid("request", NOT_ENCODABLE).with_cause(cause),
            DbError::Conflict(_) | DbError::Unexpected(_) => Self::internal(cause),
            DbError::Unavailable(_) => Self::unavailable("the database is unavailable; retry later").with_cause(cause),
            DbError::OutcomeUnknown(_) => {
                Self::outcome_unknown("the database did not confirm the change, which may or may not have taken effect")
                    .with_cause(cause)
            }
        }
    }
}

/// For transactions whose caller handles only [`DbError`].
impl From<error::Error> for DbError {
    fn from(error: error::Error) -> Self {
        error.cause_as().cloned().unwrap_or_else(|| Self::Unexpected(error.to_string()))
    }
}
