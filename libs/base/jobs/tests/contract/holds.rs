//! Holds on recording results, and snapshots.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use db::DbError;
use db::testing::Server;

use super::worker::{Actor, HOUR_MS, add, start_with, wait_for};
use super::{Fresh, eventually, execute, on_each_kind, open, results};

const LONG: Duration = Duration::from_mins(1);

async fn no_process_records_a_result_during_a_hold(fresh: Fresh) {
    let (db, actor) = (fresh.db, Arc::<Actor>::default());
    // A second pool shares nothing with the first, like another process.
    let holder = if db.is_shared() { open(&fresh.address).await } else { db.clone() };
    let hold = holder.hold_results(LONG).await.unwrap();
    let (tasks, wake) = start_with(&db, Arc::clone(&actor));
    // Each job is stored, claimed and attempted after the one before it could have been recorded.
    for (earlier, kind) in ["a", "b", "c", "d"].into_iter().enumerate() {
        add(&db, 0, kind, HOUR_MS).await;
        wake.notify_one();
        eventually("attempts go on", async || actor.attempts.load(Ordering::Relaxed) > earlier).await;
    }
    assert_eq!(db.read(results).await.unwrap(), []);
    assert!(hold.is_held());
    hold.release().await.unwrap();
    wait_for(&db, 4).await;
    assert_eq!(actor.attempts.load(Ordering::Relaxed), 4);
    tasks.stop().await;
}

async fn a_hold_ends_at_its_limit_and_says_so(fresh: Fresh) {
    let db = fresh.db;
    let hold = db.hold_results(Duration::from_millis(300)).await.unwrap();
    add(&db, 0, "work", HOUR_MS).await;
    let (tasks, _) = start_with(&db, Arc::<Actor>::default());
    wait_for(&db, 1).await;
    hold.release().await.unwrap_err();
    tasks.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_hold_ends_with_its_connection_and_says_so() {
    let server = Server::shared().expect("PostgreSQL must be installed");
    let url = server.new_database();
    let (db, holder) = (open(&url).await, open(&url).await);
    let hold = holder.hold_results(LONG).await.unwrap();
    add(&db, 0, "work", HOUR_MS).await;
    let (tasks, _) = start_with(&db, Arc::<Actor>::default());
    server.administer(
        &url,
        "SELECT pg_terminate_backend(pid) FROM pg_locks JOIN pg_database ON pg_database.oid = database
         WHERE locktype = 'advisory' AND mode = 'ExclusiveLock' AND datname = current_database()",
    );
    wait_for(&db, 1).await;
    eventually("the holder notices", async || !hold.is_held()).await;
    hold.release().await.unwrap_err();
    tasks.stop().await;
}

async fn a_snapshot_is_fixed_before_its_work_starts(fresh: Fresh) {
    let db = fresh.db;
    let (begun, has_begun) = tokio::sync::oneshot::channel();
    let (written, is_written) = tokio::sync::oneshot::channel();
    let snapshot = db.snapshot::<_, DbError>(move |tx| {
        begun.send(()).unwrap();
        is_written.blocking_recv().unwrap();
        results(tx)
    });
    let write = async {
        has_begun.await.unwrap();
        execute(&db, "INSERT INTO results VALUES ('late', 1)").await;
        written.send(()).unwrap();
    };
    assert_eq!(tokio::join!(snapshot, write).0.unwrap(), []);
}

on_each_kind!(
    no_process_records_a_result_during_a_hold,
    a_hold_ends_at_its_limit_and_says_so,
    a_snapshot_is_fixed_before_its_work_starts,
);
