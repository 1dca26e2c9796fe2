//! Deletes ended workflows, old events and the counts of idle chains.

use std::time::Duration;

use api_common::TenantId;
use clock::Timestamp;
use db::{DbError, Transaction, Value, params, sql};
use jobs::JobState;
use workflow_api::{WorkflowId, WorkflowStatus};

use super::queue::ARRIVAL_KIND;
use crate::model::external::end_event_name;

/// Workflows deleted in one transaction, so that others do not wait long.
pub(crate) const BATCH: usize = 500;
/// A document that nothing refers to is kept for this long, because a concurrent start may have just stored or reused it.
const DOCUMENT_LIFETIME: Duration = Duration::from_hours(24);
/// The condition for the parameters of a [`Selection`].
const SELECTED: &str = "ended_at < $2 AND owner = $1 AND status IN ($3, $4, $5)";

/// The workflows of one owner that ended before a time with one of these statuses.
#[derive(Debug, Clone)]
pub(crate) struct Selection {
    pub(crate) owner: TenantId,
    pub(crate) statuses: Vec<WorkflowStatus>,
    pub(crate) before: Timestamp,
}

impl Selection {
    fn values(&self) -> Result<Vec<Value>, DbError> {
        let [a, b, c] = WorkflowStatus::ENDED.map(|status| self.statuses.contains(&status).then_some(status));
        Ok(params![self.owner, self.before, a, b, c].to_vec())
    }

    pub(crate) fn count(&self, tx: &mut dyn Transaction) -> Result<usize, DbError> {
        tx.query_one(sql!("SELECT count(*) FROM workflows WHERE {SELECTED}"), &self.values()?)
    }

    /// Returns the number of deleted workflows.
    pub(crate) fn delete_batch(&self, tx: &mut dyn Transaction) -> Result<usize, DbError> {
        let sql = sql!("SELECT id FROM workflows WHERE {SELECTED} ORDER BY ended_at LIMIT {BATCH}");
        let ids = tx.query_as(sql, &self.values()?)?;
        delete(tx, &ids, self.before)
    }
}

/// Deletes a batch of the workflows of all owners that ended before a time. Returns their number.
pub(crate) fn delete_workflows(tx: &mut dyn Transaction, before: Timestamp, now: Timestamp) -> Result<usize, DbError> {
    let sql = "SELECT id FROM workflows WHERE ended_at < $1 ORDER BY ended_at LIMIT $2";
    let ids = tx.query_as(sql, params![before, BATCH])?;
    delete(tx, &ids, now)
}

fn delete(tx: &mut dyn Transaction, ids: &[WorkflowId], now: Timestamp) -> Result<usize, DbError> {
    for id in ids {
        tx.execute("DELETE FROM workflow_log WHERE workflow_id = $1", params![id])?;
        tx.send("DELETE FROM workflow_parts WHERE workflow_id = $1", params![id])?;
        tx.execute("DELETE FROM events_taken WHERE workflow_id = $1", params![id])?;
        tx.execute("DELETE FROM workflows WHERE id = $1", params![id])?;
    }
    if !ids.is_empty() {
        tx.execute(
            "DELETE FROM workflow_documents WHERE used_at < $1
                 AND NOT EXISTS (SELECT 1 FROM workflows WHERE document_hash = hash)
                 AND NOT EXISTS (SELECT 1 FROM workflow_definitions WHERE document_hash = hash)",
            params![now - DOCUMENT_LIFETIME],
        )?;
    }
    Ok(ids.len())
}

/// Deletes the events before a time, and the ends of workflows before another, unless a queued arrival may still need one.
pub(crate) fn delete_events(
    tx: &mut dyn Transaction,
    before: Timestamp,
    ends_before: Timestamp,
) -> Result<(), DbError> {
    let [a, b, c] = WorkflowStatus::ENDED.map(end_event_name);
    tx.send(
        "DELETE FROM events WHERE (created_at < $1 OR (created_at < $2 AND name IN ($3, $4, $5)))
             AND NOT EXISTS (SELECT 1 FROM jobs WHERE kind = $6 AND state <> $7)",
        params![before, ends_before, a, b, c, ARRIVAL_KIND, JobState::Dead],
    )
}

pub(crate) fn delete_chains(tx: &mut dyn Transaction, unused_since: Timestamp) -> Result<(), DbError> {
    tx.send("DELETE FROM chains WHERE used_at < $1", params![unused_since])
}
