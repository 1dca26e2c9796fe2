//! The jobs of a database: adding, settling, replaying and deleting them.
//!
//! Each function is part of the caller's transaction. So a job and the record it belongs to change together.

use db::{DbError, Transaction, Value, params, sql};

use crate::claim::heads;
pub use crate::job::HELD;
use crate::job::{Priority, Time};
pub use crate::settle::{settle, settle_with_lane};

/// The queue's tables. A service makes them with the first step of its migrations.
pub const TABLES: &str = concat!(
    include_str!("../migrations/0001_queue.sql"),
    "-- upgrade: jobs_version\n",
    include_str!("../migrations/0002_retries_and_crashes.sql"),
    "-- upgrade: jobs_version\n",
    include_str!("../migrations/0003_lane_limits.sql"),
);

/// Stores [`values_of`] a job.
const INSERT: &str =
    "INSERT INTO jobs (id, kind, body, lane, priority, state, due_at, expires_at, run, failures, pause_ms)
     VALUES ($1, $2, $3, $4, $5, 'waiting', $6, $7, 0, 0, 0)";

/// A job that is to be stored. [`NewTask`](crate::NewTask) takes its kind and body from an enum.
#[derive(Debug, Clone)]
pub struct NewJob<'a> {
    /// Unique, also among jobs that have ended.
    pub id: &'a str,
    /// What to do. The service chooses the names.
    pub kind: &'a str,
    /// The payload for the service's handler.
    pub body: &'a str,
    /// The lane, named after the resource that the job needs, such as a receiver.
    pub lane: &'a str,
    /// Which jobs come first.
    pub priority: Priority,
    /// Not before this time, Unix milliseconds.
    pub due_at: i64,
    /// Not tried after this time, Unix milliseconds.
    pub expires_at: i64,
}

/// Stores a job.
///
/// # Errors
/// [`DbError::Conflict`] if there is a job with this id.
pub fn enqueue(tx: &mut dyn Transaction, job: &NewJob<'_>) -> Result<(), DbError> {
    tx.execute(INSERT, &values_of(job)).map(drop)
}

/// Stores a job, unless there is one with this id. True if it was stored.
///
/// # Errors
/// Those of the database.
pub fn enqueue_new(tx: &mut dyn Transaction, job: &NewJob<'_>) -> Result<bool, DbError> {
    Ok(tx.execute(sql!("{INSERT} ON CONFLICT (id) DO NOTHING"), &values_of(job))? > 0)
}

