//! Full disks, failing commits, panics and shutdown.

use super::*;

async fn failing_disk(break_it: &'static str, repair_it: &'static str) {
    let bench = Bench::new();
    let store = bench.open().await;
    let key = Key::data("a");
    one(&store, &key, accept(1, "1")).await;
    store.sql(break_it).await;
    let before = store.progress();
    // This value needs pages that the database does not have.
    let large = format!("\"{}\"", "x".repeat(9_000));
    let requests = vec![
        (key.clone(), Request::Prepare { ballot: ballot(2) }),
        (Key::data("b"), accept(3, &large)),
        (key.clone(), Request::Forget { ballot: ballot(1) }),
    ];
    for reply in store.decide(EPOCH, requests).await.unwrap() {
        assert!(matches!(reply, Reply::Failed { .. }), "{reply:?}");
    }
    assert!(store.trouble().is_some());
    let command = Command::Put { value: large.as_str().into(), ttl_ms: None, fence: None };
    assert!(matches!(store.change(Key::data("c"), command, RequestId(1)).await, Err(StoreError::Failed { .. })));
    // Reads work, and nothing was half applied in the cache, the database or the numbers.
    let a = held(&store, &key).await;
    assert_eq!((value(&a), a.promised), (Some("1"), ballot(1)));
    assert_eq!(held(&store, &Key::data("b")).await.state, None);
    assert_eq!(store.progress(), before);
    store.sql(repair_it).await;
    assert!(store.trouble().is_some(), "until a commit succeeds");
    store.probe().await.unwrap();
    assert_eq!(store.trouble(), None);
    assert_eq!(one(&store, &Key::data("b"), accept(3, &large)).await, Reply::Accepted { reserved: false });
    assert_eq!(store.progress().commit, before.commit + 1);
}

#[tokio::test]
async fn a_full_disk_fails_the_batch_and_nothing_else() {
    failing_disk("VACUUM; PRAGMA max_page_count = 1", "PRAGMA max_page_count = 1000000").await;
}

#[tokio::test]
async fn a_disk_that_rejects_writes_fails_the_batch_and_nothing_else() {
    failing_disk("PRAGMA query_only = ON", "PRAGMA query_only = OFF").await;
}

/// `/dev/full`, the operating system's full disk, takes the place of the next segment.
#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
async fn a_full_disk_under_the_heap_fails_the_batch_and_nothing_else() {
    let bench = Bench::new();
    let store = bench.open().await;
    let (a, b) = (Key::data("a"), Key::data("b"));
    let large = format!("\"{}\"", "x".repeat(40_000));
    one(&store, &a, accept(1, &large)).await;
    let before = store.progress();
    let segment = format!("{}-segment-2", bench.path().display());
    std::os::unix::fs::symlink("/dev/full", &segment).unwrap();
    let requests = vec![(b.clone(), accept(2, &large)), (a.clone(), accept(2, "2"))];
    for reply in store.decide(EPOCH, requests).await.unwrap() {
        assert!(
            matches!(&reply, Reply::Failed { reason } if reason.contains("segment-2") && reason.contains("No space")),
            "{reply:?}"
        );
    }
    assert!(store.trouble().is_some());
    assert_eq!(store.progress(), before);
    assert_eq!(value(&held(&store, &a).await), Some(large.as_str()));
    assert_eq!(held(&store, &b).await.state, None);
    // Writes that do not need that file continue.
    one(&store, &b, accept(3, "3")).await;
    drop(store);
    std::fs::remove_file(&segment).unwrap();
    let copy = bench.dir.path().join("repaired.db");
    crash_copy(&bench.path(), &copy);
    let store = bench.open_at(&copy).await;
    assert_eq!(value(&held(&store, &a).await), Some(large.as_str()));
    assert_eq!(value(&held(&store, &b).await), Some("3"));
    assert_eq!(one(&store, &b, accept(4, &large)).await, Reply::Accepted { reserved: false });
}

/// Data written to a file whose sync failed may be lost, even if the next sync succeeds.
#[tokio::test]
async fn after_a_failed_sync_the_store_begins_with_what_is_on_the_disk() {
    let bench = Bench::new();
    let store = bench.open().await;
    let (a, b) = (Key::data("a"), Key::data("b"));
    let large = format!("\"{}\"", "x".repeat(40_000));
    one(&store, &a, accept(1, &large)).await;
    // This file accepts writes, but cannot be synced.
    std::os::unix::fs::symlink("/dev/null", format!("{}-segment-2", bench.path().display())).unwrap();
    let reply = one(&store, &b, accept(2, &large)).await;
    assert!(matches!(&reply, Reply::Failed { reason } if reason.contains("segment-2")), "{reply:?}");
    for (key, expected) in [(&a, Some(large.as_str())), (&b, None)] {
        assert_eq!(value(&held(&store, key).await), expected);
    }
    assert_eq!(one(&store, &b, accept(3, &large)).await, Reply::Accepted { reserved: false });
    store.close().await;
    let store = bench.open().await;
    assert_eq!(value(&held(&store, &b).await), Some(large.as_str()));
}

