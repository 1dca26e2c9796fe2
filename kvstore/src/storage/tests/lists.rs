//! Lists of ended records, leaves of the Merkle tree, and the feed of changes.

use std::collections::HashSet;

use register::repair::merkle::leaf_of;

use super::*;
use crate::storage::read::expiry::index::{NEXT_SQL, WALK_SQL};
use crate::storage::read::feed::MAX_WAITING;
use crate::storage::read::pages::{ENDED_SQL, HINTS_SQL};

async fn names(store: &Store, list: List, limit: usize) -> (Vec<String>, bool, u64) {
    let page = store.page(list, limit).await.unwrap();
    let last = page.records.last().map_or(0, |record| record.commit);
    let names = page.records.iter().map(|record| record.key.name().to_owned()).collect();
    (names, page.end, last)
}

#[tokio::test]
async fn only_ended_records_are_listed_in_commit_order() {
    let bench = Bench::new();
    let store = bench.open().await;
    let requests = vec![
        (Key::data("tombstone"), tombstone(1)),
        (Key::data("value"), accept(1, "1")),
        (Key::data("at 5"), ending(1, 5)),
        (Key::data("at 6"), ending(1, 6)),
        (Key::data("promise"), Request::Prepare { ballot: ballot(1) }),
        (Key::data("revived"), tombstone(1)),
        (Key::data("revived"), accept(2, "1")),
        (Key::data("tombstone"), tombstone(3)),
    ];
    store.decide(EPOCH, requests).await.unwrap();
    let ended = |after_commit, expired_at_ms| List::Ended { after_commit, expired_at_ms };
    let (found, end, _) = names(&store, ended(0, 5), 10).await;
    assert_eq!((found.join(", ").as_str(), end), ("at 5, promise, tombstone", true));
    let (found, end, last) = names(&store, ended(0, 6), 2).await;
    assert_eq!((found.join(", ").as_str(), end), ("at 5, at 6", false));
    let (found, end, _) = names(&store, ended(last, 6), 2).await;
    assert_eq!((found.join(", ").as_str(), end), ("promise, tombstone", true));
    assert_eq!(names(&store, ended(0, 0), 10).await.0.join(", "), "promise, tombstone");
}

/// The walk needs several snapshots, because the records it selects are among the last ones.
#[tokio::test]
async fn a_walk_goes_on_until_it_finds_something() {
    const ROWS: usize = 10_000;
    let bench = Bench::new();
    let store = bench.open().await;
    let far_away = 1_000_000;
    let requests = (0..ROWS).map(|number| (Key::data(&format!("{number:05}")), ending(1, far_away)));
    store.decide(EPOCH, requests.collect()).await.unwrap();
    store.decide(EPOCH, vec![(Key::data("last"), tombstone(1))]).await.unwrap();
    let ended = List::Ended { after_commit: 0, expired_at_ms: 5 };
    assert_eq!(names(&store, ended, 10).await.0, ["last"]);
    let ended = List::Ended { after_commit: store.progress().commit, expired_at_ms: 5 };
    assert_eq!(names(&store, ended, 10).await, (vec![], true, 0));

    let leaves: HashSet<usize> = [9_998, 9_999].map(|number| leaf_of(&Key::data(&format!("{number:05}")))).into();
    let expected: Vec<String> = (0..ROWS)
        .map(|number| format!("{number:05}"))
        .filter(|name| leaves.contains(&leaf_of(&Key::data(name))))
        .collect();
    let leaves: Vec<u32> = leaves.into_iter().map(|leaf| leaf.try_into().unwrap()).collect();
    let (mut found, mut after) = (Vec::new(), None);
    loop {
        let list = List::Leaves { leaves: leaves.clone(), after: after.clone() };
        let page = store.page(list, 1).await.unwrap();
        for record in &page.records {
            assert_eq!((record.held.accepted, &record.held.state), (ballot(1), &None));
            after = Some(record.key.as_text().to_owned());
            found.push(record.key.name().to_owned());
        }
        assert!(page.end || !page.records.is_empty(), "no progress");
        if page.end {
            break;
        }
    }
    assert_eq!(found, expected);
    let none = List::Leaves { leaves: vec![], after: None };
    assert_eq!(names(&store, none, 1).await, (vec![], true, 0));
}

