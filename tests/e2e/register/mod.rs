//! The register under faults, with real processes: three kvstores, two kvfronts, and clients over HTTP. Every answer is verified by the
//! same checker as in the simulator (`libs/kv-proof/linearizability`).
//!
//! - `cluster`: the programs and their faults. `start-kvstore`: runs a kvstore whose disk can be
//!   full.
//! - `load`: all clients. `client`: one of them. `mix`: chooses its next operation. `operation`: one operation. `wire`: one HTTP call.
//!   `sweeper`: the one that deletes by prefix. `shared`: the clients' common state. `machine`: how busy the machine is.
//! - `record`: the history of one key. `retired`: keys that are no longer used. `judge`: checks a history.
//! - `kills`, `partitions`, `disks`, `clocks`, `deletes`: one fault after the other. `soak`: all faults at random, for any length of time.
//!   `rings`: its changes of the ring. `syncs`: a disk that fails to sync. `on_etcd`: the same clients with the other engine.
//!   `upgrade`: programs of two releases. `consul`: clients of Consul's API.
//!
//! The seed determines the faults and the operations, but not the timing of the processes. After a violation, its history, a timeline and a
//! drawing are in `target/tmp/`, and the test prints their paths.

mod client;
mod clocks;
mod cluster;
mod consul;
mod deletes;
mod disks;
mod judge;
mod kills;
mod load;
mod machine;
mod mix;
mod on_etcd;
mod operation;
mod partitions;
mod record;
mod retired;
mod rings;
mod shared;
mod soak;
mod sweeper;
mod syncs;
mod upgrade;
mod wire;

use std::time::Duration;

use test_support::proxy::Wire;

use cluster::Cluster;
use load::Load;

use crate::process::wait_until;
use crate::system::busy_turn;

/// While one node is down, silent, slow or failing in any other way, every client must get an answer within this time. The product
/// guarantees that. The same holds for the clients of one kvfront when another one fails. A busy machine may take longer (`machine`).
const ANSWERED_AGAIN_WITHIN: Duration = Duration::from_secs(1);
/// A new cluster must give its first answers within this time.
const ANSWERED_WITHIN: Duration = Duration::from_secs(10);
/// Length of a fault that has an immediate effect.
const SHORT_FAULT: Duration = Duration::from_millis(1_500);
/// Length of a fault that exceeds every timeout on the way (operation 2 s and a margin of 1 s, envelope 1 s).
const LONG_FAULT: Duration = Duration::from_secs(4);
/// How long the clients run before the first fault and after the last.
const QUIET: Duration = Duration::from_millis(500);

/// The name makes this test start before the others, because it takes longest.
#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
#[ignore = "needs strace"]
async fn a_soak_of_random_faults() {
    let _turn = busy_turn().await;
    soak::run().await;
}

/// Checks that a violation is found, by letting kvfronts accept a single answer. Without this test, a run without violations would prove
/// nothing.
#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
#[ignore = "long: a fault run"]
async fn what_one_answer_is_enough_for_is_found_out() {
    let _turn = busy_turn().await;
    let cluster = Cluster::start_with(&[("DEFAULT_CONSISTENCY", "one")]).await;
    let load = Load::start(&cluster.front_urls, "one-answer", 15);
    load.go_on(QUIET).await;
    // Each front can write to the home of a third of the keys, where the other front cannot read.
    cluster.wire(0, 0, Wire::CUT);
    cluster.wire(1, 1, Wire::CUT);
    load.go_on(SHORT_FAULT).await;
    cluster.wire(0, 0, Wire::WHOLE);
    cluster.wire(1, 1, Wire::WHOLE);
    let verdict = load.stop().await;
    let wrong = verdict.expect_err("an answer of one node may be old");
    assert!(wrong.contains("is not linearizable"), "{wrong}");
}

/// A cluster with running clients.
struct Scene {
    cluster: Cluster,
    load: Load,
}

impl Scene {
    async fn start(run: &str, seed: u64) -> Self {
        Self::on(Cluster::start().await, run, seed).await
    }

    async fn on(cluster: Cluster, run: &str, seed: u64) -> Self {
        let load = Load::start(&cluster.front_urls, run, seed);
        wait_until(ANSWERED_WITHIN, "each client is answered", async || load.all_answered()).await;
        load.go_on(QUIET).await;
        Self { cluster, load }
    }

    /// Waits until all nodes are healthy again while the clients run.
    async fn recovers(&self) {
        let took = self.cluster.whole().await;
        report(&format!("whole again after {took:?}"));
        self.load.check();
    }

    /// Lets the clients of `fronts` run for `span`. Each of them must get answers again in time.
    async fn goes_on(&self, what: &str, fronts: &[usize], span: Duration) {
        self.load.go_on(span).await;
        let (gap, allowed) = (self.load.longest_gap(fronts), self.load.allows(ANSWERED_AGAIN_WITHIN));
        report(&format!(
            "{what}: the longest time without an answer was {gap:?}, of {allowed:?} that this machine is allowed"
        ));
        let slowest = self.load.slowest();
        if gap > ANSWERED_AGAIN_WITHIN / 2 {
            report(&format!("    the slowest call took {slowest}"));
        }
        assert!(
            gap <= allowed,
            "{what}: a client was without an answer for {gap:?}, and {allowed:?} are allowed; the slowest call took {slowest}"
        );
    }

    /// Ends the run. All histories must be correct, and every acknowledged value must still be there.
    async fn ends_well(self) {
        self.load.go_on(QUIET).await;
        let summary = self.load.stop().await.unwrap_or_else(|wrong| panic!("{wrong}"));
        report(&summary.to_string());
        assert!(summary.count("ok") > 0, "nothing was answered");
    }
}

/// Prints information that is not a failure.
#[expect(clippy::print_stdout, reason = "a test's report")]
fn report(text: &str) {
    println!("{text}");
}
