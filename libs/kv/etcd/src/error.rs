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

impl Error {
    /// Whether the call has ended, and a retry would not help.
    #[must_use]
    pub fn is_lasting(&self) -> bool {
        matches!(self, Self::Status { code, .. } if PERMANENT.contains(code))
            && !self.needs_new_connection()
            && !self.says("too many requests")
    }

    /// Whether the quota is used up. The write that raises this alarm gets the error although it was done.
    #[must_use]
    pub fn is_no_space(&self) -> bool {
        self.says("database space exceeded")
    }

    /// Whether the request exceeds `--max-request-bytes`. etcd and its gRPC server each have a message for that.
    #[must_use]
    pub fn is_request_too_large(&self) -> bool {
        self.says("request is too large") || self.says("received message larger than max")
    }

    /// Whether the transaction exceeds `--max-txn-ops`.
    #[must_use]
    pub fn has_too_many_operations(&self) -> bool {
        self.says("too many operations")
    }

    /// Whether the error message contains this text. Many of etcd's errors differ only in their messages.
    pub(crate) fn says(&self, words: &str) -> bool {
        matches!(self, Self::Status { message, .. } if message.contains(words))
    }

    /// Whether the connection or its token is of no further use. Tokens expire, and end when a user or role changes.
    pub(crate) fn needs_new_connection(&self) -> bool {
        match self {
            Self::Unreachable(_) | Self::Lost(_) => true,
            Self::Status { code, .. } => {
                *code == UNAUTHENTICATED || self.says(" is old") || self.says("user name is empty")
            }
            Self::TooLarge => false,
        }
    }
}

impl From<h2::Error> for Error {
    fn from(error: h2::Error) -> Self {
        Self::Lost(error.to_string())
    }
}
