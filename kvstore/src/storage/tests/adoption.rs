//! Adoption of ring documents, and its effect on requests.

use register::reconfiguration::AdoptionError;

use super::*;

#[tokio::test]
async fn a_document_survives_a_crash_and_is_never_replaced_by_an_older_one() {
    let bench = Bench::new();
    let store = bench.open().await;
    let offered = adoption(3, Stage::Joint, &[]);
    let state = adopt(&store, offered.clone()).await;
    assert_eq!((state.status.epoch, state.status.commit), (Some(epoch(3)), 0));
    let crashed = bench.dir.path().join("crashed.db");
    crash_copy(&bench.path(), &crashed);
    let store = bench.open_at(&crashed).await;
    let state = adopt(&store, adoption(2, Stage::Copying, &[])).await;
    assert_eq!(state.placement.place().unwrap().document, offered.document);
    assert_eq!(store.compare_ring(epoch(2)).unwrap_err().document, Some(3));
}

#[tokio::test]
async fn a_document_for_another_node_changes_nothing() {
    let bench = Bench::new();
    let store = bench.open().await;
    one(&store, &Key::data("a"), accept(1, "1")).await;
    let mut foreign = adoption(2, Stage::Settled, &[Key::data("a")]);
    foreign.document.origin = Epoch(99);
    for (offered, why) in [(foreign, AdoptionError::OtherCluster), (removal(2), AdoptionError::Stranger)] {
        let state = store.ring(Some(offered)).await.unwrap();
        assert_eq!((state.rejected, state.placement.number()), (Some(why), 1));
        assert_eq!(value(&held(&store, &Key::data("a")).await), Some("1"));
    }
}

#[tokio::test]
async fn a_write_that_is_queued_behind_a_document_is_rejected_as_a_whole() {
    let bench = Bench::new();
    let store = bench.open().await;
    let write = |epoch, name: &str| store.decide(epoch, vec![(Key::data(name), accept(1, "1"))]);
    // They are queued in this order, all before the writer has finished any.
    let (early, _, late, next) = tokio::join!(
        biased;
        write(epoch(1), "early"),
        adopt(&store, adoption(2, Stage::Copying, &[])),
        write(epoch(1), "late"),
        write(epoch(2), "next"),
    );
    assert!(early.is_ok() && next.is_ok(), "{early:?} {next:?}");
    assert!(matches!(late, Err(StoreError::Ring(_))), "{late:?}");
    assert_eq!(listed(&store, keys_with("d")).await, ["early", "next"].map(Key::data));
    let reads = [(Key::data("next"), Request::Read)];
    store.read(epoch(1), &reads).await.unwrap_err();
}

#[tokio::test]
async fn a_document_that_cannot_be_stored_is_not_taken() {
    let bench = Bench::new();
    let store = bench.open().await;
    one(&store, &Key::ring("2"), accept(1, "1")).await;
    store.sql("CREATE TRIGGER no BEFORE UPDATE OF place ON node BEGIN SELECT raise(FAIL, 'no'); END").await;
    let failed = store.ring(Some(adoption(2, Stage::Copying, &[]))).await;
    assert!(matches!(failed, Err(StoreError::Failed { .. })), "{failed:?}");
    let state = store.ring(None).await.unwrap();
    assert_eq!((state.status.epoch, state.records, state.has_proposal), (Some(EPOCH), 1, true));
    store.sql("DROP TRIGGER no").await;
    assert_eq!(adopt(&store, adoption(2, Stage::Copying, &[])).await.records, 0);
}

#[tokio::test]
async fn the_rings_own_keys_belong_to_one_document() {
    let bench = Bench::new();
    let store = bench.open().await;
    let first = register::reconfiguration::Document::first(layout(&["a"]), EPOCH);
    let has_proposal = async || store.ring(None).await.unwrap().has_proposal;
    one(&store, &first.driver_key(), accept(1, "1")).await;
    one(&store, &first.successor_key(), Request::Prepare { ballot: ballot(1) }).await;
    assert!(!has_proposal().await, "neither a lock nor a promise is one");
    one(&store, &first.successor_key(), accept(2, "2")).await;
    assert!(has_proposal().await);
    assert_eq!(listed(&store, keys_with("r")).await, [first.driver_key(), first.successor_key()]);

    let second = adoption(2, Stage::Copying, &[]);
    let state = adopt(&store, second.clone()).await;
    assert_eq!((state.records, state.has_proposal), (0, false));
    assert_eq!(held(&store, &first.successor_key()).await.state, None);
    one(&store, &second.document.successor_key(), accept(3, "3")).await;
    assert!(has_proposal().await);
}

