//! Jobs that end their process, and processes that are killed. Each worker is a child process.

use std::pin::Pin;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use db::{Database, DbError, Transaction};
use jobs::queue::settle;
use jobs::{Handler, Job, Next, Outcome, SettleError, Settled};
use tokio::net::{TcpListener, TcpStream};

use super::worker::{HOUR_MS, add, start_with};
use super::{Fresh, eventually, execute, on_each_kind, open, results, value};

/// The variables that tell a child its database, and the address that its slow jobs call.
const DATABASE: &str = "JOBS_TEST_DATABASE";
const RECEIVER: &str = "JOBS_TEST_RECEIVER";
/// The exit status of a crash.
const CRASHED: i32 = 70;
/// Counts the jobs that are marked as executing.
const MARKED: &str = "SELECT count(*) FROM jobs WHERE is_executing = 1";

/// Ends the process where the job's kind says.
struct Poisoned(Database);

/// Like an abort, it runs no destructor, but it leaves no core file.
fn crash_if(is_due: bool) {
    if is_due {
        std::process::exit(CRASHED);
    }
}

/// Crashes while the job seems to wait. After twenty interruptions its mark stays set.
async fn crash_outside_steps(db: Database, run: i64) {
    while run <= 20 && value::<i64>(&db, MARKED).await > 0 {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    crash_if(true);
}

impl Handler for Poisoned {
    type Result = ();

    fn attempt<'a>(&'a self, job: &'a Job) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>> {
        Box::pin(async move {
            tokio::task::yield_now().await;
            crash_if(job.kind == "attempt");
            let is_due = job.kind == "read";
            let read = self.0.read::<_, DbError>(move |_| {
                crash_if(is_due);
                Ok(())
            });
            read.await.unwrap();
            if job.kind == "task" {
                tokio::spawn(crash_outside_steps(self.0.clone(), job.run)).await.unwrap();
            }
            if job.kind.starts_with("slow") {
                // The receiver responds by closing the connection.
                let call = TcpStream::connect(std::env::var(RECEIVER).unwrap()).await.unwrap();
                call.readable().await.unwrap();
            }
        })
    }

    fn record(
        &self,
        tx: &mut dyn Transaction,
        job: &Job,
        _: Option<&()>,
        now: i64,
    ) -> Result<(Settled, Next), SettleError> {
        crash_if(job.kind == "record" || job.kind == "abandon");
        tx.execute("INSERT INTO results VALUES ($1, 1)", &[(&job.id).into()])?;
        Ok((settle(tx, job, &Outcome::Done, now)?, Next::default()))
    }

    fn abandon(&self, tx: &mut dyn Transaction, job: &Job, reason: &str, now: i64) -> Result<Settled, SettleError> {
        crash_if(job.kind == "abandon");
        tx.execute("INSERT INTO results VALUES ($1, 0)", &[(&job.id).into()])?;
        let error = reason.to_owned();
        settle(tx, job, &Outcome::Dead { error }, now)
    }
}

/// Runs a worker until no job is left to run.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "the other tests of this file run it as their child process"]
async fn child() {
    let Ok(address) = std::env::var(DATABASE) else { return };
    let db = open(&address).await;
    if db.is_shared() {
        // The last child has died. Its silence would show that only after ten seconds.
        execute(&db, "DELETE FROM workers").await;
    }
    let (tasks, _) = start_with(&db, Arc::new(Poisoned(db.clone())));
    let left = "SELECT count(*) FROM jobs WHERE state <> 'dead'";
    eventually("all jobs end", async || value::<i64>(&db, left).await == 0).await;
    tasks.stop().await;
}

fn spawn(fresh: &Fresh, receiver: &TcpListener) -> Child {
    Command::new(std::env::current_exe().unwrap())
        .args(["--ignored", "--exact", "poison::child"])
        .env(DATABASE, &fresh.address)
        .env(RECEIVER, receiver.local_addr().unwrap().to_string())
        .stdout(Stdio::null())
        .spawn()
        .unwrap()
}

/// Restarts the worker until it ends by itself, while the receiver responds at once. Returns the number of crashes.
async fn restart_until_done(fresh: &Fresh, receiver: &TcpListener) -> usize {
    let restart = async {
        for crashes in 0..40 {
            let mut child = spawn(fresh, receiver);
            let status = tokio::task::spawn_blocking(move || child.wait()).await.unwrap().unwrap();
            if status.success() {
                return crashes;
            }
            assert_eq!(status.code(), Some(CRASHED));
        }
        panic!("it crashes for ever");
    };
    let respond = async {
        loop {
            drop(receiver.accept().await);
        }
    };
    tokio::select! {
        crashes = restart => crashes,
        () = respond => unreachable!(),
    }
}

