//! External events, and the steps that wait for them. A workflow consumes each event at most once.

use expr::Json;
use jobs::queue::{self, NewJob};
use jobs::{DbError, Priority, Transaction};
use requests::Refusal;
use requests::checks::{KEY_MAX, is_line};
use requests::stored::{json, text};
use serde::{Deserialize, Serialize};

use crate::core::event::Job;
use crate::core::size::check_size;
use crate::job_kinds::{ARRIVAL, WAKE};
use crate::starts::INPUT_MAX;

/// Events are kept for this long, for steps that begin to wait later.
pub(crate) const KEPT_MS: i64 = 7 * 86_400_000;

/// Allowance for clock skew. An event stamped up to this long before a workflow began may still be meant for it.
const CLOCKS_DIFFER_MS: i64 = 1_000;

/// The names of the events with which workflows end begin with this, and have this many locks each.
const END_PREFIX: &str = "workflow_";
const END_LOCKS: u8 = 16;

/// The body of a job that gives an event to a workflow.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Arrival {
    pub(crate) workflow: String,
    pub(crate) job: Job,
    owner: String,
    name: String,
    event: String,
}

impl Arrival {
    pub(crate) fn data(&self, tx: &mut dyn Transaction) -> Result<Json, DbError> {
        let rows = tx.query(
            "SELECT data FROM events WHERE owner = $1 AND name = $2 AND id = $3",
            &[(&self.owner).into(), (&self.name).into(), (&self.event).into()],
        )?;
        rows.first().map_or(Ok(Json::Null), |row| json(&row.get::<String>(0)?))
    }
}

/// A step that begins to wait.
pub(crate) struct Wait<'a> {
    pub(crate) job_id: &'a str,
    pub(crate) workflow: &'a str,
    pub(crate) job: Job,
    pub(crate) owner: &'a str,
    pub(crate) name: &'a str,
    /// None: any key
    pub(crate) key: Option<&'a str>,
    /// Events that arrived before this time are ignored.
    pub(crate) since: i64,
}

/// Something that happened elsewhere.
#[derive(Debug, Clone)]
pub(crate) struct ExternalEvent {
    pub(crate) id: String,
    pub(crate) name: String,
    pub(crate) key: String,
    pub(crate) data: Json,
}

impl Wait<'_> {
    /// Consumes the oldest matching event and returns its data. If there is none, registers the wait and returns `None`.
    pub(crate) fn begin(&self, tx: &mut dyn Transaction) -> Result<Option<Json>, DbError> {
        lock(tx, self.owner, self.name, self.key)?;
        let key = self.key.unwrap_or_default();
        // An `OR` of the two would not use the index of keys.
        let has_key = if self.key.is_some() { "key = $3" } else { "$3 = ''" };
        let there = tx.query(
            &format!(
                "SELECT id, data FROM events WHERE owner = $1 AND name = $2 AND {has_key} AND created_at >= $4
                     AND NOT EXISTS (SELECT 1 FROM events_taken WHERE workflow_id = $5 AND name = $2 AND event_id = events.id)
                 ORDER BY created_at, id LIMIT 1"
            ),
            &[
                self.owner.into(),
                self.name.into(),
                key.into(),
                (self.since - CLOCKS_DIFFER_MS).into(),
                self.workflow.into(),
            ],
        )?;
        if let Some(event) = there.first() {
            take(tx, self.workflow, self.name, &event.get::<String>(0)?)?;
            return Ok(Some(json(&event.get::<String>(1)?)?));
        }
        tx.execute(
            "INSERT INTO event_waits (job_id, workflow_id, job, owner, name, key) VALUES ($1, $2, $3, $4, $5, $6)",
            &[
                self.job_id.into(),
                self.workflow.into(),
                text(&self.job).into(),
                self.owner.into(),
                self.name.into(),
                key.into(),
            ],
        )?;
        Ok(None)
    }
}

/// Marks an event as consumed by a workflow. False if it already was.
pub(crate) fn take(tx: &mut dyn Transaction, workflow: &str, name: &str, event: &str) -> Result<bool, DbError> {
    let taken = tx.execute(
        "INSERT INTO events_taken (workflow_id, name, event_id) VALUES ($1, $2, $3) ON CONFLICT DO NOTHING",
        &[workflow.into(), name.into(), event.into()],
    )?;
    Ok(taken > 0)
}

