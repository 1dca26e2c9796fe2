//! Statements that only tests need.

use db::{Database, DbError, Json, Transaction, params};
use jobs::JobState;
use serde::Deserialize;
use workflow_api::WorkflowStatus;

use super::MIGRATIONS;
use super::queue::CallTask;

/// An empty database: a file in `dir`, or else on the shared PostgreSQL server.
pub(crate) async fn database(dir: Option<&std::path::Path>) -> Database {
    if let Some(dir) = dir {
        return Database::sqlite(&dir.join("a.db"), MIGRATIONS).await.unwrap();
    }
    let url = db::testing::Server::shared().expect("PostgreSQL must be installed").new_database();
    Database::postgres(&url, "workflow", MIGRATIONS, tls::client_config(None).unwrap()).await.unwrap()
}

/// Replaces the rows of every table `{to}NAME` with those of `{from}NAME`. That takes a snapshot, or restores one.
pub(crate) fn copy_tables(tx: &mut dyn Transaction, from: &str, to: &str) -> Result<(), DbError> {
    let created = MIGRATIONS.0.iter().flat_map(|sql| sql.split("CREATE TABLE ").skip(1));
    for name in created.filter_map(|rest| rest.split_whitespace().next()) {
        tx.execute(&format!("CREATE TABLE IF NOT EXISTS {to}{name} AS SELECT * FROM {from}{name}"), &[])?;
        tx.execute(&format!("DELETE FROM {to}{name}"), &[])?;
        tx.execute(&format!("INSERT INTO {to}{name} SELECT * FROM {from}{name}"), &[])?;
    }
    Ok(())
}

/// Makes all documents look as if an earlier release had stored them.
pub(crate) fn age_documents(tx: &mut dyn Transaction) -> Result<(), DbError> {
    tx.send("INSERT INTO unlimited_documents SELECT hash FROM workflow_documents", &[])
}

/// The length of the states, results and scopes of all workflows.
pub(crate) fn stored_bytes(tx: &mut dyn Transaction) -> Result<i64, DbError> {
    tx.query_one(
        "SELECT sum(length(state)) FROM (SELECT state FROM workflows UNION ALL SELECT state FROM workflow_parts
             UNION ALL SELECT result FROM workflow_outcomes UNION ALL SELECT scope FROM workflow_scopes) AS stored",
        &[],
    )
}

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
    tx.execute("UPDATE jobs SET state = $1 WHERE state = $2", params![JobState::Waiting, JobState::Running])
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

/// The jobs that are on a timeline: `ID ROOT TIME`.
pub(crate) fn timeline(tx: &mut dyn Transaction) -> Result<Vec<String>, DbError> {
    tx.query_as("SELECT id || ' ' || root_id || ' ' || fires_at FROM jobs WHERE fires_at IS NOT NULL ORDER BY id", &[])
}

/// Makes the jobs look as if 0.1.2 had stored them, and migrates them.
pub(crate) fn migrate_timeline(tx: &mut dyn Transaction) -> Result<(), DbError> {
    let back = "DROP INDEX jobs_timers; DROP INDEX jobs_messages; ALTER TABLE jobs DROP root_id; ALTER TABLE jobs DROP fires_at;";
    let script = format!("{back}{}", include_str!("../../migrations/0012_timeline.sql"));
    script.trim_end().split_terminator(';').try_for_each(|statement| tx.send(statement, &[]))
}
