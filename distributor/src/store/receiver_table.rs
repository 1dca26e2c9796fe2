//! The statements for a receiver's own PostgreSQL table, into which the protocol `JDBC` writes.

use std::fmt;

/// Longest identifier, in bytes. PostgreSQL would shorten a longer one in silence.
pub(crate) const IDENTIFIER_MAX: usize = 63;

/// The timeout ends a statement that waits for a lock: the server would not notice that the attempt has given up. It is local,
/// because a pooler passes a session's settings on to its other clients.
pub(crate) const BEGIN_LIMITED: &str = "BEGIN; SET LOCAL statement_timeout = '25s'";
/// After an error, it rolls back.
pub(crate) const COMMIT: &str = "COMMIT";

/// A table's name as quoted SQL.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ReceiverTable(String);

impl ReceiverTable {
    /// Parses `TABLE` or `SCHEMA.TABLE`.
    pub(crate) fn parse(name: &str) -> Option<Self> {
        let quoted = |part: &str| {
            let is_usable = (1..=IDENTIFIER_MAX).contains(&part.len()) && !part.contains(char::is_control);
            is_usable.then(|| format!("\"{}\"", part.replace('"', "\"\"")))
        };
        let parts: Vec<_> = name.split('.').map(quoted).collect::<Option<_>>()?;
        (parts.len() <= 2).then(|| Self(parts.join(".")))
    }

    /// Takes the four columns as texts. Naming the conflict's column makes a table without a unique key an error, and not a
    /// source of duplicates. The cast to `json` can be assigned to `jsonb`, `json` and `text`.
    pub(crate) fn insert(&self) -> String {
        format!(
            "INSERT INTO {self} (webhook_id, type, created_at, body) VALUES ($1, $2, $3::timestamptz, $4::json)
             ON CONFLICT (webhook_id) DO NOTHING"
        )
    }

    /// What the receiver's owner has to run.
    pub(crate) fn create(&self) -> String {
        format!(
            "CREATE TABLE {self} (webhook_id text PRIMARY KEY, type text NOT NULL, created_at timestamptz NOT NULL, \
             body jsonb NOT NULL)"
        )
    }
}

impl fmt::Display for ReceiverTable {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}
