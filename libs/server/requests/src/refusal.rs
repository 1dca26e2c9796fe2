//! The released form of [`Error`].

use db::DbError;
use error::Error;
use service::http::ApiError;

/// Why a request is refused. The API turns it into an error response.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Refusal {
    /// A field has the wrong value.
    #[error("{field}: {issue}")]
    Invalid {
        /// The path of the field in the request.
        field: String,
        /// What is wrong, and what is expected.
        issue: String,
    },
    /// The resource does not exist, or belongs to another owner.
    #[error("{0}")]
    NotFound(String),
    /// The present state does not allow it.
    #[error("{0}")]
    Conflict(String),
    /// The idempotency key was used before with a different body.
    #[error("the idempotency key belongs to {0}, which had another body")]
    OtherBody(String),
    /// An internal error, such as failed I/O.
    #[error("{0}")]
    Failed(String),
    /// The database failed.
    #[error(transparent)]
    Db(#[from] DbError),
}

/// For transactions whose caller handles only [`DbError`].
impl From<Refusal> for DbError {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::Db(error) => error,
            other => Self::Unexpected(other.to_string()),
        }
    }
}

impl Refusal {
    /// [`Refusal::Invalid`]
    pub fn invalid(field: impl Into<String>, issue: impl Into<String>) -> Self {
        Self::Invalid { field: field.into(), issue: issue.into() }
    }

    /// [`Refusal::Failed`]
    #[must_use]
    pub fn failed(error: &std::io::Error) -> Self {
        Self::Failed(error.to_string())
    }
}

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::Invalid { field, issue } => Self::invalid(field, issue),
            Refusal::NotFound(message) => Self::not_found(message),
            Refusal::Conflict(message) => Self::conflict(message),
            Refusal::OtherBody(owner) => Self::key_reused(owner),
            Refusal::Failed(cause) => Self::internal(cause),
            Refusal::Db(cause) => cause.into(),
        }
    }
}

impl From<Refusal> for ApiError {
    fn from(refusal: Refusal) -> Self {
        Error::from(refusal).into()
    }
}

#[cfg(test)]
mod tests {
    use axum::response::IntoResponse;
    use http::header::RETRY_AFTER;

    use super::*;

    #[test]
    fn database_errors_say_whether_to_retry_and_hide_the_database() {
        let text = || "relation secret_table".to_owned();
        for (refusal, status, outcome) in [
            (Refusal::Db(DbError::Unexpected(text())), 500, None),
            (Refusal::Db(DbError::Conflict(text())), 500, None),
            (Refusal::Failed(text()), 500, None),
            (Refusal::Db(DbError::Unavailable(text())), 503, None),
            (Refusal::Db(DbError::OutcomeUnknown(text())), 503, Some("unknown")),
        ] {
            let error = ApiError::from(refusal);
            let body = error.body();
            assert!(!body.to_string().contains("secret_table"), "{body}");
            assert_eq!((error.status.as_u16(), body["outcome"].as_str()), (status, outcome));
            assert_eq!(error.into_response().headers().contains_key(RETRY_AFTER), status == 503);
        }
    }
}
