//! The human tasks that wait for a decision. Their questions are in the states of their workflows.

use api_common::TenantId;
use clock::Timestamp;
use db::{DbError, Transaction, params, sql};
use serde::{Deserialize, Serialize};
use workflow_api::children::Parent;
use workflow_api::{StepId, WorkflowId};

use super::lists;
use super::planner::prefer_indexes;

#[derive(Debug, Serialize)]
pub(crate) struct NewApproval<'a> {
    pub(crate) workflow_id: &'a WorkflowId,
    pub(crate) step: &'a StepId,
    pub(crate) owner: &'a TenantId,
    pub(crate) since: Timestamp,
    pub(crate) expires_at: Timestamp,
}

#[derive(Debug, Deserialize)]
pub(crate) struct ApprovalRow {
    pub(crate) workflow_id: WorkflowId,
    pub(crate) step: StepId,
    pub(crate) since: Timestamp,
    pub(crate) expires_at: Timestamp,
    parent_id: Option<WorkflowId>,
    parent_step: Option<StepId>,
    item: Option<usize>,
}

impl ApprovalRow {
    pub(crate) fn parent(&self) -> Option<Parent> {
        lists::parent(self.parent_id.clone(), self.parent_step.clone(), self.item)
    }
}

pub(crate) fn put(tx: &mut dyn Transaction, approval: &NewApproval<'_>) -> Result<(), DbError> {
    tx.upsert("approvals", &["workflow_id", "step"], approval)
}

pub(crate) fn delete(tx: &mut dyn Transaction, workflow: &WorkflowId, step: &StepId) -> Result<(), DbError> {
    let sql = "DELETE FROM approvals WHERE workflow_id = $1 AND step = $2";
    tx.send(sql, params![workflow, step])
}

/// The oldest tasks after the one with this start, workflow and step.
pub(crate) fn oldest(
    tx: &mut dyn Transaction,
    owner: &TenantId,
    (since, workflow, step): (Timestamp, &str, &str),
    limit: usize,
) -> Result<Vec<ApprovalRow>, DbError> {
    let sql = db::select!(
        ApprovalRow,
        "FROM approvals CROSS JOIN workflows WHERE id = workflow_id AND approvals.owner = $1
             AND (since, workflow_id, step) > ($2, $3, $4) ORDER BY since, workflow_id, step LIMIT $5"
    );
    prefer_indexes(tx)?;
    tx.query_as(sql, params![owner, since, workflow, step, limit])
}

pub(crate) fn count(tx: &mut dyn Transaction, owner: &TenantId) -> Result<usize, DbError> {
    tx.query_one("SELECT count(*) FROM approvals WHERE owner = $1", params![owner])
}

/// Workflows of the backlog that one transaction reads.
pub(crate) const BACKLOG_BATCH: usize = 200;

/// Some of the workflows that were open before the table `approvals` existed, and have not been read since.
pub(crate) fn backlog(tx: &mut dyn Transaction) -> Result<Vec<WorkflowId>, DbError> {
    let sql = sql!("SELECT workflow_id FROM approvals_backlog ORDER BY workflow_id LIMIT {BACKLOG_BATCH}");
    tx.query_as(sql, &[])
}

pub(crate) fn leave_backlog(tx: &mut dyn Transaction, workflow: &WorkflowId) -> Result<(), DbError> {
    let sql = "DELETE FROM approvals_backlog WHERE workflow_id = $1";
    tx.send(sql, params![workflow])
}

/// When the timer of a task fires.
pub(crate) fn timer_due_at(tx: &mut dyn Transaction, job_id: &str) -> Result<Option<Timestamp>, DbError> {
    tx.query_opt("SELECT due_at FROM jobs WHERE id = $1", params![job_id])
}
