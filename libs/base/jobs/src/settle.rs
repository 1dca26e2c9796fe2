//! How a run ends, and what that means for its job.

use std::time::Duration;

use db::{DbError, Transaction, params};

use crate::job::{Job, JobState, Time};
use crate::pauses::{self, LaneHealth, asked, jitter, millis};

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
    /// Given up. The job is kept for [`replay`](crate::queue::replay).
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

impl From<error::Error> for SettleError {
    fn from(error: error::Error) -> Self {
        Self::Db(error.into())
    }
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
            Self::Unavailable { retry_after, .. } => LaneHealth::Down { retry_after: *retry_after },
            Self::Later(_) | Self::Dead { .. } => LaneHealth::Unknown,
        }
    }
}

/// Records how a run ended, as part of the transaction that records its results.
///
/// # Errors
/// [`SettleError::Lost`] if the job was cancelled or taken over. The caller must return the error, so that its results are
/// rolled back.
pub fn settle(tx: &mut dyn Transaction, job: &Job, outcome: &Outcome, now: impl Time) -> Result<Settled, SettleError> {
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
    now: impl Time,
) -> Result<Settled, SettleError> {
    let now = now.millis();
    let doubled = pauses::next_of_job(job.pause_ms);
    let pause = jitter(doubled);
    let again = |at: i64| (Settled::Again(at), at);
    let (settled, due_at) = match outcome {
        Outcome::Done => (Settled::Done, now),
        Outcome::Later(at) => again(*at),
        Outcome::Unavailable { retry_after, .. } => again(now + pause.max(asked(*retry_after))),
        Outcome::Failed { repeats_max, pause: own, .. } if repeats_max.is_none_or(|max| job.failures < max) => {
            again(now + own.map_or(pause, millis))
        }
        Outcome::Failed { .. } | Outcome::Dead { .. } => (Settled::Dead, now),
    };
    let was_running = if settled == Settled::Done {
        let lane_rows = tx.query_opt::<i64>(
            "DELETE FROM jobs WHERE id = $1 AND run = $2 AND state = 'running'
             RETURNING (SELECT count(*) FROM lanes WHERE lane = $3)",
            params![job.id, job.run, job.lane],
        )?;
        // The common case: the lane has no failures to clear.
        if lane_rows == Some(0) && lane == LaneHealth::Up {
            return Ok(settled);
        }
        lane_rows.is_some()
    } else {
        let state = if settled == Settled::Dead { JobState::Dead } else { JobState::Waiting };
        let failed = matches!(outcome, Outcome::Failed { .. });
        let pause_ms = if matches!(outcome, Outcome::Later(_)) { 0 } else { doubled };
        let error = outcome.error();
        tx.execute(
            "UPDATE jobs SET state = $3, due_at = $4, failures = failures + $5, pause_ms = $6, error = $7, is_retry = $8,
                 begun_at = NULL, worker = NULL, interruptions = 0, strikes = 0
             WHERE id = $1 AND run = $2 AND state = 'running'",
            params![job.id, job.run, state, due_at, failed, pause_ms, error, error.is_some()],
        )? > 0
    };
    if !was_running {
        return Err(SettleError::Lost);
    }
    pauses::update_lane(tx, job, lane, now)?;
    Ok(settled)
}
