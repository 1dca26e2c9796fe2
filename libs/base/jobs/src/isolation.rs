//! Finds out which job crashes the process.
//!
//! A crash interrupts all running jobs, and nothing tells it from `kill -9` or a power cut. So an interruption proves nothing.
//! It only makes a job a *suspect*, whose code executes alone.
//!
//! A run is a series of *steps*: the stretches in which its code executes, including its transactions. Between steps it waits,
//! usually for the network, and cannot crash anything. During a step of a suspect no other job of the process takes a step, and
//! its row is marked. If the process dies with the mark set, the job gets a *strike*. A job that is killed while it waits for a
//! slow receiver gets none, and holds up no other job.
//!
//! Work that a handler moves to a thread of its own escapes the steps. So a job that is interrupted very often runs alone from
//! start to end.

use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use db::{Database, UnderWay};
use tokio::sync::{Notify, RwLock, RwLockReadGuard, RwLockWriteGuard, Semaphore, SemaphorePermit};

use crate::job::Job;
use crate::pauses::DATABASE_PAUSE;

/// Interruptions that make a job a suspect. Marks cost two commits for each step, which a single restart should not cause.
const SUSPECT_AFTER: i64 = 2;
/// Interruptions after which the whole run of a job is one step.
const WHOLE_RUN_AFTER: i64 = 20;
/// Most suspects under way. More would wait so long for their steps that their requests time out.
const SUSPECTS_MAX: usize = 32;

/// Keeps the suspects of one worker apart from all other jobs.
#[derive(Debug)]
pub(crate) struct Isolation {
    runs: RwLock<()>,
    steps: RwLock<()>,
    suspects: Semaphore,
}

/// What a job does alone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Alone {
    Nothing,
    EachStep,
    WholeRun,
}

/// The permission for one run of a job.
pub(crate) struct Turn<'a> {
    db: &'a Database,
    job: &'a Job,
    steps: &'a RwLock<()>,
    alone: Alone,
    _run: Guard<'a>,
    _suspect: Option<SemaphorePermit<'a>>,
}

#[expect(dead_code, reason = "the guards act by being dropped")]
enum Guard<'a> {
    Shared(RwLockReadGuard<'a, ()>),
    Exclusive(RwLockWriteGuard<'a, ()>),
}

async fn lock(lock: &RwLock<()>, is_exclusive: bool) -> Guard<'_> {
    if is_exclusive { Guard::Exclusive(lock.write().await) } else { Guard::Shared(lock.read().await) }
}

impl Isolation {
    pub(crate) fn new() -> Self {
        Self { runs: RwLock::default(), steps: RwLock::default(), suspects: Semaphore::new(SUSPECTS_MAX) }
    }

    /// Waits until `job` may run.
    pub(crate) async fn admit<'a>(&'a self, db: &'a Database, job: &'a Job) -> Turn<'a> {
        let alone = match job.interruptions {
            ..SUSPECT_AFTER => Alone::Nothing,
            SUSPECT_AFTER..WHOLE_RUN_AFTER => Alone::EachStep,
            _ => Alone::WholeRun,
        };
        let suspect = match alone {
            Alone::Nothing => None,
            Alone::EachStep | Alone::WholeRun => self.suspects.acquire().await.ok(),
        };
        Turn {
            db,
            job,
            steps: &self.steps,
            alone,
            _run: lock(&self.runs, alone == Alone::WholeRun).await,
            _suspect: suspect,
        }
    }
}

impl Turn<'_> {
    /// Runs a part of the job in steps.
    pub(crate) async fn run<T>(&self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        let woken = Arc::new(Woken::default());
        let waker = Waker::from(Arc::clone(&woken));
        let transactions = UnderWay::default();
        loop {
            let step = lock(self.steps, self.alone != Alone::Nothing).await;
            self.mark(true).await;
            let polled = loop {
                let polled = transactions.count(|| work.as_mut().poll(&mut Context::from_waker(&waker)));
                if polled.is_ready() || !(transactions.any() || self.alone == Alone::WholeRun) {
                    break polled;
                }
                woken.0.notified().await;
            };
            self.mark(false).await;
            drop(step);
            match polled {
                Poll::Ready(result) => return result,
                Poll::Pending => woken.0.notified().await,
            }
        }
    }

    /// Sets or clears the mark of a suspect, waiting out any outage of the database.
    async fn mark(&self, is_executing: bool) {
        if self.alone == Alone::Nothing {
            return;
        }
        loop {
            let values = [(&self.job.id).into(), self.job.run.into(), is_executing.into()];
            let sql = "UPDATE jobs SET is_executing = $3 WHERE id = $1 AND run = $2 AND state = 'running'";
            match self.db.write(move |tx| tx.send(sql, &values)).await {
                Ok(()) => return,
                Err(error) if error.is_transient() => tokio::time::sleep(DATABASE_PAUSE).await,
                Err(error) => {
                    return tracing::error!(job = self.job.id, %error, "cannot record whether a job that may have caused a crash is executing");
                }
            }
        }
    }
}

/// Tells a turn that its work can go on.
#[derive(Default)]
struct Woken(Notify);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.notify_one();
    }
}
