//! One run of a job: the attempt, and the transaction that records its result.
//!
//! A job that keeps crashing or panicking, or whose result cannot be recorded, is abandoned. An outage of the database is waited
//! out: a failure to record counts only if the database accepts another write right after it.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use clock::Clock;
use db::{Database, DbError, Transaction, params};
use futures_util::FutureExt;
use service::Shutdown;
use tokio::time::{Instant, sleep};

use crate::claim::{claim_one, return_jobs};
use crate::handler::{Handler, Next};
use crate::isolation::Turn;
use crate::job::Job;
use crate::pauses::{DATABASE_PAUSE, LaneHealth, is_paused};
use crate::settle::{Outcome, SettleError, Settled, settle, settle_with_lane};

/// Panics, and crashes while it ran alone, after which a job is abandoned.
const STRIKES_MAX: i64 = 3;
/// Strikes after which the handler is left out, because abandoning the job crashes too.
const STRIKES_WITH_HANDLER_MAX: i64 = STRIKES_MAX + 2;
/// Permanent errors after which a result counts as impossible to record.
const PERMANENT_ERRORS_MAX: u32 = 3;
/// How long a result may meet transient errors while other writes succeed, such as a timeout of one of its statements.
const TRANSIENT_ERRORS_MAX: Duration = Duration::from_mins(5);

// Users see these reasons, so they hold nothing from the database or the log.
const CRASHED: &str = "it crashed the service repeatedly and was abandoned";
const PANICKED: &str = "the program failed; its log says more";
const NOT_RECORDED: &str = "its result could not be stored; the service's log says why";

/// A claimed job that may run.
pub(crate) struct Run<'a, H> {
    pub(crate) db: &'a Database,
    pub(crate) handler: &'a Arc<H>,
    pub(crate) clock: &'a Clock,
    pub(crate) shutdown: &'a Shutdown,
    pub(crate) job: &'a Arc<Job>,
    pub(crate) turn: Turn<'a>,
    /// The name under which a follow-up job is claimed.
    pub(crate) follow_up_claim: String,
}

/// A run whose end is committed.
pub(crate) struct Recorded {
    pub(crate) is_lane_up: bool,
    /// A job that was stored with the result and is claimed already.
    pub(crate) follow_up: Option<Job>,
    /// Whether further jobs were stored.
    pub(crate) has_others: bool,
}

