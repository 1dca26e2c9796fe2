//! Damaged records, segments and databases.

mod misplaced;

use std::collections::BTreeMap;
use std::os::unix::fs::FileExt;

use register::damage::{ABSTAINS, Abstain};
use register::scan::{Partitions, ScanRange, ScanRecord};

use super::*;

fn key(number: u64) -> Key {
    Key::data(&format!("acct:{number:03}"))
}

fn uncached() -> Bench {
    let mut bench = Bench::new();
    bench.cache.items = 0;
    bench
}

/// Forty keys that were written twice, among them a hint, a tombstone and a dropped record. The last commits are in the log.
async fn filled(bench: &Bench) -> Store {
    let store = bench.open().await;
    for (time, word) in [(1, "old"), (2, "new")] {
        for number in 0..40 {
            one(&store, &key(number), accept(time, &format!("\"{word}-{number:03}\""))).await;
        }
    }
    one(&store, &key(0), hint(3, "\"hint\"")).await;
    one(&store, &key(1), tombstone(3)).await;
    one(&store, &key(2), Request::Forget { ballot: ballot(2) }).await;
    store.sql("PRAGMA wal_checkpoint(TRUNCATE)").await;
    store
}

async fn all(store: &Store) -> Vec<Reply> {
    read(store, &(0..40).map(key).collect::<Vec<_>>()).await
}

fn segments(database: &Path) -> Vec<PathBuf> {
    heap::segments_beside(database).unwrap().into_iter().map(|(_, path)| path).collect()
}

fn overwrite(file: &Path, at: usize, bytes: &[u8]) {
    let file = std::fs::File::options().write(true).open(file).unwrap();
    file.write_all_at(bytes, at as u64).unwrap();
}

/// Replaces the first occurrence in each of the files, and returns those that had one.
fn replace(files: &[PathBuf], old: &str, new: &str) -> Vec<PathBuf> {
    let damage = |file: &&PathBuf| {
        let at = std::fs::read(file).unwrap().windows(old.len()).position(|found| found == old.as_bytes());
        at.inspect(|at| overwrite(file, *at, new.as_bytes())).is_some()
    };
    let damaged: Vec<_> = files.iter().filter(damage).cloned().collect();
    assert!(!damaged.is_empty(), "{old} is in no file");
    damaged
}

fn abstains(reply: &Reply) -> bool {
    matches!(reply, Reply::Failed { reason } if reason.starts_with(ABSTAINS))
}

fn damaged(store: &Store) -> Vec<Key> {
    store.damaged_keys(None, 100).0.into_iter().map(|damaged| damaged.key).collect()
}

async fn repair_until(store: &Store, is_done: impl Fn() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !is_done() {
        assert!(Instant::now() < deadline, "{:?}", store.damage());
        store.check_space();
        let _ = store.ring(None).await;
    }
}

async fn restart(bench: &Bench, path: &Path) -> Store {
    let store = Store::open_or_rebuild(path, &bench.options()).unwrap();
    if !store.is_salvaged() {
        admit(&store).await;
    }
    store
}

fn crash(bench: &Bench) -> PathBuf {
    let copy = bench.dir.path().join("crashed.db");
    crash_copy(&bench.path(), &copy);
    copy
}

fn install(time: u64) -> Request {
    Request::Install { ballot: ballot(time), state: state("\"restored\"", ballot(time)) }
}

#[tokio::test]
async fn a_node_abstains_for_a_damaged_key_through_cleaning_and_restarts() {
    let bench = uncached();
    let mut store = filled(&bench).await;
    replace(&segments(&bench.path()), "new-007", "new-006");
    for round in 1..=2 {
        assert!(abstains(&all(&store).await[7]));
        let ballot = ballot(u64::MAX);
        for request in
            [Request::Prepare { ballot }, accept(9, "9"), install(2), Request::Retire { ballot: Ballot::ZERO }]
        {
            assert!(abstains(&one(&store, &key(7), request).await));
        }
        assert!(abstains(&store.read(EPOCH, &[(key(7), Request::ReadDigest)]).await.unwrap()[0]));
        assert!(store.page(keys_with("d"), 100).await.is_err());
        let page = store.page_with_damage(keys_with("d"), 100).await.unwrap();
        assert_eq!((page.records.len(), page.damaged), (38, vec![key(7)]));
        assert_ne!(store.hashes(None), store.hashes(None));
        let scanned = async || {
            let prefix = key(7).as_text().to_owned();
            let range = ScanRange { prefix, after: None, reverse: false, tell: Partitions::default() };
            let page = store.scan(range, 10).await.unwrap();
            postcard::from_bytes::<ScanRecord<'_>>(&page.records).unwrap().digest
        };
        assert_ne!(scanned().await, scanned().await);
        for time in 0..300 {
            one(&store, &key(10 + time % 30), accept(1_000 * round + time, "1")).await;
        }
        store.close().await;
        store = bench.open().await;
        assert_eq!(damaged(&store), [key(7)]);
    }
}

