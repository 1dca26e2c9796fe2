//! Wrong histories become short and stay wrong.

use linearizability::{Entry, NEVER, Op, ViolationKind, check, shrink};

use crate::brute::{explained, passes_checker};
use crate::workload::{COUNTER, INSPECTED_LOCK, LOCK, REGISTER, Workload, with_changed_response};

/// Shrinks histories with one changed response. A history that is still correct must stay unchanged. A wrong one must stay wrong and must
/// not grow. Results of up to six operations are also checked by trying every order.
#[test]
fn shrinking_preserves_the_verdict() {
    let kinds = [
        REGISTER,
        Workload { fenced: 0.5, ..REGISTER },
        Workload { ending: 0.4, ..REGISTER },
        Workload { missed: true, ..REGISTER },
        COUNTER,
        INSPECTED_LOCK,
        LOCK,
        Workload { ending: 0.6, ..LOCK },
    ];
    for workload in kinds {
        let small = Workload { operations: 8, clients: 3, unknown: 0.15, ..workload };
        let mut wrong = 0;
        for seed in 0..1_500 {
            let corrupted = with_changed_response(&small.history(seed), seed);
            let short = shrink(&corrupted);
            if passes_checker(&corrupted) {
                assert_eq!(short, corrupted, "right, so left alone");
                continue;
            }
            wrong += 1;
            assert!(!passes_checker(&short), "seed {seed} of {small:?}: {corrupted:#?} became {short:#?}");
            assert!(short.len() > 6 || !explained(&short), "seed {seed} of {small:?}: {short:#?}");
            assert!(short.len() <= corrupted.len());
        }
        assert!(wrong > 100, "{wrong} wrong ones of {workload:?}");
    }
}

/// A stale read among thousands of operations.
#[test]
fn a_long_history_shrinks() {
    let workload = Workload { operations: 2_000, clients: 8, unknown: 0.02, missed: true, ..REGISTER };
    for seed in 0..3 {
        let mut history = workload.history(seed);
        let stale = history
            .iter()
            .position(|entry| matches!(entry.op, Op::Read(Some(_))) && entry.returned != NEVER && entry.called > 3_000)
            .expect("there are reads");
        let (mut early, key) = (history[stale], history[stale].key);
        early.returned += 1_000_000;
        early.called = early.returned - 1;
        history.push(early);
        history.push(Entry::new(1, key, early.called - 10, early.called - 5, Op::Write(Some(999_999))));
        let short = shrink(&history);
        assert_eq!(check(&short).expect_err("still wrong").kind, ViolationKind::NotLinearizable);
        // A CAS that cannot become a write keeps every write that it may have found. Only deletes share their value.
        let needs_deletes = (short.iter()).any(|entry| matches!(entry.op, Op::Cas { expected: None, .. }));
        let counted = (short.iter()).filter(|entry| !needs_deletes || entry.op != Op::Write(None));
        // Two writes and the stale read. A write may need another operation to explain it, or to show that it took effect.
        assert!(counted.count() <= 5, "seed {seed}: {short:#?}");
    }
}

/// Changes that depend on each other can only be removed once the swaps have become writes.
#[test]
fn a_chain_of_swaps_shrinks() {
    let swap = |at: u32| {
        let op = Op::Cas { expected: (at > 0).then_some(at), new: Some(at + 1), swapped: Some(true) };
        Entry::new(0, 0, u64::from(at) * 2, u64::from(at) * 2 + 1, op)
    };
    let mut history: Vec<Entry> = (0..100).map(swap).collect();
    history.push(Entry::new(1, 0, 300, 301, Op::Read(Some(50))));
    history.push(Entry::new(1, 0, 302, 303, Op::Read(Some(100))));
    let short = shrink(&history);
    assert!(check(&short).is_err());
    assert!(short.len() <= 3, "{short:#?}");
    assert!(short.iter().any(|entry| entry.op == Op::Read(Some(50))), "the mistake is in it");
}