/// Stores a job, replacing any job with the same id. A run of the replaced job can no longer record its result.
///
/// # Errors
/// Those of the database.
pub fn enqueue_again(tx: &mut dyn Transaction, job: &NewJob<'_>) -> Result<(), DbError> {
    let replace = sql!("{INSERT} ON CONFLICT (id) DO UPDATE SET kind = excluded.kind, body = excluded.body, lane = excluded.lane,
             priority = excluded.priority, state = excluded.state, due_at = excluded.due_at, expires_at = excluded.expires_at,
             run = jobs.run + 1, failures = 0, pause_ms = 0, begun_at = NULL, worker = NULL, error = NULL,
             is_retry = 0, interruptions = 0, strikes = 0");
    tx.send(replace, &values_of(job))
}

fn values_of(job: &NewJob<'_>) -> [Value; 7] {
    [
        job.id.into(),
        job.kind.into(),
        job.body.into(),
        job.lane.into(),
        (job.priority as i64).into(),
        job.due_at.into(),
        job.expires_at.into(),
    ]
}

/// Lets a dead job run again, with new attempts and until a new expiry. False if there is no such job.
///
/// # Errors
/// Those of the database.
pub fn replay(tx: &mut dyn Transaction, id: &str, now: impl Time, expires_at: impl Time) -> Result<bool, DbError> {
    Ok(!crate::renewal::replay_all(tx, &[id], now.millis(), expires_at.millis())?.is_empty())
}

/// Deletes a job that waits. False if it is running or dead, or unknown, or if a run of it was cut off.
///
/// # Errors
/// Those of the database.
pub fn cancel(tx: &mut dyn Transaction, id: &str) -> Result<bool, DbError> {
    Ok(tx.execute("DELETE FROM jobs WHERE id = $1 AND state = 'waiting' AND begun_at IS NULL", params![id])? > 0)
}

/// Makes the waiting jobs of a lane due at once, and ends its pause. For use after a repair.
///
/// # Errors
/// Those of the database.
pub fn resume(tx: &mut dyn Transaction, lane: &str, now: impl Time) -> Result<(), DbError> {
    tx.execute("DELETE FROM lanes WHERE lane = $1", params![lane])?;
    tx.execute(
        "UPDATE jobs SET due_at = $2 WHERE lane = $1 AND state = 'waiting' AND due_at > $2 AND due_at < $3",
        params![lane, now.millis(), HELD],
    )?;
    Ok(())
}

/// Makes a job that waits [`HELD`]. It still expires.
///
/// # Errors
/// Those of the database.
pub fn hold(tx: &mut dyn Transaction, id: &str) -> Result<(), DbError> {
    let update = "UPDATE jobs SET due_at = $2 WHERE id = $1 AND state = 'waiting'";
    tx.send(update, params![id, HELD])
}

/// Schedules a job that is [`HELD`]. False if there is no such job.
///
/// # Errors
/// Those of the database.
pub fn release(tx: &mut dyn Transaction, id: &str, due_at: impl Time, expires_at: impl Time) -> Result<bool, DbError> {
    let released = tx.execute(
        "UPDATE jobs SET due_at = $2, expires_at = $3 WHERE id = $1 AND state = 'waiting' AND due_at = $4",
        params![id, due_at.millis(), expires_at.millis(), HELD],
    )?;
    Ok(released > 0)
}

/// Sets the time at which a job expires.
///
/// # Errors
/// Those of the database.
pub fn set_expiry(tx: &mut dyn Transaction, id: &str, expires_at: impl Time) -> Result<(), DbError> {
    tx.send("UPDATE jobs SET expires_at = $2 WHERE id = $1", params![id, expires_at.millis()])
}

/// Deletes a job in any state. If it is running, it cannot record a result any more. False if it is unknown.
///
/// # Errors
/// Those of the database.
pub fn delete(tx: &mut dyn Transaction, id: &str) -> Result<bool, DbError> {
    Ok(tx.execute("DELETE FROM jobs WHERE id = $1", params![id])? > 0)
}

/// The backlog of the queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Load {
    /// Jobs that wait: for their time, for their lane, or for a worker.
    pub waiting_jobs: i64,
    /// Lanes that pause after an outage.
    pub paused_lanes: i64,
    /// How long the most overdue job has been due, in milliseconds. Paused and rate-limited lanes do not count.
    pub late_ms: i64,
}

/// Measures the backlog.
///
/// # Errors
/// Those of the database.
pub fn load(tx: &mut dyn Transaction, now: impl Time) -> Result<Load, DbError> {
    let now = now.millis();
    Ok(Load {
        waiting_jobs: tx.query_one("SELECT count(*) FROM jobs WHERE state = 'waiting'", &[])?,
        paused_lanes: tx.query_one("SELECT count(*) FROM lanes WHERE paused_until > $1", params![now])?,
        late_ms: late_ms(tx, now)?,
    })
}

/// See [`Load::late_ms`].
///
/// # Errors
/// Those of the database.
pub fn late_ms(tx: &mut dyn Transaction, now: impl Time) -> Result<i64, DbError> {
    let due = heads(tx)?
        .into_iter()
        .filter(|head| head.paused_until == 0 && head.next_slot_us.is_none())
        .map(|head| head.due_at)
        .min();
    Ok(due.map_or(0, |due| (now.millis() - due).max(0)))
}
