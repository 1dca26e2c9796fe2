//! The worlds that CI runs: seeds that once failed, seeds that reveal the mutants, and as many fresh seeds as there is time for.

use std::time::Duration;

use simulator::{Counts, Failure, Kind, MUTANTS, Runner, Spec, Sweep, Wrong, command, explain, pinned};

/// Worlds that once failed, each with its mistake. Three older mistakes have no seed here: `a write-back asked a node that held the state
/// already`, and two with fences. The kinds `plain` and `fences` reveal them.
const REGRESSIONS: [(&str, u64, &str); 13] = [
    ("fences", 59, "a fence was seen of a write that then was refused: counts as used from when it is seen"),
    ("fences", 11_102, "the same of a compare-and-swap that missed"),
    (
        "disks",
        3_926,
        "a disk that went back to a time when it was being filled counted for what it had been given by then",
    ),
    ("disks", 14_466, "a key could not be given to a node whose floor had risen above it while it was being filled"),
    (
        "default",
        31_371,
        "a node was filled above a floor that a coordinator's clock, just an hour back, had made too low",
    ),
    ("default", 1_000_526, "a late admission let an old copy of a disk vote"),
    ("disks", 317, "an acquisition that was made and is over was told as refused to who asked again"),
    (
        "ring-absent",
        7_000_033,
        "a node that had slept remembered the former bearers of three names, and their present ones were taken for lost disks",
    ),
    (
        "ring-promises",
        7_010_722,
        "while joint, the new nodes took a swap at a reserved ballot that lay below a promise of the old ones",
    ),
    (
        "ring-rf",
        798_606_165_000_000_390,
        "two nodes slept through a change to fewer copies, and the new ring could refill only one",
    ),
    (
        "ring-damage",
        798_709_582_000_004_041,
        "a driver returned to the joint phase before the old list had restored the records that the next one needed",
    ),
    (
        "ring-damage",
        798_713_150_000_002_250,
        "a driver returned to the joint phase before the refill that the old list needed beside a damaged record",
    ),
    (
        "ring-rf",
        798_713_150_000_003_790,
        "under an outdated ring of one node, a coordinator admitted that node after it had left and been wiped",
    ),
];

/// Time for fresh seeds in seconds, on all cores together. `SIMULATE_SEC` overrides it.
const DEFAULT_SEC: u64 = 8;
/// The first fresh seed. It is fixed, so every test run uses the same worlds.
const FRESH_SEED: u64 = 42_000_000;
/// Operations within which the frequent mutants must be found from fresh seeds.
const OFTEN_OPERATIONS: u64 = 400_000;

fn spec(kind: &str, seed: u64, wrong: Option<Wrong>) -> Spec {
    Spec::new(Kind::named(kind).unwrap_or_else(|| panic!("no kind {kind}")), seed, wrong)
}

fn assert_clean(runner: &mut Runner, spec: &Spec) -> Counts {
    runner.run(spec).unwrap_or_else(|failed| panic!("{}", explain(spec, &failed.0).text))
}

#[test]
fn regression_seeds_pass() {
    let mut runner = Runner::new();
    for (kind, seed, what) in REGRESSIONS {
        let spec = spec(kind, seed, None);
        if let Err(failed) = runner.run(&spec) {
            panic!("again: {what}\n{}", explain(&spec, &failed.0).text);
        }
    }
}

#[test]
fn each_mutant_is_seen_in_its_pinned_world_and_only_with_it() {
    let mut runner = Runner::new();
    for mutant in MUTANTS {
        let (kind, seed) = pinned(mutant.wrong).unwrap_or_else(|| panic!("{} has no pinned world", mutant.wrong));
        assert_clean(&mut runner, &Spec::new(kind, seed, None));
        let mutated = Spec::new(kind, seed, Some(mutant.wrong));
        assert!(
            runner.run(&mutated).is_err(),
            "not seen: {}\nIf the protocol was changed, `scripts/simulate-kv --repin` finds other worlds.",
            command(&mutated)
        );
    }
}

#[test]
fn every_mutant_is_in_the_catalog() {
    for wrong in Wrong::all() {
        let count = MUTANTS.iter().filter(|mutant| mutant.wrong == wrong).count();
        assert_eq!(count, 1, "{wrong}");
    }
    for mutant in MUTANTS {
        assert_eq!(mutant.kinds().len(), mutant.shown_by.len(), "{}: a kind is unknown", mutant.wrong);
    }
}

