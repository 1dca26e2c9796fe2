//! Secrets that all instances on one database share.

use db::{DbError, Transaction, params};

/// The secret with this name. If there is none, `candidate` becomes it.
pub(crate) fn get_or_insert(tx: &mut dyn Transaction, name: &str, candidate: &str) -> Result<String, DbError> {
    tx.execute(
        "INSERT INTO secrets (name, value) VALUES ($1, $2) ON CONFLICT (name) DO NOTHING",
        params![name, candidate],
    )?;
    tx.query_one("SELECT value FROM secrets WHERE name = $1", params![name])
}
