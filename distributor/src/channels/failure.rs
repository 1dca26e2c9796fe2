//! Why a message was not sent, and whether the message or its receiver is at fault.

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