/// Large values go directly to the heap, not through the commit log.
#[tokio::test]
async fn large_values_leave_no_garbage_behind() {
    let bench = Bench::new();
    let store = bench.open().await;
    let keys = ["a", "b", "c"].map(Key::data);
    let large = |round: u64| format!("\"{round}{}\"", "x".repeat(20_000));
    for round in 1..=40 {
        for key in &keys {
            one(&store, key, accept(round, &large(round))).await;
        }
    }
    let files = std::fs::read_dir(bench.dir.path()).unwrap();
    let segments = files.filter_map(|file| {
        let file = file.unwrap();
        let is_segment = file.file_name().to_string_lossy().contains("-segment-");
        is_segment.then(|| file.metadata().unwrap().len())
    });
    let bytes = segments.sum::<u64>();
    assert!(bytes < 12 * 20_000, "{bytes} bytes for 60,000");
    store.close().await;
    let store = bench.open().await;
    for key in &keys {
        assert_eq!(value(&held(&store, key).await), Some(large(40).as_str()));
    }
}

#[tokio::test]
async fn a_commit_that_fails_at_its_end_changes_nothing() {
    let bench = Bench::new();
    let store = bench.open().await;
    // COMMIT itself checks a deferred constraint. The fence commit fails in the same way, so the outcome counts as unknown.
    store
        .sql(
            "CREATE TABLE parent (id INTEGER PRIMARY KEY);
         CREATE TABLE child (id REFERENCES parent DEFERRABLE INITIALLY DEFERRED);
         CREATE TRIGGER fail AFTER UPDATE ON node BEGIN INSERT INTO child VALUES (7); END;
         CREATE TRIGGER fail_log AFTER INSERT ON log BEGIN INSERT INTO child VALUES (7); END;",
        )
        .await;
    let result = store.decide(EPOCH, vec![(Key::data("a"), accept(1, "1"))]).await;
    assert!(matches!(result, Err(StoreError::Unknown { .. })), "{result:?}");
    assert!(store.probe().await.is_err());
    store.sql("DROP TRIGGER fail; DROP TRIGGER fail_log").await;
    store.probe().await.unwrap();
    assert_eq!(held(&store, &Key::data("a")).await.state, None);
    assert_eq!(store.progress().commit, 0);
    assert_eq!(one(&store, &Key::data("a"), accept(1, "1")).await, Reply::Accepted { reserved: false });
}

/// It is unknown whether the checkpoint was committed. No file is changed until that is known, however often the commit is retried.
#[tokio::test]
async fn a_checkpoint_that_fails_at_its_end_leaves_nothing_behind() {
    let bench = Bench::new();
    let store = bench.open().await;
    let (a, large) = (Key::data("a"), format!("\"{}\"", "x".repeat(40_000)));
    one(&store, &a, accept(1, &large)).await;
    let files = || std::fs::read_dir(bench.dir.path()).unwrap().count();
    let before = files();
    store
        .sql(
            "CREATE TABLE parent (id INTEGER PRIMARY KEY);
         CREATE TABLE child (id REFERENCES parent DEFERRABLE INITIALLY DEFERRED);
         CREATE TRIGGER fail AFTER UPDATE ON node BEGIN INSERT INTO child VALUES (7); END;",
        )
        .await;
    for round in 2..10 {
        let result = store.decide(EPOCH, vec![(a.clone(), accept(round, &large))]).await;
        assert!(matches!(result, Err(StoreError::Unknown { .. })), "{result:?}");
        assert_eq!(value(&held(&store, &a).await), Some(large.as_str()));
    }
    assert!(files() <= before + 1, "{} files, {before} before", files());
    let repair = rusqlite::Connection::open(bench.path()).unwrap();
    repair.execute_batch("DROP TRIGGER fail").unwrap();
    drop(repair);
    assert_eq!(one(&store, &a, accept(10, &large)).await, Reply::Accepted { reserved: false });
    store.close().await;
    let store = bench.open().await;
    assert_eq!(held(&store, &a).await.accepted, ballot(10));
}

#[tokio::test]
async fn the_writer_survives_a_panic() {
    let bench = Bench::new();
    let store = bench.open().await;
    one(&store, &Key::data("a"), accept(1, "1")).await;
    let outcome: Result<(), _> = store.submit(|responder| Job::Panic { responder }).await;
    assert!(matches!(outcome, Err(StoreError::Unknown { .. })), "{outcome:?}");
    assert_eq!(one(&store, &Key::data("a"), accept(2, "2")).await, Reply::Accepted { reserved: false });
    assert_eq!(value(&held(&store, &Key::data("a")).await), Some("2"));
    assert_eq!(store.progress().commit, 2);
}

