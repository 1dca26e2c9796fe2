//! Claims jobs and runs them until shutdown.

use std::future::Future;
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::FutureExt;
use service::{Heartbeat, Shutdown};
use tokio::sync::Notify;
use tokio::task::JoinSet;

use crate::claim::{Claimed, claim, claim_one};
use crate::clock::Clock;
use crate::db::{Database, DbError, Transaction};
use crate::lanes::{CAREFUL, Lanes, Places};
use crate::queue::{Job, Outcome, SettleError, Settled, return_jobs, settle};
use crate::takeover::Crew;

/// Jobs that one worker runs at the same time.
const PLACES: usize = 1_000;
/// One claim in this many ignores priorities and takes the most overdue jobs first.
const OLDEST_FIRST_EVERY: u64 = 10;
/// A worker polls for jobs at least this often, in case the wall clock has jumped.
const LOOK_EVERY: Duration = Duration::from_mins(1);
/// The poll interval when other processes may add jobs.
const LOOK_EVERY_SHARED: Duration = Duration::from_secs(1);
/// Pause after an error of the database.
const DATABASE_PAUSE: Duration = Duration::from_secs(1);
/// How long running jobs may take after the stop signal. Jobs that have not ended by then run again later.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);

/// What a service does with its jobs.
pub trait Handler: Send + Sync + 'static {
    /// The result of one attempt.
    type Result: Send + Sync + 'static;

    /// Does the job. It may be cut off at any point, and tried again.
    fn attempt<'a>(&'a self, job: &'a Job) -> Pin<Box<dyn Future<Output = Self::Result> + Send + 'a>>;

    /// Records the result and settles the job with [`settle`]. Without a result the job has expired.
    ///
    /// # Errors
    /// Those of [`settle`] and of the database.
    fn record(
        &self,
        tx: &mut dyn Transaction,
        job: &Job,
        result: Option<&Self::Result>,
        now: i64,
    ) -> Result<Settled, SettleError>;

    /// Like [`record`](Self::record), for handlers that store follow-up jobs.
    ///
    /// # Errors
    /// As for [`record`](Self::record).
    fn record_with_next(
        &self,
        tx: &mut dyn Transaction,
        job: &Job,
        result: Option<&Self::Result>,
        now: i64,
    ) -> Result<(Settled, Next), SettleError> {
        self.record(tx, job, result, now)
            .map(|settled| (settled, Next::default()))
    }

    /// Called once after the result of a run was committed.
    fn recorded(&self, _job: &Job) {}
}

/// The jobs that were stored together with a result.
#[derive(Debug, Clone, Default)]
pub struct Next {
    /// The id of one such job that is due. The worker runs it at once, without another transaction to claim it.
    pub id: Option<String>,
    /// Whether there are others.
    pub has_others: bool,
}

/// Runs the jobs of one database. Clones share it.
pub struct Worker<H> {
    db: Database,
    handler: Arc<H>,
    clock: Clock,
    lanes: Arc<Mutex<Lanes>>,
    wake: Arc<Notify>,
}

impl<H> Clone for Worker<H> {
    fn clone(&self) -> Self {
        Self {
            db: self.db.clone(),
            handler: Arc::clone(&self.handler),
            clock: self.clock.clone(),
            lanes: Arc::clone(&self.lanes),
            wake: Arc::clone(&self.wake),
        }
    }
}

impl<H> std::fmt::Debug for Worker<H> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Worker").finish_non_exhaustive()
    }
}

/// The lane of a job that has ended, and whether the job succeeded.
type JobEnd = (String, bool);

impl<H: Handler> Worker<H> {
    /// Creates a worker. `wake` is notified after new jobs were committed.
    #[must_use]
    pub fn new(db: Database, handler: Arc<H>, clock: Clock, wake: Arc<Notify>) -> Self {
        Self {
            db,
            handler,
            clock,
            lanes: Arc::new(Mutex::new(Lanes::new(CAREFUL))),
            wake,
        }
    }

    /// The same worker with other limits for each lane.
    #[must_use]
    pub fn with_places(self, places: Places) -> Self {
        Self {
            lanes: Arc::new(Mutex::new(Lanes::new(places))),
            ..self
        }
    }

    /// Runs jobs until shutdown.
    pub async fn run(self, beat: Heartbeat, shutdown: Shutdown) {
        let mut crew = Crew::new(self.db.clone());
        let mut running: JoinSet<JobEnd> = JoinSet::new();
        let mut claims = 0_u64;
        while !shutdown.is_stopping() {
            let pause = match self.round(&mut crew, &mut running, claims, &shutdown).await {
                Ok(pause) => {
                    beat.ok();
                    claims += 1;
                    pause
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot look for jobs");
                    beat.failed(error);
                    DATABASE_PAUSE
                }
            };
            tokio::select! {
                () = shutdown.stopped() => {}
                () = self.wake.notified() => {}
                () = tokio::time::sleep(pause) => {}
                Some(ended) = running.join_next() => self.end(ended),
            }
            while let Some(ended) = running.try_join_next() {
                self.end(ended);
            }
        }
        let rest = async { while running.join_next().await.is_some() {} };
        if tokio::time::timeout(STOP_TIMEOUT, rest).await.is_err() {
            running.abort_all();
        }
        if let Err(error) = crew.leave().await {
            tracing::warn!(%error, "jobs under way run again once this worker counts as gone");
        }
    }

