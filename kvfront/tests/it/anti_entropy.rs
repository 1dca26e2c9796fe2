//! Anti-entropy: replicas that were changed directly on a node converge again.

use register::{Key, Reply, Request};
use serde_json::json;

use crate::support::{Cluster, eventually, metric, now, until};

crate::simulated::on_virtual_time!(
    a_replica_that_lost_rows_gets_them_back,
    records_on_a_spare_move_to_their_homes,
    nothing_is_compared_while_a_node_is_down,
    copies_outside_the_list_are_dropped_unless_they_are_the_last,
    reads_repair_stale_homes_and_count_each_once,
);

/// Compares almost at once, and collects nothing meanwhile.
const QUICKLY: [&str; 2] = ["--repair-every-sec", "0.3"];

/// Waits until exactly the homes hold each key, with the same state.
async fn until_converged(cluster: &Cluster, keys: &[String], value: impl Fn(usize) -> serde_json::Value) {
    eventually("exactly the homes hold each key, with the same state", || async {
        for (n, key) in keys.iter().enumerate() {
            let homes = cluster.list_of(key);
            for (node, copy) in cluster.copies(key).await.into_iter().enumerate() {
                if copy != homes[..2].contains(&node).then(|| value(n)) {
                    return None;
                }
            }
        }
        Some(())
    })
    .await;
}

async fn a_replica_that_lost_rows_gets_them_back() {
    let cluster = Cluster::with(3, &QUICKLY).await;
    let keys: Vec<_> = (0..60).map(|n| format!("k{n}")).collect();
    for (n, key) in keys.iter().enumerate() {
        cluster.client.put(key, json!(n)).await;
    }
    // A node would notice rows that were deleted from its files, and rebuild them by itself.
    cluster.whole().await;
    until_converged(&cluster, &keys, |n| json!(n)).await;
    let (store, epoch) = (&cluster.stores[0], cluster.ring().epoch());
    for record in store.records(epoch).await {
        if record.key.name().starts_with("k1") {
            let ballot = record.held.accepted;
            assert_eq!(store.request(epoch, record.key, Request::Forget { ballot }).await, Reply::Forgotten);
        }
    }
    // Nobody reads these keys: only a comparison finds what is missing.
    until_converged(&cluster, &keys, |n| json!(n)).await;
    let (_, report) = eventually("the report has it", || async {
        let report = cluster.client.get("/cluster").await;
        let repair = &report.1["repair"];
        (repair["partitions_differing"] == 0 && repair["partitions_compared"] == 4_096).then_some(report)
    })
    .await;
    assert!(report["repair"]["passes"].as_u64() > Some(1), "{report}");
    assert!(metric(&cluster.client, "keys_repaired_total").await > 0);
}

async fn records_on_a_spare_move_to_their_homes() {
    let mut cluster = Cluster::with(3, &QUICKLY).await;
    let keys: Vec<_> = (0..60).map(|n| format!("k{n}")).collect();
    for (n, key) in keys.iter().enumerate() {
        cluster.client.put(key, json!(n)).await;
    }
    // Node 1 is given copies of whatever node 0 holds; of a third of the keys it is the spare.
    assert!(keys.iter().any(|key| cluster.list_of(key)[2] == 1));
    for store in [0, 1] {
        cluster.stores[store].stop().await;
    }
    let copies = cluster.stores[0].copies().await;
    cluster.stores[1].give(copies).await;
    for store in [0, 1] {
        cluster.stores[store].start_again().await;
    }
    until_converged(&cluster, &keys, |n| json!(n)).await;
}

async fn nothing_is_compared_while_a_node_is_down() {
    let mut cluster = Cluster::with(3, &QUICKLY).await;
    for n in 0..10 {
        cluster.client.put(&format!("k{n}"), json!(n)).await;
    }
    cluster.stores[2].stop().await;
    for n in 0..10 {
        cluster.client.put(&format!("k{n}"), json!(n + 1)).await;
    }
    let repair = async || cluster.client.get("/cluster").await.1["repair"].clone();
    // One comparison may have begun before.
    let passes = repair().await["passes"].as_u64().unwrap() + 2;
    until("nothing could be compared", async || {
        let repair = repair().await;
        repair["passes"].as_u64() >= Some(passes) && repair["partitions_compared"] == 0
    })
    .await;
    cluster.stores[2].start_again().await;
    let keys: Vec<_> = (0..10).map(|n| format!("k{n}")).collect();
    until_converged(&cluster, &keys, |n| json!(n + 1)).await;
}

async fn copies_outside_the_list_are_dropped_unless_they_are_the_last() {
    let mut cluster = Cluster::with(5, &QUICKLY).await;
    let keys: Vec<_> = (0..60).map(|n| format!("k{n}")).collect();
    for (n, key) in keys.iter().enumerate() {
        cluster.client.put(key, json!(n)).await;
    }
    let excludes_node_1 = |key: &String| !cluster.list_of(key).contains(&1);
    assert!(keys.iter().any(|key| cluster.list_of(key)[0] == 0 && excludes_node_1(key)));
    let orphan = (0..).map(|n| format!("lone{n}")).find(excludes_node_1).unwrap();
    // Node 1 is given copies of all that node 0 holds, in its list or not, and a key that no other node has.
    for store in [0, 1] {
        cluster.stores[store].stop().await;
    }
    let mut copies = cluster.stores[0].copies().await;
    let mut orphan_copy = copies[0].1.clone();
    if let Request::Install { ballot, .. } = &mut orphan_copy {
        // A slow put may have used node 1 as a spare. The handoff then raised its floor, and it ignores older copies.
        ballot.time = now();
    }
    copies.push((Key::data(&orphan), orphan_copy));
    cluster.stores[1].give(copies).await;
    for store in [0, 1] {
        cluster.stores[store].start_again().await;
    }
    assert!(cluster.stores[1].own(&orphan).await.is_some(), "the copy was stored");
    until_converged(&cluster, &keys, |n| json!(n)).await;
    until("the remaining copy is reported", async || {
        let (_, report) = cluster.client.get("/cluster").await;
        report["repair"]["strays"] == 1
    })
    .await;
    assert!(cluster.copies(&orphan).await[1].is_some(), "it may be all that is left");
}

async fn reads_repair_stale_homes_and_count_each_once() {
    let mut cluster = Cluster::start().await;
    let keys = (0..).map(|n| format!("k{n}"));
    let mut keys: Vec<_> = keys.filter(|key| cluster.list_of(key)[2] == 2).take(11).collect();
    let template = keys.remove(0);
    // Without the spare, neither hinted handoff nor anti-entropy touches these keys. Only one home is given them.
    cluster.stores[2].stop().await;
    cluster.client.put(&template, json!(1)).await;
    cluster.stores[1].stop().await;
    let (_, copy) = cluster.stores[1].copies().await.remove(0);
    let copies = keys.iter().map(|key| (Key::data(key), copy.clone()));
    cluster.stores[1].give(copies.collect()).await;
    cluster.stores[1].start_again().await;
    until("both homes vote", async || cluster.client.get("/kv/absent").await.0 == 404).await;
    let before = metric(&cluster.client, "read_repairs_total").await;
    for key in &keys {
        // Inspecting repairs nothing.
        for _ in 0..2 {
            assert_ne!(cluster.client.get(&format!("/explain/{key}")).await.1["copies"], 2);
        }
        for _ in 0..2 {
            assert_eq!(cluster.client.value(key).await, Some(json!(1)));
        }
        assert_eq!(cluster.stores[0].own(key).await, Some(json!(1)));
    }
    assert_eq!(metric(&cluster.client, "read_repairs_total").await - before, 10);
}
