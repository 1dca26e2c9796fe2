//! Why requests are refused.

use jobs::DbError;
use service::http::ApiError;

use crate::errors::KIND;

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
        Self::Invalid {
            field: field.into(),
            issue: issue.into(),
        }
    }

    /// [`Refusal::Failed`]
    #[must_use]
    pub fn failed(error: &std::io::Error) -> Self {
        Self::Failed(error.to_string())
    }
}

impl From<Refusal> for ApiError {
    fn from(refusal: Refusal) -> Self {
        let text = refusal.to_string();
        match refusal {
            Refusal::Invalid { field, issue } => Self::malformed(text).with("field", field).with("issue", issue),
            Refusal::NotFound(_) => Self::not_found(text),
            Refusal::Conflict(_) => Self::conflict(text),
            Refusal::OtherBody(_) => Self::invalid(text).with(KIND, "IDEMPOTENCY_KEY_REUSED"),
            Refusal::Failed(_) => Self::internal(text),
            Refusal::Db(_) => Self::unavailable(text).retry_after_sec(1),
        }
    }
}
