//! Lost and misdirected writes: intact bytes in the wrong place.

use super::*;

const PAGE_BYTES: usize = 4_096;

struct Entry {
    file: PathBuf,
    at: usize,
    bytes: Vec<u8>,
}

impl Entry {
    fn replace_by(&self, other: &Self) {
        assert!(self.bytes.len() == other.bytes.len() && self.bytes != other.bytes);
        overwrite(&self.file, self.at, &other.bytes);
    }
}

/// The last entry in the segments that contains this text.
fn entry(database: &Path, text: &str) -> Entry {
    let mut last = None;
    for file in segments(database) {
        let (content, mut at) = (std::fs::read(&file).unwrap(), 0);
        while let Some(length) = content[at..].first_chunk() {
            let length = (8 + u32::from_le_bytes(*length) as usize).next_multiple_of(16);
            let (file, bytes) = (file.clone(), content[at..][..length].to_vec());
            if contains(&bytes, text) {
                last = Some(Entry { file, at, bytes });
            }
            at += length;
        }
    }
    last.expect(text)
}

fn contains(bytes: &[u8], text: &str) -> bool {
    bytes.windows(text.len()).any(|found| found == text.as_bytes())
}

/// A store in which the previous entry of key 7 lies over its current one.
async fn with_previous_entry(bench: &Bench) -> Store {
    let store = filled(bench).await;
    entry(&bench.path(), "new-007").replace_by(&entry(&bench.path(), "old-007"));
    store
}

#[tokio::test]
async fn every_reader_rejects_a_previous_entry() {
    for first in ["get", "write", "page", "scan", "scrub", "cleaning", "start"] {
        let bench = uncached();
        let mut store = with_previous_entry(&bench).await;
        match first {
            "get" => assert!(abstains(&all(&store).await[7])),
            "write" => assert!(abstains(&one(&store, &key(7), Request::Prepare { ballot: ballot(9) }).await)),
            "page" => assert!(store.page(keys_with("d"), 100).await.is_err()),
            "scan" => {
                let mut tell = Partitions::default();
                tell.insert_all_but(&Partitions::default());
                let range = ScanRange { prefix: "d".to_owned(), after: None, reverse: false, tell };
                let records = store.scan(range, 100).await.unwrap().records;
                assert!(contains(&records, "new-008") && !contains(&records, "old-007"));
            }
            "scrub" => store.scrub().await.unwrap(),
            "cleaning" => {
                for time in 0..300 {
                    one(&store, &key(10 + time % 30), accept(1_000 + time, "1")).await;
                }
            }
            _ => {
                store.close().await;
                store = bench.open().await;
            }
        }
        // The repair reads the entry again, and must not take it for recovered.
        repair_until(&store, || store.damage().found == 1 && damaged(&store) == [key(7)]).await;
        store.close().await;
        assert!(abstains(&all(&bench.open().await).await[7]), "{first}");
    }
}

#[tokio::test]
async fn an_entry_that_lacks_only_a_promise_is_rejected() {
    let (bench, mut entries) = (uncached(), Vec::new());
    filled(&bench).await.close().await;
    for time in [5, 9] {
        let store = bench.open().await;
        one(&store, &key(7), Request::Prepare { ballot: ballot(time) }).await;
        store.close().await;
        entries.push(entry(&bench.path(), "new-007"));
    }
    let store = bench.open().await;
    entries[1].replace_by(&entries[0]);
    assert!(abstains(&one(&store, &key(7), accept(6, "6")).await));
}

#[tokio::test]
async fn the_scrub_finds_entries_that_have_changed_places() {
    for (word, lost) in [("new", vec![key(8), key(9)]), ("old", vec![])] {
        let bench = uncached();
        let store = filled(&bench).await;
        let [first, second] = [8, 9].map(|number| entry(&bench.path(), &format!("{word}-00{number}")));
        first.replace_by(&second);
        second.replace_by(&first);
        store.scrub().await.unwrap();
        repair_until(&store, || store.damage().found > 0 && damaged(&store) == lost).await;
    }
}

#[tokio::test]
async fn the_scrub_suspects_no_intact_segment_through_cleaning_and_rebuilds() {
    let bench = uncached();
    let store = filled(&bench).await;
    for time in 1..150 {
        one(&store, &key(10 + time % 30), accept(1_000 + time, "1")).await;
        if time % 50 == 0 {
            store.sql("DELETE FROM checksums").await;
            store.scrub().await.unwrap_err();
        }
        store.scrub().await.unwrap();
    }
    let metrics = store.metrics.clone();
    assert!(!store.is_salvaged());
    store.close().await;
    assert_eq!(metrics.damage_found.get(), 2);
}

#[tokio::test]
async fn a_rebuild_does_not_take_a_previous_entry_for_the_latest() {
    let bench = uncached();
    let store = with_previous_entry(&bench).await;
    store.sql("DELETE FROM keys WHERE key = 'dacct:020'").await;
    assert!(restart(&bench, &crash(&bench)).await.is_salvaged());
    store.scrub().await.unwrap_err();
    store.probe().await.unwrap();
    assert!(store.is_salvaged());
}

/// Each page that the last commits changed gets its earlier content, or that of the next page.
#[tokio::test]
async fn a_misplaced_page_of_the_database_hides_at_most_the_last_commit() {
    let bench = uncached();
    let store = filled(&bench).await;
    let earlier = std::fs::read(bench.path()).unwrap();
    for number in 0..11 {
        one(&store, &key(number), accept(9, "9")).await;
    }
    let expected = all(&store).await;
    one(&store, &key(99), accept(9, "9")).await;
    store.sql("PRAGMA wal_checkpoint(TRUNCATE)").await;
    let current = std::fs::read(bench.path()).unwrap();
    for (number, old) in earlier.chunks(PAGE_BYTES).enumerate() {
        let at = number * PAGE_BYTES;
        if current[at..].starts_with(old) {
            continue;
        }
        for wrong in [old, &current[(at + PAGE_BYTES) % current.len()..][..PAGE_BYTES]] {
            let copy = uncached();
            crash_copy(&bench.path(), &copy.path());
            overwrite(&copy.path(), at, wrong);
            let store = restart(&copy, &copy.path()).await;
            assert!(store.is_salvaged() || all(&store).await == expected, "page {number}");
            store.close().await;
        }
    }
}

#[tokio::test]
async fn the_sweep_does_not_end_with_a_record_that_the_key_table_hides() {
    let bench = uncached();
    let store = filled(&bench).await;
    adopt(&store, adoption(2, Stage::Settled, &[])).await;
    adopt(&store, removal(3)).await;
    store.sql("DELETE FROM keys WHERE key = 'dacct:007'").await;
    while store.sweep_step().await == Ok(true) {}
    sweep(&store).await;
    assert_eq!((store.records(), store.damage().found), (0, 1));
}