    /// Claims and starts jobs. Returns how long to sleep before the next round.
    async fn round(
        &self,
        crew: &mut Crew,
        running: &mut JoinSet<JobEnd>,
        claims: u64,
        shutdown: &Shutdown,
    ) -> Result<Duration, DbError> {
        crew.keep().await?;
        let places = PLACES.saturating_sub(running.len());
        let claimed = self.claim(format!("{}/{claims}", crew.name()), places, claims).await?;
        for job in claimed.jobs {
            self.lanes().begin(&job.lane);
            running.spawn(self.clone().run_jobs(job, crew.name().to_owned(), shutdown.clone()));
        }
        let most = if self.db.is_shared() {
            LOOK_EVERY_SHARED
        } else {
            LOOK_EVERY
        };
        let until_next = claimed.next_at.map_or(most, |at| {
            Duration::from_millis(u64::try_from(at - self.clock.now()).unwrap_or(0))
        });
        Ok(until_next.min(most))
    }

    async fn claim(&self, name: String, places: usize, claims: u64) -> Result<Claimed, DbError> {
        let (lanes, now) = (Arc::clone(&self.lanes), self.clock.now());
        let oldest_first = claims % OLDEST_FIRST_EVERY == OLDEST_FIRST_EVERY - 1;
        self.db
            .write(move |tx| {
                let free = |lane: &str| lock(&lanes).free(lane);
                claim(tx, &name, now, places, oldest_first, &free)
            })
            .await
    }

    /// Runs a job, then its follow-up job, and so on.
    async fn run_jobs(self, mut job: Job, crew: String, shutdown: Shutdown) -> JobEnd {
        loop {
            let (ended, next) = self.run_job(job, &crew, &shutdown).await;
            let Some(next) = next else { return ended };
            let (lane, succeeded) = ended;
            self.lanes().end(&lane, succeeded);
            self.lanes().begin(&next.lane);
            job = next;
        }
    }

    /// Attempts a job and records the result, waiting out any database outage. Also returns the follow-up job, if there is one.
    async fn run_job(&self, job: Job, crew: &str, shutdown: &Shutdown) -> (JobEnd, Option<Job>) {
        let result = if job.expires_at > self.clock.now() {
            match AssertUnwindSafe(self.handler.attempt(&job)).catch_unwind().await {
                Ok(result) => Some(result),
                Err(_) => return (self.fail(job).await, None),
            }
        } else {
            None
        };
        let lane = job.lane.clone();
        let tried = Arc::new((job, result));
        let name = format!("{crew}/after {}", tried.0.id);
        let recorded = self
            .insist(|now| {
                let (worker, tried, name) = (self.clone(), Arc::clone(&tried), name.clone());
                let goes_on = !shutdown.is_stopping();
                self.db.write(move |tx| {
                    let (settled, next) = worker.handler.record_with_next(tx, &tried.0, tried.1.as_ref(), now)?;
                    let following = match next.id.filter(|_| goes_on) {
                        Some(id) => claim_one(tx, &name, now, &id)?,
                        None => None,
                    };
                    Ok((settled, following, next.has_others))
                })
            })
            .await;
        let Some((settled, next, has_others)) = recorded else {
            // An earlier try may have committed and lost its reply. Nobody runs the follow-up job that it claimed, so requeue it.
            self.insist(|_| {
                let name = name.clone();
                self.db.write(move |tx| Ok(return_jobs(tx, &name)?))
            })
            .await;
            return ((lane, false), None);
        };
        self.handler.recorded(&tried.0);
        if next.is_some() && has_others {
            self.wake.notify_one();
        }
        ((lane, settled == Settled::Done), next)
    }

    /// Settles a job whose handler panicked. The panic itself was logged.
    async fn fail(&self, job: Job) -> JobEnd {
        let lane = job.lane.clone();
        let job = Arc::new(job);
        self.insist(|now| {
            let job = Arc::clone(&job);
            self.db.write(move |tx| {
                let outcome = Outcome::Failed {
                    error: "the program failed; its log says more".to_owned(),
                    repeats_max: None,
                    pause: None,
                };
                settle(tx, &job, &outcome, now)
            })
        })
        .await;
        (lane, false)
    }

    /// Settles a job, and repeats that while the database fails. Returns `None` if the job was cancelled or taken over.
    async fn insist<F, T>(&self, write: impl Fn(i64) -> F) -> Option<T>
    where
        F: Future<Output = Result<T, SettleError>>,
    {
        loop {
            match write(self.clock.now()).await {
                Ok(settled) => return Some(settled),
                Err(SettleError::Lost) => return None,
                Err(SettleError::Db(error)) => {
                    tracing::warn!(%error, "a result waits for the database");
                    tokio::time::sleep(DATABASE_PAUSE).await;
                }
            }
        }
    }

    fn end(&self, ended: Result<JobEnd, tokio::task::JoinError>) {
        match ended {
            Ok((lane, succeeded)) => self.lanes().end(&lane, succeeded),
            Err(error) => tracing::error!(%error, "the result of a job was not recorded"),
        }
    }

    fn lanes(&self) -> MutexGuard<'_, Lanes> {
        lock(&self.lanes)
    }
}

fn lock(lanes: &Mutex<Lanes>) -> MutexGuard<'_, Lanes> {
    // No panic can leave the map half changed.
    lanes.lock().unwrap_or_else(PoisonError::into_inner)
}
