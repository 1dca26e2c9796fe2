//! Each kind of block × each fault × running, killed and stopped, after "Redundancy Does Not Imply Fault Tolerance" (Ganesan et al., FAST
//! 2017).
//!
//! Node A is damaged while it shares the newest values only with B, and C has older ones. The keys are then read without B, so that
//! whatever A forgets or invents shows in a response. With B back, the cluster must heal, and stay healed when A loses its caches.
//!
//! | variable | default | meaning |
//! |---|---|---|
//! | `DAMAGE_CASES` | [`SAMPLE`] | `all`, or parts of the cases' names, separated by commas |
//! | `DAMAGE_SEED` | 1 | chooses the block of a kind, the bit and the junk |
//! | `DAMAGE_JOBS` | 4 | cases at once; they mostly wait |

use std::collections::BTreeMap;
use std::fmt;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::path::PathBuf;
use std::sync::Arc;

use futures_util::stream::{self, StreamExt as _};
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rusqlite::Connection;
use serde_json::json;
use tempfile::TempDir;
use test_support::speed::HUNG_AFTER;

use super::blocks::{Blocks, DATABASE, Marks};
use super::checked::{CheckedCluster, NAMES, VALUE_MARK, Values, account, copy_folder, wait_until_no_problem};
use super::faults::{BadSector, Fault};
use crate::process::{setting, wait_until};
use crate::system::{busy_turn, ok};

/// Every fault and every moment, on blocks whose damage must be noticed.
const SAMPLE: [&str; 12] = [
    "db live log slot/FlippedBit/Killed",
    "db keys leaf/Junk/Running",
    "db keys leaf/ReadError/Stopped",
    "db node leaf/Zeros/Stopped",
    "segment live/ReadError/Running",
    "segment tombstone/Zeros/Killed",
    "segment hint/FlippedBit/Stopped",
    "segment many entries/Junk/Killed",
    "segment live/PreviousEntry/Running",
    "segment live/PreviousEntry/Stopped",
    "segment superseded/MisdirectedWrite/Running",
    "db keys leaf/LostWrite/Killed",
];
/// A copy of A's folder from before the second values, beside the nodes' folders.
const EARLIER: &str = "earlier";
const A: usize = 0;
const B: usize = 1;
const C: usize = 2;
const MARKS: Marks<'static> = Marks { value: VALUE_MARK, recent: "recent", hint_for: NAMES[C] };

/// The node's state when the damage happens.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Moment {
    Running,
    Killed,
    Stopped,
}

struct Case {
    kind: String,
    fault: Fault,
    moment: Moment,
}

impl Case {
    /// A stopped node has no `-wal` and no `-shm`. `-shm` is mapped, so a read error there is a kill.
    fn is_possible(&self) -> bool {
        if self.fault == Fault::PreviousEntry {
            return self.kind == "segment live";
        }
        let (is_wal, is_shm) = (self.kind.starts_with("wal"), self.kind.starts_with("shm"));
        !((is_wal || is_shm) && self.moment == Moment::Stopped || is_shm && self.fault == Fault::ReadError)
    }

    /// The exception in the guarantees: only the scrub notices that a well-formed page of the key table lacks keys.
    fn needs_scrub(&self) -> bool {
        self.kind.starts_with("db keys") && (self.fault, self.moment) == (Fault::LostWrite, Moment::Running)
    }
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{:?}/{:?}", self.kind, self.fault, self.moment)
    }
}

/// The most serious thing that happened in a case.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Outcome {
    /// The node reported nothing: the bytes were unused, or overwritten in time.
    Harmless,
    /// It reported damage, and kept its other records.
    Repaired,
    /// It counted as a lost disk, or as one that went back in time.
    Refilled,
    /// It exited, and recovered when it was started again.
    Restarted,
    /// It could not determine the format of its files, and was given an empty folder.
    Wiped,
    /// A response was wrong, or the cluster did not heal.
    Failed,
}

/// The files from which every case starts.
struct Template {
    dir: TempDir,
    expected: Values,
    library: PathBuf,
}

/// They are long, so that few of them need several pages.
fn keys(numbers: std::ops::Range<usize>) -> impl Iterator<Item = String> {
    numbers.map(|number| format!("{:-<90}", account(number)))
}

