//! A node's part in a refill that copies.

use register::partition::{PARTITIONS, partition_of};
use register::repair::refill::messages::{Cursor, Range};
use register::scan::Partitions;

use super::*;

async fn set_bar(store: &Store, time: u64) -> NodeStatus {
    store.node(NodeRequest::Raise { floor: ballot(time) }, EPOCH).await.unwrap();
    store.set_bar(EPOCH, ballot(time)).await.unwrap()
}

fn every(step: usize) -> Partitions {
    let mut partitions = Partitions::default();
    (0..PARTITIONS).step_by(step).for_each(|partition| partitions.insert(partition));
    partitions
}

#[tokio::test]
async fn a_bar_takes_one_commit_survives_a_crash_and_keeps_older_releases_out() {
    let (bench, key) = (Bench::new(), Key::data("a"));
    let version = || -> i32 {
        open::open_reader(&bench.path()).unwrap().pragma_query_value(None, "user_version", |row| row.get(0)).unwrap()
    };
    let store = bench.open().await;
    one(&store, &key, accept(1, "1")).await;
    assert!(store.set_bar(EPOCH, ballot(10)).await.is_err(), "the floor rises first");
    assert_eq!(version(), 7);
    for _ in 0..2 {
        assert_eq!((set_bar(&store, 10).await.commit, version()), (2, 8));
    }
    store.scrub().await.unwrap();
    let crashed = bench.dir.path().join("crashed.db");
    crash_copy(&bench.path(), &crashed);
    for store in [store, bench.open_at(&crashed).await] {
        assert_eq!(store.progress().commit, 2);
        assert_eq!(one(&store, &key, accept(10, "2")).await, Reply::Refused { higher: ballot(10) });
        for passes in [accept(1, "1"), accept(11, "2")] {
            assert!(matches!(one(&store, &key, passes).await, Reply::Accepted { .. }));
        }
    }
}

#[tokio::test]
async fn pages_of_any_size_list_exactly_the_requested_records() {
    let bench = Bench::new();
    let store = bench.open().await;
    let keys: Vec<_> = (0..120).map(|number| Key::data(&format!("{number:03}"))).collect();
    for (number, key) in keys.iter().enumerate() {
        let request = if number % 5 == 0 { Request::Prepare { ballot: ballot(20) } } else { accept(20, "1") };
        one(&store, key, request).await;
        if number == 100 {
            set_bar(&store, 10).await;
        }
    }
    for (max_bytes, up_to) in [(0, Cursor::End), (300, Cursor::After("d110".into())), (1 << 20, Cursor::End)] {
        let range = |after, bar| Range {
            bar: ballot(bar),
            after,
            up_to: up_to.clone(),
            partitions: every(2),
            with_states: every(4),
            max_bytes,
        };
        assert!(store.list_for_refill(range(String::new(), 11)).await.is_err());
        let (mut found, mut reached) = (Vec::new(), Cursor::START);
        while let Cursor::After(after) = reached.clone()
            && reached < up_to
        {
            let listing = store.list_for_refill(range(after, 10)).await.unwrap();
            assert!(listing.reached > reached);
            found.extend(listing.records.into_iter().map(|record| (record.key, record.accepted.is_some())));
            reached = listing.reached;
        }
        let held = keys.chunks(5).flat_map(|keys| &keys[1..]);
        let wanted = held.filter(|key| partition_of(key).is_multiple_of(2) && up_to.has_passed(key.as_text()));
        let expected = wanted.map(|key| (key.clone(), partition_of(key).is_multiple_of(4)));
        assert_eq!(found, expected.collect::<Vec<_>>());
    }
}

#[tokio::test]
async fn a_vote_that_is_interrupted_after_each_step_ends_and_keeps_only_the_copies() {
    let bench = Bench::new();
    let store = bench.open().await;
    let keys: Vec<_> = (0..40).map(|number| Key::data(&format!("{number:02}"))).collect();
    for key in &keys {
        one(&store, key, accept(5, "1")).await;
    }
    let (former, above) = (store.progress().incarnation, ballot(10));
    let refill = NodeRequest::Refill { incarnation: former, if_commit_below: None, generation: 2, above };
    let incarnation = store.node(refill, EPOCH).await.unwrap().1.incarnation;
    let copies = || keys[..20].iter().map(|key| (key.clone(), ballot(3), state("2", ballot(3)))).collect();
    assert_eq!(store.store_copies(EPOCH, former, copies()).await.unwrap(), keys[..20]);
    assert_eq!(store.store_copies(EPOCH, incarnation, copies()).await.unwrap(), []);
    let abstain = register::damage::Abstain { incarnation, keys: keys[..1].to_vec() };
    store.abstain(EPOCH, abstain).await.unwrap();
    let vote = |responder| Job::Node {
        request: NodeRequest::Vote { incarnation, above },
        amendment: None,
        epoch: EPOCH,
        responder,
    };
    for _ in 0..10 {
        assert_eq!(store.submit(vote).await.unwrap(), None);
        assert_ne!(store.progress().standing, Standing::Voting);
    }
    assert_eq!(store.submit(vote).await.unwrap().unwrap().1.standing, Standing::Voting);
    assert_eq!(listed(&store, keys_with("")).await, keys[..20]);
    assert_eq!(value(&held(&store, &keys[0]).await), Some("2"));
}