#[tokio::test]
async fn more_expired_values_than_a_step_visits_are_all_listed() {
    const ROWS: u64 = 4_200;
    let bench = Bench::new();
    let store = bench.open().await;
    let requests = (0..ROWS).map(|number| (Key::data(&format!("{number:05}")), ending(1, ROWS - number)));
    store.decide(EPOCH, requests.collect()).await.unwrap();
    one(&store, &Key::data("00000"), tombstone(2)).await;
    let ended = |after_commit| List::Ended { after_commit, expired_at_ms: ROWS };
    let (mut found, end, last) = names(&store, ended(0), 10_000).await;
    assert!(!end);
    found.extend(names(&store, ended(last), 10_000).await.0);
    let expected: Vec<_> = (1..ROWS).chain([0]).map(|number| format!("{number:05}")).collect();
    assert_eq!(found, expected);
}

#[tokio::test]
async fn lists_are_found_by_their_indexes() {
    let bench = Bench::new();
    let store = bench.open().await;
    store.probe().await.unwrap();
    let connection = rusqlite::Connection::open(bench.path()).unwrap();
    let plan_of = |sql: &str| {
        let mut statement = connection.prepare(&format!("EXPLAIN QUERY PLAN {sql}")).unwrap();
        let zeros = rusqlite::params_from_iter(vec![0; statement.parameter_count()]);
        let steps = statement.query_map(zeros, |row| row.get::<_, String>(3)).unwrap();
        steps.collect::<Result<Vec<_>, _>>().unwrap().join("; ")
    };
    for (sql, search) in [
        (HINTS_SQL, "INDEX hints (hint_commit>?)"),
        (WALK_SQL, "COVERING INDEX expiring (ends_at_ms>? AND (ends_at_ms,key)<(?,?))"),
        (NEXT_SQL, "COVERING INDEX expiring (ends_at_ms>?)"),
    ] {
        let plan = plan_of(sql);
        assert!(plan.contains(search) && !plan.contains("TEMP"), "{plan}");
    }
    let plan = plan_of(ENDED_SQL);
    let (tombstones, values) = plan.split_once("RIGHT").unwrap();
    assert!(tombstones.contains("INDEX ended") && !tombstones.contains("TEMP"), "{plan}");
    assert!(values.contains("INDEX expiring"), "{plan}");
}

async fn reported(store: &Store, after: u64, limit: usize) -> (Vec<(u64, String)>, u64, bool) {
    let incarnation = store.progress().incarnation;
    let page = store.changes(EPOCH, incarnation, after, limit, Duration::ZERO).await.unwrap();
    let changes = page.changes.iter();
    let changes = changes.map(|change| (change.commit, change.state.value.as_deref().unwrap_or_default().to_owned()));
    (changes.collect(), page.commit, page.lost)
}

