//! The heap alone. The tests write records into it directly, without commit log and writer.

use std::collections::BTreeMap;

use proptest::prelude::*;
use register::{Ballot, HlcTime, Record};
use tempfile::TempDir;

use super::*;
use crate::storage::commit_log::Unapplied;
use crate::storage::database::node_row::NodeRow;
use crate::storage::database::rows;
use crate::storage::database::schema;
use crate::storage::read::cache::CacheLimits;
use crate::storage::read::view::{Lookup, View};

/// A heap with its database and the view of its readers.
pub(crate) struct Bench {
    dir: TempDir,
    connection: Connection,
    pub(crate) heap: Heap,
    pub(crate) view: View,
}

pub(crate) fn key(number: u64) -> Key {
    Key::data(&format!("a{number}"))
}

/// A record that is recognised by its commit number; its size grows with the number.
pub(crate) fn stored(commit: u64) -> Stored {
    let at = Ballot { time: HlcTime::from_bits(commit), incarnation: 1 };
    let state = register::State {
        value: Some("x".repeat(usize::try_from(commit % 90).unwrap()).into()),
        version: at,
        fence: commit,
        expires_at_ms: None,
        lineage: register::Lineage::default(),
    };
    let record = Record { accepted: at, state: Some(state), promised: at, floor: Ballot::ZERO, hint_for: None };
    Stored::new(record, commit)
}

impl Bench {
    pub(crate) fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let mut connection = Connection::open(dir.path().join("kv.db")).unwrap();
        connection.pragma_update(None, "synchronous", "OFF").unwrap();
        schema::create(&mut connection, 1).unwrap();
        Self::open(dir, connection)
    }

    fn open(dir: TempDir, connection: Connection) -> Self {
        let fingerprints = Fingerprints::default();
        let found = Heap::open(&dir.path().join("kv.db"), &connection, &fingerprints, false).unwrap();
        let limits = CacheLimits { items: 2, bytes: 1 << 20 };
        let view = View::new(limits, Unapplied::none(NodeRow::blank(1)), found.index, fingerprints, Arc::default());
        Self { dir, connection, heap: found.heap, view }
    }

    /// Opens the same files again, like the next process.
    fn reopen(self) -> Self {
        Self::open(self.dir, self.connection)
    }

    /// One transaction that writes or drops (`None`) records. It is committed if `is_kept`.
    pub(crate) fn commit(&mut self, changes: &BTreeMap<u64, Option<Stored>>, marks: bool, is_kept: bool) {
        self.commit_with(changes, marks, is_kept, true);
    }

    fn commit_with(&mut self, changes: &BTreeMap<u64, Option<Stored>>, marks: bool, is_kept: bool, cleans: bool) {
        self.connection.execute_batch("BEGIN").unwrap();
        if cleans {
            self.heap.clean(&self.view).unwrap();
        }
        for (number, change) in changes {
            match change {
                Some(stored) => {
                    rows::put_key(&self.connection, &key(*number), stored).unwrap();
                    self.heap.put(&key(*number), stored).unwrap();
                }
                None => {
                    rows::delete_key(&self.connection, &key(*number)).unwrap();
                    self.heap.remove(&key(*number));
                }
            }
        }
        self.end(marks, is_kept);
    }

    fn evacuate(&mut self, segment: u64, cleans: bool, is_kept: bool) {
        self.connection.execute_batch("BEGIN").unwrap();
        if cleans {
            self.heap.clean(&self.view).unwrap();
        }
        self.heap.evacuate(segment, &self.view).unwrap();
        if !is_kept {
            self.heap.flush().unwrap();
            self.heap.truncate_uncommitted();
        }
        self.end(true, is_kept);
    }

    fn end(&mut self, marks: bool, is_kept: bool) {
        if marks {
            self.heap.checkpoint(&self.connection).unwrap();
        }
        self.heap.flush().unwrap();
        if is_kept {
            self.connection.execute_batch("COMMIT").unwrap();
            let heap_changes = self.heap.commit();
            self.view.publish(std::iter::empty(), |_| {}, &heap_changes);
        } else {
            self.connection.execute_batch("ROLLBACK").unwrap();
            self.heap.roll_back(true);
        }
    }

    /// The record that a reader finds.
    fn read(&self, number: u64) -> Option<Stored> {
        match self.view.look_up_key(&key(number)) {
            Lookup::Located(location) => Some(location.read(&key(number)).unwrap()),
            Lookup::Missing => None,
            Lookup::Record(stored) => panic!("{stored:?} was not put there"),
        }
    }

    fn files(&self) -> usize {
        let files = std::fs::read_dir(self.dir.path()).unwrap();
        files.filter(|file| file.as_ref().unwrap().file_name().to_str().unwrap().contains("segment")).count()
    }
}