#[tokio::test]
async fn the_scrub_finds_damage_and_a_restored_key_leaves_no_trace() {
    let bench = uncached();
    filled(&bench).await.close().await;
    let store = bench.open().await;
    store.scrub().await.unwrap();
    assert_eq!(store.damage(), register::damage::DamageStatus::default());
    let files = replace(&segments(&bench.path()), "hint", "hunt");
    store.scrub().await.unwrap();
    repair_until(&store, || damaged(&store) == [key(0)]).await;
    assert_eq!(listed(&store, List::Hints { after_commit: 0 }).await, []);
    let above = store.damaged_keys(None, 1).0[0].above.time.to_bits();
    assert!(abstains(&one(&store, &key(0), install(above)).await));
    assert_eq!(one(&store, &key(0), install(above + 1)).await, Reply::Installed);
    repair_until(&store, || !files[0].exists() && store.metrics.hints.get() == 0).await;
    assert_eq!((store.damage().keys, store.damage().found), (0, 1));
    let before = (store.hashes(None), store.records(), all(&store).await);
    store.close().await;
    let store = bench.open().await;
    assert!((store.hashes(None), store.records(), all(&store).await) == before);
}

#[tokio::test]
async fn a_superseded_record_costs_nothing_and_a_missing_file_only_its_keys() {
    let bench = uncached();
    let store = filled(&bench).await;
    let expected = all(&store).await;
    store.close().await;
    let files = replace(&segments(&bench.path()), "old-030", "old-031");
    let store = bench.open().await;
    assert_eq!(all(&store).await, expected);
    repair_until(&store, || !files[0].exists()).await;
    store.close().await;
    std::fs::remove_file(&replace(&segments(&bench.path()), "new-020", "")[0]).unwrap();
    let lost = damaged(&bench.open().await);
    assert!(lost.contains(&key(20)) && lost.len() < 10, "{lost:?}");
}

#[tokio::test]
async fn a_record_that_is_cached_or_readable_again_needs_no_other_node() {
    for bench in [Bench::new(), uncached()] {
        let store = filled(&bench).await;
        let (expected, hashes) = (all(&store).await, store.hashes(None));
        let files = replace(&segments(&bench.path()), "new-007", "NEW-007");
        assert!(store.page(keys_with("d"), 100).await.is_err());
        if bench.cache.items == 0 {
            replace(&files, "NEW-007", "new-007");
        }
        repair_until(&store, || !files[0].exists() && store.hashes(None) == hashes).await;
        assert_eq!((all(&store).await, damaged(&store)), (expected, vec![]));
    }
}

#[tokio::test]
async fn the_commit_log_names_its_damaged_keys() {
    for (old, new, lost) in [("only-019", "only-018", vec![key(19)]), ("acct:019", "acct:018", vec![])] {
        let bench = uncached();
        let store = bench.open().await;
        for number in 18..21 {
            one(&store, &key(number), accept(1, &format!("\"only-{number:03}\""))).await;
        }
        store.sql("PRAGMA wal_checkpoint(TRUNCATE)").await;
        let copy = crash(&bench);
        replace(std::slice::from_ref(&copy), old, new);
        for found in [1, 0] {
            let store = bench.open_at(&copy).await;
            assert_eq!((&damaged(&store), store.damage().found), (&lost, found));
            assert_eq!(value(&held(&store, &key(18)).await), Some("\"only-018\""));
            store.close().await;
        }
    }
}

#[tokio::test]
async fn files_that_are_deleted_or_replaced_while_in_use_lose_no_commit() {
    for (kind, is_replaced) in (0..3).flat_map(|kind| [(kind, false), (kind, true)]) {
        let bench = uncached();
        let store = filled(&bench).await;
        let last_segment = segments(&bench.path()).pop().unwrap();
        let file = &[bench.path(), sqlite::log_of(&bench.path()), last_segment][kind];
        let content = std::fs::read(file).unwrap();
        std::fs::remove_file(file).unwrap();
        if is_replaced {
            std::fs::write(file, content).unwrap();
            repair_until(&store, || store.damage().found == 1).await;
        }
        assert_eq!(one(&store, &key(5), accept(9, "9")).await, Reply::Accepted { reserved: false });
        let expected = all(&store).await;
        store.close().await;
        assert_eq!(all(&bench.open().await).await, expected, "{file:?}");
    }
}

