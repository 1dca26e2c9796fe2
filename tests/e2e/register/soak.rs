//! All faults at random, one at a time, while the ring changes again and again, for any length of time: `scripts/soak`.

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt;
use std::time::{Duration, Instant};

use rand::rngs::StdRng;
use rand::seq::IteratorRandom;
use rand::{RngExt, SeedableRng};
use test_support::proxy::Wire;

use super::faults::{FRONTS, FaultyCluster, STORES};
use super::rings::{ALL_STORES, Change, Ring};
use super::syncs::{self, FailingSyncs};
use super::{GAP_MAX, TestRun, report};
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
/// Time from the beginning of a change to its fault, in milliseconds, unless the fault waits for the joint phase.
const COPYING_MS: std::ops::Range<u64> = 0..500;

/// On a failing disk, one of this many syncs fails.
const FAILS_EVERY: std::ops::Range<u32> = 1..30;

/// A fault of one program.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fault {
    Killed,
    Paused,
    Isolated,
    ResponsesLost,
    Replaced,
    /// Some of its syncs fail.
    Failing,
    FrontKilled,
    FrontPaused,
    /// A further kvfront has the URLs swapped.
    Swapped,
    /// Its URL leads to another node of the ring.
    Doubled,
    /// Its URL leads to a node of a second cluster.
    Foreign,
}

const FAULTS: [Fault; 11] = [
    Fault::Swapped,
    Fault::Doubled,
    Fault::Foreign,
    Fault::FrontKilled,
    Fault::FrontPaused,
    Fault::Killed,
    Fault::Paused,
    Fault::Isolated,
    Fault::ResponsesLost,
    Fault::Replaced,
    // This one comes last, because it needs strace.
    Fault::Failing,
];

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Killed => "kvstore killed",
            Self::Paused => "kvstore paused",
            Self::Isolated => "kvstore isolated",
            Self::ResponsesLost => "responses lost",
            Self::Replaced => "kvstore replaced",
            Self::Failing => "kvstore failing",
            Self::FrontKilled => "kvfront killed",
            Self::FrontPaused => "kvfront paused",
            Self::Swapped => "URLs swapped",
            Self::Doubled => "URL doubled",
            Self::Foreign => "URL foreign",
        })
    }
}

impl Fault {
    const fn is_of_a_front(self) -> bool {
        matches!(self, Self::FrontKilled | Self::FrontPaused)
    }
}

/// How the changes of the ring went.
#[derive(Debug, Default)]
struct Changes {
    completed: u32,
    abandoned: u32,
    /// Faults by the phase that was last seen before them.
    faults: BTreeMap<String, u32>,
}

impl Changes {
    /// Begins a change in three rounds of four, and returns when it is time for the fault.
    async fn begin(&mut self, test: &TestRun, ring: &Ring, rng: &mut StdRng) -> Option<Change> {
        if rng.random_ratio(1, 4) {
            return None;
        }
        let (change, front) = (Change::random(ring.clone(), rng), rng.random_range(0..FRONTS));
        change.begin(&test.cluster, front).await;
        let wanted = if rng.random() {
            "joint"
        } else {
            test.load.run_for(Duration::from_millis(rng.random_range(COPYING_MS))).await;
            "copying"
        };
        let phase = Change::reaches(&test.cluster, front, wanted).await;
        report(&format!("           {change}: {phase}"));
        *self.faults.entry(phase).or_default() += 1;
        Some(change)
    }
}

