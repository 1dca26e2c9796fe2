//! The outbox of starts and steps that are still to be published.

use api_common::TenantId;
use db::{DbError, Transaction, params, select};
use db_service::vault::{StoredJson, Vault};
use serde::Deserialize;
use workflow_api::WorkflowId;
use workflow_api::progress::ProgressEvent;

use crate::model::services::{ConfiguredServices, DISTRIBUTOR};

/// Most rows that one transaction puts into batches.
pub(crate) const PACKED_MAX: usize = 1_000;

/// Stores events of one workflow, unless their owner has no distributor.
pub(crate) fn insert(
    tx: &mut dyn Transaction,
    vault: &Vault,
    configured: &ConfiguredServices,
    owner: &TenantId,
    events: &[ProgressEvent],
) -> Result<(), DbError> {
    let Some(first) = events.first() else { return Ok(()) };
    let (sealed, is_configured) = (vault.seal_json(&events)?, configured.get(DISTRIBUTOR).is_some());
    tx.send(
        "INSERT INTO progress_outbox (workflow_id, sequence, owner, size, events)
         SELECT CAST($1 AS TEXT), CAST($2 AS BIGINT), CAST($3 AS TEXT), CAST($4 AS BIGINT), CAST($5 AS TEXT)
         WHERE CAST($6 AS BIGINT) = 1 OR EXISTS (SELECT 1 FROM services WHERE owner = $3 AND name = $7)",
        params![first.data.id, first.data.sequence, owner, events.len(), sealed, is_configured, DISTRIBUTOR],
    )
}

pub(crate) fn has_unpacked(tx: &mut dyn Transaction) -> Result<bool, DbError> {
    Ok(!tx.query("SELECT 1 FROM progress_outbox WHERE batch IS NULL LIMIT 1", &[])?.is_empty())
}

/// A row that is in no batch yet.
#[derive(Debug, Deserialize)]
pub(crate) struct Unpacked {
    workflow_id: WorkflowId,
    sequence: i64,
    pub(crate) owner: TenantId,
    pub(crate) size: usize,
}

/// Each row goes to only one of several concurrent transactions.
pub(crate) fn lock_unpacked(tx: &mut dyn Transaction) -> Result<Vec<Unpacked>, DbError> {
    let select = select!(Unpacked, "FROM progress_outbox WHERE batch IS NULL ORDER BY workflow_id, sequence LIMIT $1");
    let sql = format!("{select} {}", tx.skip_locked());
    tx.query_as(&sql, params![PACKED_MAX])
}

pub(crate) fn set_batch(tx: &mut dyn Transaction, row: &Unpacked, batch: &str) -> Result<(), DbError> {
    let sql = "UPDATE progress_outbox SET batch = $3 WHERE workflow_id = $1 AND sequence = $2";
    tx.send(sql, params![row.workflow_id, row.sequence, batch])
}

/// The events of a batch. Their order is always the same, because the distributor recognises a repeated batch by its body.
pub(crate) fn events(tx: &mut dyn Transaction, vault: &Vault, batch: &str) -> Result<Vec<ProgressEvent>, DbError> {
    let sql = "SELECT events FROM progress_outbox WHERE batch = $1 ORDER BY workflow_id, sequence";
    let mut events = Vec::new();
    for stored in tx.query_as::<StoredJson<Vec<ProgressEvent>>>(sql, params![batch])? {
        events.extend(vault.open_json(stored)?);
    }
    Ok(events)
}

pub(crate) fn delete_batch(tx: &mut dyn Transaction, batch: &str) -> Result<(), DbError> {
    tx.send("DELETE FROM progress_outbox WHERE batch = $1", params![batch])
}
