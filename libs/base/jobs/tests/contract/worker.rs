//! The worker itself, with a handler that fails, panics and hangs.

use std::collections::BTreeSet;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use clock::Clock;
use db::{Database, Transaction};
use jobs::queue::{NewJob, enqueue, settle};
use jobs::{Handler, Job, Next, Outcome, Priority, SettleError, Settled, Worker};
use service::{Shutdown, Tasks};
use tokio::sync::Notify;
use tokio::time::Instant;

use super::{Fresh, eventually, execute, on_each_kind, results, value};

const DEADLINE: Duration = Duration::from_secs(30);
/// An expiry that no test reaches.
pub(super) const HOUR_MS: i64 = 3_600_000;

/// Does what the job's kind says.
#[derive(Default)]
pub(super) struct Actor {
    pub(super) attempts: AtomicUsize,
    pub(super) records: AtomicUsize,
}

impl Handler for Actor {
    type Result = Outcome;

    fn attempt<'a>(&'a self, job: &'a Job) -> Pin<Box<dyn Future<Output = Outcome> + Send + 'a>> {
        Box::pin(async move {
            self.attempts.fetch_add(1, Ordering::Relaxed);
            match job.kind.as_str() {
                "reject" if job.run > 1 => std::future::pending().await,
                "reject" => Outcome::Failed { error: "400".to_owned(), repeats_max: None, pause: Some(Duration::ZERO) },
                "always panic" => panic!("on purpose"),
                "hang" => std::future::pending().await,
                "panic" if job.run == 1 => panic!("on purpose"),
                _ => Outcome::Done,
            }
        })
    }

    fn record(
        &self,
        tx: &mut dyn Transaction,
        job: &Job,
        result: Option<&Outcome>,
        now: i64,
    ) -> Result<(Settled, Next), SettleError> {
        self.records.fetch_add(1, Ordering::Relaxed);
        match job.kind.as_str() {
            "unrecordable" | "unabandonable" => drop(tx.execute("INSERT INTO nowhere VALUES (1)", &[])?),
            "panic in record" => panic!("on purpose"),
            _ => {}
        }
        let expired = Outcome::Dead { error: "expired".to_owned() };
        tx.execute("INSERT INTO results VALUES ($1, $2)", &[(&job.id).into(), job.run.into()])?;
        Ok((settle(tx, job, result.unwrap_or(&expired), now)?, Next::default()))
    }

    fn abandon(&self, tx: &mut dyn Transaction, job: &Job, reason: &str, now: i64) -> Result<Settled, SettleError> {
        assert_ne!(job.kind, "unabandonable", "on purpose");
        tx.execute("INSERT INTO results VALUES ($1, 0)", &[format!("{}: {reason}", job.id).into()])?;
        let error = reason.to_owned();
        settle(tx, job, &Outcome::Dead { error }, now)
    }
}

pub(super) async fn add(db: &Database, n: usize, kind: &'static str, expires_in_ms: i64) {
    add_to(db, kind, n, kind, expires_in_ms).await;
}

async fn add_to(db: &Database, lane: &'static str, n: usize, kind: &'static str, expires_in_ms: i64) {
    let now = now();
    db.write(move |tx| {
        let job = NewJob {
            id: &format!("{kind} {n}"),
            kind,
            body: "",
            lane,
            priority: Priority::Normal,
            due_at: now,
            expires_at: now + expires_in_ms,
        };
        enqueue(tx, &job)
    })
    .await
    .unwrap();
}

fn now() -> i64 {
    Clock::system().now()
}

/// Starts a worker of its own.
fn start(db: &Database) -> (Tasks, Arc<Notify>) {
    start_with(db, Arc::<Actor>::default())
}

pub(super) fn start_with(db: &Database, handler: Arc<impl Handler>) -> (Tasks, Arc<Notify>) {
    let tasks = Tasks::new(Shutdown::new());
    let wake = Arc::new(Notify::new());
    let worker = Worker::new(db.clone(), handler, Clock::system(), Arc::clone(&wake));
    tasks.spawn("jobs", DEADLINE, |beat, shutdown| worker.run(beat, shutdown));
    (tasks, wake)
}

