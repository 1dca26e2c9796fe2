//! Deletes workflows with everything that is stored about them. Retention, cleanup, `DELETE` and erasure all end here.
//!
//! A tree of items and child workflows can be too large for one transaction. Its root goes first, so that it cannot be retried
//! with half of its items. `deleted_roots` records that the rest is still to be deleted, and the sweep finishes it after a crash.

use std::collections::BTreeSet;

use api_common::TenantId;
use db::{DbError, Transaction, params, select};
use jobs::JobState;
use serde::{Deserialize, Serialize};
use workflow_api::{WorkflowId, WorkflowStatus};

use super::planner::prefer_indexes;
use crate::model::external_event::end_event_name;

/// Workflows deleted in one transaction, so that others do not wait long.
pub(crate) const BATCH: usize = 500;

/// The tables whose rows belong to the workflow in their column `workflow_id`.
const WORKFLOW_TABLES: &[&str] = &[
    "approvals",
    "approvals_backlog",
    "event_waits",
    "events_taken",
    "progress_outbox",
    "step_attempts",
    "trigger_log",
    "workflow_log",
    "workflow_outcomes",
    "workflow_parts",
    "workflow_scopes",
];

/// Why a workflow is deleted. Each cause deletes more than the one before. The names are stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Cause {
    /// Its notifications are still sent, and other workflows can still wait for its end.
    Age,
    /// Its notifications and the event of its end are deleted too.
    Request,
    /// The events that it has consumed are deleted too, if they have a key. Those without one are meant for all workflows.
    Erasure,
}

impl Cause {
    pub(crate) const ALL: [Self; 3] = [Self::Erasure, Self::Request, Self::Age];
}

/// The columns that the deletion of a workflow needs.
#[derive(Debug, Deserialize)]
pub(crate) struct Candidate {
    pub(crate) id: WorkflowId,
    owner: TenantId,
    document_hash: String,
    pub(crate) status: WorkflowStatus,
    pub(crate) root_id: Option<WorkflowId>,
}

/// Reads a workflow, and keeps it from being retried until the commit.
pub(crate) fn lock(tx: &mut dyn Transaction, owner: &TenantId, id: &WorkflowId) -> Result<Option<Candidate>, DbError> {
    let found = tx.lock::<Candidate>(select!(Candidate, "FROM workflows WHERE id = $1"), params![id])?;
    Ok(found.filter(|found| found.owner == *owner))
}

/// Deletes locked workflows that have ended and have no parent. [`delete_descendants`] has to follow.
pub(crate) fn delete_roots(tx: &mut dyn Transaction, roots: &[Candidate], cause: Cause) -> Result<(), DbError> {
    prefer_indexes(tx)?;
    for root in roots {
        tx.send(
            "INSERT INTO deleted_roots (root_id, cause) SELECT root_id, $2 FROM workflows WHERE root_id = $1 LIMIT 1",
            params![root.id, cause],
        )?;
    }
    delete(tx, roots, cause)
}

/// Deletes a batch of the items and child workflows of the roots that were deleted for this cause. True if there may be more.
pub(crate) fn delete_descendants(tx: &mut dyn Transaction, cause: Cause) -> Result<bool, DbError> {
    let sql = "SELECT root_id FROM deleted_roots WHERE cause = $1 ORDER BY root_id LIMIT $2";
    let roots: Vec<WorkflowId> = tx.query_as(sql, params![cause, BATCH])?;
    let mut room = BATCH;
    prefer_indexes(tx)?;
    for root in &roots {
        // Locking the record makes two transactions take turns on a tree.
        let record = "SELECT root_id FROM deleted_roots WHERE root_id = $1";
        tx.lock::<WorkflowId>(record, params![root])?;
        let sql = select!(Candidate, "FROM workflows WHERE root_id = $1 LIMIT $2");
        let descendants: Vec<Candidate> = tx.query_as(sql, params![root, room])?;
        delete(tx, &descendants, cause)?;
        room -= descendants.len();
        if room == 0 {
            return Ok(true);
        }
        tx.send("DELETE FROM deleted_roots WHERE root_id = $1", params![root])?;
    }
    Ok(roots.len() == BATCH)
}

