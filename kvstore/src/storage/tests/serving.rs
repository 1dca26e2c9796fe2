//! Local changes, the clock, pages, and damaged rows.

use register::partition::partition_of_text;
use register::scan::{Partitions, ScanRange, ScanRecord};
use register::state::digest_of;

use super::*;

#[tokio::test]
async fn local_changes_pass_promises_of_others() {
    let bench = Bench::new();
    let store = bench.open().await;
    let key = Key::data("a");
    // This key was promised to a coordinator whose clock runs slightly ahead.
    let ahead = Ballot { time: HlcTime::from_unix_ms(store.clock().now_unix_ms() + 400), incarnation: 1 };
    one(&store, &key, Request::Prepare { ballot: ahead }).await;
    let put = |text: &str| Command::Put { value: text.into(), ttl_ms: None, fence: None };
    let response = store.change(key.clone(), put("1"), RequestId(1)).await.unwrap();
    assert!(matches!(response, Answer::Written { version } if version > ahead), "{response:?}");
    assert_eq!(value(&held(&store, &key).await), Some("1"));
    // A ballot beyond the skew bound is not followed.
    let far = Ballot { time: HlcTime::from_unix_ms(store.clock().now_unix_ms() + 5_000), incarnation: 1 };
    one(&store, &key, Request::Prepare { ballot: far }).await;
    assert!(matches!(store.change(key.clone(), put("2"), RequestId(2)).await, Err(StoreError::Skew(_))));
    assert_eq!(value(&held(&store, &key).await), Some("1"));
}

#[tokio::test]
async fn the_clock_never_runs_back_over_a_restart() {
    let bench = Bench::new();
    let store = bench.open().await;
    let put = Command::Put { value: "1".into(), ttl_ms: None, fence: None };
    let Answer::Written { version } = store.change(Key::data("a"), put, RequestId(1)).await.unwrap() else { panic!() };
    store.close().await;
    let mut options = bench.options();
    // Meanwhile the wall clock was set back by an hour.
    let behind = version.time.unix_ms() - 3_600_000;
    options.wall = Arc::new(move || behind);
    let store = Store::open(&bench.path(), options).unwrap();
    assert!(store.clock().ballot() > version);
}

#[tokio::test]
async fn a_wall_clock_that_was_ahead_leaves_nothing_on_the_disk() {
    const NOW_MS: u64 = 1_800_000_000_000;
    const HOUR_MS: u64 = 3_600_000;
    let bench = Bench::new();
    let open_at = |now_ms: u64| {
        let options = StoreOptions { wall: Arc::new(move || now_ms), ..bench.options() };
        Store::open(&bench.path(), options).unwrap()
    };
    let store = open_at(NOW_MS + HOUR_MS);
    admit(&store).await;
    let promised = Ballot { time: HlcTime::from_unix_ms(NOW_MS + 200), incarnation: 1 };
    store.clock().observe(promised.time).unwrap();
    assert_eq!(store.clock().read(), HlcTime::from_unix_ms(NOW_MS + HOUR_MS));
    one(&store, &Key::data("a"), Request::Prepare { ballot: promised }).await;
    assert_eq!(store.clock().read(), HlcTime::from_unix_ms(NOW_MS + HOUR_MS));
    store.probe().await.unwrap();
    store.close().await;

    let store = open_at(NOW_MS);
    assert_eq!(store.clock().read(), promised.time, "not below what was promised, and not an hour ahead");
    store.close().await;
    let store = open_at(NOW_MS + 1_000);
    assert_eq!(store.clock().read(), HlcTime::from_unix_ms(NOW_MS + 1_000));
}

