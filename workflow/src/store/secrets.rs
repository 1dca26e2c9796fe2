//! Secrets that all instances on one database share.

use db::{DbError, Transaction, params};
use serde::Serialize;
use serde::de::DeserializeOwned;

pub(crate) fn find<T: DeserializeOwned>(tx: &mut dyn Transaction, name: &str) -> Result<Option<T>, DbError> {
    tx.query_opt("SELECT value FROM secrets WHERE name = $1", params![name])
}

/// The secret with this name. If there is none, `candidate` becomes it.
pub(crate) fn get_or_insert<T>(tx: &mut dyn Transaction, name: &str, candidate: &T) -> Result<T, DbError>
where
    T: Serialize + DeserializeOwned,
{
    tx.execute(
        "INSERT INTO secrets (name, value) VALUES ($1, $2) ON CONFLICT (name) DO NOTHING",
        params![name, candidate],
    )?;
    tx.query_one("SELECT value FROM secrets WHERE name = $1", params![name])
}
