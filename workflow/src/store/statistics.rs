//! Counts and durations across workflows. Items are not workflows of their definition, so they do not count.
//!
//! Every query reads only an index, and gets the statistics of all definitions in one round trip.

use api_common::TenantId;
use clock::Timestamp;
use db::{DbError, Json, Transaction, params};
use serde::Deserialize;
use workflow_api::{DefinitionId, WorkflowId};

use super::lists::{BUSY, DECIDING, STUCK_AFTER};
use super::planner::{prefer_indexes, workflows_by};
use crate::model::statistics::Outcomes;

/// The number of recent runs from which a definition's usual duration is computed.
const USUAL_RUNS: usize = 100;
/// The number of recent runs from which a workflow's end is estimated.
const ESTIMATE_RUNS: usize = 50;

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

/// A definition that has open workflows.
#[derive(Debug, Deserialize)]
pub(crate) struct OpenDefinition {
    pub(crate) name: DefinitionId,
    /// When the oldest of them started.
    pub(crate) first_start: Timestamp,
    /// The durations of its latest completed runs.
    pub(crate) recent_ms: Json<Vec<i64>>,
}

/// `FROM` and `WHERE` for the open workflows of the owner `$1`.
fn open(tx: &dyn Transaction) -> String {
    let table = workflows_by(tx, "workflows_open");
    format!("FROM {table} WHERE owner = $1 AND ended_at IS NULL AND item IS NULL")
}

/// `FROM` and `WHERE` for the ended workflows of the owner `$1`.
fn ended(tx: &dyn Transaction) -> String {
    let table = workflows_by(tx, "workflows_durations");
    format!("FROM {table} WHERE owner = $1 AND ended_at IS NOT NULL AND item IS NULL")
}

/// The table `names` of the definitions among `rows`, in order from `first` on, and a final NULL. Unlike `DISTINCT`, it
/// reads one index entry for each.
fn with_names(rows: &str, first: &str) -> String {
    format!(
        "WITH RECURSIVE names (name) AS (
             SELECT (SELECT definition_id {rows} AND definition_id >= {first} ORDER BY definition_id LIMIT 1)
             UNION ALL SELECT (SELECT definition_id {rows} AND definition_id > name ORDER BY definition_id LIMIT 1)
             FROM names WHERE name IS NOT NULL)"
    )
}

/// The durations of the latest completed workflows among `rows`, as a JSON array: a row for each would cost far more.
fn durations(rows: &str, limit: &str) -> String {
    format!(
        "(SELECT '[' || coalesce(string_agg(CAST(took AS TEXT), ','), '') || ']' FROM (
             SELECT ended_at - started_at AS took {rows} AND status = 'completed' ORDER BY ended_at DESC LIMIT {limit}) AS latest)"
    )
}

/// Counts the workflows of all owners that have not ended, and those that are stuck.
pub(crate) fn count_open(tx: &mut dyn Transaction, now: Timestamp) -> Result<OpenCounts, DbError> {
    let [open, deciding, busy] =
        ["workflows_open", "workflows_deciding", "workflows_busy"].map(|index| workflows_by(tx, index));
    let sql = format!(
        "SELECT (SELECT count(*) FROM {open} WHERE ended_at IS NULL AND item IS NULL) AS active,
             (SELECT count(*) FROM {deciding} WHERE {DECIDING})
             + (SELECT count(*) FROM {busy} WHERE {BUSY} AND progressed_at < $1) AS stuck"
    );
    prefer_indexes(tx)?;
    tx.query_one(&sql, params![now - STUCK_AFTER])
}

/// The mean duration of the latest completed runs of a definition.
pub(crate) fn mean_duration_ms(
    tx: &mut dyn Transaction,
    owner: &TenantId,
    definition: &DefinitionId,
) -> Result<Option<i64>, DbError> {
    let sql = format!(
        "SELECT CAST(avg(took) AS BIGINT) FROM (SELECT ended_at - started_at AS took {} AND definition_id = $2
             AND status = 'completed' ORDER BY ended_at DESC LIMIT {ESTIMATE_RUNS}) AS latest",
        ended(tx)
    );
    tx.query_one(&sql, params![owner, definition])
}

/// The definitions from `first` on that have an open workflow, in the order of their names.
pub(crate) fn open_definitions(
    tx: &mut dyn Transaction,
    owner: &TenantId,
    first: &str,
    limit: usize,
) -> Result<Vec<OpenDefinition>, DbError> {
    let open = open(tx);
    let sql = format!(
        "{} SELECT name, (SELECT started_at {open} AND definition_id = name ORDER BY started_at LIMIT 1) AS first_start,
             {} AS recent_ms FROM names WHERE name IS NOT NULL LIMIT $3",
        with_names(&open, "$2"),
        durations(&format!("{} AND definition_id = name", ended(tx)), "$4")
    );
    prefer_indexes(tx)?;
    tx.query_as(&sql, params![owner, first, limit, USUAL_RUNS])
}

/// The open workflows of a definition that follow `after` and started before a time, oldest first.
pub(crate) fn open_runs(
    tx: &mut dyn Transaction,
    owner: &TenantId,
    definition: &DefinitionId,
    after: (Timestamp, &str),
    before: Timestamp,
    limit: usize,
) -> Result<Vec<OpenRun>, DbError> {
    let sql = format!(
        "SELECT id, started_at {} AND definition_id = $2 AND (started_at, id) > ($3, $4) AND started_at < $5
         ORDER BY started_at, id LIMIT $6",
        open(tx)
    );
    tx.query_as(&sql, params![owner, definition, after.0, after.1, before, limit])
}

/// How the workflows since a time have ended, for up to `limit` definitions that have any.
pub(crate) fn outcomes(
    tx: &mut dyn Transaction,
    owner: &TenantId,
    since: Timestamp,
    limit: usize,
) -> Result<Vec<Outcomes>, DbError> {
    let ended = ended(tx);
    let count = |status| {
        format!("(SELECT count(*) {ended} AND definition_id = name AND status = '{status}' AND ended_at >= $2)")
    };
    // `MATERIALIZED` keeps the outer condition from counting everything a second time.
    let sql = format!(
        "{}, counts AS MATERIALIZED (SELECT name, {} AS completed, {} + {} AS others FROM names WHERE name IS NOT NULL)
         SELECT name, completed, others FROM counts WHERE completed + others > 0 LIMIT $3",
        with_names(&ended, "''"),
        count("completed"),
        count("failed"),
        count("cancelled")
    );
    prefer_indexes(tx)?;
    tx.query_as(&sql, params![owner, since, limit])
}

/// The durations of up to `limit` of each definition's workflows that completed since a time.
pub(crate) fn durations_ms(
    tx: &mut dyn Transaction,
    owner: &TenantId,
    since: Timestamp,
    limit: usize,
) -> Result<Vec<(DefinitionId, Vec<i64>)>, DbError> {
    #[derive(Deserialize)]
    struct Row {
        name: DefinitionId,
        took_ms: Json<Vec<i64>>,
    }
    let ended = ended(tx);
    let sql = format!(
        "{} SELECT name, {} AS took_ms FROM names WHERE name IS NOT NULL",
        with_names(&ended, "''"),
        durations(&format!("{ended} AND definition_id = name AND ended_at >= $2"), "$3")
    );
    let rows: Vec<Row> = tx.query_as(&sql, params![owner, since, limit])?;
    Ok(rows.into_iter().map(|row| (row.name, row.took_ms.0)).collect())
}