#[test]
fn common_mutants_are_found_from_fresh_seeds() {
    for mutant in MUTANTS.iter().filter(|mutant| mutant.often) {
        let sweep =
            Sweep { operations: OFTEN_OPERATIONS, wrong: Some(mutant.wrong), ..Sweep::new(mutant.kinds(), FRESH_SEED) };
        let swept = sweep.run();
        assert!(!swept.failures.is_empty(), "{}: not found in {} operations", mutant.wrong, swept.counts.operations);
    }
}

#[test]
fn one_seed_is_one_run() {
    let mut runner = Runner::new();
    for kind in Kind::all() {
        let traced = Spec { traced: true, ..spec(kind.name, 7, None) };
        let first = assert_clean(&mut runner, &traced);
        let (history, trace) = (runner.history().to_vec(), runner.trace().to_owned());
        // Run another world in between: what it leaves in the runner's memory must have no effect.
        assert_clean(&mut runner, &spec(kind.name, 8, None));
        let second = assert_clean(&mut runner, &traced);
        assert_eq!((first, &history[..]), (second, runner.history()), "{}", kind.name);
        assert_eq!(trace, runner.trace(), "{}", kind.name);
        assert!(!history.is_empty());
    }
}

#[test]
fn fresh_seeds_of_all_kinds() {
    let seconds = std::env::var("SIMULATE_SEC").map_or(DEFAULT_SEC, |text| {
        text.parse().unwrap_or_else(|_| panic!("SIMULATE_SEC: {text:?} is no number of seconds"))
    });
    let jobs = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    let sweep =
        Sweep { time: Duration::from_secs(seconds.div_ceil(jobs as u64)), jobs, ..Sweep::new(Kind::all(), FRESH_SEED) };
    let swept = sweep.run();
    if let Some((spec, failure)) = swept.failures.first() {
        panic!("{}", explain(spec, failure).text);
    }
    println!("{:?}", swept.counts);
    assert!(swept.counts.operations > 1_000, "hardly anything was run: {:?}", swept.counts);
}

/// If no operation succeeded, the checks would prove nothing.
#[test]
fn enough_operations_of_each_kind_succeed() {
    for kind in Kind::all() {
        let sweep = Sweep { seeds: 60, ..Sweep::new(vec![kind], 1) };
        let counts = sweep.run().counts;
        // Fewer may succeed if a kind adds faults to certain requests, or if its coordinators die ten times a second.
        let fifths = if kind.tilt.requests.is_empty() { 2 } else { 3 };
        assert!((counts.unknown + counts.unavailable) * 5 < counts.operations * fifths, "{}: {counts:?}", kind.name);
    }
}

/// A clean run proves nothing of a situation that never occurs.
#[test]
fn rings_change_in_every_way_that_is_counted() {
    let kinds = ["ring-rf", "ring-disks", "ring-asleep"].map(|name| Kind::named(name).unwrap());
    let sweep = Sweep { seeds: 180, ..Sweep::new(kinds.to_vec(), FRESH_SEED) };
    let swept = sweep.run();
    if let Some((spec, failure)) = swept.failures.first() {
        panic!("{}", explain(spec, failure).text);
    }
    let mut counts = swept.counts.ring;
    println!("{counts:?}");
    assert!(counts.numbers().all(|number| *number > 0), "{:?}", swept.counts);
    assert!(counts.completed > 2 * swept.counts.worlds, "{:?}", swept.counts);
}

#[test]
fn refills_copy_keys_in_each_kind_that_is_meant_for_it() {
    let mut runner = Runner::new();
    for kind in Kind::all().into_iter().filter(|kind| kind.name.starts_with("copies") || kind.name == "ring-copies") {
        let mut copies = 0;
        for seed in 0..40 {
            assert_clean(&mut runner, &Spec { traced: true, ..Spec::new(kind, seed, None) });
            copies += runner.trace().matches("stores a copy").count();
        }
        println!("{}: {copies} copies", kind.name);
        assert!(copies >= 5, "{}: {copies} copies", kind.name);
    }
}

/// The report of a failure has the command that replays it, its shortest history and a drawing. The command's world must fail as well.
#[test]
fn a_failure_is_explained_and_shrunk() {
    let wrong = Wrong::named("SmallQuorum").unwrap();
    let (kind, seed) = pinned(wrong).unwrap();
    let mutated = Spec::new(kind, seed, Some(wrong));
    let (failure, _) = *Runner::new().run(&mutated).unwrap_err();
    let report = explain(&mutated, &failure);
    assert!(report.text.contains(&command(&mutated)), "{}", report.text);
    if matches!(failure, Failure::History(_)) {
        assert!(report.text.contains("shortest history"), "{}", report.text);
        assert!(report.svg.is_some_and(|svg| svg.starts_with("<svg")));
    }
}
