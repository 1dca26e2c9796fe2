//! The jobs of a database: adding, settling, replaying and deleting them.
//!
//! Each function is part of the caller's transaction. So a job and the record it belongs to change together.

use std::time::Duration;

use crate::claim::heads;
use crate::db::{DbError, Row, Transaction, Value};
pub use crate::pauses::LaneHealth;
use crate::pauses::{self, asked, jitter, millis};
pub use crate::tables::TABLES;

/// A time that never comes: the year 10000, in Unix milliseconds. A job with this due time waits for [`release`].
pub const HELD: i64 = 253_402_300_800_000;

/// Which jobs come first. The numbers are stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Priority {
    /// Before all others.
    Critical = 0,
    /// Before normal ones.
    High = 1,
    /// The priority of most jobs.
    Normal = 2,
    /// After all others.
    Low = 3,
}

/// A job that is to be stored.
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

/// A job that a worker has claimed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Job {
    /// The id under which the job was stored.
    pub id: String,
    /// What to do.
    pub kind: String,
    /// The payload for the service's handler.
    pub body: String,
    /// The lane, named after the resource that the job needs.
    pub lane: String,
    /// Not tried after this time, Unix milliseconds.
    pub expires_at: i64,
    /// The fencing token: the number of the claim, from 1. It is never reset, and only the newest claim can settle the job.
    pub run: i64,
    /// Runs that ended as [`Outcome::Failed`] since the job was stored or replayed.
    pub failures: i64,
    /// The start of an earlier run that was interrupted, Unix milliseconds. Its effect is unknown.
    pub cut_off_since: Option<i64>,
    /// The last backoff, before jitter.
    pause_ms: i64,
    /// Whether this run is the trial that tests its lane after a pause.
    pub(crate) is_trial: bool,
    /// Whether the last run failed.
    pub(crate) is_retry: bool,
    /// How often a worker died during a run.
    pub(crate) interruptions: i64,
    /// How often the job panicked, or crashed a worker while it ran alone.
    pub(crate) strikes: i64,
}

/// The columns that [`Job::read`] expects.
pub(crate) const COLUMNS: &str =
    "id, kind, body, lane, expires_at, run, failures, pause_ms, begun_at, is_retry, interruptions, strikes";

impl Job {
    pub(crate) fn read(row: &Row, is_trial: bool, now: i64) -> Result<Self, DbError> {
        let begun_at: i64 = row.get(8)?;
        Ok(Self {
            // The claim has stored `now` if no run was under way. An earlier worker's clock may have been ahead of this one.
            cut_off_since: (begun_at != now).then_some(begun_at),
            id: row.get(0)?,
            kind: row.get(1)?,
            body: row.get(2)?,
            lane: row.get(3)?,
            expires_at: row.get(4)?,
            run: row.get(5)?,
            failures: row.get(6)?,
            pause_ms: row.get(7)?,
            is_trial,
            is_retry: row.get(9)?,
            interruptions: row.get(10)?,
            strikes: row.get(11)?,
        })
    }
}

/// How a run ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// Done. The job is deleted; its results are in the service's own tables.
    Done,
    /// To be run again at this time, Unix milliseconds. Nothing failed.
    Later(i64),
    /// The resource that the job needs is unavailable. The job is retried until it expires, and its lane pauses.
    Unavailable {
        /// Why.
        error: String,
        /// How long the receiver asked to wait.
        retry_after: Option<Duration>,
    },
    /// This job failed, and others in its lane may succeed. The lane goes on, and the retry comes after its fresh jobs.
    Failed {
        /// Why.
        error: String,
        /// Most retries after failures. `None`: retry until the job expires.
        repeats_max: Option<i64>,
        /// The pause before the next run. `None`: exponential backoff.
        pause: Option<Duration>,
    },
    /// Given up. The job is kept for [`replay`].
    Dead {
        /// Why.
        error: String,
    },
}

/// The state of a job after [`settle`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Settled {
    /// It was done.
    Done,
    /// It runs again at this time, Unix milliseconds.
    Again(i64),
    /// It was given up.
    Dead,
}

/// Why a result was not recorded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SettleError {
    /// The job was cancelled, or another worker has taken it over.
    #[error("the job was cancelled or taken over")]
    Lost,
    /// The database failed.
    #[error(transparent)]
    Db(#[from] DbError),
}

/// Stores a job.
///
/// # Errors
/// [`DbError::Conflict`] if there is a job with this id.
pub fn enqueue(tx: &mut dyn Transaction, job: &NewJob<'_>) -> Result<(), DbError> {
    insert(tx, job, "").map(drop)
}

/// Stores a job, unless there is one with this id. True if it was stored.
///
/// # Errors
/// Those of the database.
pub fn enqueue_new(tx: &mut dyn Transaction, job: &NewJob<'_>) -> Result<bool, DbError> {
    insert(tx, job, "ON CONFLICT (id) DO NOTHING")
}