/// How a run is to end.
enum Ending<R> {
    /// The handler records the result. Without one the job has expired.
    Record(Option<R>),
    /// The attempt panicked, and is retried.
    Strike,
    /// The handler abandons the job for this reason.
    Abandon(&'static str),
    /// The job is marked as dead without the handler.
    MarkDead(&'static str),
}

impl<R> Ending<R> {
    /// What is tried if this ending cannot be stored.
    fn fallback(&self) -> Self {
        match self {
            Self::Record(_) => Self::Abandon(NOT_RECORDED),
            Self::Strike => Self::Abandon(PANICKED),
            Self::Abandon(reason) | Self::MarkDead(reason) => Self::MarkDead(reason),
        }
    }

    fn store<H: Handler<Result = R>>(
        &self,
        tx: &mut dyn Transaction,
        handler: &H,
        job: &Job,
        now: i64,
    ) -> Result<(Settled, Next), SettleError> {
        let settled = match self {
            Self::Record(result) => return handler.record(tx, job, result.as_ref(), now),
            Self::Strike => {
                let failed = Outcome::Failed { error: PANICKED.to_owned(), repeats_max: None, pause: None };
                let settled = settle_with_lane(tx, job, &failed, LaneHealth::Unknown, now)?;
                tx.send("UPDATE jobs SET strikes = $2 WHERE id = $1", params![job.id, job.strikes + 1])?;
                settled
            }
            Self::Abandon(reason) => handler.abandon(tx, job, reason, now)?,
            Self::MarkDead(reason) => {
                let error = (*reason).to_owned();
                settle(tx, job, &Outcome::Dead { error }, now)?
            }
        };
        Ok((settled, Next::default()))
    }
}

impl<H: Handler> Run<'_, H> {
    /// Attempts the job and commits its end. `None` if the job was cancelled or taken over.
    pub(crate) async fn complete(self) -> Option<Recorded> {
        let ending = self.attempt().await;
        let recorded = self.insist(ending).await;
        if recorded.is_none() {
            self.return_follow_up().await;
        }
        recorded
    }

    async fn attempt(&self) -> Ending<H::Result> {
        let job = self.job;
        if job.strikes >= STRIKES_WITH_HANDLER_MAX {
            return Ending::MarkDead(CRASHED);
        }
        if job.strikes >= STRIKES_MAX {
            return Ending::Abandon(CRASHED);
        }
        if job.expires_at <= self.clock.now() {
            return Ending::Record(None);
        }
        let attempt = AssertUnwindSafe(async { self.handler.attempt(job).await });
        match self.turn.run(attempt.catch_unwind()).await {
            Ok(result) => Ending::Record(Some(result)),
            // The panic itself was logged.
            Err(_) if job.strikes + 1 < STRIKES_MAX => Ending::Strike,
            Err(_) => Ending::Abandon(PANICKED),
        }
    }

    /// Commits `ending`, or a fallback if that keeps failing.
    async fn insist(&self, ending: Ending<H::Result>) -> Option<Recorded> {
        let mut ending = Arc::new(ending);
        let mut failures = Failures::default();
        loop {
            let error = match self.commit(&ending).await {
                Ok(recorded) => return Some(recorded),
                Err(SettleError::Lost) => return None,
                Err(SettleError::Db(error)) => error,
            };
            if self.can_write().await {
                tracing::error!(job = self.job.id, %error, "cannot record the result of a job");
            } else {
                tracing::warn!(%error, "cannot store the result of a job; retrying");
                failures = Failures::default();
                sleep(DATABASE_PAUSE).await;
                continue;
            }
            match failures.add(&error, Instant::now()) {
                Verdict::Retry => {}
                Verdict::Hopeless => {
                    ending = Arc::new(ending.fallback());
                    failures = Failures::default();
                }
                // The result is kept meanwhile: a lock on a table may block both, and then the result should win.
                Verdict::Overdue => {
                    if let Ok(recorded) = self.commit(&Arc::new(ending.fallback())).await {
                        return Some(recorded);
                    }
                }
            }
            sleep(DATABASE_PAUSE).await;
        }
    }

    async fn commit(&self, ending: &Arc<Ending<H::Result>>) -> Result<Recorded, SettleError> {
        let (handler, job, stored) = (Arc::clone(self.handler), Arc::clone(self.job), Arc::clone(ending));
        let (clock, shutdown, claim) = (self.clock.clone(), self.shutdown.clone(), self.follow_up_claim.clone());
        let transaction = self.db.record::<_, SettleError>(move |tx| {
            let now = clock.now();
            let (settled, next) = stored.store(tx, &*handler, &job, now)?;
            let follow_up = match next.id.filter(|_| !shutdown.is_stopping()) {
                Some(id) => claim_one(tx, &claim, now, &id)?,
                None => None,
            };
            Ok(Recorded {
                is_lane_up: settled == Settled::Done || !is_paused(tx, &job.lane)?,
                follow_up,
                has_others: next.has_others,
            })
        });
        let recorded = self.turn.run(transaction).await?;
        if let Ending::Abandon(reason) | Ending::MarkDead(reason) = **ending {
            tracing::error!(job = self.job.id, kind = self.job.kind, reason, "job abandoned");
        }
        Ok(recorded)
    }

    /// Whether the database accepts a write to the job's row.
    async fn can_write(&self) -> bool {
        // The time makes each write a change. SQLite would not touch the disk otherwise.
        let note = format!("its result was not stored at {}", self.clock.now());
        let values = [(&self.job.id).into(), self.job.run.into(), note.into()];
        let sql = "UPDATE jobs SET error = $3 WHERE id = $1 AND run = $2 AND state = 'running'";
        self.db.write(move |tx| tx.send(sql, &values)).await.is_ok()
    }

    /// An earlier try may have committed and lost its reply. Nobody runs the follow-up job that it claimed, so requeue it.
    async fn return_follow_up(&self) {
        loop {
            let claim = self.follow_up_claim.clone();
            match self.db.write(move |tx| return_jobs(tx, &claim)).await {
                Ok(()) => return,
                Err(error) => tracing::warn!(%error, "cannot requeue a claimed job; retrying"),
            }
            sleep(DATABASE_PAUSE).await;
        }
    }
}

/// The failures to store one ending while the database worked.
#[derive(Debug, Default)]
struct Failures {
    permanent: u32,
    first_at: Option<Instant>,
}

#[derive(Debug, PartialEq, Eq)]
enum Verdict {
    Retry,
    /// Too many permanent errors.
    Hopeless,
    /// Transient errors for too long.
    Overdue,
}

impl Failures {
    fn add(&mut self, error: &DbError, now: Instant) -> Verdict {
        self.permanent += u32::from(!error.is_transient());
        if self.permanent >= PERMANENT_ERRORS_MAX {
            Verdict::Hopeless
        } else if now - *self.first_at.get_or_insert(now) >= TRANSIENT_ERRORS_MAX {
            Verdict::Overdue
        } else {
            Verdict::Retry
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transient_errors_are_limited_by_time_and_not_by_number() {
        let (mut failures, start) = (Failures::default(), Instant::now());
        let timeout = DbError::Unavailable("statement timeout".to_owned());
        for _ in 0..100 {
            assert_eq!(failures.add(&timeout, start), Verdict::Retry);
        }
        assert_eq!(failures.add(&timeout, start + TRANSIENT_ERRORS_MAX), Verdict::Overdue);
    }
}
