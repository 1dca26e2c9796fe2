//! Finds the workflows and events about a person.

use api_common::TenantId;
use clock::Timestamp;
use db::{DbError, Transaction, params, select};
use db_service::vault::{StoredJson, Vault};
use expr::Json;
use serde::Deserialize;
use workflow_api::privacy::ExportedEvent;
use workflow_api::{EventId, WorkflowId};

use super::planner::{prefer_indexes, workflows_by};

/// A person, as one tenant names them.
#[derive(Debug, Clone)]
pub(crate) struct Person {
    pub(crate) owner: TenantId,
    pub(crate) data_subject: String,
}

/// A workflow, item or child workflow about a person.
#[derive(Debug, Deserialize)]
pub(crate) struct PersonWorkflow {
    pub(crate) id: WorkflowId,
    pub(crate) root_id: Option<WorkflowId>,
}

/// The workflows about a person whose ids follow `after`, oldest first.
pub(crate) fn person_workflows(
    tx: &mut dyn Transaction,
    person: &Person,
    after: &str,
    limit: usize,
) -> Result<Vec<PersonWorkflow>, DbError> {
    let table = workflows_by(tx, "workflows_subject");
    let sql = format!(
        "SELECT id, root_id FROM {table} WHERE owner = $1 AND data_subject = $2 AND id > $3 ORDER BY id LIMIT $4"
    );
    prefer_indexes(tx)?;
    tx.query_as(&sql, params![person.owner, person.data_subject, after, limit])
}

/// The events about a person that follow the one with this name and id.
pub(crate) fn events(
    tx: &mut dyn Transaction,
    vault: &Vault,
    person: &Person,
    (name, id): (&str, &str),
    limit: usize,
) -> Result<Vec<ExportedEvent>, DbError> {
    #[derive(Deserialize)]
    struct Row {
        id: EventId,
        name: String,
        key: String,
        data: StoredJson<Json>,
        created_at: Timestamp,
    }
    let sql = select!(
        Row,
        "FROM events WHERE owner = $1 AND data_subject = $2 AND (name, id) > ($3, $4) ORDER BY name, id LIMIT $5"
    );
    let open = |row: Row| {
        Ok(ExportedEvent {
            id: row.id,
            event: row.name,
            key: row.key,
            data: vault.open_json(row.data)?,
            received_at: row.created_at,
        })
    };
    let rows = tx.query_as(sql, params![person.owner, person.data_subject, name, id, limit])?;
    rows.into_iter().map(open).collect()
}

pub(crate) fn count_events(tx: &mut dyn Transaction, person: &Person) -> Result<usize, DbError> {
    let sql = "SELECT count(*) FROM events WHERE owner = $1 AND data_subject = $2";
    tx.query_one(sql, params![person.owner, person.data_subject])
}

/// Deletes up to `limit` events about a person, and the starts that they have triggered and that still wait. Returns their number.
pub(crate) fn delete_events(tx: &mut dyn Transaction, person: &Person, limit: usize) -> Result<usize, DbError> {
    #[derive(Deserialize)]
    struct Row {
        name: String,
        id: EventId,
    }
    let sql = select!(Row, "FROM events WHERE owner = $1 AND data_subject = $2 LIMIT $3");
    let events: Vec<Row> = tx.query_as(sql, params![person.owner, person.data_subject, limit])?;
    for Row { name, id } in &events {
        let sql = "DELETE FROM events WHERE owner = $1 AND name = $2 AND id = $3";
        tx.send(sql, params![person.owner, name, id])?;
        let sql = "DELETE FROM trigger_log WHERE owner = $1 AND event = $2 AND event_id = $3";
        tx.send(sql, params![person.owner, name, id])?;
        tx.send(
            "DELETE FROM jobs WHERE state = 'waiting' AND lane = 'start' AND substr(id, 1, length($1)) = $1",
            params![format!("{} trigger {name} {id} ", person.owner)],
        )?;
    }
    Ok(events.len())
}

/// Records that an event is about a person, unless it names one. For the event that has become the input of their workflow.
pub(crate) fn tag_event(tx: &mut dyn Transaction, person: &Person, name: &str, id: &str) -> Result<(), DbError> {
    tx.send(
        "UPDATE events SET data_subject = $2 WHERE owner = $1 AND name = $3 AND id = $4 AND data_subject IS NULL",
        params![person.owner, person.data_subject, name, id],
    )
}
