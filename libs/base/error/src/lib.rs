//! The error of a request: a message for the client, a cause for the log, and whether anything was changed.
//!
//! It knows nothing of HTTP or databases, so that rules without I/O can return it. `service::http::ApiError` turns it into a
//! response.

use std::fmt;
use std::sync::Arc;

/// A result whose error is an [`Error`] by default.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// The internal reason for an error. Other errors and strings convert into it.
pub type Cause = Box<dyn std::error::Error + Send + Sync>;

/// The class of an [`Error`]. Code decides by this, never by the message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    /// A field has an invalid value.
    Invalid,
    /// The caller may not set a field to this value.
    Forbidden,
    /// The resource does not exist, or belongs to another tenant.
    NotFound,
    /// The current state does not allow the request.
    Conflict,
    /// The idempotency key was used before with a different body.
    KeyReused,
    /// A fault that an operator or a developer has to fix.
    Internal,
    /// A retry may succeed.
    Unavailable,
}

/// Whether a failed request took effect.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Outcome {
    /// It did not.
    #[default]
    Unchanged,
    /// It may have.
    Unknown,
}

/// Why a request failed.
///
/// `Display` is for logs: it shows the cause, if there is one. Clients get [`Error::message`].
#[derive(Debug, Clone)]
pub struct Error {
    kind: ErrorKind,
    outcome: Outcome,
    message: String,
    field: Option<String>,
    cause: Option<Arc<dyn std::error::Error + Send + Sync>>,
}

impl Error {
    fn new(kind: ErrorKind, message: impl Into<String>) -> Self {
        Self { kind, outcome: Outcome::Unchanged, message: message.into(), field: None, cause: None }
    }

    /// `field` is the path of the value in the request. `issue` says what is wrong and what is expected.
    pub fn invalid(field: impl Into<String>, issue: impl Into<String>) -> Self {
        let field = field.into();
        let error = Self::new(ErrorKind::Invalid, format!("{field}: {}", issue.into()));
        Self { field: Some(field), ..error }
    }

    /// [`ErrorKind::Forbidden`]
    pub fn forbidden(field: impl Into<String>, message: impl Into<String>) -> Self {
        Self { field: Some(field.into()), ..Self::new(ErrorKind::Forbidden, message) }
    }

    /// [`ErrorKind::NotFound`]
    pub fn not_found(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::NotFound, message)
    }

    /// [`ErrorKind::Conflict`]
    pub fn conflict(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::Conflict, message)
    }

    /// `owner` names what the first request with the key created.
    pub fn key_reused(owner: impl fmt::Display) -> Self {
        let message = format!("the idempotency key belongs to {owner}, which had another body");
        Self::new(ErrorKind::KeyReused, message)
    }

    /// The message is fixed, because a cause may name tables, hosts and files.
    pub fn internal(cause: impl Into<Cause>) -> Self {
        let message = "an internal error occurred; the service's log has the details";
        Self::new(ErrorKind::Internal, message).with_cause(cause)
    }

    /// Nothing was changed, and a retry may succeed.
    pub fn unavailable(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::Unavailable, message)
    }

    /// Like [`Error::unavailable`], but the request may have taken effect.
    pub fn outcome_unknown(message: impl Into<String>) -> Self {
        Self { outcome: Outcome::Unknown, ..Self::unavailable(message) }
    }

    /// Adds the cause, which is logged and never sent.
    #[must_use]
    pub fn with_cause(mut self, cause: impl Into<Cause>) -> Self {
        self.cause = Some(cause.into().into());
        self
    }

    /// Renames the field of an [`ErrorKind::Invalid`], for a value that is part of a larger request. Other kinds are unchanged.
    #[must_use]
    pub fn map_field(self, rename: impl FnOnce(&str) -> String) -> Self {
        match (self.kind, self.field()) {
            (ErrorKind::Invalid, Some(field)) => {
                Self { cause: self.cause.clone(), ..Self::invalid(rename(field), self.issue()) }
            }
            _ => self,
        }
    }

    /// The class of the error.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }

    /// Whether the request took effect.
    #[must_use]
    pub fn outcome(&self) -> Outcome {
        self.outcome
    }

    /// The text for the client.
    #[must_use]
    pub fn message(&self) -> &str {
        &self.message
    }

    /// The path of the field that caused the error.
    #[must_use]
    pub fn field(&self) -> Option<&str> {
        self.field.as_deref()
    }

    /// The message without the `field: ` that [`Error::invalid`] puts in front.
    #[must_use]
    pub fn issue(&self) -> &str {
        match (self.kind, &self.field) {
            (ErrorKind::Invalid, Some(field)) => &self.message[field.len() + ": ".len()..],
            _ => &self.message,
        }
    }

    /// The cause, if it is a `T`.
    #[must_use]
    pub fn cause_as<T: std::error::Error + 'static>(&self) -> Option<&T> {
        self.cause.as_deref()?.downcast_ref()
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.cause {
            Some(cause) => cause.fmt(f),
            None => f.write_str(&self.message),
        }
    }
}

impl std::error::Error for Error {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cause_is_for_the_log_only() {
        let error = Error::internal(std::io::Error::other("/secret/file"));
        assert_eq!(error.to_string(), "/secret/file");
        assert!(!error.message().contains("secret"));
        assert!(error.cause_as::<std::io::Error>().is_some() && error.cause_as::<fmt::Error>().is_none());
    }

    #[test]
    fn only_an_invalid_field_is_renamed() {
        let nested = |error: Error| error.map_field(|field| format!("items[2].{field}"));
        let error = nested(Error::invalid("name", "too long: 101"));
        assert_eq!((error.field(), error.issue()), (Some("items[2].name"), "too long: 101"));
        assert_eq!(error.message(), "items[2].name: too long: 101");
        let error = nested(Error::forbidden("tenant", "no"));
        assert_eq!((error.field(), error.issue()), (Some("tenant"), "no"));
    }
}