/// Stores a job, replacing any job with the same id. A run of the replaced job can no longer record its result.
///
/// # Errors
/// Those of the database.
pub fn enqueue_again(tx: &mut dyn Transaction, job: &NewJob<'_>) -> Result<(), DbError> {
    let replace = "ON CONFLICT (id) DO UPDATE SET kind = excluded.kind, body = excluded.body, lane = excluded.lane,
             priority = excluded.priority, state = excluded.state, due_at = excluded.due_at, expires_at = excluded.expires_at,
             run = jobs.run + 1, failures = 0, pause_ms = 0, begun_at = NULL, worker = NULL, error = NULL,
             is_retry = 0, interruptions = 0, strikes = 0";
    tx.send(&insertion(replace), &values_of(job))
}

fn insert(tx: &mut dyn Transaction, job: &NewJob<'_>, on_conflict: &str) -> Result<bool, DbError> {
    Ok(tx.execute(&insertion(on_conflict), &values_of(job))? > 0)
}

fn insertion(on_conflict: &str) -> String {
    format!(
        "INSERT INTO jobs (id, kind, body, lane, priority, state, due_at, expires_at, run, failures, pause_ms)
         VALUES ($1, $2, $3, $4, $5, 'waiting', $6, $7, 0, 0, 0) {on_conflict}"
    )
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

/// Records how a run ended, as part of the transaction that records its results.
///
/// # Errors
/// [`SettleError::Lost`] if the job was cancelled or taken over. The caller must return the error, so that its results are
/// rolled back.
pub fn settle(tx: &mut dyn Transaction, job: &Job, outcome: &Outcome, now: i64) -> Result<Settled, SettleError> {
    settle_with_lane(tx, job, outcome, outcome.lane_health(), now)
}

/// Like [`settle`], for a run that shows something else about its lane than [`Outcome::lane_health`] says. For example, a
/// timeout counts as a failure of the job and also pauses the lane.
///
/// # Errors
/// As for [`settle`].
pub fn settle_with_lane(
    tx: &mut dyn Transaction,
    job: &Job,
    outcome: &Outcome,
    lane: LaneHealth,
    now: i64,
) -> Result<Settled, SettleError> {
    let doubled = pauses::next_of_job(job.pause_ms);
    let pause = jitter(doubled);
    let again = |at: i64| (Settled::Again(at), at);
    let (settled, due_at) = match outcome {
        Outcome::Done => (Settled::Done, now),
        Outcome::Later(at) => again(*at),
        Outcome::Unavailable { retry_after, .. } => again(now + pause.max(asked(*retry_after))),
        Outcome::Failed {
            repeats_max,
            pause: own,
            ..
        } if repeats_max.is_none_or(|max| job.failures < max) => again(now + own.map_or(pause, millis)),
        Outcome::Failed { .. } | Outcome::Dead { .. } => (Settled::Dead, now),
    };
    let fence = [Value::from(&job.id), job.run.into()];
    let changed = if settled == Settled::Done {
        let [id, run] = fence;
        let deleted = tx.query(
            "DELETE FROM jobs WHERE id = $1 AND run = $2 AND state = 'running'
             RETURNING (SELECT count(*) FROM lanes WHERE lane = $3)",
            &[id, run, job.lane.as_str().into()],
        )?;
        match deleted.first().map(|row| row.get(0)).transpose()? {
            // The common case: the lane has no failures to clear.
            Some(0_i64) if lane == LaneHealth::Up => return Ok(settled),
            lanes => u64::from(lanes.is_some()),
        }
    } else {
        let failed = i64::from(matches!(outcome, Outcome::Failed { .. }));
        let state = if settled == Settled::Dead { "dead" } else { "waiting" };
        let last_pause = if matches!(outcome, Outcome::Later(_)) {
            0
        } else {
            doubled
        };
        let [id, run] = fence;
        tx.execute(
            "UPDATE jobs SET state = $3, due_at = $4, failures = failures + $5, pause_ms = $6, error = $7, is_retry = $8,
                 begun_at = NULL, worker = NULL, interruptions = 0, strikes = 0
             WHERE id = $1 AND run = $2 AND state = 'running'",
            &[
                id,
                run,
                state.into(),
                due_at.into(),
                failed.into(),
                last_pause.into(),
                outcome.error().into(),
                outcome.error().is_some().into(),
            ],
        )?
    };
    if changed == 0 {
        return Err(SettleError::Lost);
    }
    pauses::update_lane(tx, job, lane, now)?;
    Ok(settled)
}

impl Outcome {
    /// The error message, if the run failed.
    #[must_use]
    pub fn error(&self) -> Option<&str> {
        match self {
            Self::Done | Self::Later(_) => None,
            Self::Unavailable { error, .. } | Self::Failed { error, .. } | Self::Dead { error } => Some(error),
        }
    }

    /// What this outcome shows about the lane.
    #[must_use]
    pub fn lane_health(&self) -> LaneHealth {
        match self {
            Self::Done | Self::Failed { .. } => LaneHealth::Up,
            Self::Unavailable { retry_after, .. } => LaneHealth::Down {
                retry_after: *retry_after,
            },
            Self::Later(_) | Self::Dead { .. } => LaneHealth::Unknown,
        }
    }
}

/// Lets a dead job run again, with new attempts and until a new expiry. False if there is no such job.
///
/// # Errors
/// Those of the database.
pub fn replay(tx: &mut dyn Transaction, id: &str, now: i64, expires_at: i64) -> Result<bool, DbError> {
    let replayed = tx.execute(
        "UPDATE jobs SET state = 'waiting', due_at = $2, expires_at = $3, failures = 0, pause_ms = 0, is_retry = 0, error = NULL
         WHERE id = $1 AND state = 'dead'",
        &[id.into(), now.into(), expires_at.into()],
    )?;
    Ok(replayed > 0)
}

/// Deletes a job that waits. False if it is running or dead, or unknown, or if a run of it was cut off.
///
/// # Errors
/// Those of the database.
pub fn cancel(tx: &mut dyn Transaction, id: &str) -> Result<bool, DbError> {
    Ok(tx.execute(
        "DELETE FROM jobs WHERE id = $1 AND state = 'waiting' AND begun_at IS NULL",
        &[id.into()],
    )? > 0)
}

/// Makes the waiting jobs of a lane due at once, and ends its pause. For use after a repair.
///
/// # Errors
/// Those of the database.
pub fn resume(tx: &mut dyn Transaction, lane: &str, now: i64) -> Result<(), DbError> {
    tx.execute("DELETE FROM lanes WHERE lane = $1", &[lane.into()])?;
    tx.execute(
        "UPDATE jobs SET due_at = $2 WHERE lane = $1 AND state = 'waiting' AND due_at > $2 AND due_at < $3",
        &[lane.into(), now.into(), HELD.into()],
    )?;
    Ok(())
}

/// Schedules a job that was stored as [`HELD`]. False if there is no such job.
///
/// # Errors
/// Those of the database.
pub fn release(tx: &mut dyn Transaction, id: &str, due_at: i64, expires_at: i64) -> Result<bool, DbError> {
    let released = tx.execute(
        "UPDATE jobs SET due_at = $2, expires_at = $3 WHERE id = $1 AND state = 'waiting' AND due_at = $4",
        &[id.into(), due_at.into(), expires_at.into(), HELD.into()],
    )?;
    Ok(released > 0)
}

/// Sets the time at which a job expires.
///
/// # Errors
/// Those of the database.
pub fn set_expiry(tx: &mut dyn Transaction, id: &str, expires_at: i64) -> Result<(), DbError> {
    tx.execute(
        "UPDATE jobs SET expires_at = $2 WHERE id = $1",
        &[id.into(), expires_at.into()],
    )?;
    Ok(())
}

/// Requeues the running jobs that were claimed under `name`.
pub(crate) fn return_jobs(tx: &mut dyn Transaction, name: &str) -> Result<(), DbError> {
    tx.execute(
        "UPDATE jobs SET state = 'waiting', worker = NULL WHERE worker = $1 AND state = 'running'",
        &[name.into()],
    )?;
    Ok(())
}

/// Deletes a job in any state. If it is running, it cannot record a result any more. False if it is unknown.
///
/// # Errors
/// Those of the database.
pub fn delete(tx: &mut dyn Transaction, id: &str) -> Result<bool, DbError> {
    Ok(tx.execute("DELETE FROM jobs WHERE id = $1", &[id.into()])? > 0)
}

/// The backlog of the queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Load {
    /// Jobs that wait: for their time, for their lane, or for a worker.
    pub waiting_jobs: i64,
    /// Lanes that pause after an outage.
    pub paused_lanes: i64,
    /// How long the most overdue job has been due, in milliseconds. Paused lanes do not count.
    pub late_ms: i64,
}

/// Measures the backlog.
///
/// # Errors
/// Those of the database.
pub fn load(tx: &mut dyn Transaction, now: i64) -> Result<Load, DbError> {
    let mut count = |sql: &str, values: &[Value]| tx.query(sql, values)?.first().map_or(Ok(0), |row| row.get(0));
    Ok(Load {
        waiting_jobs: count("SELECT count(*) FROM jobs WHERE state = 'waiting'", &[])?,
        paused_lanes: count("SELECT count(*) FROM lanes WHERE paused_until > $1", &[now.into()])?,
        late_ms: late_ms(tx, now)?,
    })
}

/// See [`Load::late_ms`].
///
/// # Errors
/// Those of the database.
pub fn late_ms(tx: &mut dyn Transaction, now: i64) -> Result<i64, DbError> {
    let due = heads(tx)?
        .into_iter()
        .filter(|head| head.paused_until == 0)
        .map(|head| head.due_at)
        .min();
    Ok(due.map_or(0, |due| (now - due).max(0)))
}
