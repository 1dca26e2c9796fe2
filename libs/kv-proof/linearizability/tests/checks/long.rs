//! Thousands of operations on one key.

use std::time::Instant;

use linearizability::{Entry, NEVER, Op, ViolationKind, check};

use crate::workload::{COUNTER, INSPECTED_LOCK, LOCK, REGISTER, Workload, with_changed_response};

const LONG: Workload = Workload { operations: 5_000, clients: 16, unknown: 0.03, missed: true, ..REGISTER };

const SILENT_FAILURES: &str = "failed cas that say nothing";

/// Long workloads with different kinds of operations.
fn workloads() -> Vec<(&'static str, Workload)> {
    let many_clients = Workload { clients: 32, ..LONG };
    vec![
        ("plain", LONG),
        ("crowd", many_clients),
        (SILENT_FAILURES, Workload { missed: false, ..many_clients }),
        ("mostly writes", Workload { blind: 0.8, ..many_clients }),
        ("fenced", Workload { fenced: 0.5, ..LONG }),
        ("ending", Workload { ending: 0.5, ..LONG }),
        ("many unknown", Workload { unknown: 0.1, ..many_clients }),
        ("lock", Workload { operations: 5_000, clients: 32, unknown: 0.03, ..LOCK }),
        ("ending lock", Workload { operations: 5_000, clients: 32, unknown: 0.03, ending: 1.0, ..LOCK }),
    ]
}

#[test]
fn correct_histories_are_accepted() {
    for (name, workload) in workloads() {
        let steps = [0, 1, 2].map(|seed| {
            let history = workload.history(seed);
            let stats =
                check(&history).unwrap_or_else(|violation| panic!("{name}, seed {seed}: {}", violation.explanation));
            assert_eq!(stats.operations, history.len());
            stats.steps
        });
        // A failure that names no value rules out few orders, so some such histories take many times the usual steps.
        let quick_min = if name == SILENT_FAILURES { 1 } else { steps.len() };
        let quick = steps.iter().filter(|steps| **steps < 100_000).count();
        assert!(quick >= quick_min, "{name}: {steps:?}");
    }
}

/// Changes one late read so that it returns a value that had been overwritten long before.
fn with_a_stale_read(history: &[Entry]) -> Option<(u64, Vec<Entry>)> {
    let mut history = history.to_vec();
    let has_response = |entry: &&Entry| entry.returned != NEVER;
    let old = history.iter().filter(has_response).find_map(|entry| match entry.op {
        Op::Read(seen @ Some(_)) if entry.returned > 300 => Some(seen),
        _ => None,
    })?;
    let end = history.iter().filter(has_response).map(|entry| entry.returned).max()?;
    let late =
        |entry: &&mut Entry| matches!(entry.op, Op::Read(_)) && entry.returned != NEVER && entry.called > end / 2;
    let read = history.iter_mut().find(late)?;
    read.op = Op::Read(old);
    let has_response = read.returned;
    Some((has_response, history))
}

#[test]
fn a_stale_read_is_found() {
    for (name, workload) in workloads() {
        for seed in 0..2 {
            let Some((has_response, history)) = with_a_stale_read(&workload.history(seed)) else {
                assert!(name.contains("lock"), "{name} has reads");
                continue;
            };
            let violation = check(&history).expect_err(name);
            assert_eq!(violation.kind, ViolationKind::NotLinearizable, "{name}, seed {seed}");
            let stuck: Vec<_> = violation.stuck.iter().map(|&position| violation.history[position]).collect();
            assert!(stuck.iter().any(|entry| entry.returned == has_response), "{name}, seed {seed}: {stuck:?}");
            assert!(violation.order.len() > 1_000, "{name}: an order for all that was right");
        }
    }
}

#[test]
fn a_lock_taken_twice_is_found() {
    let (name, workload) = workloads().pop().expect("there are some");
    let mut history = workload.history(1);
    let rejected =
        |entry: &&mut Entry| matches!(entry.op, Op::Acquire { took: Some(false), .. }) && entry.called > 2_000;
    let entry = history.iter_mut().find(rejected).expect(name);
    if let Op::Acquire { took, .. } = &mut entry.op {
        *took = Some(true);
    }
    entry.fence = Some(1);
    let violation = check(&history).expect_err("taken twice");
    assert_eq!(violation.kind, ViolationKind::NotLinearizable);
}

#[test]
fn an_undecided_history_does_not_pass() {
    let history = LONG.history(1);
    let violation = linearizability::Checker::with_budget(100).check(&history).expect_err("too small a budget");
    assert_eq!(violation.kind, ViolationKind::Undecided);
    // The budget is checked only before a choice, so forced steps may exceed it.
    let tried: Option<u64> = violation.explanation.split(' ').find_map(|word| word.parse().ok());
    assert!(matches!(tried, Some(100..200)), "{}", violation.explanation);
}

/// Measures how many steps the search takes for long histories, correct ones and ones with a random response changed: `cargo test --release
/// -p linearizability --test checks -- --ignored --nocapture budget`.
#[test]
#[ignore = "a measurement, for release builds"]
fn budget() {
    const SEEDS: u64 = 10;
    for (name, workload) in workloads() {
        let (mut most, mut wrong, mut undecided, mut slowest_s) = (0, 0, 0, 0.0_f64);
        for seed in 0..SEEDS {
            let history = workload.history(seed);
            let started = Instant::now();
            most = check(&history).expect("right by construction").steps.max(most);
            match check(&with_changed_response(&history, seed)) {
                Ok(_) => {}
                Err(violation) if violation.kind == ViolationKind::NotLinearizable => wrong += 1,
                Err(_) => undecided += 1,
            }
            slowest_s = slowest_s.max(started.elapsed().as_secs_f64());
        }
        println!(
            "{name:>30}: at most {most} steps when right; with a lie {wrong} wrong, {undecided} undecided of {SEEDS}; {slowest_s:.2} s"
        );
        assert!(wrong > 0, "{name}");
    }
}

#[test]
fn thousands_of_increments_and_inspections_are_decided() {
    let counter = Workload { blind: 0.0, ..COUNTER };
    for workload in [counter, INSPECTED_LOCK] {
        let long = Workload { operations: 3_000, clients: 6, unknown: 0.01, ..workload };
        for seed in 0..3 {
            let stats = check(&long.history(seed)).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
            assert_eq!(stats.operations, long.operations);
        }
    }
}