/// The results of one kind of fault.
#[derive(Debug, Default)]
struct FaultStats {
    faults: u32,
    longest_gap: Duration,
    /// The limit during the longest gap.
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
        let why = "strace is missing, or may not attach to other programs (run it as root)";
        // Only `scripts/soak` goes on without it, and says so in its summary.
        assert!(std::env::var_os(SOAK_SEC).is_some(), "{why}");
        report(&format!("without disk errors: {why}"));
        &FAULTS[..FAULTS.len() - 1]
    };
    let mut rng = StdRng::seed_from_u64(seed);
    let mut second = FaultyCluster::start().await;
    second.wait_until_healthy().await;
    (0..FRONTS).for_each(|front| second.kill_front(front));
    let mut test = TestRun::start("soak", seed).await;
    let mut stats_by_fault: BTreeMap<Fault, FaultStats> = BTreeMap::new();
    test.cluster.start_spare_stores(ALL_STORES).await;
    test.cluster.wait_until_healthy().await;
    let (mut ring, mut changes) = (Ring::of(&test.cluster).await, Changes::default());
    let begun = Instant::now();
    while begun.elapsed() < span {
        test.load.reset_gaps();
        let change = changes.begin(&test, &ring, &mut rng).await;
        let fault = faults[rng.random_range(0..faults.len())];
        let victims = match &change {
            _ if fault.is_of_a_front() => (0..FRONTS).collect(),
            Some(change) => change.stores(),
            None => ring.stores.clone(),
        };
        let node = victims.into_iter().choose(&mut rng).expect("a ring has nodes");
        let fronts: Vec<usize> = (0..FRONTS).filter(|n| !fault.is_of_a_front() || *n != node).collect();
        let lasting = Duration::from_millis(rng.random_range(FAULT_MS));
        let guard = inject(&mut test, &second, &ring, fault, node, &mut rng).await;
        let abandons = change.is_some() && rng.random_ratio(1, 4);
        if abandons {
            Change::abandon(&test.cluster, fronts[0]).await;
        }
        test.load.run_for(lasting).await;
        drop(guard);
        end_fault(&mut test, fault, node, &mut rng);
        let recovery = test.cluster.wait_until_healthy().await;
        let (gap, allowed) = (test.load.longest_gap(&fronts), test.load.scaled_limit(GAP_MAX));
        ring = Ring::of(&test.cluster).await;
        match change.map(|change| change.was_completed(&ring, abandons)) {
            Some(true) => changes.completed += 1,
            Some(false) => changes.abandoned += 1,
            None => {}
        }
        let at = begun.elapsed().as_secs_f64();
        report(&format!(
            "{at:7.1} s  {fault:<17} ({node}) for {lasting:>6.1?}: longest gap {gap:>9.1?}, healthy again {recovery:>9.1?} later"
        ));
        if gap > GAP_MAX {
            let slowest = test.load.slowest();
            report(&format!("           the limit is {allowed:.1?}; the slowest call took {slowest}"));
        }
        let stats = stats_by_fault.entry(fault).or_default();
        stats.faults += 1;
        if gap > stats.longest_gap {
            stats.longest_gap = gap;
            stats.allowed = allowed;
            stats.slowest = test.load.slowest();
        }
        stats.longest_recovery = stats.longest_recovery.max(recovery);
        test.load.run_for(Duration::from_millis(rng.random_range(REST_MS))).await;
    }
    let summary = test.load.stop().await.unwrap_or_else(|violation| panic!("{violation}"));
    report(&summary.to_string());
    report(&format!(
        "changes of the ring: {} completed, {} abandoned; their faults by phase: {:?}",
        changes.completed, changes.abandoned, changes.faults
    ));
    (0..FRONTS).for_each(|front| second.start_front(front));
    second.wait_until_healthy().await;
    for store in 0..STORES {
        assert_eq!(second.node_view(0, store).await["commit"], 0, "nothing was written to the second cluster");
    }
    check_gaps(&stats_by_fault);
}

/// Reports the longest gaps and checks them. Any other failure has ended the run earlier.
fn check_gaps(stats_by_fault: &BTreeMap<Fault, FaultStats>) {
    for (fault, stats) in stats_by_fault {
        report(&format!(
            "{:>4} times {fault:<17}: longest gap {:.1?}, longest recovery {:.1?}",
            stats.faults, stats.longest_gap, stats.longest_recovery
        ));
    }
    report("violations: 0; acknowledged writes lost: 0");
    for (fault, stats) in stats_by_fault {
        assert!(
            stats.longest_gap <= stats.allowed,
            "a client was without a response for {:?} during the fault \"{fault}\", and the limit is {:?}; the slowest call then took {}",
            stats.longest_gap,
            stats.allowed,
            stats.slowest
        );
    }
    report("all responses came in time");
}

/// Begins a fault. Returns the guard that ends it, if it has one.
async fn inject(
    test: &mut TestRun,
    second: &FaultyCluster,
    ring: &Ring,
    fault: Fault,
    node: usize,
    rng: &mut StdRng,
) -> Option<Box<dyn Any>> {
    match fault {
        Fault::Swapped => return Some(Box::new(test.cluster.start_front_with_swapped_urls(&ring.stores))),
        Fault::Doubled => {
            let other =
                ring.stores.iter().filter(|other| **other != node).choose(rng).expect("a ring has several nodes");
            test.cluster.redirect(node, test.cluster.store_addr(*other));
        }
        Fault::Foreign => test.cluster.redirect(node, second.store_addr(node % STORES)),
        Fault::Killed => test.cluster.kill_store(node),
        Fault::Paused => test.cluster.pause_store(node),
        Fault::FrontKilled => test.cluster.kill_front(node),
        Fault::FrontPaused => test.cluster.pause_front(node),
        Fault::Isolated => test.cluster.set_store_wires(node, Wire::CUT),
        Fault::ResponsesLost => test.cluster.set_store_wires(node, Wire::NO_ANSWERS),
        Fault::Replaced => test.cluster.lose_disk(node).await,
        Fault::Failing => {
            let every = rng.random_range(FAILS_EVERY);
            return Some(Box::new(FailingSyncs::begin(&test.cluster, node, every)));
        }
    }
    None
}

fn end_fault(test: &mut TestRun, fault: Fault, node: usize, rng: &mut StdRng) {
    match fault {
        Fault::Killed | Fault::Replaced => test.cluster.start_store(node),
        Fault::Paused => test.cluster.resume_store(node),
        Fault::FrontKilled => test.cluster.start_front(node),
        Fault::FrontPaused => test.cluster.resume_front(node),
        Fault::Isolated | Fault::ResponsesLost => test.cluster.set_store_wires(node, Wire::WHOLE),
        Fault::Doubled | Fault::Foreign => test.cluster.redirect(node, test.cluster.store_addr(node)),
        // These faults end by themselves, or the next process continues with what is there.
        Fault::Failing if rng.random() => test.cluster.start_store(node),
        Fault::Failing | Fault::Swapped => {}
    }
}