impl Template {
    async fn create() -> Self {
        let mut cluster = CheckedCluster::with_accounts(0).await;
        cluster.write(keys(0..50), Some("first")).await;
        cluster.settle().await;
        cluster.checkpoint(A);
        copy_folder(&cluster.folder(A), &cluster.dir.path().join(EARLIER));
        cluster.stores[C].stop();
        cluster.stores[C].kill();
        cluster.write(keys(0..10), None).await;
        cluster.write(keys(10..60), Some("second")).await;
        let expiring = json!({"value": VALUE_MARK, "ttl_sec": 86_400});
        let put = async || ok(cluster.http.put(cluster.url("/kv/expiring")).json(&expiring)).await;
        wait_until(HUNG_AFTER, "a value with a TTL is written", put).await;
        cluster.expected.insert("expiring".to_owned(), json!(VALUE_MARK));
        cluster.fronts[0].kill();
        cluster.stores[A].stop();
        cluster.stores[B].stop();
        // The growing log would use up the free pages of a small workload.
        let free_pages = "CREATE TABLE filler AS SELECT zeroblob(200000); DROP TABLE filler";
        let database = Connection::open(cluster.folder(A).join(DATABASE));
        database.and_then(|database| database.execute_batch(free_pages)).expect("free pages");
        Self { library: BadSector::compile(cluster.dir.path()), dir: cluster.cluster.dir, expected: cluster.expected }
    }

    /// A cluster without C. A has records in its segments, in its database's log, and in its `-wal`, and does not write.
    async fn start(&self, sector: &BadSector, moment: Moment) -> CheckedCluster {
        let dir = tempfile::tempdir().expect("a folder");
        for name in NAMES {
            copy_folder(&self.dir.path().join(name), &dir.path().join(name));
        }
        let settings = [&sector.settings(&self.library)[..], &[("SCRUB_EVERY_SEC", "0.5")]].concat();
        let mut cluster = CheckedCluster::start(dir, &settings, Some(C)).await;
        cluster.expected.clone_from(&self.expected);
        cluster.write(keys(60..64).chain(keys(10..12)), Some(MARKS.recent)).await;
        cluster.checkpoint(A);
        cluster.write(keys(11..14), Some(&format!("most {}", MARKS.recent))).await;
        if moment == Moment::Stopped {
            cluster.stores[A].stop();
        }
        match moment {
            Moment::Running => cluster.stores[A].signal("STOP"),
            Moment::Killed | Moment::Stopped => cluster.stores[A].kill(),
        }
        cluster
    }

    async fn cases(&self) -> Vec<Case> {
        let cluster = self.start(&BadSector::new(), Moment::Killed).await;
        let mut cases = Vec::new();
        for kind in Blocks::of(&cluster.folder(A), &MARKS).0.into_keys() {
            for moment in [Moment::Running, Moment::Killed, Moment::Stopped] {
                cases.extend(Fault::ALL.map(|fault| Case { kind: kind.clone(), fault, moment }));
            }
        }
        cases.retain(Case::is_possible);
        cases
    }
}

/// One case under way.
struct Trial<'a> {
    case: &'a Case,
    cluster: CheckedCluster,
    outcome: Outcome,
}

impl<'a> Trial<'a> {
    async fn run(template: &Template, case: &'a Case) -> Outcome {
        let seed =
            BuildHasherDefault::<DefaultHasher>::new().hash_one((setting("DAMAGE_SEED", 1_u64), case.to_string()));
        let (mut random, mut sector) = (StdRng::seed_from_u64(seed), BadSector::new());
        let cluster = template.start(&sector, case.moment).await;
        let blocks = Blocks::of(&cluster.folder(A), &MARKS).0;
        let earlier = [NAMES[A], EARLIER].map(|name| template.dir.path().join(name));
        case.fault.inject(&blocks[&case.kind], &earlier, &mut sector, &mut random);
        let mut trial = Self { case, cluster, outcome: Outcome::Harmless };

        match case.moment {
            Moment::Running => trial.cluster.stores[A].signal("CONT"),
            Moment::Killed | Moment::Stopped => trial.restart().await,
        }
        if case.needs_scrub() {
            trial.wait_for_scrub().await;
        }
        trial.read_without_b().await;
        trial.heal().await;
        trial.restart().await;
        trial.heal().await;
        trial.cluster.write(keys(0..64), Some("last")).await;
        trial.cluster.wait_until_healed().await;
        trial.outcome
    }

    fn record_outcome(&mut self, outcome: Outcome) {
        self.outcome = self.outcome.max(outcome);
    }