#[tokio::test]
async fn pages_walk_keys_both_ways_and_hints_by_commit() {
    let bench = Bench::new();
    let store = bench.open().await;
    let names = ["a", "a:1", "a:2", "a:3", "b", "a\u{10FFFF}x"];
    let requests = names.iter().map(|name| (Key::data(name), hint(1, "1"))).collect();
    store.decide(EPOCH, requests).await.unwrap();
    store.decide(EPOCH, vec![(Key::lock("a:1"), accept(1, "1")), (Key::data("a"), hint(2, "2"))]).await.unwrap();
    let keys = |prefix: &str, after: Option<&str>, reverse, limit| {
        let list = List::Keys { prefix: prefix.to_owned(), after: after.map(str::to_owned), reverse };
        let store = store.clone();
        async move {
            let page = store.page(list, limit).await.unwrap();
            let names: Vec<String> = page.records.iter().map(|record| record.key.as_text().to_owned()).collect();
            (names.join(" "), page.end)
        }
    };
    assert_eq!(keys("da:", None, false, 2).await, ("da:1 da:2".to_owned(), false));
    assert_eq!(keys("da:", Some("da:2"), false, 2).await, ("da:3".to_owned(), true));
    assert_eq!(keys("da:", None, true, 2).await, ("da:3 da:2".to_owned(), false));
    assert_eq!(keys("da:", Some("da:2"), true, 2).await, ("da:1".to_owned(), true));
    assert_eq!(keys("da:", Some("d"), false, 9).await, ("da:1 da:2 da:3".to_owned(), true), "after below the prefix");
    assert_eq!(keys("da:", Some("db"), false, 9).await, (String::new(), true), "after above the prefix");
    assert_eq!(keys("da:", Some("db"), true, 1).await, ("da:3".to_owned(), false));
    assert_eq!(keys("da:", Some("d"), true, 9).await, (String::new(), true));
    assert_eq!(keys("d", None, false, 9).await, ("da da:1 da:2 da:3 da\u{10FFFF}x db".to_owned(), true));
    assert_eq!(keys("", None, true, 2).await, ("la:1 db".to_owned(), false));

    // One transaction wrote them all, yet a page may end between any two.
    let mut after_commit = 0;
    let mut seen = Vec::new();
    loop {
        let page = store.page(List::Hints { after_commit }, 2).await.unwrap();
        seen.extend(page.records.iter().map(|record| record.key.name().to_owned()));
        let Some(last) = page.records.last() else { break };
        after_commit = last.commit;
        if page.end {
            break;
        }
    }
    assert_eq!(seen, ["a:1", "a:2", "a:3", "b", "a\u{10FFFF}x", "a"], "the rewritten one comes last");
}

#[tokio::test]
async fn pages_end_early_when_values_are_large() {
    let bench = Bench::new();
    let store = bench.open().await;
    let large = format!("\"{}\"", "x".repeat(1 << 20));
    let requests = (0..6).map(|number| (Key::data(&number.to_string()), accept(1, &large))).collect();
    store.decide(EPOCH, requests).await.unwrap();
    let list = List::Keys { prefix: "d".to_owned(), after: None, reverse: false };
    let page = store.page(list, 100).await.unwrap();
    assert!(!page.end && page.records.len() == 4, "{} records", page.records.len());
    // A page's encoded response stays well below the limit of the client.
    let reply = PageReply {
        clock: HlcTime::ZERO,
        floor: page.floor,
        incarnation: page.incarnation,
        standing: page.standing,
        records: page.records,
        end: page.end,
    };
    assert!(postcard::to_vec(&reply).unwrap().len() < 2 * MAX_PAGE_BYTES);
}

/// The records of a page of a scan.
fn records_of(page: &ScanPage) -> Vec<ScanRecord<'_>> {
    let (mut records, mut rest) = (Vec::new(), page.records.as_slice());
    while !rest.is_empty() {
        let (record, behind) = postcard::take_from_bytes(rest).unwrap();
        records.push(record);
        rest = behind;
    }
    assert_eq!(records.len(), usize::try_from(page.count).unwrap());
    records
}