#[tokio::test]
async fn the_feed_reports_every_accepted_state_once_and_in_order() {
    let bench = Bench::new();
    let store = bench.open().await;
    let a = Key::data("a");
    let requests = vec![
        (a.clone(), accept(1, "1")),
        (a.clone(), Request::Prepare { ballot: ballot(2) }),
        (a.clone(), accept(2, "2")),
        (Key::data("b"), accept(1, "3")),
        (Key::data("b"), Request::Forget { ballot: ballot(1) }),
    ];
    store.decide(EPOCH, requests).await.unwrap();
    let all = [(1, "1"), (3, "2"), (4, "3")].map(|(commit, value)| (commit, value.to_owned()));
    // The feed includes a state that the same batch replaced, because others may have seen it chosen.
    assert_eq!(reported(&store, 0, 10).await, (all.to_vec(), 5, false));
    assert_eq!(reported(&store, 0, 2).await, (all[..2].to_vec(), 3, false));
    assert_eq!(reported(&store, 3, 2).await, (all[2..].to_vec(), 5, false));
    assert_eq!(reported(&store, 5, 2).await, (vec![], 5, false));
    assert_eq!(reported(&store, 6, 2).await, (vec![], 5, true), "there is no such commit");
    let other = store.progress().incarnation.wrapping_add(1);
    assert!(store.changes(EPOCH, other, 0, 10, Duration::ZERO).await.unwrap().lost);
    store.close().await;
    let store = bench.open().await;
    assert_eq!(reported(&store, 4, 2).await, (vec![], 5, true), "the feed began with the restart");
    assert_eq!(reported(&store, 5, 2).await, (vec![], 5, false));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_long_poll_gets_all_changes() {
    const WRITERS: u64 = 4;
    const WRITES: u64 = 50;
    let bench = Bench::new();
    let store = bench.open().await;
    let incarnation = store.progress().incarnation;
    let mut writers = tokio::task::JoinSet::new();
    for writer in 0..WRITERS {
        let store = store.clone();
        writers.spawn(async move {
            for number in 1..=WRITES {
                one(&store, &Key::data(&writer.to_string()), accept(number, "1")).await;
            }
        });
    }
    let (mut after, mut seen) = (0, Vec::new());
    let deadline = Instant::now() + TIMEOUT;
    while seen.len() < usize::try_from(WRITERS * WRITES).unwrap() {
        assert!(Instant::now() < deadline, "only {} changes were reported", seen.len());
        let page = store.changes(EPOCH, incarnation, after, 7, TIMEOUT).await.unwrap();
        assert!(!page.lost && page.commit > after);
        after = page.commit;
        seen.extend(page.changes.into_iter().map(|change| (change.commit, change.key, change.accepted)));
    }
    assert!(seen.is_sorted_by(|(earlier, ..), (later, ..)| earlier < later));
    for writer in 0..WRITERS {
        let key = Key::data(&writer.to_string());
        let of_key: Vec<Ballot> = seen.iter().filter(|(_, of, _)| *of == key).map(|(.., at)| *at).collect();
        assert_eq!(of_key, (1..=WRITES).map(ballot).collect::<Vec<_>>());
    }
    while let Some(done) = writers.join_next().await {
        done.unwrap();
    }
    // A waiting watcher is informed when the node starts again with a new incarnation, and is released when the node stops.
    let waiting = |after| {
        let store = store.clone();
        tokio::spawn(async move { store.changes(EPOCH, incarnation, after, 7, TIMEOUT).await.unwrap() })
    };
    let waits = waiting(after);
    let refill = NodeRequest::Refill { incarnation, if_commit_below: None, generation: 2, above: ballot(100) };
    store.node(refill, EPOCH).await.unwrap();
    let page = waits.await.unwrap();
    assert!(page.lost && page.incarnation == store.progress().incarnation);
    let incarnation = page.incarnation;
    let mut waits = tokio::task::JoinSet::new();
    for _ in 0..MAX_WAITING + 1 {
        let store = store.clone();
        waits.spawn(async move { store.changes(EPOCH, incarnation, after, 7, TIMEOUT).await.unwrap() });
    }
    // The watcher above the limit gets its response at once, the others when the node stops.
    assert!(waits.join_next().await.unwrap().unwrap().changes.is_empty());
    assert_eq!(store.waiting(), MAX_WAITING);
    store.end_waits();
    while let Some(page) = waits.join_next().await {
        assert!(page.unwrap().changes.is_empty());
    }
    assert!(Instant::now() < deadline, "they waited for nothing");
}

#[tokio::test]
async fn a_row_without_a_record_fails_one_walk_and_is_then_gone() {
    let bench = Bench::new();
    let store = bench.open().await;
    store.sql("INSERT INTO keys (key, ended_commit) VALUES ('dbad', 1)").await;
    store.decide(EPOCH, vec![(Key::data("a"), tombstone(1)), (Key::data("c"), tombstone(1))]).await.unwrap();
    let ended = List::Ended { after_commit: 0, expired_at_ms: 0 };
    assert!(store.page(ended.clone(), 10).await.is_err());
    store.probe().await.unwrap();
    assert_eq!(names(&store, ended, 10).await.0, ["a", "c"]);
}
