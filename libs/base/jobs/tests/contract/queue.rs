//! The order of jobs, pauses, the fence, replay and deletion. The tests are the worker, and choose the time.

use std::time::Duration;

use db::Database;
use jobs::claim::{Claimed, claim};
use jobs::queue::{NewJob, cancel, delete, enqueue, enqueue_again, replay, settle, settle_with_lane};
use jobs::{Job, LaneHealth, Outcome, Priority, SettleError, Settled};

use super::{Fresh, on_each_kind};

/// When jobs expire, unless a test says otherwise.
pub(super) const FAR: i64 = 1_000_000_000;

fn new_job(id: &'static str, lane: &'static str, priority: Priority, due_at: i64) -> NewJob<'static> {
    NewJob { id, kind: "send", body: "{}", lane, priority, due_at, expires_at: FAR }
}

pub(super) async fn add(db: &Database, id: &'static str, lane: &'static str, priority: Priority, due_at: i64) {
    let job = new_job(id, lane, priority, due_at);
    db.write(move |tx| enqueue(tx, &job)).await.unwrap();
}

pub(super) async fn claim_at(db: &Database, now: i64, places: usize, oldest_first: bool) -> Claimed {
    let name = uuid::Uuid::new_v4().to_string();
    db.write(move |tx| claim(tx, &name, now, places, oldest_first, &|_| 10)).await.unwrap()
}

pub(super) fn ids(claimed: &Claimed) -> Vec<&str> {
    claimed.jobs.iter().map(|job| job.id.as_str()).collect()
}

async fn settle_at(db: &Database, job: &Job, outcome: Outcome, now: i64) -> Result<Settled, SettleError> {
    let job = job.clone();
    db.write(move |tx| settle(tx, &job, &outcome, now)).await
}

fn failed(repeats_max: Option<i64>) -> Outcome {
    Outcome::Failed { error: "500".to_owned(), repeats_max, pause: None }
}

async fn jobs_run_by_priority_and_then_by_age(fresh: Fresh) {
    let db = fresh.db;
    add(&db, "old", "a", Priority::Low, 1).await;
    add(&db, "second", "b", Priority::Normal, 3).await;
    add(&db, "first", "a", Priority::Normal, 2).await;
    add(&db, "urgent", "a", Priority::Critical, 4).await;
    add(&db, "later", "c", Priority::Critical, 50).await;
    assert_eq!(ids(&claim_at(&db, 10, 2, false).await), ["urgent", "first"]);
    let rest = claim_at(&db, 10, 1, true).await;
    assert_eq!(ids(&rest), ["old"], "what has been due longest");
    let rest = claim_at(&db, 10, 9, false).await;
    assert_eq!(ids(&rest), ["second"]);
    let rest = claim_at(&db, 10, 9, false).await;
    assert_eq!((ids(&rest).len(), rest.next_at), (0, Some(50)));
}

async fn failures_are_repeated_with_pauses_and_then_given_up(fresh: Fresh) {
    let db = fresh.db;
    add(&db, "j", "a", Priority::Normal, 0).await;
    let mut now = 0;
    for run in 1..=3 {
        let claimed = claim_at(&db, now, 9, false).await;
        assert_eq!(claimed.jobs[0].run, run);
        match settle_at(&db, &claimed.jobs[0], failed(Some(2)), now).await.unwrap() {
            Settled::Again(at) => {
                let pause = (at - now) as f64 / (1_000 << (run - 1)) as f64;
                assert!((0.8..=1.2).contains(&pause), "{pause}");
                assert!(ids(&claim_at(&db, at - 1, 9, false).await).is_empty());
                now = at;
            }
            settled => assert_eq!((settled, run), (Settled::Dead, 3)),
        }
    }
    assert!(ids(&claim_at(&db, FAR - 1, 9, false).await).is_empty(), "it stays dead");
    let replayed = db.write(move |tx| replay(tx, "j", now, FAR)).await.unwrap();
    let again = claim_at(&db, now, 9, false).await;
    assert_eq!((replayed, again.jobs[0].run, again.jobs[0].failures), (true, 4, 0));
    settle_at(&db, &again.jobs[0], Outcome::Done, now).await.unwrap();
    assert!(!db.write(move |tx| replay(tx, "j", now, FAR)).await.unwrap());
}

