//! Why a message was not sent, and whether the message or its receiver is at fault.

use std::fmt::Display;

use error::Error;
use outbound::SendError;

/// Why a channel has no response. Only [`Self::Outage`] and [`Self::Timeout`] say anything about the receiver's other messages.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Failure {
    /// This message can never be sent.
    #[error("{0}")]
    Permanent(String),
    /// This message failed. That counts against its `max_retries`.
    #[error("{0}")]
    Rejected(String),
    /// The receiver cannot take this message yet. It is retried until it expires.
    #[error("{0}")]
    Deferred(String),
    /// The receiver cannot be reached.
    #[error("no connection: {0}")]
    Outage(String),
    /// The receiver did not finish in time. The message may have arrived.
    #[error("{0}")]
    Timeout(String),
    /// A mail has `reached` some recipients. `failure` is that of the others.
    #[error("{failure}")]
    Partial { reached: Vec<String>, failure: Box<Failure> },
}

impl From<SendError> for Failure {
    fn from(error: SendError) -> Self {
        match error {
            SendError::Unusable(why) => Self::Permanent(why),
            SendError::NoConnection(why) => Self::Outage(why),
            // Servers also reject a request by closing the connection, for example if its body is too large.
            SendError::NoAnswer(why) => Self::Rejected(why),
        }
    }
}

/// The error for an address or login that cannot be used.
pub(super) fn bad_endpoint(issue: impl Display) -> Error {
    Error::invalid("endpoint", issue.to_string())
}

/// For a stored configuration that turns out to be unusable.
impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::Permanent(error.issue().to_owned())
    }
}
