//! The short run, the planted faults, and the long run of `scripts/simulate-flights`.

use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::str::FromStr;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::{env, panic, thread};

use domain::drone::HEARTBEAT_SEC;

use super::Simulation;
use super::bounds::GAP_MAX_MIN;
use super::breach::Breach;
use super::mutants::Mutant;
use super::scenario::{Options, run};
use super::tally::{MISSIONS, STEPS_UNREPORTED, Tally, WAYS_HOME};
use crate::support::{NEAR_A, NEAR_B, World, delivered, rules};

/// A planted fault must be found within this many seeds.
const MUTANT_SEEDS: u64 = 100;

/// The long run stops after this many failed seeds.
const FAILURES_MAX: u64 = 20;

const FAILED_SEEDS: &str = "seeds that failed";

/// Runs a seed, and panics with the command that replays it unless it is clean.
fn clean(seed: u64, options: Options) -> Tally {
    run(seed, options)
        .unwrap_or_else(|violation| panic!("{:?}: {}\n{}", violation.breach, replay(seed, options), violation.evidence))
}

fn replay(seed: u64, options: Options) -> String {
    let interval = options.report_sec.map(|sec| format!(" --report-sec {sec}"));
    let simulated = options.drone_report_sec.map(|sec| format!(" --drone-report-sec {sec}"));
    format!(
        "scripts/simulate-flights --trace {seed}{}{}{}",
        interval.unwrap_or_default(),
        simulated.unwrap_or_default(),
        if options.calm_ground { " --calm-ground true" } else { "" }
    )
}

#[tokio::test]
async fn without_faults_an_order_is_delivered_without_trouble() {
    let mut sim = Simulation::new(World::new(1, rules()), 0.25);
    let id = sim.world.order(NEAR_A, NEAR_B, 1.0);
    while !delivered(&id)(&sim.world) {
        sim.step().await.unwrap();
        assert!(sim.elapsed_sec() < 60.0 && sim.world.drone(1).trouble().is_none());
    }
}

#[test]
fn a_short_run_is_clean_and_meets_the_hard_cases() {
    let mut tally = Tally::default();
    for seed in 0..12 {
        tally.merge(clean(seed, Options::default()));
    }
    assert!(tally.of("missions: delivered") * 4 > tally.of(MISSIONS) * 3, "{tally}");
    for case in [
        "hold: no_fly_zone",
        "charge_first: low_battery",
        "charge_first: no_fly_zone",
        "stay_on_ground: no_fly_zone",
        "stay_on_ground: out_of_service",
        WAYS_HOME,
    ] {
        assert!(tally.of(case) > 0, "no {case} in\n{tally}");
    }
}

#[test]
fn a_short_run_is_clean_with_the_report_interval_of_large_fleets() {
    let options = Options { drone_report_sec: Some(5.0), ..Options::default() };
    let unreported: u64 = (4..8).map(|seed| clean(seed, options).of(STEPS_UNREPORTED)).sum();
    assert!(unreported > 100, "{unreported}");
}

#[test]
fn a_seed_repeats_its_run() {
    assert_eq!(clean(1, Options::default()), clean(1, Options::default()));
}

#[test]
fn planted_faults_are_found() {
    let mut checked = BTreeSet::new();
    // To save time, each search begins at a seed that has found its fault before.
    for (mutant, breach, first) in [
        (Mutant::ChecksOnce, Breach::RanEmpty, 6),
        (Mutant::HoldsUntilEmpty, Breach::RanEmpty, 10),
        (Mutant::TakesOffInZone, Breach::TookOffInZone, 0),
        (Mutant::SimulatorIgnoresHold, Breach::SentIntoZone, 7),
        (Mutant::IgnoresStop, Breach::TookOffWhileStopped, 0),
        (Mutant::IgnoresEnds, Breach::OrderEndedByClosure, 7),
        (Mutant::IgnoresNotice, Breach::NoticeUnused, 2),
        (Mutant::ForgetsOuterZones, Breach::SentIntoPublishedZone, 2),
        (Mutant::BelievesGlitch, Breach::MisledByGlitch, 2),
        (Mutant::ForgetsReports, Breach::StuckUnnoticed, 4),
        (Mutant::ForgetsReports, Breach::ChargesForEver, 11),
        (Mutant::IgnoresFaults, Breach::TwoParcelsOnDrone, 182),
    ] {
        let options = Options { mutant: Some(mutant), ..Options::default() };
        let finds = |seed: &u64| run(*seed, options).is_err_and(|violation| violation.breach == breach);
        let seed = (first..first + MUTANT_SEEDS).find(finds).unwrap_or_else(|| panic!("{mutant:?} is not found"));
        if checked.insert(seed) {
            clean(seed, Options::default());
        }
        println!("{mutant:?}: {breach:?} with seed {seed}");
    }
}

fn setting<T: FromStr>(name: &str, expected: &str) -> Option<T> {
    let text = env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name}: got {text:?}; expected {expected}")))
}

#[test]
#[ignore = "run by scripts/simulate-flights"]
fn from_fresh_seeds() {
    let traced = setting("FLIGHTS_TRACE", "a seed");
    let options = Options {
        report_sec: setting("FLIGHTS_REPORT_SEC", "seconds"),
        drone_report_sec: setting("FLIGHTS_DRONE_REPORT_SEC", "seconds"),
        mutant: None,
        traces: traced.is_some(),
        calm_ground: setting("FLIGHTS_CALM_GROUND", "true or false").unwrap_or(false),
    };
    let max_sec = rules().pace.clock_sec(GAP_MAX_MIN);
    if let Some(sec) = options.report_sec {
        assert!((0.01..=max_sec).contains(&sec), "FLIGHTS_REPORT_SEC: got {sec}; expected 0.01 to {max_sec:.1}");
    }
    if let Some(sec) = options.drone_report_sec {
        assert!(
            (0.0..=HEARTBEAT_SEC).contains(&sec),
            "FLIGHTS_DRONE_REPORT_SEC: got {sec}; expected 0 to {HEARTBEAT_SEC}"
        );
    }
    if let Some(seed) = traced {
        print!("{}", clean(seed, options));
        return;
    }
    let missions: u64 = setting("FLIGHTS_MISSIONS", "a whole number").unwrap_or(100_000);
    let first = setting("FLIGHTS_FIRST_SEED", "a whole number").unwrap_or_else(|| u64::from(rand::random::<u32>()));
    let jobs: NonZeroUsize =
        setting("FLIGHTS_JOBS", "at least 1").unwrap_or_else(|| thread::available_parallelism().unwrap());
    println!("{missions} missions from seed {first} on");
    let (next, total) = (AtomicU64::new(first), Mutex::new(Tally::default()));
    let work = || loop {
        let seed = next.fetch_add(1, Ordering::Relaxed);
        let outcome = panic::catch_unwind(|| clean(seed, options));
        let mut total = total.lock().unwrap();
        total.count("seeds");
        if let Ok(tally) = outcome {
            total.merge(tally);
        } else {
            println!("failed: {}", replay(seed, options));
            total.count(FAILED_SEEDS);
        }
        if total.of(MISSIONS) >= missions || total.of(FAILED_SEEDS) >= FAILURES_MAX {
            break;
        }
    };
    thread::scope(|scope| {
        for _ in 0..jobs.get() {
            scope.spawn(work);
        }
    });
    let total = total.into_inner().unwrap();
    print!("{total}");
    assert_eq!(total.of(FAILED_SEEDS), 0, "{FAILED_SEEDS}");
}
