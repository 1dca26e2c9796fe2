//! The errors of a call, and their classification.

/// gRPC's codes for permanent errors: invalid argument, permission denied, resource exhausted, failed precondition, data loss.
const PERMANENT: [u8; 5] = [3, 7, 8, 9, 15];
pub(crate) const PERMISSION_DENIED: u8 = 7;
const UNAUTHENTICATED: u8 = 16;

/// The error of a call. Unless it is [`Error::Unreachable`], the call may have taken effect.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// Nothing was sent.
    #[error("etcd cannot be reached: {0}")]
    Unreachable(String),
    /// The connection broke, or the response did not come in time. The call may still take effect later.
    #[error("no answer from etcd: {0}")]
    Lost(String),
    /// The member has responded with an error.
    #[error("{message}")]
    Status {
        /// gRPC's code.
        code: u8,
        /// The member's error message.
        message: String,
    },
    /// The response is longer than this client reads.
    #[error("etcd's answer is too large")]
    TooLarge,
}

/// The errors that etcd distinguishes only by their messages.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Cause {
    NoSpace,
    RequestTooLarge,
    TooManyOperations,
    TooManyRequests,
    /// The token is outdated or missing.
    LoginNeeded,
    AuthenticationDisabled,
}

/// A part of each such message.
const CAUSES: [(&str, Cause); 8] = [
    ("database space exceeded", Cause::NoSpace),
    ("request is too large", Cause::RequestTooLarge),
    ("received message larger than max", Cause::RequestTooLarge),
    ("too many operations", Cause::TooManyOperations),
    ("too many requests", Cause::TooManyRequests),
    (" is old", Cause::LoginNeeded),
    ("user name is empty", Cause::LoginNeeded),
    ("authentication is not enabled", Cause::AuthenticationDisabled),
];

impl Error {
    /// Whether the call has ended, and a retry would not help.
    #[must_use]
    pub fn is_lasting(&self) -> bool {
        matches!(self, Self::Status { code, .. } if PERMANENT.contains(code))
            && !self.needs_new_connection()
            && self.known_cause() != Some(Cause::TooManyRequests)
    }

    /// Whether the quota is used up. The write that raises this alarm gets the error although it was done.
    #[must_use]
    pub fn is_no_space(&self) -> bool {
        self.known_cause() == Some(Cause::NoSpace)
    }

    /// Whether the request exceeds `--max-request-bytes`. etcd and its gRPC server each have a message for that.
    #[must_use]
    pub fn is_request_too_large(&self) -> bool {
        self.known_cause() == Some(Cause::RequestTooLarge)
    }

    /// Whether the transaction exceeds `--max-txn-ops`.
    #[must_use]
    pub fn has_too_many_operations(&self) -> bool {
        self.known_cause() == Some(Cause::TooManyOperations)
    }

    pub(crate) fn known_cause(&self) -> Option<Cause> {
        let Self::Status { message, .. } = self else {
            return None;
        };
        let (_, cause) = CAUSES.iter().find(|(text, _)| message.contains(text))?;
        Some(*cause)
    }

    /// Whether the connection or its token is of no further use. Tokens expire, and end when a user or role changes.
    pub(crate) fn needs_new_connection(&self) -> bool {
        match self {
            Self::Unreachable(_) | Self::Lost(_) => true,
            Self::Status { code, .. } => *code == UNAUTHENTICATED || self.known_cause() == Some(Cause::LoginNeeded),
            Self::TooLarge => false,
        }
    }
}

impl From<h2::Error> for Error {
    fn from(error: h2::Error) -> Self {
        Self::Lost(error.to_string())
    }
}
