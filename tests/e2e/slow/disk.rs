//! A node whose syncs hang, while it still responds to probes.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use test_support::speed::{self, HUNG_AFTER};

use super::cluster::Cluster;
use crate::process::{program, wait_until};
use crate::system::turn;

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
    let settings = [("PROGRAM", kvstore), ("SYNC_DELAY_FILE", control)];
    (Cluster::with_victim(launcher, &settings).await, syncs)
}

/// Repeats `work`, and checks the status after each time.
async fn stays_suspected(cluster: &Cluster, when: &str, mut work: impl AsyncFnMut()) {
    let begun = Instant::now();
    wait_until(HUNG_AFTER, "kvfront names the disk, and is ready", async || {
        work().await;
        let node = cluster.victim_in("/cluster").await;
        assert_eq!(node["up"], false, "{when}, after {:?}: {node}", begun.elapsed());
        // On a busy machine, any node may be silent for a moment.
        let is_ready = cluster.get(&cluster.front, "/ready").await.is_some();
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
        let attempt = cluster.put_with_retries(&format!("k{puts}"), "x").await;
        assert!(attempt.is_some(), "two nodes do not serve put {puts}");
    };

    syncs.hang(true);
    wait_until(HUNG_AFTER, "the disk is suspected", async || {
        put().await;
        let node = cluster.victim_in("/cluster").await;
        node["state"] == "suspected" && node["slow"] == "disk"
    })
    .await;
    stays_suspected(&cluster, "with writes", put).await;
    stays_suspected(&cluster, "without writes", async || ()).await;

    syncs.hang(false);
    wait_until(HUNG_AFTER, "the node is up, and has got its hints", async || {
        let node = cluster.victim_in("/cluster").await;
        node["state"] == "up" && node["slow"].is_null() && cluster.is_whole().await
    })
    .await;
}
