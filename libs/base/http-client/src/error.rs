//! Why a request has no complete answer.

/// Why a request has no complete answer.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The URL, a header or the body cannot be used. Nothing was sent.
    #[error("no valid request: {0}")]
    Invalid(String),
    /// There was no connection. Nothing was sent.
    #[error("{0}")]
    Connect(String),
    /// The time ran out. The request may have arrived.
    #[error("no answer in time")]
    Timeout,
    /// The connection broke, or the answer cannot be read. The request may have arrived.
    #[error("{0}")]
    Broken(String),
}

pub(crate) const NO_HANDSHAKE: &str = "no TLS handshake";

impl Error {
    /// Whether the server accepted the connection, but the TLS handshake failed.
    #[must_use]
    pub fn is_handshake(&self) -> bool {
        matches!(self, Self::Connect(why) if why.starts_with(NO_HANDSHAKE))
    }
}

/// An error and its causes in one line.
pub fn with_causes(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    for cause in std::iter::successors(error.source(), |error| error.source()) {
        let cause = cause.to_string();
        // Wrappers often repeat the text of their cause.
        if !text.ends_with(&cause) {
            text = format!("{text}: {cause}");
        }
    }
    text
}
