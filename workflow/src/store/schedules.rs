//! The cursor of each definition's schedule.

use api_common::TenantId;
use clock::Timestamp;
use db::{DbError, Transaction, params, select};
use serde::{Deserialize, Serialize};
use workflow_api::{DefinitionId, WorkflowId};

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ScheduleRow {
    pub(crate) owner: TenantId,
    pub(crate) definition_id: DefinitionId,
    pub(crate) cron: Option<String>,
    pub(crate) timezone: Option<String>,
    pub(crate) next_at: Option<Timestamp>,
    pub(crate) last_at: Option<Timestamp>,
    /// The workflow of the latest tick that started one.
    pub(crate) last_workflow: Option<WorkflowId>,
}

/// Reads a definition's row, which it creates if necessary, and locks it until the commit.
pub(crate) fn lock(tx: &mut dyn Transaction, owner: &TenantId, id: &DefinitionId) -> Result<ScheduleRow, DbError> {
    tx.query_one(
        "INSERT INTO schedules (owner, definition_id) VALUES ($1, $2)
         ON CONFLICT (owner, definition_id) DO UPDATE SET cron = schedules.cron
         RETURNING owner, definition_id, cron, timezone, next_at, last_at, last_workflow",
        params![owner, id],
    )
}

pub(crate) fn update(tx: &mut dyn Transaction, row: &ScheduleRow) -> Result<(), DbError> {
    tx.update("schedules", &["owner", "definition_id"], row)
}

/// Deletes the row and the trigger log of a definition that has no version left.
pub(crate) fn delete_if_unused(tx: &mut dyn Transaction, owner: &TenantId, id: &DefinitionId) -> Result<(), DbError> {
    for table in ["schedules", "trigger_log"] {
        let sql = format!(
            "DELETE FROM {table} WHERE owner = $1 AND definition_id = $2
                 AND NOT EXISTS (SELECT 1 FROM workflow_definitions AS d WHERE d.owner = $1 AND d.id = $2)"
        );
        tx.send(&sql, params![owner, id])?;
    }
    Ok(())
}

/// The rows that have a schedule, of all definitions or of `only` one.
pub(crate) fn list(
    tx: &mut dyn Transaction,
    owner: &TenantId,
    only: Option<&str>,
) -> Result<Vec<ScheduleRow>, DbError> {
    let sql = select!(
        ScheduleRow,
        "FROM schedules WHERE owner = $1 AND ($2 = '' OR definition_id = $2) AND cron IS NOT NULL"
    );
    tx.query_as(sql, params![owner, only.unwrap_or_default()])
}

/// Whether a workflow exists and has not ended.
pub(crate) fn is_open(tx: &mut dyn Transaction, id: &WorkflowId) -> Result<bool, DbError> {
    let ended_at: Option<Option<Timestamp>> =
        tx.query_opt("SELECT ended_at FROM workflows WHERE id = $1", params![id])?;
    Ok(ended_at == Some(None))
}