#[tokio::test]
async fn a_scan_reports_what_a_page_holds_and_only_the_values_it_is_to_report() {
    let bench = Bench::new();
    let store = bench.open().await;
    let names = ["a", "a:1", "a:2", "b", "a\u{10FFFF}x"];
    let requests = names.iter().map(|name| (Key::data(name), accept(1, "\"v\""))).collect();
    store.decide(EPOCH, requests).await.unwrap();
    let promised = Request::Prepare { ballot: store.clock().ballot() };
    one(&store, &Key::data("a:3"), promised).await;
    let (included, excluded) = (partition_of_text("da:1"), partition_of_text("da:2"));
    assert_ne!(included, excluded);
    let mut tell = Partitions::default();
    tell.insert(included);
    for (reverse, after, limit) in
        [(false, None, 9), (true, None, 9), (false, Some("da"), 2), (true, Some("da:3"), 1), (false, Some("db"), 1)]
    {
        let list = List::Keys { prefix: "da".to_owned(), after: after.map(str::to_owned), reverse };
        let range = ScanRange { prefix: "da".to_owned(), after: after.map(str::to_owned), reverse, tell: tell.clone() };
        let page = store.page(list, limit).await.unwrap();
        let scan = store.scan(range, limit).await.unwrap();
        assert_eq!(
            (scan.end, scan.floor, scan.incarnation, scan.standing),
            (page.end, page.floor, page.incarnation, page.standing)
        );
        let records = records_of(&scan);
        assert_eq!(records.len(), page.records.len());
        for (record, held) in records.iter().zip(&page.records) {
            let (key, held) = (held.key.as_text(), &held.held);
            assert_eq!((record.key, record.digest == 0), (key, held.accepted.is_zero()));
            let shown = held.state.as_ref().filter(|_| partition_of_text(key) == included);
            assert_eq!(record.told.is_some(), shown.is_some(), "{key}");
            if let (Some(included), Some(state)) = (record.told, shown) {
                assert_eq!(
                    (included.value, included.version.ballot(), included.expires_at_ms),
                    (state.value.as_deref(), state.version, state.expires_at_ms)
                );
            }
        }
    }
}

/// Other nodes, the commit log and the heap all return the same digest for a state.
#[tokio::test]
async fn a_copy_has_the_same_digest_wherever_it_is_kept() {
    let (bench, other) = (Bench::new(), Bench::new());
    let store = bench.open().await;
    let requests = |number: u64| {
        let large = "x".repeat(50_000);
        vec![
            (Key::data("a"), accept(number, "1")),
            (Key::data("b"), accept(number + 1, &large)),
            (Key::data("c"), hint(number, "2")),
            (Key::data("d"), Request::Prepare { ballot: ballot(number) }),
        ]
    };
    let mut tell = Partitions::default();
    tell.insert(partition_of_text("da"));
    let range = ScanRange { prefix: "d".to_owned(), after: None, reverse: false, tell };
    store.decide(EPOCH, requests(7)).await.unwrap();
    let early = store.scan(range.clone(), 9).await.unwrap().records;
    store.close().await;
    let late = bench.open().await.scan(range.clone(), 9).await.unwrap().records;
    assert_eq!(early, late);
    let store = other.open().await;
    store.decide(EPOCH, requests(1)).await.unwrap();
    store.decide(EPOCH, requests(7)).await.unwrap();
    assert_eq!(early, store.scan(range, 9).await.unwrap().records);
}

/// If a digest is enough, it is the one that the acceptor computes, and the record is not read.
#[tokio::test]
async fn a_digest_is_reported_as_the_acceptor_reports_it() {
    let mut bench = Bench::new();
    bench.cache.items = 1;
    let store = bench.open().await;
    let keys = ["value", "other", "promise", "nothing"].map(Key::data);
    let requests = vec![
        (keys[0].clone(), accept(1, "1")),
        (keys[1].clone(), accept(1, "2")),
        (keys[2].clone(), Request::Prepare { ballot: ballot(1) }),
    ];
    store.decide(EPOCH, requests).await.unwrap();
    for reopened in [false, true] {
        let store = if reopened {
            store.close().await;
            bench.open().await
        } else {
            store.clone()
        };
        let reads_of = |request: &Request| keys.iter().map(|key| (key.clone(), request.clone())).collect::<Vec<_>>();
        let misses = store.metrics.cache_misses.get();
        let digests = store.read(EPOCH, &reads_of(&Request::ReadDigest)).await.unwrap();
        assert!(store.metrics.cache_misses.get() <= misses + 1, "the promise is read");
        for (held, digest) in store.read(EPOCH, &reads_of(&Request::Read)).await.unwrap().iter().zip(&digests) {
            let Reply::Holds(held) = held else { panic!("{held:?}") };
            let expected = held.state.as_ref().map(|state| digest_of(held.accepted, state));
            match digest {
                Reply::Digest(digest) => assert_eq!(Some(*digest), expected),
                other => assert_eq!((other, expected), (&Reply::Holds(held.clone()), None)),
            }
        }
    }
}

