//! The latest attempts of each step.

use db::{DbError, Transaction, params, select};
use db_service::vault::{StoredJson, Vault};
use serde::{Deserialize, Serialize};
use workflow_api::WorkflowId;
use workflow_api::attempts::ATTEMPTS_KEPT;

use crate::model::attempt_record::AttemptRecord;

/// Adds an attempt, and deletes the oldest one if the step has too many. The workflow must be locked. `is_first` saves two
/// statements if the step certainly has no other attempt.
pub(crate) fn append(
    tx: &mut dyn Transaction,
    vault: &Vault,
    workflow_id: &WorkflowId,
    attempt: &AttemptRecord,
    is_first: bool,
) -> Result<(), DbError> {
    #[derive(Serialize)]
    struct Row<'a> {
        workflow_id: &'a WorkflowId,
        step: usize,
        number: u32,
        attempt: StoredJson<AttemptRecord>,
    }
    let step = attempt.job.step;
    let last: Option<u32> = if is_first {
        None
    } else {
        let sql = "SELECT max(number) FROM step_attempts WHERE workflow_id = $1 AND step = $2";
        tx.query_one(sql, params![workflow_id, step])?
    };
    let number = last.unwrap_or(0) + 1;
    if number > ATTEMPTS_KEPT {
        let sql = "DELETE FROM step_attempts WHERE workflow_id = $1 AND step = $2 AND number <= $3";
        tx.send(sql, params![workflow_id, step, number - ATTEMPTS_KEPT])?;
    }
    let row = Row { workflow_id, step, number, attempt: vault.seal_json(attempt)? };
    tx.upsert("step_attempts", &["workflow_id", "step", "number"], &row)
}

/// The latest attempts of a step with their numbers, oldest first.
pub(crate) fn latest(
    tx: &mut dyn Transaction,
    vault: &Vault,
    workflow_id: &WorkflowId,
    step: usize,
    limit: u32,
) -> Result<Vec<(u32, AttemptRecord)>, DbError> {
    #[derive(Deserialize)]
    struct Row {
        number: u32,
        attempt: StoredJson<AttemptRecord>,
    }
    let sql = select!(Row, "FROM step_attempts WHERE workflow_id = $1 AND step = $2 ORDER BY number DESC LIMIT $3");
    let rows: Vec<Row> = tx.query_as(sql, params![workflow_id, step, limit])?;
    let open = |row: Row| Ok((row.number, vault.open_json(row.attempt)?));
    rows.into_iter().rev().map(open).collect()
}
