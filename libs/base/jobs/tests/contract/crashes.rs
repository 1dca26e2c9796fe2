//! A program that dies between any two transactions. Whatever it had begun, each job has one result in the end.

use db::faults::{Died, Fault, Transactions};
use db::{Database, DbError, Transaction};
use jobs::claim::claim;
use jobs::queue::{NewJob, enqueue, settle};
use jobs::{Job, Outcome, Priority, SettleError, Settled};

use super::{Fresh, on_each_kind, results};

const JOBS: usize = 3;

/// Stores the jobs, and runs all that are due.
async fn run(program: &mut Transactions<'_>, fenced: bool) -> Result<(), Died> {
    let worker = format!("{:x}", rand_id());
    program.write(|tx| tx.execute("UPDATE jobs SET state = 'waiting' WHERE state = 'running'", &[])).await?.unwrap();
    for n in 0..JOBS {
        program.write(move |tx| store(tx, &format!("job {n}"))).await?.unwrap();
    }
    let mut claims = 0;
    loop {
        claims += 1;
        let name = format!("{worker}/{claims}");
        let claimed = program.write(move |tx| claim(tx, &name, 10, 2, false, &|_| 2)).await?.unwrap();
        if claimed.jobs.is_empty() {
            return Ok(());
        }
        for job in claimed.jobs {
            // `Lost` is right when the first, unanswered try took effect.
            drop(program.write(move |tx| record(tx, &job, fenced)).await?);
        }
    }
}

/// Stores a job unless it is there, or has been.
fn store(tx: &mut dyn Transaction, id: &str) -> Result<(), DbError> {
    let there = "SELECT id FROM jobs WHERE id = $1 UNION ALL SELECT job FROM results WHERE job = $1";
    if tx.query(there, &[id.into()])?.is_empty() {
        enqueue(
            tx,
            &NewJob {
                id,
                kind: "send",
                body: "{}",
                lane: "a",
                priority: Priority::Normal,
                due_at: 0,
                expires_at: 1_000,
            },
        )?;
    }
    Ok(())
}

fn record(tx: &mut dyn Transaction, job: &Job, fenced: bool) -> Result<(), SettleError> {
    tx.execute("INSERT INTO results VALUES ($1, $2)", &[(&job.id).into(), job.run.into()])?;
    match settle(tx, job, &Outcome::Done, 10) {
        Ok(Settled::Done) => Ok(()),
        Err(SettleError::Lost) if !fenced => Ok(()),
        other => other.map(|settled| panic!("{settled:?}")),
    }
}

fn rand_id() -> usize {
    use std::sync::atomic::{AtomicUsize, Ordering};
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

/// The results that a program leaves which meets `fault` in transaction `at`, and the number of its transactions.
async fn results_after(db: &Database, fault: Fault, at: usize, fenced: bool) -> (Vec<(String, i64)>, bool) {
    db.write(|tx| tx.execute("DELETE FROM results", &[])).await.unwrap();
    let mut program = Transactions { db, left: at, fault: Some(fault) };
    let reached_the_end = run(&mut program, fenced).await.is_ok() && program.fault.is_some();
    let mut next = Transactions { db, left: 0, fault: None };
    assert!(run(&mut next, fenced).await.is_ok());
    (db.read(results).await.unwrap(), reached_the_end)
}

async fn each_job_has_one_result_wherever_the_program_dies(fresh: Fresh) {
    for fault in [Fault::DiesBefore, Fault::DiesAfter, Fault::AnswerLost] {
        for at in 0.. {
            let (results, reached_the_end) = results_after(&fresh.db, fault, at, true).await;
            let jobs: Vec<&str> = results.iter().map(|(job, _)| job.as_str()).collect();
            assert_eq!(jobs, ["job 0", "job 1", "job 2"], "{fault:?} {at}");
            if reached_the_end {
                assert!(at > JOBS, "{at}");
                break;
            }
        }
    }
}

/// Without the fence a result is recorded twice, and the test above would notice.
async fn without_the_fence_a_lost_answer_doubles_a_result(fresh: Fresh) {
    let mut most = 0;
    for at in 0..12 {
        most = most.max(results_after(&fresh.db, Fault::AnswerLost, at, false).await.0.len());
    }
    assert!(most > JOBS);
}

on_each_kind!(each_job_has_one_result_wherever_the_program_dies, without_the_fence_a_lost_answer_doubles_a_result,);