#[tokio::test]
async fn bar_and_floor_reject_ballots_and_move_the_clock_only_within_the_skew_bound() {
    let bench = Bench::new();
    let store = bench.open().await;
    let ahead =
        |ms: u64| Ballot { time: HlcTime::from_unix_ms(store.clock().now_unix_ms() + ms), incarnation: u64::MAX };
    let mut offered = adoption(2, Stage::Settled, &[]);
    let (bar, floor) = (ahead(400), ahead(3_600_000));
    offered.document.bar = bar;
    adopt(&store, offered).await;
    let prepare = Request::Prepare { ballot: ballot(5) };
    assert_eq!(one(&store, &Key::data("a"), prepare).await, Reply::Refused { higher: bar });
    assert_eq!(store.clock().last(), bar.time);

    let mut offered = adoption(3, Stage::Settled, &[]);
    (offered.document.bar, offered.document.floor) = (bar, floor);
    assert_eq!(adopt(&store, offered).await.status.floor, floor);
    assert_eq!(store.clock().last(), bar.time);
}

#[tokio::test]
async fn copies_are_stored_but_neither_reported_nor_cached() {
    let bench = Bench::new();
    let store = bench.open().await;
    let incarnation = adopt(&store, adoption(2, Stage::Copying, &[])).await.status.incarnation;
    let large = "x".repeat(1 << 20);
    let copies = (0..500).map(|number| (Key::data(&number.to_string()), copy(1, "1")));
    let copies = copies.chain([(Key::data("large"), copy(1, &large))]).collect();
    let replies = store.decide(epoch(2), copies).await.unwrap();
    assert_eq!(replies, vec![Reply::Installed; 501]);
    assert_eq!(store.metrics.cache_items.get(), 0);
    let feed = async |after| store.changes(epoch(2), incarnation, after, 10, Duration::ZERO).await.unwrap();
    let page = feed(0).await;
    assert_eq!((page.lost, page.commit, page.changes.len()), (false, 501, 0));
    one(&store, &Key::data("7"), accept(2, "2")).await;
    one(&store, &Key::data("7"), copy(3, "3")).await;
    let page = feed(501).await;
    assert_eq!((page.commit, page.changes.len(), page.changes[0].commit), (503, 1, 502));
    assert_eq!(value(&held(&store, &Key::data("7")).await), Some("3"), "not the cached record");
    assert!(value(&held(&store, &Key::data("large")).await) == Some(&large));
}

#[tokio::test]
async fn a_node_that_leaves_becomes_a_new_one() {
    let bench = Bench::new();
    let store = bench.open().await;
    let before = adopt(&store, adoption(2, Stage::Copying, &[])).await.status;
    let state = adopt(&store, removal(3)).await;
    let after = state.status;
    assert_eq!((after.standing, after.generation), (Standing::Blank, 0));
    assert_ne!(after.incarnation, before.incarnation);
    assert_eq!(store.clock().incarnation(), after.incarnation);
    let page = store.changes(epoch(3), before.incarnation, 0, 10, Duration::ZERO).await;
    assert!(page.unwrap().lost);
    assert_eq!(state.placement.stale_partitions(), 0, "an empty node has nothing to sweep");
}

#[tokio::test]
async fn adopt_ring_is_rejected_once_there_is_a_document() {
    let bench = Bench::new();
    let store = bench.open().await;
    adopt(&store, adoption(2, Stage::Copying, &[])).await;
    store.close().await;
    let options = StoreOptions { adopt_ring: true, ..bench.options() };
    let error = Store::open(&bench.path(), options).unwrap_err().to_string();
    assert!(error.contains("ADOPT_RING is 1") && error.contains("document 2 as node a"), "{error}");
    assert_eq!(bench.open_unadmitted().progress().epoch, Some(epoch(2)));
}

#[tokio::test]
async fn an_unreadable_place_stops_the_start() {
    for (damage, why) in [
        ("UPDATE node SET place = substr(place, 1, 40)", "EOF"),
        ("UPDATE node SET place = json_remove(place, '$.name')", "missing field `name`"),
        ("UPDATE node SET place = json_remove(place, '$.stale[0]')", "incomplete"),
        ("UPDATE node SET epoch = NULL", "epoch"),
    ] {
        let bench = Bench::new();
        let store = bench.open().await;
        adopt(&store, adoption(2, Stage::Copying, &[])).await;
        store.sql(damage).await;
        store.close().await;
        let error = Store::open(&bench.path(), bench.options()).unwrap_err().to_string();
        let parts = ["kv.db", "place in the ring cannot be read", why, "backup"];
        assert!(parts.iter().all(|part| error.contains(part)), "{error}");
    }
}
