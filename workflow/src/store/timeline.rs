//! The jobs of a tree of workflows in the order of their times. `migrations/0012_timeline.sql` describes the columns.

use std::time::Duration;

use clock::Timestamp;
use db::{DbError, Transaction, params, select};
use db_service::vault::{StoredPayload, Vault};
use jobs::Job;
use serde::Deserialize;
use workflow_api::WorkflowId;

use super::queue::Task;

/// A shorter delay counts as none.
const LATE: Duration = Duration::from_secs(1);
/// All but the messages between parents and children. The text has to match the partial index.
const IS_TIMER: &str = "lane <> 'children' AND state <> 'dead'";
/// Of jobs with the same time, a step's timer precedes the workflow's timeout.
const FIRST: &str = "ORDER BY fires_at, kind DESC, id LIMIT 1";

#[derive(Debug, Deserialize)]
pub(crate) struct Entry {
    pub(crate) id: String,
    pub(crate) fires_at: Timestamp,
    pub(crate) expires_at: Timestamp,
    run: i64,
    kind: String,
    body: String,
}

impl Entry {
    /// Whether the first due timer of a tree concerns all of it: it is late, or a workflow's timeout. [`lock_root`] decides likewise.
    pub(crate) fn concerns_tree(&self, now: Timestamp) -> bool {
        if_late(self.fires_at, now).is_some() || self.kind == "deadline"
    }

    pub(crate) fn task(&self, vault: &Vault) -> Result<Task, DbError> {
        db::from_variant(&self.kind, &vault.open_payload(StoredPayload::from_column(self.body.clone()))?)
    }
}

/// `due_at`, if it is late by now.
pub(crate) fn if_late(due_at: Timestamp, now: Timestamp) -> Option<Timestamp> {
    (due_at + LATE <= now).then_some(due_at)
}

/// Puts a stored job on the timeline of `root`.
pub(crate) fn add(tx: &mut dyn Transaction, id: &str, root: &WorkflowId, at: Timestamp) -> Result<(), DbError> {
    tx.send("UPDATE jobs SET root_id = $2, fires_at = $3 WHERE id = $1", params![id, root, at])
}

/// Stores the job of a timer or timeout that is due at `at`, and puts it on the timeline of `root`.
pub(crate) fn add_timer(
    tx: &mut dyn Transaction,
    vault: &Vault,
    timer: &Task,
    id: &str,
    root: &WorkflowId,
    at: Timestamp,
) -> Result<(), DbError> {
    timer.enqueue(tx, vault, id, at)?;
    add(tx, id, root, at)
}

pub(crate) fn move_to(tx: &mut dyn Transaction, id: &str, at: Timestamp) -> Result<(), DbError> {
    tx.send("UPDATE jobs SET fires_at = $2 WHERE id = $1", params![id, at])
}

/// The earliest timer of a tree that fires by a time. `only` limits it to one workflow.
pub(crate) fn first_timer(
    tx: &mut dyn Transaction,
    root: &WorkflowId,
    only: Option<&WorkflowId>,
    by: Timestamp,
) -> Result<Option<Entry>, DbError> {
    let sql = select!(Entry, "FROM jobs WHERE root_id = $1 AND fires_at <= $2 AND {IS_TIMER} AND id LIKE $3 {FIRST}");
    tx.query_opt(sql, params![root, by, format!("{}%", only.map_or("", |id| id.as_str()))])
}

/// The earliest message of a tree that was caused by a time.
pub(crate) fn first_message(
    tx: &mut dyn Transaction,
    root: &WorkflowId,
    by: Timestamp,
) -> Result<Option<Entry>, DbError> {
    let sql = select!(
        Entry,
        "FROM jobs WHERE root_id = $1 AND fires_at <= $2 AND lane = 'children' AND state <> 'dead' {FIRST}"
    );
    tx.query_opt(sql, params![root, by])
}

/// The row of a claimed job. `None` if it was deleted, replaced or taken over.
pub(crate) fn find(tx: &mut dyn Transaction, job: &Job) -> Result<Option<Entry>, DbError> {
    tx.query_opt(
        "SELECT id, coalesce(fires_at, due_at) AS fires_at, expires_at, run, kind, body FROM jobs WHERE id = $1 AND run = $2",
        params![job.id, job.run],
    )
}

/// Deletes a job in any state. False if it has changed since it was read.
pub(crate) fn take(tx: &mut dyn Transaction, entry: &Entry) -> Result<bool, DbError> {
    Ok(tx.execute("DELETE FROM jobs WHERE id = $1 AND run = $2", params![entry.id, entry.run])? > 0)
}

/// Locks the root of a workflow if the first due timer [concerns the tree](Entry::concerns_tree). It costs no round trip.
pub(crate) fn lock_root(tx: &mut dyn Transaction, of: &WorkflowId, now: Timestamp) -> Result<(), DbError> {
    let sql = db::sql!(
        "SELECT id FROM workflows WHERE id = (
             SELECT CASE WHEN fires_at <= $3 OR kind = 'deadline' THEN root_id END FROM jobs
             WHERE root_id = (SELECT coalesce(root_id, id) FROM workflows WHERE id = $1) AND fires_at <= $2 AND {IS_TIMER} {FIRST})"
    );
    tx.send_lock(sql, params![of, now, now - LATE])
}
