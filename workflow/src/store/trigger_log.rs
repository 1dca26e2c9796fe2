//! The outcomes of the latest events and ticks of each definition.

use std::collections::HashMap;

use api_common::TenantId;
use clock::Timestamp;
use db::{DbError, Row, Transaction, params, select};
use db_service::vault::{StoredPayload, Vault};
use serde::Deserialize;
use uuid::Uuid;
use workflow_api::DefinitionId;
use workflow_api::triggers::TriggerEntry;

/// A definition keeps this many problems, and as many other entries. So a flood of other entries cannot evict a problem.
const KEPT: usize = 100;

pub(crate) fn append(
    tx: &mut dyn Transaction,
    vault: &Vault,
    owner: &TenantId,
    definition: &DefinitionId,
    entry: &TriggerEntry,
) -> Result<(), DbError> {
    let reason = entry.reason.as_ref().map(|text| vault.seal_payload(text)).transpose()?;
    tx.send(
        "INSERT INTO trigger_log (owner, definition_id, is_problem, id, at, version, outcome, event, event_id, scheduled_at,
             workflow_id, reason)
         VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12)",
        params![
            owner,
            definition,
            entry.is_problem,
            Uuid::now_v7().to_string(),
            entry.at,
            entry.version,
            entry.outcome,
            entry.event,
            entry.event_id,
            entry.scheduled_at,
            entry.workflow_id,
            reason
        ],
    )?;
    tx.send(
        "DELETE FROM trigger_log WHERE owner = $1 AND definition_id = $2 AND is_problem = $3 AND id <= (
             SELECT id FROM trigger_log WHERE owner = $1 AND definition_id = $2 AND is_problem = $3
             ORDER BY id DESC LIMIT 1 OFFSET $4)",
        params![owner, definition, entry.is_problem, KEPT],
    )
}

fn open(vault: &Vault, row: &Row) -> Result<TriggerEntry, DbError> {
    let mut entry: TriggerEntry = row.parse()?;
    let stored = entry.reason.map(StoredPayload::from_column);
    entry.reason = stored.map(|reason| vault.open_payload(reason)).transpose()?;
    Ok(entry)
}

/// The entries of a definition, newest first.
pub(crate) fn list(
    tx: &mut dyn Transaction,
    vault: &Vault,
    owner: &TenantId,
    definition: &DefinitionId,
) -> Result<Vec<TriggerEntry>, DbError> {
    let sql =
        select!(TriggerEntry, "FROM trigger_log WHERE owner = $1 AND definition_id = $2 ORDER BY id DESC LIMIT $3");
    let rows = tx.query(sql, params![owner, definition, 2 * KEPT])?;
    rows.iter().map(|row| open(vault, row)).collect()
}

/// The latest problem of each definition, or of `only` one.
pub(crate) fn latest_problems(
    tx: &mut dyn Transaction,
    vault: &Vault,
    owner: &TenantId,
    only: Option<&str>,
) -> Result<HashMap<DefinitionId, TriggerEntry>, DbError> {
    #[derive(Deserialize)]
    struct Key {
        definition_id: DefinitionId,
    }
    let sql = select!(
        TriggerEntry,
        ", definition_id FROM trigger_log WHERE owner = $1 AND is_problem = 1 AND (definition_id, id) IN (
             SELECT definition_id, max(id) FROM trigger_log
             WHERE owner = $1 AND ($2 = '' OR definition_id = $2) AND is_problem = 1 GROUP BY definition_id)"
    );
    let rows = tx.query(sql, params![owner, only.unwrap_or_default()])?;
    let keyed = |row: &Row| Ok((row.parse::<Key>()?.definition_id, open(vault, row)?));
    rows.iter().map(keyed).collect()
}

/// Deletes the entries about events before a time. They may quote an event, so they do not outlive it.
pub(crate) fn delete_events(tx: &mut dyn Transaction, before: Timestamp) -> Result<(), DbError> {
    tx.send("DELETE FROM trigger_log WHERE event IS NOT NULL AND at < $1", params![before])
}
