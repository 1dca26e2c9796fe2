//! Interleavings of one writer and some readers.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;
use crate::storage::database::rows::KeyChange;
use crate::storage::heap::tests::{Bench, key, stored};

fn node(commit: u64) -> NodeRow {
    NodeRow { commit, standing: Standing::Voting, ..NodeRow::blank(1) }
}

#[test]
fn whatever_can_change_a_page_outdates_it() {
    let mut bench = Bench::new();
    bench.commit(&[(0, Some(stored(0)))].into_iter().collect(), true, true);
    let (view, none) = (&bench.view, bench.heap.commit());
    let range = ScanRange {
        prefix: key(0).as_text().to_owned(),
        after: None,
        reverse: false,
        tell: register::scan::Partitions::default(),
    };
    let survives = |change: &dyn Fn()| {
        let condition = Condition::new(view.validate(&range, None).0.mark, None, true);
        change();
        view.validate(&range, Some(&condition)).0.is_confirmed
    };
    let remove = |number, times| view.publish(std::iter::repeat_n((key(number), None), times), |_| {}, &none);
    assert!(survives(&|| remove(1, LOGGED_CHANGES)));
    assert!(!survives(&|| remove(1, LOGGED_CHANGES + 1)));
    assert!(!survives(&|| remove(0, 1)));
    assert!(!survives(&|| {
        view.report_damage(&key(0), &view.location(&range.prefix).unwrap());
    }));
    let refilled = NodeRow { incarnation: 99, ..node(1) };
    assert!(!survives(&|| view.publish_node(refilled, &none)));
    assert!(survives(&|| view.publish_node(refilled, &none)));
    assert!(!survives(&|| view.publish_placement(node(1), view.placement(), &none, &[])));
    assert!(!survives(&|| view.has_damaged_database.store(true, Ordering::Relaxed)));
}

/// One step of an interleaving.
#[derive(Debug, Clone)]
enum Step {
    LookUp {
        reader: usize,
        key: u64,
    },
    /// Reads a record at the location found earlier, and offers it to the cache.
    Fill {
        reader: usize,
    },
    /// A commit to the log. It moves up to this many records of the previous generation into the heap, or begins a new generation.
    Commit {
        keys: Vec<u64>,
        share: usize,
        begins: bool,
    },
}

fn schedules() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        4 => (0usize..3, 0u64..3).prop_map(|(reader, key)| Step::LookUp { reader, key }),
        4 => (0usize..3).prop_map(|reader| Step::Fill { reader }),
        4 => (proptest::collection::btree_set(0u64..3, 1..3), 0usize..3, any::<bool>())
            .prop_map(|(keys, share, begins)| Step::Commit { keys: keys.into_iter().collect(), share, begins }),
    ];
    proptest::collection::vec(step, 0..150)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(500))]
    /// For every interleaving and every cache size, a look-up finds the record committed last.
    #[test]
    fn no_interleaving_brings_an_older_version_back(schedule in schedules()) {
        let mut bench = Bench::new();
        bench.commit(&(0..3).map(|key| (key, Some(stored(0)))).collect(), true, true);
        let mut last: BTreeMap<u64, u64> = (0..3).map(|key| (key, 0)).collect();
        // The look-ups whose records have not been read yet.
        let mut looked_up: Vec<Option<(u64, RecordLocation, u64)>> = vec![None; 3];
        let mut commit = 0;
        for step in schedule {
            match step {
                Step::LookUp { reader, key: number } => {
                    looked_up[reader] = None;
                    match bench.view.look_up_key(&key(number)) {
                        Lookup::Record(found) => prop_assert_eq!(found.commit, last[&number]),
                        Lookup::Located(location) => looked_up[reader] = Some((number, location, last[&number])),
                        Lookup::Missing => prop_assert!(false, "nothing is dropped"),
                    }
                }
                Step::Fill { reader } => {
                    let Some((number, location, expected)) = looked_up[reader].take() else { continue };
                    let found = location.read(&key(number)).unwrap();
                    prop_assert_eq!(found.commit, expected, "what was there when it was looked up");
                    bench.view.fill(&key(number), &location, &Arc::new(found));
                }
                Step::Commit { keys, share, begins } => {
                    commit += 1;
                    last.extend(keys.iter().map(|key| (*key, commit)));
                    let change = |number: &u64| (key(*number), KeyChange::changed_to(Arc::new(stored(commit))));
                    let slots: Vec<_> = keys.iter().map(change).collect();
                    let unapplied = bench.view.unapplied();
                    let share = unapplied.share(if begins { unapplied.left() } else { share }, &slots);
                    drop(unapplied);
                    for (key, later) in &share {
                        bench.heap.put(key, later.stored.as_ref().unwrap()).unwrap();
                    }
                    bench.heap.flush().unwrap();
                    let changes = slots.iter().map(|(key, slot)| (key.clone(), slot.now.clone(), slot.was));
                    let shown = slots.iter().map(|(key, slot)| (key.clone(), slot.now.clone()));
                    let note = |unapplied: &mut Unapplied| unapplied.committed(node(commit), begins, &share, changes);
                    bench.view.publish(shown, note, &bench.heap.commit());
                }
            }
        }
    }
}
