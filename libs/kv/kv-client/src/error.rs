//! The errors of the client, by their effect on the operation.

/// Why a call failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum KvError {
    /// Nothing was changed. The cluster refused for now (503: no quorum, shutting down, too many requests), or a read got no usable answer.
    #[error("KV unavailable: {detail}")]
    Unavailable {
        /// Which call, where, and what the server said.
        detail: String,
    },
    /// A write that may or may not take effect, possibly a little later. Either the server said so, or the connection broke or the time ran
    /// out after the request was sent. Read the key before you write again.
    #[error("KV outcome unknown: {detail}")]
    Unknown {
        /// Which call, where, and what happened.
        detail: String,
    },
    /// No kvfront could be connected to. Nothing was sent.
    #[error("KV unreachable: {detail}")]
    Unreachable {
        /// Which call, where, and why.
        detail: String,
    },
    /// The server refuses this request, and would refuse it again (4xx).
    #[error("KV rejected it ({status}): {detail}")]
    Rejected {
        /// The HTTP status.
        status: u16,
        /// What the server found wrong.
        detail: String,
    },
    /// The client does not send this request: a bad URL, key, time to live or number of operations, or a value that cannot be JSON.
    #[error("KV call is not valid: {detail}")]
    Invalid {
        /// The field, the value, what was expected.
        detail: String,
    },
    /// An answer arrived, but it does not match the API or the requested type. A write that ends with this error was carried out.
    #[error("KV response cannot be read: {detail}")]
    Decode {
        /// Which call or key, and where the answer differs.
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

    /// True if the KV failed, and not the call: a call that may be repeated can succeed later.
    #[must_use]
    pub fn is_outage(&self) -> bool {
        self.is_retryable() || self.is_outcome_unknown()
    }

    pub(crate) fn invalid(detail: impl Into<String>) -> Self {
        Self::Invalid { detail: detail.into() }
    }

    pub(crate) fn decode(what: &str, detail: impl std::fmt::Display) -> Self {
        Self::Decode {
            detail: format!("{what}: {detail}"),
        }
    }
}

impl From<kv_api::ApiRuleError> for KvError {
    fn from(error: kv_api::ApiRuleError) -> Self {
        Self::invalid(error.to_string())
    }
}