/// Locks an event name until the commit. Other transactions that store or await such an event must wait.
///
/// Every workflow ends with an event. So that the ends do not queue behind one row, their names have several locks, chosen by key.
/// A wait for any key takes them all.
fn lock(tx: &mut dyn Transaction, owner: &str, name: &str, key: Option<&str>) -> Result<(), DbError> {
    // No name of an event has a line break.
    let part = |number: u8| format!("{name}\n{}", number % END_LOCKS);
    let locks = match key {
        _ if !name.starts_with(END_PREFIX) => vec![name.to_owned()],
        Some(key) => vec![part(key.bytes().fold(0, u8::wrapping_add))],
        None => (0..END_LOCKS).map(part).collect(),
    };
    for lock in locks {
        tx.execute(
            "INSERT INTO event_names (owner, name) VALUES ($1, $2) ON CONFLICT (owner, name) DO UPDATE SET name = excluded.name",
            &[owner.into(), lock.into()],
        )?;
    }
    Ok(())
}

/// Ends a step's wait. An event that was on its way to the step is released, so that a retry finds it.
pub(crate) fn abandon(tx: &mut dyn Transaction, job_id: &str) -> Result<(), DbError> {
    forget(tx, job_id)?;
    let rows = tx.query(
        "SELECT body FROM jobs WHERE id = $1 AND kind = $2",
        &[job_id.into(), ARRIVAL.into()],
    )?;
    if let Some(row) = rows.first() {
        let arrival: Arrival = json(&row.get::<String>(0)?)?;
        tx.execute(
            "DELETE FROM events_taken WHERE workflow_id = $1 AND name = $2 AND event_id = $3",
            &[arrival.workflow.into(), arrival.name.into(), arrival.event.into()],
        )?;
    }
    Ok(())
}

/// Removes a step's wait for an event.
fn forget(tx: &mut dyn Transaction, job_id: &str) -> Result<(), DbError> {
    tx.execute("DELETE FROM event_waits WHERE job_id = $1", &[job_id.into()])?;
    Ok(())
}

impl ExternalEvent {
    pub(crate) fn check(&self) -> Result<(), Refusal> {
        for (field, value, may_be_empty) in [
            ("id", &self.id, false),
            ("event", &self.name, false),
            ("key", &self.key, true),
        ] {
            if !(is_line(value, KEY_MAX) || (may_be_empty && value.is_empty())) {
                let issue = format!("expected 1 to {KEY_MAX} characters in one line");
                return Err(Refusal::invalid(field, issue));
            }
        }
        check_size("data", &self.data, INPUT_MAX)
    }

    /// Whether the stored event with this name and id has another key or other data.
    pub(crate) fn differs_from_stored(&self, tx: &mut dyn Transaction, owner: &str) -> Result<bool, DbError> {
        let rows = tx.query(
            "SELECT key, data FROM events WHERE owner = $1 AND name = $2 AND id = $3",
            &[owner.into(), (&self.name).into(), (&self.id).into()],
        )?;
        let Some(row) = rows.first() else { return Ok(false) };
        Ok(row.get::<String>(0)? != self.key || json::<Json>(&row.get::<String>(1)?)? != self.data)
    }

    /// Stores the event once. Each workflow that waits for it gets it in a job of its own. False if it was stored before.
    pub(crate) fn happen(&self, tx: &mut dyn Transaction, owner: &str, now: i64) -> Result<bool, Refusal> {
        lock(tx, owner, &self.name, Some(&self.key))?;
        let stored = tx.execute(
            "INSERT INTO events (id, owner, name, key, data, created_at) VALUES ($1, $2, $3, $4, $5, $6)
             ON CONFLICT (owner, name, id) DO NOTHING",
            &[
                (&self.id).into(),
                owner.into(),
                (&self.name).into(),
                (&self.key).into(),
                self.data.to_string().into(),
                now.into(),
            ],
        )?;
        if stored == 0 {
            return Ok(false);
        }
        let waits = tx.query(
            "SELECT job_id, workflow_id, job FROM event_waits
             WHERE owner = $1 AND name = $2 AND (key = $3 OR key = '') ORDER BY job_id",
            &[owner.into(), (&self.name).into(), (&self.key).into()],
        )?;
        for row in &waits {
            let job_id: String = row.get(0)?;
            let arrival = Arrival {
                workflow: row.get(1)?,
                job: json(&row.get::<String>(2)?)?,
                owner: owner.to_owned(),
                name: self.name.clone(),
                event: self.id.clone(),
            };
            // Two steps of one workflow do not get the same event.
            if take(tx, &arrival.workflow, &self.name, &self.id)? {
                forget(tx, &job_id)?;
                let job = NewJob {
                    // The same id replaces the step's timeout job.
                    id: &job_id,
                    kind: ARRIVAL,
                    body: &text(&arrival),
                    lane: WAKE,
                    priority: Priority::Normal,
                    due_at: now,
                    expires_at: i64::MAX,
                };
                queue::enqueue_again(tx, &job)?;
            }
        }
        Ok(true)
    }
}
