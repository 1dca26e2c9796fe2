//! Stale partitions, and their sweep.

use register::partition::partition_of;
use register::repair::merkle::MerkleTree;
use register::scan::{Partitions, ScanRange};

use super::*;

/// Stores 60 records, a quarter of them hints. Returns the keys that a test keeps and those that it takes away, in key order.
async fn fill(store: &Store) -> (Vec<Key>, Vec<Key>) {
    let keys: Vec<_> = (10..70).map(|number| Key::data(&number.to_string())).collect();
    let value = "x".repeat(200);
    for (number, key) in keys.iter().enumerate() {
        let request = if number % 4 == 0 { hint(1, &value) } else { accept(1, &value) };
        one(store, key, request).await;
    }
    keys.into_iter().partition(|key| !partition_of(key).is_multiple_of(3))
}

/// Checks everything that shows records.
async fn assert_shows_only(store: &Store, kept: &[Key], taken: &[Key]) {
    assert_eq!(listed(store, keys_with("d")).await, kept);
    let range = ScanRange { prefix: "d".to_owned(), after: None, reverse: true, tell: Partitions::default() };
    let page = store.scan(range, kept.len().max(1)).await.unwrap();
    assert_eq!((page.count as usize, page.end), (kept.len(), true));
    let mut tree = MerkleTree::default();
    for key in kept {
        tree.change(key, Ballot::ZERO, ballot(1));
    }
    assert_eq!(store.hashes(None), tree.roots());
    for key in kept.iter().chain(taken) {
        let partition = partition_of(key);
        assert_eq!(store.hashes(Some(&[partition.try_into().unwrap()])), tree.leaves(partition));
        assert_eq!(store.record(key).await.unwrap().is_some(), kept.contains(key));
    }
}

async fn assert_counts(store: &Store, kept: &[Key]) {
    let hints = listed(store, List::Hints { after_commit: 0 }).await.len();
    let counted = [&store.metrics.records, &store.metrics.hints].map(|gauge| usize::try_from(gauge.get()).unwrap());
    assert_eq!(counted, [kept.len(), hints]);
}

fn segment_bytes(bench: &Bench) -> u64 {
    let segments = heap::segments_beside(&bench.path()).unwrap();
    segments.iter().map(|(_, path)| path.metadata().unwrap().len()).sum()
}

#[tokio::test]
async fn stale_records_count_as_nothing_at_every_step_and_after_a_crash_there() {
    let bench = Bench::new();
    let store = bench.open().await;
    let (kept, taken) = fill(&store).await;
    let before = store.progress();
    adopt(&store, adoption(2, Stage::Settled, &taken)).await;
    for request in [Request::Read, Request::ReadDigest, accept(2, "2")] {
        let mut replies = vec![one(&store, &taken[0], request.clone()).await];
        if request.is_read() {
            replies.extend(store.read(epoch(2), &[(taken[0].clone(), request)]).await.unwrap());
        }
        assert!(replies.iter().all(|reply| *reply == Placement::stale_reply()), "{replies:?}");
    }
    for step in 0.. {
        assert_shows_only(&store, &kept, &taken).await;
        if step % 3 == 0 {
            let path = bench.dir.path().join(format!("{step}.db"));
            crash_copy(&bench.path(), &path);
            let crashed = bench.open_at(&path).await;
            assert_shows_only(&crashed, &kept, &taken).await;
            sweep(&crashed).await;
            assert_shows_only(&crashed, &kept, &taken).await;
            assert_counts(&crashed, &kept).await;
            crashed.close().await;
        }
        if !store.sweep_step().await.unwrap() {
            assert!(step > 5, "it took {step} steps");
            break;
        }
    }
    assert_shows_only(&store, &kept, &taken).await;
    assert_counts(&store, &kept).await;
    let after = store.progress();
    assert_eq!((after.floor, after.commit), (before.floor, before.commit));
    assert_eq!(held(&store, &taken[0]).await.state, None);
}

#[tokio::test]
async fn a_partition_that_comes_back_is_swept_first() {
    let bench = Bench::new();
    let store = bench.open().await;
    let (mut kept, mut taken) = fill(&store).await;
    adopt(&store, adoption(2, Stage::Settled, &taken)).await;
    adopt(&store, adoption(3, Stage::Copying, &[])).await;
    assert_eq!(one(&store, &taken[0], copy(1, "new")).await, Placement::stale_reply());
    sweep(&store).await;
    assert_eq!(one(&store, &taken[0], copy(1, "new")).await, Reply::Installed);
    kept.push(taken.remove(0));
    kept.sort();
    assert_shows_only(&store, &kept, &taken).await;
    store.close().await;
    assert_shows_only(&bench.open().await, &kept, &taken).await;
}

#[tokio::test]
async fn partitions_that_are_taken_behind_the_sweep_are_swept_too() {
    let bench = Bench::new();
    let store = bench.open().await;
    let (mut kept, mut taken) = fill(&store).await;
    adopt(&store, adoption(2, Stage::Settled, &taken)).await;
    for _ in 0..4 {
        assert!(store.sweep_step().await.unwrap());
    }
    taken.push(kept.remove(0));
    adopt(&store, adoption(3, Stage::Settled, &taken)).await;
    sweep(&store).await;
    assert_shows_only(&store, &kept, &taken).await;
    assert_counts(&store, &kept).await;
}

#[tokio::test]
async fn a_step_that_fails_is_repeated() {
    let bench = Bench::new();
    let store = bench.open().await;
    let (kept, taken) = fill(&store).await;
    adopt(&store, adoption(2, Stage::Settled, &taken)).await;
    store.sql("PRAGMA query_only = ON").await;
    store.sweep_step().await.unwrap_err();
    store.sql("PRAGMA query_only = OFF").await;
    assert!(store.sweep_step().await.unwrap());
    // The writer opens its files again, and has to find its place there.
    store.submit(|responder| Job::Panic { responder }).await.unwrap_err();
    store.probe().await.unwrap();
    assert_shows_only(&store, &kept, &taken).await;
    sweep(&store).await;
    assert_shows_only(&store, &kept, &taken).await;
    assert_counts(&store, &kept).await;
}

#[tokio::test]
async fn the_sweep_frees_disk_and_cache() {
    let bench = Bench::new();
    let store = bench.open().await;
    let (kept, taken) = fill(&store).await;
    adopt(&store, adoption(2, Stage::Settled, &taken)).await;
    let before = segment_bytes(&bench);
    assert!(taken.len() < kept.len(), "so ordinary cleaning would free nothing");
    sweep(&store).await;
    let after = segment_bytes(&bench);
    assert!(after < before * 8 / 10, "{after} of {before} bytes");
    assert_eq!(store.view.cache_size().0, kept.len());

    adopt(&store, removal(3)).await;
    sweep(&store).await;
    let after = segment_bytes(&bench);
    assert!(after <= before / 10, "{after} of {before} bytes");
    assert_counts(&store, &[]).await;
    store.close().await;
    assert_shows_only(&bench.open_unadmitted(), &[], &kept).await;
}