#[tokio::test]
async fn the_digest_of_a_scan_distinguishes_states() {
    let bench = Bench::new();
    let store = bench.open().await;
    let state = State {
        value: Some("1".into()),
        version: Ballot::ZERO,
        fence: 1,
        expires_at_ms: None,
        lineage: register::Lineage::default(),
    };
    let newer = store.clock().ballot();
    let changed = [
        state.clone(),
        State { value: Some("2".into()), ..state.clone() },
        State { value: None, ..state.clone() },
        State { version: newer, ..state.clone() },
        State { fence: 2, ..state.clone() },
        State { expires_at_ms: Some(1), ..state.clone() },
        State { lineage: register::Lineage::blind(newer, RequestId(1)), ..state.clone() },
        state,
    ];
    let accept = |(number, state): (usize, &State)| {
        let request =
            Request::Accept { ballot: newer, state: state.clone(), blind: false, reserve: None, hint_for: None };
        (Key::data(&number.to_string()), request)
    };
    store.decide(EPOCH, changed.iter().enumerate().map(accept).collect()).await.unwrap();
    let range = ScanRange { prefix: "d".to_owned(), after: None, reverse: false, tell: Partitions::default() };
    let scan = store.scan(range, 100).await.unwrap();
    let digests: Vec<u64> = records_of(&scan).iter().map(|record| record.digest).collect();
    assert_eq!(digests.len(), changed.len());
    assert_eq!(digests.first(), digests.last(), "equal states");
    let different: std::collections::HashSet<_> = digests.iter().collect();
    assert_eq!(different.len(), changed.len() - 1);
}

#[tokio::test]
async fn a_damaged_record_fails_its_own_key_only() {
    let mut bench = Bench::new();
    bench.cache.items = 0;
    let store = bench.open().await;
    let requests = ["good", "bad"].map(|name| (Key::data(name), accept(1, &format!("\"a {name} value\""))));
    store.decide(EPOCH, requests.into()).await.unwrap();
    store.close().await;
    let store = bench.open().await;
    let segment = format!("{}-segment-1", bench.path().display());
    let mut bytes = std::fs::read(&segment).unwrap();
    let text = b"a bad value";
    let at = bytes.windows(text.len()).position(|found| found == text).unwrap();
    bytes[at] = b'A';
    std::fs::write(&segment, bytes).unwrap();
    let found = read(&store, &[Key::data("bad"), Key::data("good")]).await;
    assert!(matches!(&found[0], Reply::Failed { reason } if reason == register::damage::ABSTAINS), "{found:?}");
    assert!(matches!(&found[1], Reply::Holds(held) if value(held).unwrap().contains("good")), "{found:?}");
    let replies =
        store.decide(EPOCH, vec![(Key::data("bad"), accept(2, "2")), (Key::data("good"), accept(2, "2"))]).await;
    assert!(matches!(replies.unwrap()[..], [Reply::Failed { .. }, Reply::Accepted { .. }]));
    // A start with this file names the key: damage never means that data is forgotten silently.
    let copy = bench.dir.path().join("damaged.db");
    crash_copy(&bench.path(), &copy);
    let store = bench.open_at(&copy).await;
    assert_eq!(read(&store, &[Key::data("bad")]).await, found[..1]);
}