    async fn restart(&mut self) {
        self.cluster.stores[A].start_again();
        wait_until(HUNG_AFTER, "the node responds or exits", async || {
            !self.cluster.node_json(A, "/status").await.is_null() || self.cluster.stores[A].has_exited()
        })
        .await;
        if self.cluster.stores[A].has_exited() {
            assert!(self.case.kind == "db header", "the node does not start");
            self.record_outcome(Outcome::Wiped);
            self.cluster.wipe(A);
            self.cluster.stores[A].start_again();
        }
    }

    /// Records the damage that A reports, and restarts it as a supervisor would. Returns its standing.
    async fn supervise(&mut self) -> Option<String> {
        if self.cluster.stores[A].has_exited() {
            self.record_outcome(Outcome::Restarted);
            self.restart().await;
        }
        let status = self.cluster.node_json(A, "/status").await;
        let standing = status["standing"].as_str()?;
        if matches!(standing, "blank" | "filling") {
            self.record_outcome(Outcome::Refilled);
        } else if status["damage"]["found"].as_u64() > Some(0) {
            self.record_outcome(Outcome::Repaired);
        }
        Some(standing.to_owned())
    }

    async fn read_without_b(&mut self) {
        wait_until(HUNG_AFTER, "kvfront has examined the node", async || {
            self.supervise().await.is_some_and(|standing| standing != "returned")
        })
        .await;
        self.cluster.stores[B].kill();
        self.cluster.stores[C].start_again();
        // Only a node that remembers C can vouch for it.
        wait_until(HUNG_AFTER, "the stale node votes", async || {
            self.supervise().await;
            !self.cluster.votes(A).await
                || self.cluster.votes(C).await && ok(self.cluster.http.get(self.cluster.url("/ready"))).await
        })
        .await;
        self.cluster.check_reads().await;
        self.cluster.stores[B].start_again();
    }

    /// Waits until a whole pass of the scrub has seen the files.
    async fn wait_for_scrub(&mut self) {
        let mut before = u64::MAX;
        wait_until_no_problem(async || {
            self.supervise().await;
            let passes = self.cluster.scrub_passes(A).await;
            // A restart resets the count.
            before = before.min(passes.unwrap_or(before));
            let is_early = passes.is_none_or(|passes| passes < before + 2);
            is_early.then(|| format!("the scrub has made {passes:?} passes"))
        })
        .await;
    }

    /// Waits until all that the scrub finds is repaired.
    async fn heal(&mut self) {
        self.wait_for_scrub().await;
        wait_until_no_problem(async || {
            self.supervise().await;
            self.cluster.defect().await
        })
        .await;
        self.cluster.wait_until_healed().await;
        self.supervise().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs cc and LD_PRELOAD"]
async fn no_damaged_block_is_served_or_spread() {
    let _turn = busy_turn().await;
    let template = Arc::new(Template::create().await);
    let chosen = std::env::var("DAMAGE_CASES").ok();
    let parts = chosen.as_ref().map_or(SAMPLE.to_vec(), |parts| parts.split(',').collect());
    let selects = |part: &str, case: &Case| part == "all" || case.to_string().contains(part);
    let mut cases = template.cases().await;
    for part in &parts {
        assert!(
            cases.iter().any(|case| selects(part, case)),
            "DAMAGE_CASES: no case has {part:?}; expected `all` or a part of a name like {:?}",
            SAMPLE[0]
        );
    }
    cases.retain(|case| parts.iter().any(|part| selects(part, case)));

    let run = async |case: Case| {
        let (name, template, runtime) = (case.to_string(), Arc::clone(&template), tokio::runtime::Handle::current());
        // Starting a program blocks, and a failure must not end the other cases.
        let result = tokio::task::spawn_blocking(move || runtime.block_on(Trial::run(&template, &case))).await;
        match &result {
            Ok(outcome) => println!("{name}: {outcome:?}"),
            Err(error) => println!("{name}: Failed: {error}"),
        }
        result.unwrap_or(Outcome::Failed)
    };
    let outcomes = stream::iter(cases).map(run).buffer_unordered(setting("DAMAGE_JOBS", 4).max(1));
    let mut counts = BTreeMap::new();
    for outcome in outcomes.collect::<Vec<_>>().await {
        *counts.entry(outcome).or_insert(0) += 1;
    }
    println!("{} cases: {counts:?}", counts.values().sum::<usize>());
    assert!(!counts.contains_key(&Outcome::Failed), "{counts:?}");
    assert!(chosen.is_some() || !counts.contains_key(&Outcome::Harmless), "a fault of the sample went unnoticed");
}
