//! A node whose syncs hang, while it still responds to probes.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::Value;
use test_support::proxy::Link;
use test_support::speed::{self, HUNG_AFTER};

use super::{is_healthy, put_with_retries, start_cluster};
use crate::cluster::Cluster;
use crate::process::{program, wait_until};
use crate::system::{ok, turn};

/// Long enough for several probes, and for every write that was sent to time out.
const OBSERVED_FOR: Duration = Duration::from_secs(6);

/// Controls `slow_syncs.c`.
struct Syncs(File);

impl Syncs {
    fn hang(&self, hang: bool) {
        let delay_us = if hang { i64::MAX } else { 0 };
        self.0.write_all_at(&delay_us.to_ne_bytes(), 0).expect("a write");
    }
}

async fn start(folder: &Path) -> (Cluster, Syncs) {
    let paths = [folder.join("slow_syncs"), folder.join("delay"), program("kvstore")];
    let [launcher, control, kvstore] = paths.each_ref().map(|path| path.to_str().expect("UTF-8"));
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/e2e/slow/slow_syncs.c");
    let compiled = Command::new("cc").args(["-pthread", source, "-o", launcher]).status();
    assert!(compiled.expect("this test needs cc").success());
    let syncs = Syncs(File::create(control).expect("a file"));
    syncs.hang(false);
    let link = Link::default();
    let cluster = start_cluster(&link, |store| {
        launcher.clone_into(&mut store.program);
        store.set(&[("PROGRAM", kvstore), ("SYNC_DELAY_FILE", control)]);
    });
    (cluster.await, syncs)
}

/// The entry in `/cluster` of the node with the slow disk.
async fn slow_node(cluster: &Cluster) -> Value {
    let status = cluster.status().await;
    let node = status["nodes"].as_array().expect("nodes").iter().find(|node| node["name"] == "kv0");
    node.unwrap_or_else(|| panic!("no kv0 in {status}")).clone()
}

/// Repeats `work`, and checks the status after each time.
async fn stays_suspected(cluster: &Cluster, when: &str, mut work: impl AsyncFnMut()) {
    let begun = Instant::now();
    wait_until(HUNG_AFTER, "kvfront names the disk, and is ready", async || {
        work().await;
        let node = slow_node(cluster).await;
        assert_eq!(node["up"], false, "{when}, after {:?}: {node}", begun.elapsed());
        // On a busy machine, any node may be silent for a moment.
        let is_ready = ok(cluster.http.get(cluster.url("/ready"))).await;
        speed::check(is_ready, "kvfront was not ready");
        is_ready && node["state"] == "suspected" && node["slow"] == "disk" && begun.elapsed() > OBSERVED_FOR
    })
    .await;
}

#[tokio::test]
#[ignore = "needs cc and seccomp"]
async fn a_hung_disk_is_suspected_until_it_recovers() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().expect("a folder");
    let (cluster, syncs) = start(folder.path()).await;
    let mut puts = 0;
    let mut put = async || {
        puts += 1;
        let is_served = put_with_retries(&cluster, &format!("k{puts}"), "x").await;
        assert!(is_served, "two nodes do not serve put {puts}");
    };

    syncs.hang(true);
    wait_until(HUNG_AFTER, "the disk is suspected", async || {
        put().await;
        let node = slow_node(&cluster).await;
        node["state"] == "suspected" && node["slow"] == "disk"
    })
    .await;
    stays_suspected(&cluster, "with writes", put).await;
    stays_suspected(&cluster, "without writes", async || ()).await;

    syncs.hang(false);
    wait_until(HUNG_AFTER, "the node is up, and has got its hints", async || {
        let node = slow_node(&cluster).await;
        node["state"] == "up" && node["slow"].is_null() && is_healthy(&cluster).await
    })
    .await;
}
