//! The counts of the workflows that chains have started, and of what trees of items and child workflows hold.

use std::time::Duration;

use api_common::TenantId;
use clock::Timestamp;
use db::{DbError, Transaction, params};
use serde::Deserialize;

#[derive(Debug, Deserialize)]
pub(crate) struct Counts {
    pub(crate) descendants: i64,
    pub(crate) looping: i64,
}

/// Adds to the counts of the chain that began with the workflow `origin`, and returns the sums.
pub(crate) fn add(
    tx: &mut dyn Transaction,
    owner: &TenantId,
    origin: &str,
    counts: &Counts,
    now: Timestamp,
) -> Result<Counts, DbError> {
    tx.query_one(
        "INSERT INTO chains (owner, origin, descendants, looping, used_at) VALUES ($1, $2, $3, $4, $5)
         ON CONFLICT (owner, origin) DO UPDATE SET descendants = chains.descendants + excluded.descendants,
             looping = chains.looping + excluded.looping, used_at = excluded.used_at
         RETURNING descendants, looping",
        params![owner, origin, counts.descendants, counts.looping, now],
    )
}

/// The value of the column `origin` in the row of a tree.
pub(crate) fn tree_origin(root: &str) -> String {
    format!("tree {root}")
}

/// Adds to the bytes that a tree holds, and returns the sum.
pub(crate) fn add_data(
    tx: &mut dyn Transaction,
    owner: &TenantId,
    root: &str,
    bytes: i64,
    now: Timestamp,
) -> Result<i64, DbError> {
    tx.query_one(
        "INSERT INTO chains (owner, origin, descendants, looping, data_bytes, used_at) VALUES ($1, $2, 0, 0, $3, $4)
         ON CONFLICT (owner, origin) DO UPDATE SET data_bytes = coalesce(chains.data_bytes, 0) + excluded.data_bytes,
             used_at = excluded.used_at
         RETURNING data_bytes",
        params![owner, tree_origin(root), bytes, now],
    )
}

/// Notes that a tree has reached a limit. False if it has done so before.
pub(crate) fn mark_limit(tx: &mut dyn Transaction, owner: &TenantId, root: &str) -> Result<bool, DbError> {
    let sql = "UPDATE chains SET has_reached_limit = 1 WHERE owner = $1 AND origin = $2 AND has_reached_limit IS NULL";
    Ok(tx.execute(sql, params![owner, tree_origin(root)])? > 0)
}

/// Whether the root's document was stored by a release in which no limit stopped a whole tree.
pub(crate) fn predates_tree_limits(tx: &mut dyn Transaction, root: &str) -> Result<bool, DbError> {
    tx.query_one(
        "SELECT count(*) FROM workflows JOIN unlimited_documents ON hash = document_hash WHERE id = $1",
        params![root],
    )
}

pub(crate) fn reset(tx: &mut dyn Transaction, owner: &TenantId, origin: &str) -> Result<(), DbError> {
    tx.send("DELETE FROM chains WHERE owner = $1 AND origin = $2", params![owner, origin])
}

/// Notes that a workflow has a successor. False if it has one already, or has run for less than `min_age`.
pub(crate) fn claim_successor(
    tx: &mut dyn Transaction,
    owner: &TenantId,
    predecessor: &str,
    min_age: Duration,
    now: Timestamp,
) -> Result<bool, DbError> {
    let min_age_ms = i64::try_from(min_age.as_millis()).unwrap_or(i64::MAX);
    let changed = tx.execute(
        "UPDATE workflows SET has_successor = 1
         WHERE id = $1 AND owner = $2 AND has_successor = 0 AND coalesce(ended_at, $3) - started_at >= $4",
        params![predecessor, owner, now, min_age_ms],
    )?;
    Ok(changed > 0)
}