#[tokio::test]
async fn a_node_whose_folder_is_deleted_stops_acknowledging_writes() {
    let bench = uncached();
    let store = filled(&bench).await;
    std::fs::remove_dir_all(bench.dir.path()).unwrap();
    assert!(store.scrub().await.is_err());
    assert!(matches!(one(&store, &key(5), accept(9, "9")).await, Reply::Failed { .. }));
    assert!(store.trouble().unwrap().to_string().contains("deleted while it ran"));
}

const DAMAGED_ROWS: [(&str, bool); 10] = [
    ("UPDATE keys SET key = 'dacct:0x7' WHERE key = 'dacct:007'", false),
    ("DELETE FROM keys WHERE key = 'dacct:007'", false),
    ("UPDATE manifest SET items = zeroblob(16)", false),
    ("UPDATE node SET floor = x'00000000000000010000000000000001'", true),
    ("UPDATE segments SET bytes = 0", true),
    ("INSERT INTO peers VALUES ('b', 1, 1, 1)", true),
    ("INSERT INTO identity VALUES (0, 'c', 'b')", true),
    ("DELETE FROM checksums", true),
    // The last commit is at position 82, and the slot's earlier one was 66.
    ("DELETE FROM log WHERE slot = 2", true),
    ("UPDATE log SET bytes = CAST(x'42' || substr(bytes, 2) AS BLOB) WHERE slot = 2", true),
];

#[tokio::test]
async fn a_damaged_table_costs_a_running_node_nothing_and_a_killed_one_at_most_its_vote() {
    for (damage, needs_reopen) in DAMAGED_ROWS {
        let bench = uncached();
        let store = filled(&bench).await;
        let expected = (all(&store).await, store.progress());
        store.sql(damage).await;
        let copy = crash(&bench);
        assert!(store.scrub().await.is_err(), "{damage}");
        store.scrub().await.unwrap();
        assert_eq!((all(&store).await, store.progress()), expected, "{damage}");
        assert_eq!(store.damage().found, 1);

        let store = restart(&bench, &copy).await;
        repair_until(&store, || store.damage().found > 0).await;
        assert_eq!(
            (store.is_salvaged(), store.damage().kept_folders.len()),
            (needs_reopen, needs_reopen.into()),
            "{damage}"
        );
        assert_eq!((all(&store).await, store.progress()) == expected, !needs_reopen, "{damage}");
        let page = store.page(keys_with("d"), 100).await.unwrap();
        let rescued: BTreeMap<_, _> =
            page.records.into_iter().map(|record| (record.key, Reply::Holds(record.held))).collect();
        for (number, reply) in (0..).zip(&expected.0).filter(|(number, _)| *number != 2) {
            assert_eq!(rescued.get(&key(number)), Some(reply), "{damage}");
        }
    }
}

#[tokio::test]
async fn a_list_fails_instead_of_omitting_a_key_whose_row_is_damaged() {
    for wrong in ["dacct:006", "dacct:0x7", "dzcct:007", "dAcct:007"] {
        let bench = uncached();
        let store = bench.open().await;
        let large = format!("\"{}\"", "x".repeat(2_000));
        store.decide(EPOCH, (0..15).map(|number| (key(number), accept(1, &large))).collect()).await.unwrap();
        store.sql("PRAGMA wal_checkpoint(TRUNCATE)").await;
        replace(&[bench.path()], "dacct:007", wrong);
        assert!(store.page(keys_with("dacct:"), 100).await.is_err(), "{wrong}");
        store.probe().await.unwrap();
        assert_eq!(listed(&store, keys_with("dacct:")).await.len(), 15);
    }
}

#[tokio::test]
async fn a_salvaged_node_votes_only_after_a_refill_and_abstains_for_what_that_lacked() {
    let bench = uncached();
    filled(&bench).await.close().await;
    for _ in 0..4 {
        overwrite(&bench.path(), 0, &[0; 4_096]);
        restart(&bench, &bench.path()).await.close().await;
    }
    let store = restart(&bench, &bench.path()).await;
    let folders = [1, 3, 4].map(|number| format!("{}-damaged-{number}", bench.path().display()));
    assert_eq!(store.damage().kept_folders, folders);
    let (incarnation, above) = (store.progress().incarnation, ballot(100));
    assert!(!store.node(NodeRequest::Admit { incarnation, commit: 0 }, EPOCH).await.unwrap().0);
    let abstain = |incarnation| store.abstain(EPOCH, Abstain { incarnation, keys: vec![key(5), key(6), key(99)] });
    let refill = NodeRequest::Refill { incarnation, if_commit_below: None, generation: 2, above };
    let status = store.node(refill, EPOCH).await.unwrap().1;
    assert!(abstain(incarnation).await.is_err());
    let incarnation = status.incarnation;
    one(&store, &key(6), install(101)).await;
    abstain(incarnation).await.unwrap();
    assert!(store.node(NodeRequest::Vote { incarnation, above }, EPOCH).await.unwrap().0);
    assert_eq!(damaged(&store), [key(5), key(99)]);
    store.close().await;
    let store = bench.open().await;
    assert_eq!((damaged(&store), store.records()), (vec![key(5), key(99)], 3));
    assert!(abstains(&all(&store).await[5]));
}

