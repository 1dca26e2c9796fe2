//! How long a job pauses after a failure, and a lane after an outage.

use std::time::Duration;

use clock::backoff;
use db::{DbError, Transaction, params, select};
use rand::RngExt;
use serde::Deserialize;

use crate::job::Job;

/// Pause after an error of the database.
pub(crate) const DATABASE_PAUSE: Duration = Duration::from_secs(1);
/// First pause of a job, and of a lane. Each further one is twice as long.
const PAUSE_MIN: Duration = Duration::from_secs(1);
/// Longest pause of a job.
const JOB_PAUSE_MAX: Duration = Duration::from_mins(5);
/// Longest pause of a lane, unless the receiver asks for more.
const LANE_PAUSE_MAX: Duration = Duration::from_mins(1);
/// Longest pause that a receiver may ask for.
const RETRY_AFTER_MAX: Duration = Duration::from_hours(1);

/// What a run has shown about the resource that its lane stands for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LaneHealth {
    /// It responded, even if it rejected this job. A trial ends the lane's pause.
    Up,
    /// It is unreachable, silent or overloaded. The lane pauses.
    Down {
        /// How long the receiver asked to wait.
        retry_after: Option<Duration>,
    },
    /// Nothing was learned. If this was the trial, the next job becomes the trial.
    Unknown,
}

/// The backoff of a job that follows `last_ms`, before jitter.
pub(crate) fn next_of_job(last_ms: i64) -> i64 {
    let last = Duration::from_millis(u64::try_from(last_ms).unwrap_or(0));
    millis(backoff::delay(last, JOB_PAUSE_MAX, 1).max(PAUSE_MIN))
}

/// Pauses a lane that is down, and opens it once it is up.
pub(crate) fn update_lane(tx: &mut dyn Transaction, job: &Job, health: LaneHealth, now: i64) -> Result<(), DbError> {
    let lane = job.lane.as_str();
    let state = state_of(tx, lane)?;
    if state.is_some_and(LaneState::is_paused) && !job.is_trial {
        // This run began before the pause, so it does not show whether the lane has recovered.
        return Ok(());
    }
    match health {
        LaneHealth::Up if state.is_some() => tx.send("DELETE FROM lanes WHERE lane = $1", params![lane]),
        LaneHealth::Unknown if job.is_trial => {
            tx.send("UPDATE lanes SET paused_until = $2 WHERE lane = $1", params![lane, now])
        }
        LaneHealth::Up | LaneHealth::Unknown => Ok(()),
        LaneHealth::Down { retry_after } => {
            let earlier = state.map_or(0, |state| state.outages);
            let doubled = backoff::delay(PAUSE_MIN, LANE_PAUSE_MAX, u32::try_from(earlier).unwrap_or(u32::MAX));
            let pause = jitter(millis(doubled)).max(asked(retry_after));
            tx.send(
                "INSERT INTO lanes (lane, failures, paused_until) VALUES ($1, $2, $3)
                 ON CONFLICT (lane) DO UPDATE SET failures = excluded.failures, paused_until = excluded.paused_until",
                params![lane, earlier + 1, now + pause],
            )
        }
    }
}

/// Whether a lane pauses, or waits for the result of a trial.
pub(crate) fn is_paused(tx: &mut dyn Transaction, lane: &str) -> Result<bool, DbError> {
    Ok(state_of(tx, lane)?.is_some_and(LaneState::is_paused))
}

/// Deletes the rows of lanes whose pause is over and in which no job waits. An address may never be used again.
pub(crate) fn forget_idle_lanes(tx: &mut dyn Transaction, now: i64) -> Result<(), DbError> {
    tx.send(
        "DELETE FROM lanes WHERE paused_until <= $1
             AND NOT EXISTS (SELECT 1 FROM jobs WHERE jobs.lane = lanes.lane AND state = 'waiting')",
        params![now],
    )
}

/// A row of `lanes`.
#[derive(Debug, Clone, Copy, Deserialize)]
struct LaneState {
    /// Consecutive runs that found the lane down.
    #[serde(rename = "failures")]
    outages: i64,
    paused_until: i64,
}

impl LaneState {
    fn is_paused(self) -> bool {
        self.paused_until > 0
    }
}

fn state_of(tx: &mut dyn Transaction, lane: &str) -> Result<Option<LaneState>, DbError> {
    tx.query_opt(select!(LaneState, "FROM lanes WHERE lane = $1"), params![lane])
}

/// Changes a pause by up to 20 %, so that jobs that failed together do not retry together.
pub(crate) fn jitter(pause_ms: i64) -> i64 {
    pause_ms * rand::rng().random_range(80..=120) / 100
}

pub(crate) fn asked(retry_after: Option<Duration>) -> i64 {
    millis(retry_after.unwrap_or_default().min(RETRY_AFTER_MAX))
}

pub(crate) fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use db::{Database, Migrations};

    use super::*;
    use crate::job::Priority;
    use crate::queue::{NewJob, TABLES, enqueue};

    #[tokio::test]
    async fn a_lane_is_forgotten_only_after_its_pause_and_without_waiting_jobs() {
        let dir = tempfile::tempdir().unwrap();
        let db = Database::sqlite(&dir.path().join("jobs.db"), Migrations(&[TABLES])).await.unwrap();
        let kept = db.write::<_, DbError>(|tx| {
            tx.send("INSERT INTO lanes VALUES ('idle', 1, 5), ('paused', 1, 20), ('used', 1, 5)", &[])?;
            let job = NewJob {
                id: "job",
                kind: "send",
                body: "",
                lane: "used",
                priority: Priority::Normal,
                due_at: 0,
                expires_at: 99,
            };
            enqueue(tx, &job)?;
            forget_idle_lanes(tx, 10)?;
            Ok([is_paused(tx, "idle")?, is_paused(tx, "paused")?, is_paused(tx, "used")?])
        });
        assert_eq!(kept.await.unwrap(), [false, true, true]);
    }
}
