//! Six kvstores in three availability zones.

use std::time::Duration;

use kv_client::WatchEvent;
use serde_json::json;

use super::faults::{FaultyCluster, STORES, name};
use super::{LONG_FAULT, SHORT_FAULT, TestRun};
use crate::cluster::{Cluster, temp_dir};
use crate::process::dronedispatch;
use crate::system::busy_turn;

const ZONES: [&str; STORES] = ["east", "west", "north"];
/// Keys that only this test writes, beside those of the clients.
const KEYS: usize = 60;
const EVENT_WITHIN: Duration = Duration::from_secs(20);

async fn ring(url: &str, words: impl IntoIterator<Item = String>) {
    let words = Vec::from_iter(words);
    let words = Vec::from_iter(["ring", "--url", url].into_iter().chain(words.iter().map(String::as_str)));
    dronedispatch(&words).await.expect("a change of the ring");
}

async fn values(cluster: &Cluster) -> Vec<Option<serde_json::Value>> {
    futures_util::future::join_all((0..KEYS).map(async |key| cluster.get(&format!("zones/{key}")).await)).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
#[ignore = "long: a fault run"]
async fn a_zone_is_killed_and_returns_empty() {
    let _turn = busy_turn().await;
    let mut cluster = FaultyCluster::start().await;
    cluster.start_spare_stores(2 * STORES).await;
    let mut test = TestRun::on(cluster, "zones", 21).await;
    let (url, entry) = (test.cluster.front_url(0), |store| format!("{}/{}", ZONES[store % STORES], name(store)));
    ring(&url, ["zones".to_owned()].into_iter().chain((0..STORES).map(entry))).await;
    let added = (STORES..2 * STORES).map(|store| format!("{}={}", entry(store), test.cluster.shared_url(store)));
    ring(&url, ["add".to_owned()].into_iter().chain(added)).await;
    test.wait_for_recovery().await;

    let kv = test.cluster.client();
    let mut watch = kv.watch("zones/");
    assert!(matches!(watch.next().await, Ok(WatchEvent::Alive)));
    let mut write_and_watch = async |value: u64| {
        for key in 0..KEYS {
            kv.put(&format!("zones/{key}"), &value).await.expect("a put");
        }
        let mut changes = 0;
        while changes < KEYS {
            match tokio::time::timeout(EVENT_WITHIN, watch.next()).await.expect("an event") {
                Ok(WatchEvent::Change(change)) => changes += usize::from(change.value.is_some()),
                Ok(WatchEvent::Alive) => {}
                other => panic!("{other:?}"),
            }
        }
    };
    write_and_watch(1).await;

    let (east, west) = ([0, STORES], [1, STORES + 1]);
    test.load.reset_gaps();
    east.into_iter().for_each(|store| test.cluster.kill_store(store));
    test.assert_served_for("a zone killed", &[0, 1], LONG_FAULT).await;
    write_and_watch(2).await;
    // A backup is a scan of all keys.
    let folder = temp_dir();
    let backup = folder.path().join("backup").display().to_string();
    dronedispatch(&["backup", &backup, "--url", &url]).await.expect("a backup");

    test.load.reset_gaps();
    for store in east {
        test.cluster.replace_disk(store).await;
    }
    test.assert_served_for("that zone on new disks", &[0, 1], SHORT_FAULT).await;
    test.wait_for_recovery().await;

    // From here on every quorum needs the refilled zone, so anything it lacks would be missing.
    test.load.reset_gaps();
    west.into_iter().for_each(|store| test.cluster.kill_store(store));
    test.assert_served_for("another zone killed after that", &[0, 1], SHORT_FAULT).await;
    assert_eq!(values(&test.cluster).await, vec![Some(json!(2)); KEYS]);
    write_and_watch(3).await;
    test.finish().await;

    let other = Cluster::start().await;
    let (url, entry) = (other.front().url(), |store: usize| format!("z{store}/{}", other.stores[store].url()));
    ring(&url, ["zones".to_owned()].into_iter().chain((0..STORES).map(entry))).await;
    other.stores[0].signal("KILL");
    dronedispatch(&["restore", &backup, "--url", &url]).await.expect("a restore");
    assert_eq!(values(&other).await, vec![Some(json!(2)); KEYS]);
}