#[derive(Debug, Clone)]
enum Step {
    Commit {
        keys: Vec<(u64, bool)>,
        marks: bool,
        is_kept: bool,
        cleans: bool,
    },
    /// Looks a record up, but reads it only at the end of the test.
    LookUp(u64),
    Evacuate {
        state: prop::sample::Index,
        cleans: bool,
        is_kept: bool,
    },
    Reopen,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let keys = proptest::collection::vec((0_u64..8, prop::bool::weighted(0.9)), 1..6);
    let step = prop_oneof![
        12 => (keys, prop::bool::weighted(0.3), prop::bool::weighted(0.8), prop::bool::weighted(0.6))
            .prop_map(|(keys, marks, is_kept, cleans)| Step::Commit { keys, marks, is_kept, cleans }),
        3 => (0_u64..8).prop_map(Step::LookUp),
        3 => (any::<prop::sample::Index>(), any::<bool>(), prop::bool::weighted(0.8))
            .prop_map(|(state, cleans, is_kept)| Step::Evacuate { state, cleans, is_kept }),
        1 => Just(Step::Reopen),
    ];
    proptest::collection::vec(step, 1..120)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    /// For every sequence of writes, drops, rollbacks and cleaning: the last committed record of each key is found, also after reopening. A
    /// record that was looked up stays readable.
    #[test]
    fn the_heap_is_a_map(steps in steps()) {
        let mut bench = Bench::new();
        let (mut model, mut commit) = (BTreeMap::new(), 0);
        let mut slow_readers = Vec::new();
        for step in steps {
            match step {
                Step::Commit { keys, marks, is_kept, cleans } => {
                    commit += 1;
                    let changes: BTreeMap<_, _> = keys.iter().map(|(key, put)| (*key, put.then(|| stored(commit)))).collect();
                    bench.commit_with(&changes, marks, is_kept, cleans);
                    if is_kept {
                        model.extend(changes);
                    }
                }
                Step::LookUp(number) => {
                    if let Lookup::Located(location) = bench.view.look_up_key(&key(number)) {
                        slow_readers.push((number, location, model[&number].clone()));
                    }
                }
                Step::Evacuate { state, cleans, is_kept } => {
                    let segments = &bench.heap.segments;
                    let segment = segments[state.index(segments.len())].segment.number();
                    bench.evacuate(segment, cleans, is_kept);
                }
                Step::Reopen => {
                    bench.commit(&BTreeMap::new(), true, true);
                    bench = bench.reopen();
                }
            }
            let by_segment = bench.heap.segments.iter().map(|state| bench.view.live_bytes_in(state.segment.number()));
            prop_assert_eq!(by_segment.sum::<u64>(), bench.view.live_bytes());
            for number in 0..8 {
                prop_assert_eq!(bench.read(number), model.get(&number).cloned().flatten());
            }
            for (number, location, expected) in &slow_readers {
                prop_assert_eq!(Some(location.read(&key(*number)).unwrap()), expected.clone());
            }
        }
    }
}

#[test]
fn garbage_is_cleaned_away_and_its_files_with_it() {
    let mut bench = Bench::new();
    let all = |commit: u64| (0..100).map(|number| (number, Some(stored(commit)))).collect();
    bench.commit(&all(89), true, true);
    let live = bench.view.live_bytes();
    for commit in 1..400 {
        // The changes are spread evenly, and some records never change.
        let some = (0..8).map(|number| ((commit * 8 + number) * 37 % 90, Some(stored(89 + 90 * commit))));
        bench.commit(&some.collect(), commit % 10 == 0, true);
        assert!(bench.heap.bytes() < 4 * live, "{} bytes for {live} after {commit} commits", bench.heap.bytes());
    }
    bench.commit(&BTreeMap::new(), true, true);
    assert_eq!(bench.files(), bench.heap.segments.len());
    let location = |number| match bench.view.look_up_key(&key(number)) {
        Lookup::Located(location) => location.bytes,
        other => panic!("{other:?}"),
    };
    assert_eq!(bench.view.live_bytes(), (0..100).map(location).sum::<u64>());
    assert_eq!(bench.read(95), Some(stored(89)), "it has moved, unchanged");
}

