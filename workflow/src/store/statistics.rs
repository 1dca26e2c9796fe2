//! Counts and durations across workflows.

use api_common::TenantId;
use clock::Timestamp;
use db::{DbError, Transaction, params};
use serde::Deserialize;
use workflow_api::{DefinitionId, WorkflowId, WorkflowStatus};

use super::workflows::STUCK_AFTER;
use crate::model::statistics::EndedRun;

/// The number of recent runs from which a definition's usual duration is computed.
const USUAL_RUNS: usize = 100;
/// The number of recent runs from which a workflow's end is estimated.
const ESTIMATE_RUNS: usize = 50;
/// Most workflows of one definition that are shown as slow.
const SLOW_MAX: usize = 1_000;
/// Most workflows that the performance report reads.
const ENDED_MAX: usize = 100_000;

#[derive(Debug, Deserialize)]
pub(crate) struct OpenRun {
    pub(crate) id: WorkflowId,
    pub(crate) started_at: Timestamp,
}

#[derive(Debug, Deserialize)]
pub(crate) struct OpenCounts {
    pub(crate) active: i64,
    pub(crate) stuck: i64,
}

/// Counts the workflows of all owners that have not ended, and those of them that are stuck.
pub(crate) fn count_open(tx: &mut dyn Transaction, now: Timestamp) -> Result<OpenCounts, DbError> {
    tx.query_one(
        "SELECT (SELECT count(*) FROM workflows WHERE ended_at IS NULL) AS active,
             (SELECT count(*) FROM workflows WHERE needs_decision = 1) + (SELECT count(*) FROM workflows
                 WHERE ended_at IS NULL AND progressed_at < $1 AND is_waiting = 0 AND needs_decision = 0) AS stuck",
        params![now - STUCK_AFTER],
    )
}

/// The mean duration of those recent runs of a definition that completed.
pub(crate) fn mean_duration_ms(
    tx: &mut dyn Transaction,
    owner: &TenantId,
    definition: &DefinitionId,
) -> Result<Option<i64>, DbError> {
    let sql = db::sql!(
        "SELECT CAST(avg(ended_at - started_at) AS BIGINT) FROM (
             SELECT status, ended_at, started_at FROM workflows WHERE owner = $1 AND definition_id = $2
             ORDER BY id DESC LIMIT {ESTIMATE_RUNS}) AS last WHERE status = $3"
    );
    tx.query_one(sql, params![owner, definition, WorkflowStatus::Completed])
}

/// The durations of the latest completed runs of a definition.
pub(crate) fn recent_durations_ms(
    tx: &mut dyn Transaction,
    owner: &TenantId,
    definition: &DefinitionId,
) -> Result<Vec<i64>, DbError> {
    tx.query_as(
        "SELECT ended_at - started_at FROM workflows
         WHERE owner = $1 AND definition_id = $2 AND status = $3 ORDER BY id DESC LIMIT $4",
        params![owner, definition, WorkflowStatus::Completed, USUAL_RUNS],
    )
}

/// The definitions that have a workflow that has not ended.
pub(crate) fn open_definitions(tx: &mut dyn Transaction, owner: &TenantId) -> Result<Vec<DefinitionId>, DbError> {
    let sql = "SELECT DISTINCT definition_id FROM workflows WHERE owner = $1 AND ended_at IS NULL";
    tx.query_as(sql, params![owner])
}

/// The workflows of a definition that started before a time and have not ended, oldest first.
pub(crate) fn open_runs(
    tx: &mut dyn Transaction,
    owner: &TenantId,
    definition: &DefinitionId,
    before: Timestamp,
) -> Result<Vec<OpenRun>, DbError> {
    tx.query_as(
        "SELECT id, started_at FROM workflows
         WHERE owner = $1 AND definition_id = $2 AND ended_at IS NULL AND started_at < $3 ORDER BY started_at LIMIT $4",
        params![owner, definition, before, SLOW_MAX],
    )
}

pub(crate) fn ended_since(
    tx: &mut dyn Transaction,
    owner: &TenantId,
    since: Timestamp,
) -> Result<Vec<EndedRun>, DbError> {
    tx.query_as(
        "SELECT definition_id, status, ended_at - started_at AS took_ms FROM workflows
         WHERE ended_at >= $2 AND owner = $1 ORDER BY ended_at DESC LIMIT $3",
        params![owner, since, ENDED_MAX],
    )
}