#[tokio::test]
async fn a_stale_record_that_is_unreadable_during_a_refill_never_counts_again() {
    let bench = uncached();
    let store = filled(&bench).await;
    let (incarnation, above) = (store.progress().incarnation, ballot(100));
    let refill = NodeRequest::Refill { incarnation, if_commit_below: None, generation: 2, above };
    let incarnation = store.node(refill, EPOCH).await.unwrap().1.incarnation;
    let files = replace(&segments(&bench.path()), "new-007", "NEW-007");
    assert!(store.node(NodeRequest::Vote { incarnation, above }, EPOCH).await.unwrap().0);
    replace(&files, "NEW-007", "new-007");
    assert_eq!(damaged(&bench.open_at(&crash(&bench)).await), [key(7)]);
}

#[derive(Debug, Clone)]
enum Fault {
    Flip(u8),
    Overwrite(Vec<u8>),
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]
    /// Wherever the damage is, each key is exact or the node abstains, and the files are whole again afterwards.
    #[test]
    fn no_damage_changes_a_response(
        segment in prop::option::weighted(0.2, any::<prop::sample::Index>()),
        at in any::<prop::sample::Index>(),
        fault in prop_oneof![
            3 => (0_u8..8).prop_map(Fault::Flip),
            1 => Just(Fault::Overwrite(vec![0; 512])),
            1 => prop::collection::vec(any::<u8>(), 1..600).prop_map(Fault::Overwrite),
        ],
        is_killed in any::<bool>(),
    ) {
        tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
            let bench = uncached();
            let store = filled(&bench).await;
            let (expected, numbers) = (all(&store).await, store.progress());
            let path = if is_killed { crash(&bench) } else { bench.path() };
            store.close().await;
            let file = segment.map_or(path.clone(), |which| which.get(&segments(&path)).clone());
            let bytes = std::fs::read(&file).unwrap();
            // Most of the database is padding. Another format number, at byte 60, is rejected like a newer release's file.
            let used: Vec<usize> = (64..bytes.len()).filter(|at| bytes[*at] != 0).collect();
            let at = *at.get(&used);
            match &fault {
                Fault::Flip(bit) => overwrite(&file, at, &[bytes[at] ^ 1 << bit]),
                Fault::Overwrite(junk) => overwrite(&file, at, junk),
            }
            let store = restart(&bench, &path).await;
            if store.is_salvaged() {
                assert!(file == path && store.progress().standing == Standing::Blank);
            } else {
                assert_eq!(store.progress(), numbers);
                for (found, expected) in all(&store).await.iter().zip(&expected) {
                    assert!(found == expected || abstains(found), "{found:?} instead of {expected:?}");
                }
                let page = store.page_with_damage(keys_with("d"), 100).await.unwrap();
                assert_eq!(page.records.len() + page.damaged.len(), 39);
            }
            if store.scrub().await.is_err() {
                store.scrub().await.unwrap();
            }
            store.close().await;
        });
    }
}

#[tokio::test]
async fn writes_between_the_steps_of_a_repair_keep_the_hashes_right() {
    let bench = uncached();
    filled(&bench).await.close().await;
    let store = bench.open().await;
    for number in [7, 33] {
        replace(&segments(&bench.path()), &format!("new-{number:03}"), "bad");
    }
    all(&store).await;
    let mut time = store.damaged_keys(None, 1).0[0].above.time.to_bits() + 1;
    for number in [7, 33] {
        assert_eq!(one(&store, &key(number), install(time)).await, Reply::Installed);
    }
    let deadline = Instant::now() + TIMEOUT;
    while store.hashes(None) != store.hashes(None) {
        assert!(Instant::now() < deadline);
        store.check_space();
        time += 1;
        for key in [key(7), key(20), key(33), Key::data(&format!("a{}", time % 16))] {
            one(&store, &key, accept(time, "1")).await;
        }
    }
    assert!(store.damage().found <= 2, "the database was not taken for damaged");
    let hashes = store.hashes(None);
    store.close().await;
    assert!(bench.open().await.hashes(None) == hashes);
}
