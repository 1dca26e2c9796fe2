//! Why a request has no complete answer.

use std::io;

/// Why a request has no complete answer.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The URL, a header or the body cannot be used. Nothing was sent.
    #[error("invalid request: {0}")]
    Invalid(String),
    /// The address policy does not allow the URL. Nothing was sent. Only [`crate::Client::with_policy`] has one.
    #[error("{0}")]
    Forbidden(String),
    /// There was no connection to the service that was meant. Nothing was sent to it.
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
const WRONG_PEER: &str = "wrong peer";

impl Error {
    /// The error for an address that leads to the service `found`.
    #[must_use]
    pub fn wrong_peer(found: &str, expected: &str) -> Self {
        Self::Connect(format!("{WRONG_PEER}: it is a {found:.32}; expected a {expected}"))
    }

    /// Whether the address leads to another service, which has done nothing with the request.
    #[must_use]
    pub fn is_wrong_peer(&self) -> bool {
        matches!(self, Self::Connect(why) if why.starts_with(WRONG_PEER))
    }

    /// Whether the server accepted the connection, but the TLS handshake failed.
    ///
    /// This is a prefix of the text and not a variant, because callers rely on [`Error::Connect`] for every failure to connect.
    #[must_use]
    pub fn is_handshake(&self) -> bool {
        matches!(self, Self::Connect(why) if why.starts_with(NO_HANDSHAKE))
    }
}

/// The `T` that an `io::Error` among the causes holds. That is how typed errors get through hyper.
pub(crate) fn behind<'a, T: std::error::Error + 'static>(
    error: &'a (dyn std::error::Error + 'static),
) -> Option<&'a T> {
    let mut causes = std::iter::successors(Some(error), |&error| error.source());
    causes.find_map(|cause| cause.downcast_ref::<io::Error>()?.get_ref()?.downcast_ref())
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
