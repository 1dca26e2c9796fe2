//! Cached pages of scans, with real kvstores. Another kvfront makes all changes.

use serde_json::{Value, json};

use crate::support::{Client, Cluster, metric, until};

crate::simulated::on_virtual_time!(
    every_change_shows_in_the_next_scan,
    pages_outlive_neither_a_restart_nor_a_disk_nor_a_ring
);

const ALL: &str = "/kv?prefix=s";

async fn values(client: &Client, path: &str) -> Value {
    let mut page = Value::Null;
    until("a quorum responds", async || {
        page = client.get(path).await.1;
        page["items"].is_array()
    })
    .await;
    let items = page["items"].as_array().unwrap();
    items.iter().map(|item| item["value"].clone()).collect()
}

/// Scans until three nodes confirm their pages twice in a row, each time after a write outside the range. Every scan must be current.
async fn assert_cached(cluster: &Cluster, path: &str, expected: Value) {
    let client = &cluster.client;
    let hits = async || metric(client, "scan_pages_total{result=\"hit\"}").await;
    until("all pages are confirmed", async || {
        let before = hits().await;
        for _ in 0..2 {
            assert_eq!(values(client, path).await, expected, "{path}");
            client.put("t", json!(0)).await;
        }
        hits().await >= before + 6
    })
    .await;
}

async fn every_change_shows_in_the_next_scan() {
    let cluster = Cluster::start().await;
    let writer = cluster.another_kvfront().await;
    assert_cached(&cluster, ALL, json!([])).await;
    for (key, value, all) in [("s2", 2, json!([2])), ("s3", 3, json!([2, 3])), ("s2", 1, json!([1, 3]))] {
        writer.put(key, json!(value)).await;
        assert_cached(&cluster, ALL, all).await;
    }
    for (query, expected) in [("limit=1", json!([1])), ("reverse=true", json!([3, 1])), ("after=s2", json!([3]))] {
        assert_cached(&cluster, &format!("{ALL}&{query}"), expected).await;
    }
    until("it is deleted", async || writer.delete("/kv/s2").await.0 == 200).await;
    assert_cached(&cluster, ALL, json!([3])).await;
}

async fn pages_outlive_neither_a_restart_nor_a_disk_nor_a_ring() {
    let mut cluster = Cluster::start().await;
    let writer = cluster.another_kvfront().await;
    assert_cached(&cluster, ALL, json!([])).await;
    writer.put("s", json!(1)).await;
    for node in 0..3 {
        cluster.stop_node(node).await;
        cluster.start_node(node).await;
        cluster.whole().await;
    }
    assert_cached(&cluster, ALL, json!([1])).await;

    let home = cluster.list_of("s")[0];
    cluster.stop_node(home).await;
    cluster.stores[home].lose_disk();
    writer.put("s", json!(2)).await;
    cluster.start_node(home).await;
    assert_cached(&cluster, ALL, json!([2])).await;

    cluster.whole().await;
    let spare = cluster.start_spare().await;
    let next: Vec<_> = (0..=spare).filter(|node| *node != home).collect();
    cluster.change_to(&next, 2).await;
    writer.put("s", json!(3)).await;
    assert_cached(&cluster, ALL, json!([3])).await;
}
