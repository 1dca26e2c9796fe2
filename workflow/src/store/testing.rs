//! Statements that only tests need.

use db::{DbError, Json, Transaction, params};
use jobs::JobState;
use serde::Deserialize;
use workflow_api::WorkflowStatus;

use super::queue::CallTask;

#[derive(Deserialize)]
pub(crate) struct QueuedCall {
    pub(crate) id: String,
    pub(crate) body: Json<CallTask>,
}

pub(crate) fn queued_calls(tx: &mut dyn Transaction) -> Result<Vec<QueuedCall>, DbError> {
    tx.query_as("SELECT id, body FROM jobs WHERE kind = 'call'", &[])
}

/// Returns the jobs of a crashed worker to the queue.
pub(crate) fn requeue_running(tx: &mut dyn Transaction) -> Result<u64, DbError> {
    tx.execute(
        "UPDATE jobs SET state = $1 WHERE state = $2",
        params![JobState::Waiting, JobState::Running],
    )
}

pub(crate) fn statuses(tx: &mut dyn Transaction) -> Result<Vec<WorkflowStatus>, DbError> {
    tx.query_as("SELECT status FROM workflows ORDER BY parent_id IS NOT NULL, item", &[])
}

/// Takes the waiting jobs of a kind out of the queue until they are replayed, and returns their ids.
pub(crate) fn withhold(tx: &mut dyn Transaction, kind: &str) -> Result<Vec<String>, DbError> {
    tx.query_as(
        "UPDATE jobs SET state = $1 WHERE state = $2 AND kind = $3 RETURNING id",
        params![JobState::Dead, JobState::Waiting, kind],
    )
}