/// SQLite counts pages as copied before a sync covers them. If the next sync fails, the disk may not have them; the test restores the old
/// pages.
#[tokio::test]
async fn what_checkpoints_copied_before_a_failed_sync_is_copied_again() {
    let bench = Bench::new();
    let store = bench.open().await;
    // The keys are long enough to get pages of their own, which no later commit writes to the log again.
    let key = |number: u64| Key::data(&format!("{number:03}{}", "x".repeat(200)));
    let write = async |numbers: std::ops::Range<u64>| {
        for number in numbers {
            one(&store, &key(number), accept(number, &number.to_string())).await;
        }
    };
    write(1..100).await;
    store.sql("PRAGMA wal_checkpoint(PASSIVE)").await;
    let on_the_disk = std::fs::read(bench.path()).unwrap();
    write(100..200).await;
    // This reader prevents the next checkpoint from reaching the end of the log.
    let reader = rusqlite::Connection::open(bench.path()).unwrap();
    reader.execute_batch("BEGIN; SELECT count(*) FROM keys").unwrap();
    write(200..300).await;
    store.sql("PRAGMA wal_checkpoint(PASSIVE)").await;
    drop(reader);
    assert!(std::fs::read(bench.path()).unwrap() != on_the_disk, "it was copied");
    std::fs::write(bench.path(), on_the_disk).unwrap();

    let outcome: Result<(), _> = store.submit(|responder| Job::Panic { responder }).await;
    assert!(outcome.is_err());
    write(300..400).await;
    store.close().await;
    let store = bench.open().await;
    for number in 1..400 {
        let held = held(&store, &key(number)).await;
        assert_eq!(value(&held), Some(number.to_string().as_str()));
    }
    let all = List::Keys { prefix: Key::data("").as_text().to_owned(), after: None, reverse: false };
    assert_eq!(store.page(all, 1_000).await.unwrap().records.len(), 399);
}

#[tokio::test]
async fn lists_and_changes_fail_and_reads_go_on_while_the_database_cannot_be_opened_again() {
    let bench = Bench::new();
    let store = bench.open().await;
    let a = Key::data("a");
    one(&store, &a, accept(1, "1")).await;
    // Rewriting the log fails.
    let log = format!("{}-wal", bench.path().display());
    let away = format!("{log}-away");
    std::fs::rename(&log, &away).unwrap();
    std::fs::create_dir(&log).unwrap();
    let outcome: Result<(), _> = store.submit(|responder| Job::Panic { responder }).await;
    assert!(outcome.is_err());
    assert!(store.probe().await.is_err() && store.trouble().is_some());
    let reply = one(&store, &a, accept(2, "2")).await;
    assert!(matches!(reply, Reply::Failed { .. }), "{reply:?}");
    assert_eq!(value(&held(&store, &a).await), Some("1"));
    let list = || List::Hints { after_commit: 0 };
    assert!(matches!(store.page(list(), 10).await, Err(StoreError::Failed { .. })));
    std::fs::remove_dir(&log).unwrap();
    std::fs::rename(&away, &log).unwrap();
    store.probe().await.unwrap();
    assert_eq!(store.trouble(), None);
    store.page(list(), 10).await.unwrap();
    assert_eq!(one(&store, &a, accept(2, "2")).await, Reply::Accepted { reserved: false });
}

#[tokio::test]
async fn shutdown_drains_the_queue() {
    let bench = Bench::new();
    let store = bench.open().await;
    let writes: Vec<_> = (1..=50u64)
        .map(|number| {
            let store = store.clone();
            tokio::spawn(async move {
                store.decide(EPOCH, vec![(Key::data(&number.to_string()), accept(number, "1"))]).await
            })
        })
        .collect();
    tokio::task::yield_now().await;
    store.close().await;
    let mut done = 0;
    for write in writes {
        match write.await.unwrap() {
            Ok(replies) => {
                assert_eq!(replies, [Reply::Accepted { reserved: false }]);
                done += 1;
            }
            Err(error) => assert_eq!(error, StoreError::Closed),
        }
    }
    let store = bench.open().await;
    assert_eq!(store.progress().commit, done);
}

#[tokio::test]
async fn small_commits_do_not_hide_that_no_segment_can_be_created() {
    let bench = Bench::new();
    let store = bench.open().await;
    // It is too large for the log, and fills a segment.
    let (a, large) = (Key::data("a"), format!("\"{}\"", "x".repeat(40_000)));
    one(&store, &a, accept(1, &large)).await;
    let files = || std::fs::read_dir(bench.dir.path()).unwrap().count();
    let before = files();
    let names = (0..9).map(|number| format!("{}-segment-{number}", bench.path().display()));
    let obstacles: Vec<_> = names.filter(|name| std::fs::create_dir(name).is_ok()).collect();
    let reply = one(&store, &a, accept(2, &large)).await;
    assert!(matches!(reply, Reply::Failed { .. }), "{reply:?}");
    // Its empty commit succeeds.
    assert!(store.probe().await.is_err() && store.trouble().is_some());

    obstacles.iter().try_for_each(std::fs::remove_dir).unwrap();
    store.probe().await.unwrap();
    assert_eq!((store.trouble(), files()), (None, before));
    assert_eq!(one(&store, &a, accept(3, &large)).await, Reply::Accepted { reserved: false });
    store.close().await;
    assert_eq!(held(&bench.open().await, &a).await.accepted, ballot(3));
}
