//! Compares the checker with one that tries every order, on short histories.

use std::num::NonZeroU32;

use linearizability::{Entry, Holder, ModelKind, NEVER, Op, ViolationKind, check};
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::{Just, ProptestConfig, Strategy, any, prop_oneof, proptest};

use crate::machine::{Machine, unknown};
use crate::workload::{COUNTER, INSPECTED_LOCK, LOCK, REGISTER, Workload, with_changed_response};

/// Whether any order explains the history. It tries all of them.
pub(crate) fn explained(history: &[Entry]) -> bool {
    let history: Vec<&Entry> = history.iter().filter(|entry| entry.called != NEVER).collect();
    explained_from(&history, &mut vec![false; history.len()], Machine::default())
}

fn is_certain(entry: &Entry) -> bool {
    entry.returned != NEVER && (!unknown(&entry.op) || entry.refused_below.is_some())
}

fn explained_from(history: &[&Entry], placed: &mut [bool], machine: Machine) -> bool {
    let left = |placed: &[bool]| -> Vec<usize> { (0..history.len()).filter(|&i| !placed[i]).collect() };
    let left = left(placed);
    if !left.iter().any(|&i| is_certain(history[i])) {
        return true;
    }
    left.iter().any(|&i| {
        let waits = left.iter().any(|&j| is_certain(history[j]) && history[j].returned < history[i].called);
        if waits {
            return false;
        }
        placed[i] = true;
        let explained = with_any_fence(history[i], history).any(|entry| {
            let next = machine.replay(&entry, is_certain(&entry));
            next.is_some_and(|next| explained_from(history, placed, next))
        });
        placed[i] = false;
        explained
    })
}

/// The entry; and if it is an acquisition whose fence is not known, also the same with each fence that a response names.
fn with_any_fence(entry: &Entry, history: &[&Entry]) -> impl Iterator<Item = Entry> {
    let is_open = matches!(entry.op, Op::Acquire { .. }) && entry.fence.is_none();
    let named = history.iter().filter_map(move |other| match other.op {
        Op::Inspect(Some(holder)) | Op::AcquireMissed(holder) if is_open => Some(entry.fenced(holder.fence)),
        _ => None,
    });
    std::iter::once(*entry).chain(named)
}

/// The checker's verdict.
pub(crate) fn passes_checker(history: &[Entry]) -> bool {
    match check(history) {
        Ok(_) => true,
        Err(violation) if violation.kind == ViolationKind::NotLinearizable => false,
        Err(violation) => panic!("{violation}"),
    }
}

fn value() -> impl Strategy<Value = Option<u32>> {
    option::weighted(0.8, 1..4_u32)
}

fn register_op() -> impl Strategy<Value = Op> {
    let outcome = option::of(any::<bool>());
    prop_oneof![
        3 => value().prop_map(Op::Read),
        3 => value().prop_map(Op::Write),
        3 => (value(), value(), outcome).prop_map(|(expected, new, swapped)| Op::Cas { expected, new, swapped }),
        1 => (value(), value()).prop_map(|(expected, found)| Op::CasMissed { expected, found }),
        1 => (1..4_u32).prop_map(Op::End),
    ]
}

fn lock_op() -> impl Strategy<Value = Op> {
    let outcome = || option::of(any::<bool>());
    prop_oneof![
        4 => (1..4_u32, any::<bool>(), outcome()).prop_map(|(token, owned, took)| Op::Acquire { token, owned, took }),
        3 => (option::weighted(0.7, 1..4_u32), outcome()).prop_map(|(token, freed)| Op::Release { token, freed }),
        1 => (1..4_u32, outcome()).prop_map(|(token, held)| Op::Renew { token, held }),
        1 => (1..4_u32).prop_map(Op::End),
    ]
}

fn counter_op() -> impl Strategy<Value = Op> {
    let by = (0..2_u32).prop_map(|more| NonZeroU32::MIN.saturating_add(more));
    let incr = (by, option::of(1..6_u32)).prop_map(|(by, result)| Op::Incr { by, result });
    prop_oneof![6 => incr, 1 => (0..6_u32).prop_map(|value| Op::Read(Some(value))), 1 => Just(Op::Write(Some(0))), 5 => register_op()]
}

