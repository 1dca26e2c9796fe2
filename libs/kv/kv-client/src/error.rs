//! The errors of the client, by their effect on the operation.

/// The error of a call.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum KvError {
    /// Nothing was changed. The cluster returned 503 (no quorum, shutting down, too many requests), or a read got no usable response.
    #[error("KV unavailable: {detail}")]
    Unavailable {
        /// The request and the server's message.
        detail: String,
    },
    /// A write that may or may not take effect, possibly a little later. Either the server reported that, or the connection broke or timed
    /// out after the request was sent. Read the key before you write again.
    #[error("KV outcome unknown: {detail}")]
    Unknown {
        /// The request and the cause.
        detail: String,
    },
    /// No kvfront could be connected to. Nothing was sent.
    #[error("KV unreachable: {detail}")]
    Unreachable {
        /// The request, and each URL with its connection error.
        detail: String,
    },
    /// The server rejects this request, and would reject it again (4xx).
    #[error("KV rejected it ({status}): {detail}")]
    Rejected {
        /// The HTTP status.
        status: u16,
        /// The server's message.
        detail: String,
    },
    /// The client does not send this request: a bad URL, key, time to live or number of operations, or a value that cannot be JSON.
    #[error("KV call is not valid: {detail}")]
    Invalid {
        /// The field, the value, what was expected.
        detail: String,
    },
    /// A response arrived, but it does not match the API or the requested type. A write that ends with this error was executed.
    #[error("KV response cannot be read: {detail}")]
    Decode {
        /// The request or key, and the parse error.
        detail: String,
    },
}

impl KvError {
    /// True if nothing was changed and the same call may succeed later.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        matches!(self, Self::Unavailable { .. } | Self::Unreachable { .. })
    }

    /// True when the operation may or may not have taken effect.
    #[must_use]
    pub fn is_outcome_unknown(&self) -> bool {
        matches!(self, Self::Unknown { .. })
    }

    /// True if the KV failed, and not the request: an idempotent request can succeed on a retry.
    #[must_use]
    pub fn is_outage(&self) -> bool {
        self.is_retryable() || self.is_outcome_unknown()
    }

    pub(crate) fn invalid(detail: impl Into<String>) -> Self {
        Self::Invalid { detail: detail.into() }
    }

    pub(crate) fn decode(what: &str, detail: impl std::fmt::Display) -> Self {
        Self::Decode { detail: format!("{what}: {detail}") }
    }
}

impl From<kv_api::ApiRuleError> for KvError {
    fn from(error: kv_api::ApiRuleError) -> Self {
        Self::invalid(error.to_string())
    }
}
