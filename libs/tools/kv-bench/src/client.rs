//! The operations that every system under test must support. A call succeeds only if the answer is correct and
//! complete.

use std::future::Future;
use std::time::Duration;

/// Length of every value, in bytes of JSON text.
pub(crate) const VALUE_BYTES: usize = 256;

/// How long one operation may take.
pub(crate) const OP_TIMEOUT: Duration = Duration::from_secs(10);

/// An operation that did not succeed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum OpError {
    /// The connection cannot be used any further.
    #[error("connection: {0}")]
    Connection(String),
    /// The system refused the operation.
    #[error("refused: {0}")]
    Refused(String),
    /// The answer does not fit the request.
    #[error("wrong answer: {0}")]
    Wrong(String),
    /// No answer in time.
    #[error("no answer within {} s", OP_TIMEOUT.as_secs())]
    Timeout,
}

impl OpError {
    /// The name under which it is counted.
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Self::Connection(_) => "connection",
            Self::Refused(_) => "refused",
            Self::Wrong(_) => "wrong answer",
            Self::Timeout => "timeout",
        }
    }

    /// Whether the next operation needs a new connection, because an answer to this one may still arrive on the old
    /// one.
    pub(crate) fn is_broken(&self) -> bool {
        !matches!(self, Self::Refused(_))
    }

    pub(crate) fn wrong(what: impl std::fmt::Display) -> Self {
        Self::Wrong(clip(&what.to_string()))
    }
}

impl From<std::io::Error> for OpError {
    fn from(error: std::io::Error) -> Self {
        Self::Connection(error.to_string())
    }
}

/// Shortens a text for a line of the report.
pub(crate) fn clip(text: &str) -> String {
    text.chars().take(200).collect()
}

/// The result of a conditional change.
#[derive(Debug)]
pub(crate) enum Swap<V> {
    /// The change was made. Contains the key's new version.
    Won(V),
    /// Another client was first. Contains the current number in the value, and its version.
    Lost(u64, V),
}

/// One connection to a system.
pub(crate) trait Client: Sized + Send + 'static {
    /// The version that a conditional change compares. Each system has its own kind.
    type Version: Send + Sync;

    /// Reads an existing key, linearizably where the system can.
    fn get(&mut self, key: &str) -> impl Future<Output = Result<(), OpError>> + Send;
    /// Writes a key.
    fn put(&mut self, key: &str, value: &str) -> impl Future<Output = Result<(), OpError>> + Send;
    /// Writes a key that must not exist yet.
    fn create(&mut self, key: &str, value: &str) -> impl Future<Output = Result<(), OpError>> + Send;
    /// Reads the number in a key's value, and its version.
    fn current(&mut self, key: &str) -> impl Future<Output = Result<(u64, Self::Version), OpError>> + Send;
    /// Writes a key only if it still has this version.
    fn swap(
        &mut self,
        key: &str,
        version: &Self::Version,
        value: &str,
    ) -> impl Future<Output = Result<Swap<Self::Version>, OpError>> + Send;
    /// Writes all these keys with one request. They must differ.
    fn put_all(&mut self, keys: &[String], value: &str) -> impl Future<Output = Result<(), OpError>> + Send;
    /// Reads `limit` loaded keys and their values. In systems that keep keys in order, these are the ones after
    /// `after`.
    fn scan(&mut self, after: &str, limit: usize) -> impl Future<Output = Result<(), OpError>> + Send;
    /// Takes a free lock and releases it.
    fn lock_unlock(&mut self, key: &str) -> impl Future<Output = Result<(), OpError>> + Send;
}

/// A system that clients connect to.
pub(crate) trait Connect: Clone + Send + Sync + 'static {
    /// Its connections.
    type Client: Client;

    /// Opens the connection of the client with this number.
    fn connect(&self, client: usize) -> impl Future<Output = Result<Self::Client, OpError>> + Send;
}

/// The JSON value of [`VALUE_BYTES`] bytes that carries this number.
pub(crate) fn value(number: u64) -> String {
    let head = format!("{{\"n\":{number},\"pad\":\"");
    let pad = VALUE_BYTES - head.len() - 2; // a u64 has at most 20 digits: there is always room
    format!("{head}{}\"}}", "x".repeat(pad))
}

/// The number in a value, if it is one of ours.
pub(crate) fn number_in(value: &[u8]) -> Result<u64, OpError> {
    let text = std::str::from_utf8(value).unwrap_or_default();
    let digits = text.strip_prefix("{\"n\":").and_then(|rest| rest.split(',').next());
    match digits.and_then(|digits| digits.parse().ok()) {
        Some(number) if value.len() == VALUE_BYTES => Ok(number),
        _ => Err(OpError::wrong(format!("a value of {VALUE_BYTES} bytes was expected, not {text:?}"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_have_one_length_and_carry_their_number() {
        for number in [0, 7, 1_000_000, u64::MAX] {
            let text = value(number);
            assert_eq!(text.len(), VALUE_BYTES);
            assert!(serde_json::from_str::<serde_json::Value>(&text).is_ok());
            assert_eq!(number_in(text.as_bytes()).unwrap(), number);
        }
        assert!(number_in(b"{\"n\":1}").is_err());
    }
}
