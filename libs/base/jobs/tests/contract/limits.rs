//! Rate limits of lanes, and jobs on hold. The tests are the worker, and choose the time.

use std::num::NonZeroU32;
use std::time::Duration;

use db::Database;
use jobs::queue::{hold, late_ms, release};
use jobs::{Priority, limits};

use super::queue::{FAR, add, claim_at, ids};
use super::{Fresh, on_each_kind};

const START: i64 = 100_000;

async fn limit(db: &Database, jobs: u32, window_sec: u64) {
    let (jobs, window) = (NonZeroU32::new(jobs).unwrap(), Duration::from_secs(window_sec));
    db.write(move |tx| limits::set(tx, "a", jobs, window)).await.unwrap();
}

async fn a_limit_spaces_the_jobs_of_its_lane_until_it_is_changed_or_removed(fresh: Fresh) {
    let db = fresh.db;
    limit(&db, 1, 10).await;
    for (due_at, id) in (0..).zip(["1", "2", "3", "4", "5"]) {
        add(&db, id, "a", Priority::Normal, due_at).await;
    }
    add(&db, "other", "b", Priority::Low, 0).await;
    assert_eq!(ids(&claim_at(&db, START, 9, false).await), ["1", "other"]);
    let early = claim_at(&db, START + 9_999, 9, false).await;
    assert_eq!((early.jobs.len(), early.next_at), (0, Some(START + 10_000)));
    assert_eq!(db.read(|tx| late_ms(tx, START)).await, Ok(0));
    let second = claim_at(&db, START + 10_000, 9, false).await;
    assert_eq!((ids(&second), second.jobs[0].run), (vec!["2"], 1));

    limit(&db, 1, 1).await;
    let early = claim_at(&db, START + 11_049, 9, false).await;
    assert_eq!((early.jobs.len(), early.next_at), (0, Some(START + 11_050)));
    assert_eq!(ids(&claim_at(&db, START + 11_050, 9, false).await), ["3"]);
    db.write(|tx| limits::remove(tx, "a")).await.unwrap();
    assert_eq!(claim_at(&db, START + 11_050, 9, false).await.jobs.len(), 2);
}

async fn concurrent_claims_share_a_slot(fresh: Fresh) {
    let db = fresh.db;
    limit(&db, 1, 10).await;
    for id in ["1", "2", "3", "4"] {
        add(&db, id, "a", Priority::Normal, 0).await;
    }
    let claim = || claim_at(&db, START, 9, false);
    let (first, second, third) = tokio::join!(claim(), claim(), claim());
    assert_eq!(first.jobs.len() + second.jobs.len() + third.jobs.len(), 1);
}

async fn a_job_on_hold_waits_for_its_release_or_expiry(fresh: Fresh) {
    let db = fresh.db;
    for id in ["released", "expired"] {
        add(&db, id, "a", Priority::Normal, 0).await;
        db.write(move |tx| hold(tx, id)).await.unwrap();
    }
    assert!(claim_at(&db, START, 9, false).await.jobs.is_empty());
    assert_eq!(db.write(|tx| release(tx, "released", START, FAR)).await, Ok(true));
    assert_eq!(ids(&claim_at(&db, START, 9, false).await), ["released"]);
    assert_eq!(ids(&claim_at(&db, FAR, 9, false).await), ["expired"]);
}

on_each_kind!(
    a_limit_spaces_the_jobs_of_its_lane_until_it_is_changed_or_removed,
    concurrent_claims_share_a_slot,
    a_job_on_hold_waits_for_its_release_or_expiry,
);