fn delete(tx: &mut dyn Transaction, workflows: &[Candidate], cause: Cause) -> Result<(), DbError> {
    let statements = WORKFLOW_TABLES.iter();
    let statements = statements.map(|table| format!("DELETE FROM {table} WHERE workflow_id = $1"));
    let statements: Vec<String> = statements.collect();
    for Candidate { id, owner, .. } in workflows {
        tx.send("DELETE FROM workflows WHERE id = $1", params![id])?;
        delete_jobs(tx, id, cause)?;
        if cause != Cause::Age {
            let [a, b, c] = WorkflowStatus::ENDED.map(end_event_name);
            let sql = "DELETE FROM events WHERE owner = $1 AND name IN ($3, $4, $5) AND key = $2";
            tx.send(sql, params![owner, id, a, b, c])?;
        }
        if cause == Cause::Erasure {
            tx.send(
                "DELETE FROM events WHERE key <> '' AND data_subject IS NULL AND owner = $1
                     AND (name, id) IN (SELECT name, event_id FROM events_taken WHERE workflow_id = $2)",
                params![owner, id],
            )?;
        }
        for statement in &statements {
            tx.send(statement, params![id])?;
        }
    }
    if cause == Cause::Age {
        // A queued start may still need a document, so retention gives it time.
        return Ok(());
    }
    let documents: BTreeSet<&str> = workflows.iter().map(|workflow| &*workflow.document_hash).collect();
    documents.into_iter().try_for_each(|hash| delete_document(tx, hash))
}

/// The id of each job of a workflow begins with the workflow's id and a dot.
fn delete_jobs(tx: &mut dyn Transaction, id: &WorkflowId, cause: Cause) -> Result<(), DbError> {
    const ALL: &str = "DELETE FROM jobs WHERE id > $1 AND id < $2 AND substr(id, 1, length($1) + 1) = $1 || '.'";
    // The range selects the index entries. Collations disagree about punctuation, so it ends with a letter after all hex digits.
    let mut end = id.to_string();
    end.pop();
    end.push('z');
    match cause {
        Cause::Age => tx.send(db::sql!("{ALL} AND state = $3"), params![id, end, JobState::Dead]),
        Cause::Request | Cause::Erasure => tx.send(ALL, params![id, end]),
    }
}

/// Deletes a document if nothing refers to it any more.
fn delete_document(tx: &mut dyn Transaction, hash: &str) -> Result<(), DbError> {
    const UNUSED: &str = "FROM workflow_documents WHERE hash = $1
         AND NOT EXISTS (SELECT 1 FROM workflow_definitions WHERE document_hash = $1)
         AND NOT EXISTS (SELECT 1 FROM workflows WHERE document_hash = $1)";
    // A concurrent start has locked the row. Only a statement that begins after its commit sees its workflow.
    if tx.lock::<String>(db::sql!("SELECT hash {UNUSED}"), params![hash])?.is_some() {
        tx.send(db::sql!("DELETE {UNUSED}"), params![hash])?;
        tx.send("DELETE FROM unlimited_documents WHERE hash = $1", params![hash])?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn no_table_of_a_workflow_is_forgotten() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("workflow.db");
        let db = db::Database::sqlite(&path, crate::store::MIGRATIONS).await.unwrap();
        let sql = "SELECT tables.name FROM sqlite_schema AS tables, pragma_table_info(tables.name) AS columns
             WHERE tables.type = 'table' AND columns.name = 'workflow_id' ORDER BY 1";
        let tables = db.read(|tx| tx.query_as::<String>(sql, &[])).await.unwrap();
        assert_eq!(tables, WORKFLOW_TABLES);
    }
}