/// The results, in which 0 means abandoned.
async fn outcomes(db: &Database) -> Vec<String> {
    let results = db.read(results).await.unwrap();
    results.iter().map(|(job, done)| format!("{job}: {done}")).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_that_crashes_the_process_becomes_dead_and_the_others_are_done_on_sqlite() {
    crash_in_each_step(Fresh::sqlite).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_job_that_crashes_the_process_becomes_dead_and_the_others_are_done_on_postgresql() {
    crash_in_each_step(Fresh::postgres).await;
}

async fn crash_in_each_step(new_database: impl AsyncFn() -> Fresh) {
    let receiver = TcpListener::bind("127.0.0.1:0").await.unwrap();
    for (kind, expected_crashes) in [("attempt", 5), ("read", 5), ("record", 5), ("abandon", 7)] {
        let fresh = new_database().await;
        for kind in [kind, "slow a", "slow b", "work"] {
            add(&fresh.db, 0, kind, HOUR_MS).await;
        }
        fresh.db.close().await;
        let crashes = restart_until_done(&fresh, &receiver).await;
        assert_eq!(crashes, expected_crashes, "{kind}");
        let db = open(&fresh.address).await;
        let mut outcomes = outcomes(&db).await;
        let was_told = outcomes.contains(&format!("{kind} 0: 0"));
        assert_eq!(was_told, kind != "abandon", "{outcomes:?}");
        outcomes.retain(|outcome| !outcome.starts_with(kind));
        assert_eq!(outcomes, ["slow a 0: 1", "slow b 0: 1", "work 0: 1"]);
        let reason: String = value(&db, "SELECT error FROM jobs WHERE state = 'dead'").await;
        assert!(reason.contains("crashed the service"), "{reason}");
    }
}

async fn a_job_that_crashes_the_process_from_another_task_becomes_dead_too(fresh: Fresh) {
    let receiver = TcpListener::bind("127.0.0.1:0").await.unwrap();
    add(&fresh.db, 0, "task", HOUR_MS).await;
    fresh.db.close().await;
    assert_eq!(restart_until_done(&fresh, &receiver).await, 23);
    assert_eq!(outcomes(&open(&fresh.address).await).await, ["task 0: 0"]);
}

/// Whether any job is marked as executing. It reads beside the child, which has the database open.
async fn is_any_executing(fresh: &Fresh) -> bool {
    if fresh.db.is_shared() {
        return value::<i64>(&fresh.db, MARKED).await > 0;
    }
    let reader = sqlite::connect(fresh.address.as_ref(), rusqlite::OpenFlags::SQLITE_OPEN_READ_ONLY, 1).unwrap();
    reader.query_row(MARKED, [], |row| row.get(0)).unwrap()
}

async fn jobs_that_wait_for_a_receiver_are_not_blamed_for_kills(fresh: Fresh) {
    let receiver = TcpListener::bind("127.0.0.1:0").await.unwrap();
    add(&fresh.db, 0, "slow a", HOUR_MS).await;
    add(&fresh.db, 0, "slow b", HOUR_MS).await;
    fresh.db.close().await;
    for _ in 0..10 {
        let mut child = spawn(&fresh, &receiver);
        // Both calls are open at once: a suspect that waits holds up no other.
        let calls = async { (receiver.accept().await.unwrap(), receiver.accept().await.unwrap()) };
        let _calls = tokio::time::timeout(super::DEADLINE, calls).await.unwrap();
        // The calls stay open for a while, as those to a slow receiver do.
        let mut idle_polls = 0;
        let are_waiting = async || {
            idle_polls = if is_any_executing(&fresh).await { 0 } else { idle_polls + 1 };
            idle_polls > 10
        };
        eventually("both jobs wait", are_waiting).await;
        child.kill().unwrap();
        child.wait().unwrap();
    }
    assert_eq!(restart_until_done(&fresh, &receiver).await, 0);
    assert_eq!(outcomes(&open(&fresh.address).await).await, ["slow a 0: 1", "slow b 0: 1"]);
}

on_each_kind!(
    a_job_that_crashes_the_process_from_another_task_becomes_dead_too,
    jobs_that_wait_for_a_receiver_are_not_blamed_for_kills,
);
