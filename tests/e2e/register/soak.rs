//! All faults at random, one at a time, for any length of time: `scripts/soak`.

use std::collections::BTreeMap;
use std::fmt;
use std::time::{Duration, Instant};

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::cluster::STORES;
use super::proxy::Wire;
use super::syncs::{self, FailingSyncs};
use super::{ANSWERED_AGAIN_WITHIN, Scene, report};
use crate::process::setting;

/// Environment variable: length of the soak in seconds.
pub(crate) const SOAK_SEC: &str = "SOAK_SEC";
/// Environment variable: the seed for the faults and the operations.
const SOAK_SEED: &str = "SOAK_SEED";
/// The default length in seconds, as in CI.
const CI_SEC: u64 = 60;
/// The default seed.
const CI_SEED: u64 = 1;
/// Length of a fault, in milliseconds.
const FAULT_MS: std::ops::Range<u64> = 500..5_000;
/// Pause after the cluster has recovered, in milliseconds.
const REST_MS: std::ops::Range<u64> = 200..1_500;

/// On a failing disk, one of this many syncs fails.
const FAILS_EVERY: std::ops::Range<u32> = 1..30;

/// A fault of one node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fault {
    Killed,
    Paused,
    Isolated,
    NotHeard,
    Replaced,
    /// Some of its syncs fail.
    Failing,
}

const FAULTS: [Fault; 6] = [
    Fault::Killed,
    Fault::Paused,
    Fault::Isolated,
    Fault::NotHeard,
    Fault::Replaced,
    // This one comes last, because it needs strace.
    Fault::Failing,
];

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Killed => "killed",
            Self::Paused => "paused",
            Self::Isolated => "isolated",
            Self::NotHeard => "not heard",
            Self::Replaced => "replaced",
            Self::Failing => "failing",
        })
    }
}

/// The results of one kind of fault.
#[derive(Debug, Default)]
struct Tally {
    faults: u32,
    longest_gap: Duration,
    /// What was allowed then.
    allowed: Duration,
    /// The slowest operation during the longest gap.
    slowest: String,
    longest_recovery: Duration,
}

/// Runs until the time is over or something goes wrong.
pub(crate) async fn run() {
    let span = Duration::from_secs(setting(SOAK_SEC, CI_SEC));
    let seed = setting(SOAK_SEED, CI_SEED);
    report(&format!("register soak: {span:?}, seed {seed}"));
    let faults = if syncs::can_fail() {
        &FAULTS[..]
    } else {
        report("without disk errors: strace is missing, or may not attach to other programs (run it as root)");
        &FAULTS[..FAULTS.len() - 1]
    };
    let mut rng = StdRng::seed_from_u64(seed);
    let mut scene = Scene::start("soak", seed).await;
    let mut tallies: BTreeMap<Fault, Tally> = BTreeMap::new();
    let begun = Instant::now();
    while begun.elapsed() < span {
        let (fault, node) = (faults[rng.random_range(0..faults.len())], rng.random_range(0..STORES));
        let lasting = Duration::from_millis(rng.random_range(FAULT_MS));
        scene.load.watch_gaps();
        let errors = strike(&mut scene, fault, node, &mut rng).await;
        scene.load.go_on(lasting).await;
        drop(errors);
        relieve(&mut scene, fault, node, &mut rng);
        let recovery = scene.cluster.whole().await;
        let (gap, allowed) = (
            scene.load.longest_gap(&[0, 1]),
            scene.load.allows(ANSWERED_AGAIN_WITHIN),
        );
        let at = begun.elapsed().as_secs_f64();
        report(&format!(
            "{at:7.1} s  kvstore {node} {fault:<9} for {lasting:>6.1?}: longest gap {gap:>9.1?}, whole again {recovery:>9.1?} later"
        ));
        if gap > ANSWERED_AGAIN_WITHIN {
            let slowest = scene.load.slowest();
            report(&format!(
                "           {allowed:.1?} are allowed; the slowest call took {slowest}"
            ));
        }
        let tally = tallies.entry(fault).or_default();
        tally.faults += 1;
        if gap > tally.longest_gap {
            tally.longest_gap = gap;
            tally.allowed = allowed;
            tally.slowest = scene.load.slowest();
        }
        tally.longest_recovery = tally.longest_recovery.max(recovery);
        scene.load.go_on(Duration::from_millis(rng.random_range(REST_MS))).await;
    }
    let summary = scene.load.stop().await.unwrap_or_else(|wrong| panic!("{wrong}"));
    report(&summary.to_string());
    judge_gaps(&tallies);
}

/// Reports the longest gaps and checks them. Any other failure has ended the run earlier.
fn judge_gaps(tallies: &BTreeMap<Fault, Tally>) {
    for (fault, tally) in tallies {
        report(&format!(
            "{:>4} times {fault:<9}: longest gap {:.1?}, longest recovery {:.1?}",
            tally.faults, tally.longest_gap, tally.longest_recovery
        ));
    }
    report("violations: 0; acknowledged writes lost: 0");
    for (fault, tally) in tallies {
        assert!(
            tally.longest_gap <= tally.allowed,
            "a client was without an answer for {:?} with a kvstore {fault}, and {:?} are allowed; the slowest call then took {}",
            tally.longest_gap,
            tally.allowed,
            tally.slowest
        );
    }
    report("all answers came in time");
}

/// Begins a fault. Returns the guard that ends it, if it has one.
async fn strike(scene: &mut Scene, fault: Fault, node: usize, rng: &mut StdRng) -> Option<FailingSyncs> {
    match fault {
        Fault::Killed => scene.cluster.kill_store(node),
        Fault::Paused => scene.cluster.pause_store(node),
        Fault::Isolated => scene.cluster.wire_store(node, Wire::CUT),
        Fault::NotHeard => scene.cluster.wire_store(node, Wire::NO_ANSWERS),
        Fault::Replaced => scene.cluster.lose_disk(node).await,
        Fault::Failing => {
            let every = rng.random_range(FAILS_EVERY);
            return Some(FailingSyncs::begin(&scene.cluster, node, every));
        }
    }
    None
}

fn relieve(scene: &mut Scene, fault: Fault, node: usize, rng: &mut StdRng) {
    match fault {
        Fault::Killed | Fault::Replaced => scene.cluster.start_store(node),
        Fault::Paused => scene.cluster.resume_store(node),
        Fault::Isolated | Fault::NotHeard => scene.cluster.wire_store(node, Wire::WHOLE),
        // These faults end by themselves, or the next process continues with what is there.
        Fault::Failing if rng.random() => scene.cluster.start_store(node),
        Fault::Failing => {}
    }
}