fn inspected_lock_op() -> impl Strategy<Value = Op> {
    let holder = || (option::of(1..4_u32), 1..5_u64).prop_map(|(owner, fence)| Holder { owner, fence });
    prop_oneof![
        2 => option::weighted(0.7, holder()).prop_map(Op::Inspect),
        1 => holder().prop_map(Op::AcquireMissed),
        8 => lock_op(),
    ]
}

fn history(op: impl Strategy<Value = Op>) -> impl Strategy<Value = Vec<Entry>> {
    let returned = prop_oneof![4 => (0..12_u64).prop_map(Some), 1 => Just(None)];
    let fence = option::weighted(0.4, 1..5_u64);
    let rejected = option::weighted(0.1, 1..5_u64);
    let entry = (op, 0..12_u64, returned, fence, rejected).prop_map(|(op, called, lasts, fence, rejected)| {
        let mut entry = Entry::new(0, 0, called, lasts.map_or(NEVER, |lasts| called + lasts), op);
        if !matches!(op, Op::Read(_) | Op::End(_)) {
            entry.fence = fence;
        }
        if matches!(op, Op::Write(_) | Op::Cas { .. } | Op::Incr { .. }) && entry.returned != NEVER {
            entry.refused_below = rejected;
        }
        entry
    });
    vec(entry, 1..7)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 20_000, ..ProptestConfig::default() })]

    #[test]
    fn any_history_of_a_register(history in history(register_op())) {
        assert_eq!(passes_checker(&history), explained(&history), "{history:#?}");
    }

    #[test]
    fn any_history_of_a_counter(history in history(counter_op())) {
        assert_eq!(passes_checker(&history), explained(&history), "{history:#?}");
    }

    #[test]
    fn any_history_of_an_inspected_lock(history in history(inspected_lock_op())) {
        assert_eq!(passes_checker(&history), explained(&history), "{history:#?}");
    }

    #[test]
    fn any_history_of_a_lock(history in history(lock_op())) {
        assert_eq!(passes_checker(&history), explained(&history), "{history:#?}");
    }
}

/// Correct histories must pass. With one response changed, both checkers must agree.
fn compare(workload: Workload, seeds: u64) {
    let mut wrong = 0;
    for seed in 0..seeds {
        let history = workload.history(seed);
        assert!(passes_checker(&history), "seed {seed} of {workload:?}: {history:#?}");
        let corrupted = with_changed_response(&history, seed);
        let verdict = passes_checker(&corrupted);
        assert_eq!(verdict, explained(&corrupted), "seed {seed} of {workload:?}: {corrupted:#?}");
        wrong += u64::from(!verdict);
    }
    assert!(wrong > seeds / 10, "{wrong} of {seeds} were wrong: too few to compare");
}

#[test]
fn correct_and_corrupted_histories_of_a_register() {
    let small = Workload { operations: 8, clients: 3, unknown: 0.15, ..REGISTER };
    compare(small, 3_000);
    compare(Workload { fenced: 0.6, ..small }, 3_000);
    compare(Workload { ending: 0.5, blind: 0.5, operations: 6, ..small }, 3_000);
    let missed = Workload { missed: true, blind: 0.6, ..small };
    compare(missed, 3_000);
    compare(Workload { fenced: 0.4, ..missed }, 3_000);
}

#[test]
fn correct_and_corrupted_histories_of_a_lock() {
    let small = Workload { operations: 8, clients: 3, unknown: 0.15, ..LOCK };
    assert_eq!(ModelKind::of(&small.history(1)), Some(ModelKind::Lock));
    compare(small, 3_000);
    let ending = Workload { ending: 0.5, operations: 6, ..small };
    compare(ending, 3_000);
}

#[test]
fn correct_and_corrupted_histories_of_a_counter() {
    let small = Workload { operations: 7, clients: 3, unknown: 0.3, ..COUNTER };
    compare(small, 2_000);
    let mixed = Workload { fenced: 0.4, blind: 0.4, ..small };
    compare(mixed, 2_000);
    compare(Workload { missed: false, ..mixed }, 2_000);
}

#[test]
fn correct_and_corrupted_histories_of_an_inspected_lock() {
    let small = Workload { operations: 7, clients: 3, unknown: 0.3, ..INSPECTED_LOCK };
    compare(small, 2_000);
    compare(Workload { ending: 0.5, ..small }, 1_000);
}