pub(super) async fn wait_for(db: &Database, count: usize) -> BTreeSet<String> {
    let begun = Instant::now();
    loop {
        let results = db.read(results).await.unwrap();
        let jobs: BTreeSet<String> = results.iter().map(|(job, _)| job.clone()).collect();
        assert_eq!(jobs.len(), results.len(), "recorded twice: {results:?}");
        if jobs.len() == count {
            return jobs;
        }
        assert!(begun.elapsed() < DEADLINE, "{count} expected, there are {results:?}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

async fn jobs_run_once_whatever_others_do(fresh: Fresh) {
    let db = fresh.db;
    let (tasks, wake) = start(&db);
    for n in 0..20 {
        add(&db, n, "work", 60_000).await;
        add(&db, n, "hang", 60_000).await;
    }
    add(&db, 0, "panic", 60_000).await;
    add(&db, 0, "late", -1).await;
    wake.notify_one();
    let done = wait_for(&db, 22).await;
    assert!(done.contains("panic 0") && done.contains("late 0") && !done.contains("hang 0"));
    tasks.stop().await;
    let waiting = "SELECT id FROM jobs WHERE state = 'waiting'";
    let left = db.read(move |tx| tx.query(waiting, &[])).await.unwrap();
    assert_eq!(left.len(), 20, "what hung is to run again");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn two_workers_share_the_jobs() {
    let db = Fresh::postgres().await.db;
    let workers = [start(&db), start(&db)];
    for n in 0..200 {
        add(&db, n, "work", 60_000).await;
        workers[n % 2].1.notify_one();
    }
    wait_for(&db, 200).await;
    for (tasks, _) in workers {
        tasks.stop().await;
    }
}

/// The retries hang, so they would fill the lane for good.
async fn rejections_widen_a_lane_and_their_retries_leave_a_place_for_fresh_jobs(fresh: Fresh) {
    let db = fresh.db;
    for n in 0..30 {
        add_to(&db, "shop", n, "reject", HOUR_MS).await;
    }
    let (tasks, wake) = start(&db);
    let retries = "SELECT count(*) FROM jobs WHERE state = 'running' AND run > 1";
    eventually("nine retries run", async || value::<i64>(&db, retries).await == 9).await;
    add_to(&db, "shop", 0, "work", HOUR_MS).await;
    wake.notify_one();
    let is_done = async || db.read(results).await.unwrap().contains(&("work 0".to_owned(), 1));
    eventually("the fresh job is done", is_done).await;
    assert_eq!(value::<i64>(&db, retries).await, 9);
    tasks.stop().await;
}

async fn jobs_that_panic_or_cannot_be_recorded_become_dead_with_a_reason(fresh: Fresh) {
    let db = fresh.db;
    for kind in ["always panic", "panic in record", "unabandonable", "unrecordable", "work"] {
        add(&db, 0, kind, HOUR_MS).await;
    }
    let (tasks, _) = start(&db);
    let dead = "SELECT count(*) FROM jobs WHERE state = 'dead' AND error LIKE '%log says%'";
    eventually("four are dead", async || value::<i64>(&db, dead).await == 4).await;
    let expected = [
        "always panic 0: the program failed; its log says more",
        "panic in record 0: its result could not be stored; the service's log says why",
        "unrecordable 0: its result could not be stored; the service's log says why",
        "work 0",
    ];
    assert_eq!(wait_for(&db, 4).await, expected.map(str::to_owned).into());
    tasks.stop().await;
}

/// The errors of this outage look permanent, like those of a wrong password or of revoked privileges.
async fn an_outage_of_the_database_is_no_try(fresh: Fresh) {
    let (db, actor) = (fresh.db, Arc::<Actor>::default());
    let hold = db.hold_results(Duration::from_mins(1)).await.unwrap();
    add(&db, 0, "work", HOUR_MS).await;
    let (tasks, _) = start_with(&db, Arc::clone(&actor));
    eventually("it is attempted", async || actor.attempts.load(Ordering::Relaxed) == 1).await;
    execute(&db, "ALTER TABLE jobs RENAME TO away").await;
    drop(hold);
    eventually("five failures", async || actor.records.load(Ordering::Relaxed) > 5).await;
    execute(&db, "ALTER TABLE away RENAME TO jobs").await;
    assert_eq!(wait_for(&db, 1).await, ["work 0".to_owned()].into());
    assert_eq!(actor.attempts.load(Ordering::Relaxed), 1);
    tasks.stop().await;
}

on_each_kind!(
    jobs_run_once_whatever_others_do,
    rejections_widen_a_lane_and_their_retries_leave_a_place_for_fresh_jobs,
    jobs_that_panic_or_cannot_be_recorded_become_dead_with_a_reason,
    an_outage_of_the_database_is_no_try,
);
