//! External events, the steps that wait for them, and which workflow has consumed which.

use api_common::TenantId;
use clock::Timestamp;
use db::{DbError, Json, Transaction, params, select};
use db_service::vault::{StoredJson, Vault};
use serde::{Deserialize, Serialize};
use workflow_api::{EventId, WorkflowId};

use crate::model::event::JobKey;
use crate::model::external_event::{END_PREFIX, ExternalEvent};

/// The number of locks for each name of an event with which workflows end.
const END_LOCKS: u8 = 16;

#[derive(Debug, Deserialize)]
pub(crate) struct EventRow<D = expr::Json> {
    pub(crate) id: EventId,
    pub(crate) key: String,
    pub(crate) data: D,
    pub(crate) created_at: Timestamp,
}

type StoredEvent = EventRow<StoredJson<expr::Json>>;

impl StoredEvent {
    fn open(self, vault: &Vault) -> Result<EventRow, DbError> {
        let Self { id, key, data, created_at } = self;
        let data = vault.open_json(data)?;
        Ok(EventRow { id, key, data, created_at })
    }
}

/// A step that waits for an event.
#[derive(Debug, Serialize)]
pub(crate) struct NewWait<'a> {
    pub(crate) job_id: &'a str,
    pub(crate) workflow_id: &'a WorkflowId,
    pub(crate) job: Json<JobKey>,
    pub(crate) owner: &'a TenantId,
    pub(crate) name: &'a str,
    /// If it is empty, any key matches.
    pub(crate) key: &'a str,
}

#[derive(Debug, Deserialize)]
pub(crate) struct WaitRow {
    pub(crate) job_id: String,
    pub(crate) workflow_id: WorkflowId,
    pub(crate) job: Json<JobKey>,
}

/// Locks an event name until the commit. Other transactions that store or await such an event must wait.
///
/// Every workflow ends with an event. So that the ends do not queue behind one row, their names have several locks, chosen by key.
/// A wait for any key (`None`) takes them all.
pub(crate) fn lock_name(
    tx: &mut dyn Transaction,
    owner: &TenantId,
    name: &str,
    key: Option<&str>,
) -> Result<(), DbError> {
    // No name of an event has a line break.
    let part = |number: u8| format!("{name}\n{}", number % END_LOCKS);
    let locks = match key {
        _ if !name.starts_with(END_PREFIX) => vec![name.to_owned()],
        Some(key) => vec![part(key.bytes().fold(0, u8::wrapping_add))],
        None => (0..END_LOCKS).map(part).collect(),
    };
    for lock in locks {
        tx.send(
            "INSERT INTO event_names (owner, name) VALUES ($1, $2) ON CONFLICT (owner, name) DO UPDATE SET name = excluded.name",
            params![owner, lock],
        )?;
    }
    Ok(())
}

/// False if an event with this name and id exists.
pub(crate) fn insert(
    tx: &mut dyn Transaction,
    vault: &Vault,
    owner: &TenantId,
    event: &ExternalEvent,
    now: Timestamp,
) -> Result<bool, DbError> {
    let stored = tx.execute(
        "INSERT INTO events (id, owner, name, key, data, created_at, data_subject) VALUES ($1, $2, $3, $4, $5, $6, $7)
         ON CONFLICT (owner, name, id) DO NOTHING",
        params![event.id, owner, event.name, event.key, vault.seal_json(&event.data)?, now, event.data_subject],
    )?;
    Ok(stored > 0)
}

pub(crate) fn find(
    tx: &mut dyn Transaction,
    vault: &Vault,
    owner: &TenantId,
    name: &str,
    id: &EventId,
) -> Result<Option<EventRow>, DbError> {
    let sql = select!(StoredEvent, "FROM events WHERE owner = $1 AND name = $2 AND id = $3");
    let found = tx.query_opt::<StoredEvent>(sql, params![owner, name, id])?;
    found.map(|event| event.open(vault)).transpose()
}

/// The oldest event since a time that matches a wait, and that neither its workflow nor an item's parent has consumed.
pub(crate) fn oldest_match(
    tx: &mut dyn Transaction,
    vault: &Vault,
    wait: &NewWait<'_>,
    since: Timestamp,
) -> Result<Option<EventRow>, DbError> {
    const REST: &str = "AND owner = $1 AND name = $2 AND created_at >= $4
         AND NOT EXISTS (SELECT 1 FROM events_taken WHERE name = $2 AND event_id = events.id
             AND workflow_id IN ($5, (SELECT parent_id FROM workflows WHERE id = $5 AND item IS NOT NULL)))
         ORDER BY created_at, id LIMIT 1";
    // An `OR` of the two would not use the index of keys.
    let sql = if wait.key.is_empty() {
        select!(StoredEvent, "FROM events WHERE $3 = '' {REST}")
    } else {
        select!(StoredEvent, "FROM events WHERE key = $3 {REST}")
    };
    let found = tx.query_opt::<StoredEvent>(sql, params![wait.owner, wait.name, wait.key, since, wait.workflow_id])?;
    found.map(|event| event.open(vault)).transpose()
}

pub(crate) fn insert_wait(tx: &mut dyn Transaction, wait: &NewWait<'_>) -> Result<(), DbError> {
    tx.insert("event_waits", wait)
}

pub(crate) fn delete_wait(tx: &mut dyn Transaction, job_id: &str) -> Result<(), DbError> {
    tx.send("DELETE FROM event_waits WHERE job_id = $1", params![job_id])
}

/// The steps that wait for an event. One whose timeout has passed does not, even if that has yet to be applied.
pub(crate) fn waits_for(
    tx: &mut dyn Transaction,
    owner: &TenantId,
    event: &ExternalEvent,
    now: Timestamp,
) -> Result<Vec<WaitRow>, DbError> {
    let sql = select!(
        WaitRow,
        "FROM event_waits WHERE owner = $1 AND name = $2 AND (key = $3 OR key = '')
             AND (SELECT fires_at <= $4 FROM jobs WHERE id = job_id) IS NOT TRUE ORDER BY job_id"
    );
    tx.query_as(sql, params![owner, event.name, event.key, now])
}

/// Marks an event as consumed by a workflow. False if it already was.
pub(crate) fn consume(tx: &mut dyn Transaction, workflow: &WorkflowId, name: &str, id: &str) -> Result<bool, DbError> {
    let sql = "INSERT INTO events_taken (workflow_id, name, event_id) VALUES ($1, $2, $3) ON CONFLICT DO NOTHING";
    Ok(tx.execute(sql, params![workflow, name, id])? > 0)
}

/// Reverts [`consume`].
pub(crate) fn release(tx: &mut dyn Transaction, workflow: &WorkflowId, name: &str, id: &str) -> Result<(), DbError> {
    let sql = "DELETE FROM events_taken WHERE workflow_id = $1 AND name = $2 AND event_id = $3";
    tx.send(sql, params![workflow, name, id])
}