async fn an_outage_pauses_the_lane_and_one_success_opens_it(fresh: Fresh) {
    let db = fresh.db;
    for id in ["1", "2", "3"] {
        add(&db, id, "away", Priority::Normal, 0).await;
    }
    let first = claim_at(&db, 0, 1, false).await;
    let outage = |seconds| Outcome::Unavailable {
        error: "no connection".to_owned(),
        retry_after: Some(Duration::from_secs(seconds)),
    };
    settle_at(&db, &first.jobs[0], outage(30), 0).await.unwrap();
    add(&db, "other", "here", Priority::Normal, 0).await;
    assert_eq!(ids(&claim_at(&db, 0, 9, false).await), ["other"], "other lanes go on");
    assert!(claim_at(&db, 29_999, 9, false).await.jobs.is_empty(), "as the receiver asked");
    let trial = claim_at(&db, 30_000, 9, false).await;
    assert_eq!(trial.jobs.len(), 1, "one job finds out");
    assert!(claim_at(&db, 30_001, 9, false).await.jobs.is_empty());
    settle_at(&db, &trial.jobs[0], Outcome::Done, 30_100).await.unwrap();
    assert_eq!(claim_at(&db, 40_000, 9, false).await.jobs.len(), 2);
}

/// What was under way when a pause began does not end it.
async fn only_a_trial_ends_a_pause(fresh: Fresh) {
    let db = fresh.db;
    for id in ["1", "2", "3", "4"] {
        add(&db, id, "a", Priority::Normal, 0).await;
    }
    let claimed = claim_at(&db, 0, 3, false).await.jobs;
    let outage = Outcome::Unavailable { error: "429".to_owned(), retry_after: Some(Duration::from_secs(600)) };
    settle_at(&db, &claimed[0], outage, 0).await.unwrap();
    settle_at(&db, &claimed[1], Outcome::Done, 1).await.unwrap();
    settle_at(&db, &claimed[2], failed(Some(0)), 2).await.unwrap();
    assert!(claim_at(&db, 599_000, 9, false).await.jobs.is_empty());
    let trial = claim_at(&db, 600_000, 9, false).await.jobs.remove(0);
    let gone = Outcome::Dead { error: "410".to_owned() };
    settle_at(&db, &trial, gone, 600_001).await.unwrap();
    assert_eq!(claim_at(&db, 600_002, 9, false).await.jobs.len(), 1, "the next one is the trial");
}

/// A claim whose answer was lost is made again under its name.
async fn a_repeated_claim_finds_the_jobs_of_the_first(fresh: Fresh) {
    let db = fresh.db;
    add(&db, "j", "a", Priority::Normal, 0).await;
    for run in 1..=2 {
        let claimed = db.write(|tx| claim(tx, "w/1", 0, 9, false, &|_| 10)).await.unwrap();
        assert_eq!(claimed.jobs[0].run, run);
    }
}

async fn rejected_jobs_do_not_pause_their_lane_and_come_after_fresh_ones(fresh: Fresh) {
    let db = fresh.db;
    for id in ["1", "2", "3", "4", "5", "6", "7", "8"] {
        add(&db, id, "a", Priority::Normal, 0).await;
    }
    for job in &claim_at(&db, 0, 9, false).await.jobs {
        settle_at(&db, job, failed(None), 0).await.unwrap();
    }
    add(&db, "at once", "a", Priority::Normal, 1).await;
    assert_eq!(ids(&claim_at(&db, 1, 9, false).await), ["at once"]);
    add(&db, "younger", "a", Priority::Normal, 5_000).await;
    add(&db, "youngest", "a", Priority::Normal, 5_001).await;
    assert_eq!(ids(&claim_at(&db, 5_001, 1, false).await), ["younger"]);
    let oldest = claim_at(&db, 5_001, 1, true).await;
    assert_eq!(oldest.jobs[0].failures, 1, "retries are not starved");
}

async fn a_trial_prefers_a_fresh_job_and_any_response_ends_the_pause(fresh: Fresh) {
    let db = fresh.db;
    add(&db, "slow", "a", Priority::Critical, 0).await;
    let slow = claim_at(&db, 0, 9, false).await.jobs.remove(0);
    let down = LaneHealth::Down { retry_after: None };
    let timeout = db.write(move |tx| settle_with_lane(tx, &slow, &failed(Some(1)), down, 0));
    timeout.await.unwrap();
    add(&db, "first", "a", Priority::Low, 1).await;
    add(&db, "second", "a", Priority::Low, 2).await;
    assert!(claim_at(&db, 700, 9, false).await.jobs.is_empty(), "the lane pauses");
    let trial = claim_at(&db, 2_000, 9, false).await;
    assert_eq!(ids(&trial), ["first"]);
    settle_at(&db, &trial.jobs[0], failed(None), 2_000).await.unwrap();
    let rest = claim_at(&db, 2_000, 9, false).await;
    assert_eq!(ids(&rest), ["slow", "second"]);
    assert_eq!(rest.jobs[0].failures, 1, "the timeout was a try");
}