#[test]
fn evacuation_takes_only_segments_with_garbage_whose_records_fit() {
    let mut bench = Bench::new();
    bench.commit(&(0..100).map(|number| (number, Some(stored(89)))).collect(), true, true);
    assert_eq!(bench.heap.most_wasteful(&bench.view, 32, u64::MAX), None);
    bench.commit(&[(50, None)].into(), true, true);
    assert_eq!(bench.heap.most_wasteful(&bench.view, 32, 0), None, "no room");
    assert_eq!(bench.heap.most_wasteful(&bench.view, 1, u64::MAX), None, "too costly");
    let segment = bench.heap.most_wasteful(&bench.view, 32, u64::MAX).unwrap();
    bench.evacuate(segment, false, true);
    bench.commit(&BTreeMap::new(), true, true);
    assert_eq!(bench.heap.bytes(), bench.view.live_bytes());
    assert!(!Segment::path_of(&bench.heap.database, segment).exists());
}

#[test]
fn segments_end_at_their_limit() {
    let mut bench = Bench::new();
    bench.heap.limit_segments(Some(1));
    bench.commit(&(0..5).map(|number| (number, Some(stored(1)))).collect(), true, true);
    assert_eq!(bench.files(), 5);
}

/// Even if several times the heap's size is written before the next cleaning.
#[test]
fn cleaning_ends_before_what_it_copied() {
    let mut bench = Bench::new();
    for round in 0..8 {
        let all = (0..200).map(|number| (number, Some(stored(1_000 * round + number))));
        bench.commit_with(&all.collect(), true, true, false);
    }
    bench.commit(&BTreeMap::new(), true, true);
    let (bytes, live) = (bench.heap.bytes(), bench.view.live_bytes());
    assert!(bytes < 3 * live, "{bytes} bytes for {live}");
    for number in 0..200 {
        assert_eq!(bench.read(number), Some(stored(7_000 + number)));
    }
}

#[test]
fn a_damaged_file_stays_and_the_others_are_cleaned() {
    let mut bench = Bench::new();
    let all = |commit: u64| (0..20).map(|number| (number, Some(stored(100 * commit + number)))).collect();
    bench.commit(&all(0), true, true);
    let unchanged = (20, Some(stored(80)));
    bench.commit(&[unchanged.clone()].into(), true, true);
    let path = Segment::path_of(&bench.heap.database, bench.heap.segments[1].segment.number());
    let mut bytes = std::fs::read(&path).unwrap();
    bytes[5] ^= 1;
    std::fs::write(path, bytes).unwrap();
    for commit in 1..60 {
        bench.commit(&all(commit), true, true);
    }
    assert!(bench.heap.segments[0].is_damaged && !bench.heap.segments[1].is_damaged);
    assert!(bench.heap.segments.len() < 20, "{} parts", bench.heap.segments.len());
    assert_eq!(bench.read(20), unchanged.1);
    assert_eq!(bench.read(7), Some(stored(5_907)));
}

#[test]
fn entries_after_the_last_checkpoint_are_ignored_on_reopening() {
    let mut bench = Bench::new();
    let one = |commit| [(1, Some(stored(commit)))].into();
    bench.commit(&one(1), true, true);
    for commit in 2..40 {
        bench.commit(&one(commit), false, true);
    }
    assert!(bench.files() > 1);
    // (The commit log would have them.)
    let mut bench = bench.reopen();
    assert_eq!((bench.read(1), bench.files()), (Some(stored(1)), 1));
    bench.commit(&one(40), true, true);
    assert_eq!(bench.reopen().read(1), Some(stored(40)));
}

#[test]
fn a_checkpoint_that_may_have_been_committed_requires_a_reopen() {
    let mut bench = Bench::new();
    let one = |commit| [(1, Some(stored(commit)))].into();
    bench.commit(&one(1), true, true);
    bench.heap.put(&key(1), &stored(2)).unwrap();
    bench.heap.roll_back(false);
    assert!(!bench.heap.needs_reopen(), "the commit log would have it");
    // The outcome of this transaction is reported as unknown, and in fact it took effect.
    bench.connection.execute_batch("BEGIN").unwrap();
    bench.heap.put(&key(1), &stored(2)).unwrap();
    bench.heap.checkpoint(&bench.connection).unwrap();
    bench.heap.roll_back(false);
    assert!(bench.heap.needs_reopen());
    bench.connection.execute_batch("COMMIT").unwrap();
    assert_eq!(bench.reopen().read(1), Some(stored(2)));
}

#[test]
fn a_record_that_is_too_long_is_rejected_by_its_name() {
    let mut bench = Bench::new();
    let mut long = stored(1);
    long.record.hint_for = Some("x".repeat(MAX_ENTRY_BYTES).into());
    let error = bench.heap.put(&key(7), &long).unwrap_err().to_string();
    assert!(error.contains("da7") && error.contains("16777216"), "{error}");
    bench.commit(&[(1, Some(stored(1)))].into(), true, true);
    assert_eq!(bench.reopen().read(1), Some(stored(1)));
}
