//! The expired keys that a store reports.

use register::scan::Partitions;

use super::*;

fn query(now_ms: u64) -> ExpiredQuery {
    let mut own = Partitions::default();
    own.insert_all_but(&Partitions::default());
    ExpiredQuery { now_ms, own, limit: 1_000 }
}

/// The names that a store reports without waiting. Its clock goes on during the call, so later expiries should be far away.
pub(super) async fn expired(store: &Store, now_ms: u64) -> Vec<String> {
    let keys = store.expired(own_epoch(store), query(now_ms), Duration::ZERO).await;
    keys.unwrap().iter().map(|key| key.name().to_owned()).collect()
}

#[tokio::test]
async fn the_table_and_the_commit_log_are_merged_by_expiry() {
    const FAR_MS: u64 = 1 << 40;
    // Once as recent expiries, once as backlog.
    for now_ms in [10, 1_000_000] {
        let bench = Bench::new();
        let write = async |store: &Store, requests: Vec<(&str, Request)>| {
            for (name, request) in requests {
                one(store, &Key::data(name), request).await;
            }
        };
        let store = bench.open().await;
        let in_table = vec![
            ("at 2", ending(1, 2)),
            ("at 4 b", ending(1, 4)),
            ("renewed", ending(1, 3)),
            ("deleted", ending(1, 3)),
            ("made lasting", ending(1, 3)),
            ("shortened to 5", ending(1, FAR_MS)),
            ("never", ending(1, u64::MAX)),
        ];
        write(&store, in_table).await;
        store.close().await;
        let store = bench.open().await;
        let in_log = vec![
            ("at 1", ending(2, 1)),
            ("at 4 a", ending(2, 4)),
            ("renewed", ending(2, FAR_MS)),
            ("deleted", tombstone(2)),
            ("made lasting", accept(2, "1")),
            ("shortened to 5", ending(2, 5)),
        ];
        write(&store, in_log).await;
        let expected = ["shortened to 5", "at 4 b", "at 4 a", "at 2", "at 1"];
        assert_eq!(expired(&store, now_ms).await, expected);
    }
}

/// Enough commits for several generations of the commit log, so that records move into the table meanwhile.
#[tokio::test]
async fn a_key_is_reported_once_by_its_last_expiry_wherever_its_record_is() {
    let bench = Bench::new();
    let store = bench.open().await;
    let mut last = std::collections::BTreeMap::new();
    for time in 1..=60 {
        let name = (time * time % 37).to_string();
        if time % 5 == 0 {
            one(&store, &Key::data(&name), accept(time, "1")).await;
            last.remove(&name);
        } else {
            one(&store, &Key::data(&name), ending(time, time)).await;
            last.insert(name, time);
        }
    }
    let mut expected: Vec<_> = last.keys().cloned().collect();
    expected.sort_by_key(|name| std::cmp::Reverse(last[name]));
    assert_eq!(expired(&store, 60).await, expected);
}

#[tokio::test]
async fn a_waiting_caller_gets_a_value_that_is_committed_meanwhile() {
    let bench = Bench::new();
    let store = bench.open().await;
    one(&store, &Key::data("far"), ending(1, 1 << 40)).await;
    let key = Key::lock("soon");
    let (keys, _) = tokio::join!(store.expired(EPOCH, query(0), TIMEOUT), one(&store, &key, ending(1, 200)));
    assert_eq!(keys.unwrap(), [key]);
}

#[tokio::test]
async fn the_stop_ends_all_waits_and_another_ring_gets_nothing() {
    let bench = Bench::new();
    let store = bench.open().await;
    let rejected = store.expired(epoch(2), query(0), TIMEOUT).await;
    assert!(matches!(rejected, Err(StoreError::Ring(_))), "{rejected:?}");
    let wait = || store.expired(EPOCH, query(0), 2 * TIMEOUT);
    let all = async { tokio::join!(wait(), wait(), async { store.end_waits() }) };
    assert_eq!(tokio::time::timeout(TIMEOUT, all).await.unwrap(), (Ok(vec![]), Ok(vec![]), ()));
}
