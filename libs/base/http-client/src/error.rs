//! Why a request has no complete response.

use std::io;

/// Why a request has no complete response.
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
    Connect(ConnectFailure),
    /// The time ran out. The request may have arrived.
    #[error("no answer in time")]
    Timeout,
    /// The connection broke, or the response cannot be read. The request may have arrived.
    #[error("{0}")]
    Broken(String),
}

/// Why there was no connection.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConnectFailure {
    /// The address leads to another service.
    #[error("wrong peer: it is a {found:.32}; expected a {expected}")]
    WrongPeer {
        /// The service that has responded.
        found: String,
        /// The service that was meant.
        expected: String,
    },
    /// The server accepted the connection, but the TLS handshake failed.
    #[error("no TLS handshake: {0}")]
    Handshake(String),
    /// The name is unknown, or nothing accepted the connection.
    #[error("{0}")]
    Unreachable(String),
}

impl Error {
    /// The error for an address that leads to the service `found`.
    #[must_use]
    pub fn wrong_peer(found: &str, expected: &str) -> Self {
        Self::Connect(ConnectFailure::WrongPeer { found: found.to_owned(), expected: expected.to_owned() })
    }

    /// Whether the address leads to another service, which has done nothing with the request.
    #[must_use]
    pub fn is_wrong_peer(&self) -> bool {
        matches!(self, Self::Connect(ConnectFailure::WrongPeer { .. }))
    }

    /// Whether the server accepted the connection, but the TLS handshake failed.
    #[must_use]
    pub fn is_handshake(&self) -> bool {
        matches!(self, Self::Connect(ConnectFailure::Handshake(_)))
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

#[cfg(test)]
mod tests {
    use super::{ConnectFailure, Error};

    #[test]
    fn connect_failures_keep_their_sentences_and_kinds() {
        let kinds = |error: &Error| (error.is_wrong_peer(), error.is_handshake());
        for (error, sentence, expected) in [
            (Error::wrong_peer("gateway", "kvfront"), "wrong peer: it is a gateway; expected a kvfront", (true, false)),
            (
                Error::Connect(ConnectFailure::Handshake("wrong peer".to_owned())),
                "no TLS handshake: wrong peer",
                (false, true),
            ),
            (Error::Connect(ConnectFailure::Unreachable("refused".to_owned())), "refused", (false, false)),
        ] {
            assert_eq!((error.to_string().as_str(), kinds(&error)), (sentence, expected));
            assert_eq!(kinds(&Error::Broken(sentence.to_owned())), (false, false));
        }
    }
}
