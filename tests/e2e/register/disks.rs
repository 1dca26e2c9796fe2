//! Full, damaged and empty disks.

use std::time::Duration;

use super::faults::FaultyCluster;
use super::{SHORT_FAULT, TestRun};
use crate::process::wait_until;
use crate::system::{busy_turn, ok};

/// How long a node may take to report that its disk is full, or that there is room again.
const REPORTED_WITHIN: Duration = Duration::from_secs(5);

async fn is_ready(cluster: &FaultyCluster, store: usize) -> bool {
    ok(cluster.http.get(format!("{}/ready", cluster.store_url(store)))).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
#[ignore = "needs prlimit"]
async fn a_kvstore_reports_a_full_disk_and_recovers() {
    let _turn = busy_turn().await;
    let test = TestRun::start("full", 8).await;
    for n in 0..2 {
        test.load.reset_gaps();
        test.cluster.fill_disk(n, true);
        wait_until(REPORTED_WITHIN, "the kvstore reports that it cannot write", async || {
            !is_ready(&test.cluster, n).await
        })
        .await;
        test.assert_served_for(&format!("the disk of kvstore {n} full"), &[0, 1], SHORT_FAULT).await;
        test.cluster.fill_disk(n, false);
        wait_until(REPORTED_WITHIN, "the kvstore can write again", async || is_ready(&test.cluster, n).await).await;
        test.wait_for_recovery().await;
    }
    test.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
#[ignore = "long: a fault run"]
async fn a_damaged_database_is_kept_and_its_node_refilled() {
    let _turn = busy_turn().await;
    let mut test = TestRun::start("damage", 9).await;
    test.load.reset_gaps();
    test.cluster.restart_with_damage(1);
    test.assert_served_for("kvstore 1 without a usable database", &[0, 1], SHORT_FAULT).await;
    test.wait_for_recovery().await;
    let kept = format!("{}-damaged-1", test.cluster.database(1).display());
    assert!(std::path::Path::new(&kept).is_dir(), "there is no {kept}");
    test.cluster.kill_store(0);
    test.assert_served_for("kvstore 0 killed after that", &[0, 1], SHORT_FAULT).await;
    test.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
#[ignore = "long: a fault run"]
async fn a_new_disk_is_refilled_before_its_node_votes() {
    let _turn = busy_turn().await;
    let mut test = TestRun::start("replaced", 10).await;
    for (replaced, killed) in [(0, 1), (2, 0)] {
        test.load.reset_gaps();
        test.cluster.replace_disk(replaced).await;
        test.assert_served_for(&format!("kvstore {replaced} on a new disk"), &[0, 1], SHORT_FAULT).await;
        test.wait_for_recovery().await;
        // From here on every quorum needs the new node, so anything it lacks would be missing.
        test.load.reset_gaps();
        test.cluster.kill_store(killed);
        test.assert_served_for(&format!("kvstore {killed} killed after that"), &[0, 1], SHORT_FAULT).await;
        test.cluster.start_store(killed);
        test.wait_for_recovery().await;
    }
    test.cluster.kill_store(1);
    test.finish().await;
}