async fn the_released_tables_are_upgraded_with_their_jobs(fresh: Fresh) {
    let db = fresh.db;
    let as_released = |tx: &mut dyn db::Transaction| {
        let drop =
            "DROP TABLE jobs; DROP TABLE lanes; DROP TABLE lane_limits; DROP TABLE workers; DROP TABLE jobs_version;";
        let rows = "INSERT INTO jobs VALUES ('failed', 'send', '{}', 'a', 2, 'waiting', 1, 99, 1, 1, 1000, NULL, NULL, '400');
                    INSERT INTO jobs VALUES ('fresh', 'send', '{}', 'a', 2, 'waiting', 2, 99, 0, 0, 0, NULL, NULL, NULL);
                    INSERT INTO lanes VALUES ('a', 1, 0)";
        let script = [drop, include_str!("../../migrations/0001_queue.sql"), rows].concat();
        script.split(';').try_for_each(|sql| tx.execute(sql, &[]).map(|_| ()))
    };
    db.write(as_released).await.unwrap();
    db.close().await;
    let db = super::open(&fresh.address).await;
    assert_eq!(ids(&claim_at(&db, 5, 9, false).await), ["fresh", "failed"]);
}

async fn expired_jobs_are_handed_out_although_their_lane_pauses(fresh: Fresh) {
    let db = fresh.db;
    add(&db, "1", "a", Priority::Normal, 0).await;
    add(&db, "2", "a", Priority::Normal, 0).await;
    let claimed = claim_at(&db, 0, 1, false).await;
    let outage = Outcome::Unavailable { error: "503".to_owned(), retry_after: Some(Duration::from_hours(9)) };
    let Settled::Again(at) = settle_at(&db, &claimed.jobs[0], outage, FAR - 1_000).await.unwrap() else {
        panic!("it is repeated")
    };
    assert!(at <= FAR - 1_000 + 3_600_000, "no receiver may ask for more than an hour");
    let expired = claim_at(&db, FAR, 9, false).await;
    assert_eq!(expired.jobs.len(), 2);
    assert!(expired.jobs.iter().all(|job| job.expires_at <= FAR));
}

async fn only_the_newest_run_of_a_job_that_still_exists_counts(fresh: Fresh) {
    let db = fresh.db;
    add(&db, "j", "a", Priority::Normal, 0).await;
    let old = claim_at(&db, 0, 9, false).await.jobs.remove(0);
    settle_at(&db, &old, Outcome::Later(5), 0).await.unwrap();
    let new = claim_at(&db, 5, 9, false).await.jobs.remove(0);
    assert_eq!(settle_at(&db, &old, Outcome::Done, 5).await, Err(SettleError::Lost));
    assert!(db.write(|tx| delete(tx, "j")).await.unwrap());
    assert_eq!(settle_at(&db, &new, Outcome::Done, 5).await, Err(SettleError::Lost));
}

async fn what_runs_cannot_be_cancelled_but_replaced(fresh: Fresh) {
    let db = fresh.db;
    add(&db, "j", "a", Priority::Normal, 0).await;
    let old = claim_at(&db, 0, 9, false).await.jobs.remove(0);
    assert!(!db.write(|tx| cancel(tx, "j")).await.unwrap(), "it runs");
    let job = new_job("j", "a", Priority::Normal, 7);
    db.write(move |tx| enqueue_again(tx, &job)).await.unwrap();
    let new = claim_at(&db, 7, 9, false).await.jobs.remove(0);
    assert_eq!(settle_at(&db, &old, Outcome::Done, 7).await, Err(SettleError::Lost));
    settle_at(&db, &new, Outcome::Later(9), 7).await.unwrap();
    assert!(db.write(|tx| cancel(tx, "j")).await.unwrap(), "it waits");
    assert!(claim_at(&db, 9, 9, false).await.jobs.is_empty());
}

async fn an_interrupted_run_is_known_whatever_the_clocks_say(fresh: Fresh) {
    add(&fresh.db, "j", "a", Priority::Normal, 0).await;
    // A claim under the same name takes the job back from the earlier one.
    for (now, cut_off_since) in [(100, None), (40, Some(100)), (160, Some(100))] {
        let claimed = fresh.db.write(move |tx| claim(tx, "w/1", now, 9, false, &|_| 10)).await;
        assert_eq!(claimed.unwrap().jobs[0].cut_off_since, cut_off_since, "at {now}");
    }
}

on_each_kind!(
    jobs_run_by_priority_and_then_by_age,
    failures_are_repeated_with_pauses_and_then_given_up,
    an_outage_pauses_the_lane_and_one_success_opens_it,
    only_a_trial_ends_a_pause,
    a_repeated_claim_finds_the_jobs_of_the_first,
    rejected_jobs_do_not_pause_their_lane_and_come_after_fresh_ones,
    a_trial_prefers_a_fresh_job_and_any_response_ends_the_pause,
    the_released_tables_are_upgraded_with_their_jobs,
    expired_jobs_are_handed_out_although_their_lane_pauses,
    only_the_newest_run_of_a_job_that_still_exists_counts,
    what_runs_cannot_be_cancelled_but_replaced,
    an_interrupted_run_is_known_whatever_the_clocks_say,
);
