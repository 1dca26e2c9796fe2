//! Claims jobs and runs them until shutdown.

use std::sync::Arc;
use std::time::Duration;

use clock::Clock;
use db::{Database, DbError};
use parking_lot::Mutex;
use service::{Heartbeat, Shutdown};
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::claim::{Claimed, claim_within};
use crate::handler::Handler;
use crate::isolation::Isolation;
use crate::job::Job;
use crate::lanes::{CAREFUL, Lanes, Places};
use crate::pauses::{DATABASE_PAUSE, forget_idle_lanes};
use crate::run::Run;
use crate::takeover::Crew;

/// Jobs that one worker runs at the same time.
const PLACES: usize = 1_000;
/// One claim in this many ignores priorities and takes the most overdue jobs first.
const OLDEST_FIRST_EVERY: u64 = 10;
/// A worker polls for jobs at least this often, in case the wall clock has jumped.
const LOOK_EVERY: Duration = Duration::from_mins(1);
/// The poll interval when other processes may add jobs.
const LOOK_EVERY_SHARED: Duration = Duration::from_secs(1);
/// How often the pauses of lanes without jobs are deleted.
const FORGET_LANES_EVERY: Duration = Duration::from_mins(1);
/// How long running jobs may take after the stop signal. Jobs that have not ended by then run again later.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);

/// Runs the jobs of one database. Clones share it.
pub struct Worker<H> {
    db: Database,
    handler: Arc<H>,
    clock: Clock,
    lanes: Arc<Mutex<Lanes>>,
    isolation: Arc<Isolation>,
    wake: Arc<Notify>,
}

impl<H> Clone for Worker<H> {
    fn clone(&self) -> Self {
        Self {
            db: self.db.clone(),
            handler: Arc::clone(&self.handler),
            clock: self.clock.clone(),
            lanes: Arc::clone(&self.lanes),
            isolation: Arc::clone(&self.isolation),
            wake: Arc::clone(&self.wake),
        }
    }
}

impl<H> std::fmt::Debug for Worker<H> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Worker").finish_non_exhaustive()
    }
}

/// The place of a running job in its lane. It is freed however the job ends.
struct Place {
    lanes: Arc<Mutex<Lanes>>,
    job: Arc<Job>,
    is_lane_up: bool,
}

impl Drop for Place {
    fn drop(&mut self) {
        self.lanes.lock().end_job(&self.job, self.is_lane_up);
    }
}

impl<H: Handler> Worker<H> {
    /// Creates a worker. `wake` is notified after new jobs were committed.
    #[must_use]
    pub fn new(db: Database, handler: Arc<H>, clock: Clock, wake: Arc<Notify>) -> Self {
        Self {
            db,
            handler,
            clock,
            lanes: Arc::new(Mutex::new(Lanes::new(CAREFUL))),
            isolation: Arc::new(Isolation::new()),
            wake,
        }
    }

    /// The same worker with other limits for each lane.
    #[must_use]
    pub fn with_places(self, places: Places) -> Self {
        Self { lanes: Arc::new(Mutex::new(Lanes::new(places))), ..self }
    }

    /// Runs jobs until shutdown.
    pub async fn run(self, beat: Heartbeat, shutdown: Shutdown) {
        let mut crew = Crew::new(self.db.clone());
        let mut running = JoinSet::new();
        let mut lanes_forgotten = Instant::now();
        let mut claims = 0_u64;
        while !shutdown.is_stopping() {
            let pause = match self.round(&mut crew, &mut running, claims, &shutdown).await {
                Ok(pause) => {
                    beat.ok();
                    claims += 1;
                    pause
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot poll for jobs");
                    beat.failed(error);
                    DATABASE_PAUSE
                }
            };
            if lanes_forgotten.elapsed() >= FORGET_LANES_EVERY {
                lanes_forgotten = Instant::now();
                let now = self.clock.now();
                if let Err(error) = self.db.write(move |tx| forget_idle_lanes(tx, now)).await {
                    tracing::warn!(%error, "cannot delete the pauses of idle lanes");
                }
            }
            tokio::select! {
                () = shutdown.stopped() => {}
                () = self.wake.notified() => {}
                () = tokio::time::sleep(pause) => {}
                Some(ended) = running.join_next() => log_panic(ended),
            }
            while let Some(ended) = running.try_join_next() {
                log_panic(ended);
            }
        }
        let rest = async { while running.join_next().await.is_some() {} };
        if tokio::time::timeout(STOP_TIMEOUT, rest).await.is_err() {
            running.abort_all();
        }
        if let Err(error) = crew.leave().await {
            tracing::warn!(%error, "running jobs will be requeued once this worker times out");
        }
    }

    /// Claims and starts jobs. Returns how long to sleep before the next round.
    async fn round(
        &self,
        crew: &mut Crew,
        running: &mut JoinSet<()>,
        claims: u64,
        shutdown: &Shutdown,
    ) -> Result<Duration, DbError> {
        crew.keep().await?;
        let places = PLACES.saturating_sub(running.len());
        let claimed = self.claim(format!("{}/{claims}", crew.name()), places, claims).await?;
        for job in claimed.jobs {
            running.spawn(self.clone().run_jobs(self.place(job), crew.name().to_owned(), shutdown.clone()));
        }
        let most = if self.db.is_shared() { LOOK_EVERY_SHARED } else { LOOK_EVERY };
        let until_next =
            claimed.next_at.map_or(most, |at| Duration::from_millis(u64::try_from(at - self.clock.now()).unwrap_or(0)));
        Ok(until_next.min(most))
    }

    async fn claim(&self, name: String, places: usize, claims: u64) -> Result<Claimed, DbError> {
        let (lanes, handler, now) = (Arc::clone(&self.lanes), Arc::clone(&self.handler), self.clock.timestamp());
        let oldest_first = claims % OLDEST_FIRST_EVERY == OLDEST_FIRST_EVERY - 1;
        self.db
            .write(move |tx| {
                let room = |lane: &str| lanes.lock().room(lane);
                claim_within(tx, &name, now.as_millis(), places, oldest_first, &room, &|tx| {
                    handler.after_downtime(tx, now)
                })
            })
            .await
    }

    fn place(&self, job: Job) -> Place {
        self.lanes.lock().begin_job(&job);
        Place { lanes: Arc::clone(&self.lanes), job: Arc::new(job), is_lane_up: true }
    }

    /// Runs a job, then its follow-up job, and so on.
    async fn run_jobs(self, mut place: Place, crew: String, shutdown: Shutdown) {
        loop {
            let run = Run {
                db: &self.db,
                handler: &self.handler,
                clock: &self.clock,
                shutdown: &shutdown,
                job: &place.job,
                turn: self.isolation.admit(&self.db, &place.job).await,
                // Ids are reused. A lost run requeues what was claimed under this name, which must not be another run's follow-up.
                follow_up_claim: format!("{crew}/after {:016x}", rand::random::<u64>()),
            };
            let Some(recorded) = run.complete().await else { return };
            place.is_lane_up = recorded.is_lane_up;
            let Some(next) = recorded.follow_up else { return };
            if recorded.has_others {
                self.wake.notify_one();
            }
            place = self.place(next);
        }
    }
}

fn log_panic(ended: Result<(), tokio::task::JoinError>) {
    if let Err(error) = ended {
        tracing::error!(%error, "the task of a job failed");
    }
}
