//! The jobs that a workflow's timeout concerns: its own, and those of its items and child workflows.

use clock::Timestamp;
use db::{DbError, Transaction, params};
use serde::Deserialize;
use workflow_api::{WorkflowId, WorkflowStatus};

/// A call, a step's timer, or a message between a child and its parent.
#[derive(Debug, Deserialize)]
pub(crate) struct OpenJob {
    pub(crate) id: String,
    pub(crate) is_call: bool,
    /// It is due or running, or its service was unavailable.
    pub(crate) is_unanswered: bool,
}

/// The jobs of a workflow and its descendants, without timers after `timeout_at`. The limits of a tree bound their number.
pub(crate) fn open_jobs(
    tx: &mut dyn Transaction,
    id: &WorkflowId,
    timeout_at: Timestamp,
    now: Timestamp,
) -> Result<Vec<OpenJob>, DbError> {
    // A job's id begins with its workflow's UUID. The range lets the index find it, even if the collation ignores punctuation.
    tx.query_as(
        "WITH RECURSIVE tree (id) AS (
             SELECT id FROM workflows WHERE id = $1 UNION ALL SELECT w.id FROM tree JOIN workflows AS w ON w.parent_id = tree.id)
         SELECT jobs.id, CASE WHEN kind = 'call' THEN 1 ELSE 0 END AS is_call,
             CASE WHEN due_at <= $2 OR is_retry = 1 THEN 1 ELSE 0 END AS is_unanswered
         FROM tree CROSS JOIN jobs
         WHERE jobs.id > tree.id AND jobs.id < substr(tree.id, 1, 35) || 'z' AND jobs.id LIKE tree.id || '%'
             AND (kind IN ('call', 'order', 'report') OR (kind = 'wake' AND fires_at <= $3)) AND state <> 'dead'",
        params![id, now, timeout_at],
    )
}

pub(crate) fn make_due(tx: &mut dyn Transaction, job_id: &str, now: Timestamp) -> Result<(), DbError> {
    tx.send("UPDATE jobs SET due_at = $2 WHERE id = $1 AND due_at > $2", params![job_id, now])
}

/// The earliest timeout of a workflow or of an ancestor that has passed, and is still to be applied.
pub(crate) fn overdue_since(
    tx: &mut dyn Transaction,
    id: &WorkflowId,
    now: Timestamp,
) -> Result<Option<Timestamp>, DbError> {
    let sql = "WITH RECURSIVE line (id) AS (
             SELECT CAST($1 AS TEXT) UNION ALL SELECT (SELECT parent_id FROM workflows WHERE id = line.id) FROM line WHERE id IS NOT NULL)
         SELECT min((SELECT fires_at FROM jobs WHERE id = line.id || '.deadline' AND state <> 'dead')) FROM line";
    Ok(tx.query_one::<Option<Timestamp>>(sql, params![id])?.filter(|at| *at <= now))
}

/// Whether a workflow has stopped, or may be about to: it is overdue, or an order is on its way to it or to an ancestor.
pub(crate) fn may_stop(tx: &mut dyn Transaction, id: &WorkflowId, now: Timestamp) -> Result<bool, DbError> {
    let sql = "WITH RECURSIVE line (id) AS (
             SELECT CAST($1 AS TEXT) UNION ALL SELECT (SELECT parent_id FROM workflows WHERE id = line.id) FROM line WHERE id IS NOT NULL)
         SELECT 1 FROM line CROSS JOIN jobs
         WHERE jobs.id > line.id AND jobs.id < substr(line.id, 1, 35) || 'z' AND jobs.id LIKE line.id || '.%'
             AND jobs.kind = 'order' AND jobs.state <> 'dead'
         UNION ALL SELECT 1 FROM workflows WHERE id = $1 AND status = $2";
    // A stop passes through these states in this order, so it cannot slip between the queries.
    Ok(overdue_since(tx, id, now)?.is_some() || !tx.query(sql, params![id, WorkflowStatus::Compensating])?.is_empty())
}
