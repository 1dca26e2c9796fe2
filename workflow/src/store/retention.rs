//! Deletes ended workflows, old events and the counts of idle chains.

use api_common::TenantId;
use clock::Timestamp;
use db::{DbError, Transaction, Value, params};
use jobs::JobState;
use serde::Deserialize;
use workflow_api::WorkflowStatus;

use super::deletion::{BATCH, Candidate, Cause, delete_roots};
use super::planner::{prefer_indexes, workflows_by};
use super::queue::ARRIVAL_KIND;
use crate::model::external_event::end_event_name;

/// Events of one owner that a transaction deletes.
const EVENTS_BATCH: usize = 1_000;
/// The condition for the parameters of a [`Selection`].
const SELECTED: &str = "ended_at < $2 AND parent_id IS NULL AND owner = $1 AND status IN ($3, $4, $5)";

/// The workflows of one owner that ended before a time with one of these statuses. Items and child workflows go only
/// with their root, which may still have to undo them.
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
        let table = workflows_by(tx, "workflows_ended");
        tx.query_one(&format!("SELECT count(*) FROM {table} WHERE {SELECTED}"), &self.values()?)
    }

    /// Returns the number of deleted workflows.
    pub(crate) fn delete_batch(&self, tx: &mut dyn Transaction) -> Result<usize, DbError> {
        let lock = tx.for_update();
        delete_oldest(tx, SELECTED, &self.values()?, lock)
    }
}

/// Deletes a batch of the workflows of all owners that ended before a time. Returns their number.
pub(crate) fn delete_workflows(tx: &mut dyn Transaction, before: Timestamp) -> Result<usize, DbError> {
    let lock = tx.skip_locked();
    delete_oldest(tx, "ended_at < $1 AND parent_id IS NULL", params![before], lock)
}

/// `lock` keeps the selected workflows from being retried meanwhile.
fn delete_oldest(tx: &mut dyn Transaction, condition: &str, values: &[Value], lock: &str) -> Result<usize, DbError> {
    let (columns, table) = (db::columns::<Candidate>(), workflows_by(tx, "workflows_ended"));
    let sql = format!("SELECT {columns} FROM {table} WHERE {condition} ORDER BY ended_at LIMIT {BATCH} {lock}");
    prefer_indexes(tx)?;
    let roots: Vec<Candidate> = tx.query_as(&sql, values)?;
    delete_roots(tx, &roots, Cause::Age)?;
    Ok(roots.len())
}

/// The events of one owner.
#[derive(Debug, Deserialize)]
pub(crate) struct KeptEvents {
    pub(crate) owner: TenantId,
    pub(crate) oldest_at: Timestamp,
    /// The time from which an open workflow or a queued start may need the events.
    pub(crate) needed_since: Option<Timestamp>,
}

pub(crate) fn kept_events(tx: &mut dyn Transaction) -> Result<Vec<KeptEvents>, DbError> {
    // It jumps from one owner to the next in the index.
    tx.query_as(
        "WITH RECURSIVE owners (tenant) AS (
             SELECT min(owner) FROM events
             UNION ALL SELECT (SELECT min(owner) FROM events WHERE owner > tenant) FROM owners WHERE tenant IS NOT NULL),
         starts AS MATERIALIZED (SELECT min(due_at) AS since FROM jobs WHERE kind = 'start')
         SELECT tenant AS owner, (SELECT min(created_at) FROM events WHERE owner = tenant) AS oldest_at,
             (SELECT min(since) FROM (
                 SELECT since FROM starts
                 UNION ALL SELECT min(events_since) FROM workflows WHERE owner = tenant AND events_since IS NOT NULL) AS readers
             ) AS needed_since
         FROM owners WHERE tenant IS NOT NULL",
        &[],
    )
}

/// Deletes a batch of an owner's events before a time, and of the ends of workflows before another, unless a queued arrival may
/// still need one. Returns their times.
pub(crate) fn delete_events(
    tx: &mut dyn Transaction,
    owner: &TenantId,
    before: Timestamp,
    ends_before: Timestamp,
) -> Result<Vec<Timestamp>, DbError> {
    let [a, b, c] = WorkflowStatus::ENDED.map(end_event_name);
    tx.query_as(
        "DELETE FROM events WHERE (owner, name, id) IN (
                 SELECT owner, name, id FROM events WHERE owner = $8 AND created_at < $2 AND (created_at < $1 OR name IN ($3, $4, $5))
                 ORDER BY created_at LIMIT $9)
             AND NOT EXISTS (SELECT 1 FROM jobs WHERE kind = $6 AND state <> $7)
         RETURNING created_at",
        params![before, ends_before.max(before), a, b, c, ARRIVAL_KIND, JobState::Dead, owner, EVENTS_BATCH],
    )
}

/// Deletes the documents that nothing refers to.
pub(crate) fn delete_documents(tx: &mut dyn Transaction, unused_since: Timestamp) -> Result<(), DbError> {
    tx.send(
        "DELETE FROM workflow_documents WHERE used_at < $1
             AND NOT EXISTS (SELECT 1 FROM workflows WHERE document_hash = hash)
             AND NOT EXISTS (SELECT 1 FROM workflow_definitions WHERE document_hash = hash)",
        params![unused_since],
    )?;
    tx.send(
        "DELETE FROM unlimited_documents
         WHERE NOT EXISTS (SELECT 1 FROM workflow_documents AS kept WHERE kept.hash = unlimited_documents.hash)",
        &[],
    )
}

pub(crate) fn delete_chains(tx: &mut dyn Transaction, unused_since: Timestamp) -> Result<(), DbError> {
    tx.send("DELETE FROM chains WHERE used_at < $1", params![unused_since])
}
