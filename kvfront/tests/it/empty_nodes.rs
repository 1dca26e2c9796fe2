//! Nodes restart without their files, as with unmounted volumes.

use serde_json::{Value, json};

use crate::support::{Client, Cluster, until};

crate::simulated::on_virtual_time!(
    a_running_kvfront_waits_for_the_disks_of_all_nodes_or_of_two_beside_a_silent_one,
    a_new_kvfront_creates_a_cluster_with_another_id,
    two_empty_nodes_report_the_remedy_and_their_disks_may_return,
    a_disk_that_returns_during_the_refill_of_its_node_is_an_old_copy,
    disks_that_this_kvfront_saw_replaced_do_not_confirm_each_other,
);

async fn with_a_key(nodes: usize, flags: &[&str]) -> Cluster {
    let cluster = Cluster::with(nodes, flags).await;
    cluster.whole().await;
    cluster.client.put("k", json!(1)).await;
    cluster
}

async fn stop_all(cluster: &mut Cluster) {
    for store in &mut cluster.stores {
        store.stop().await;
    }
}

async fn assert_no_new_cluster(cluster: &Cluster) {
    let (client, has_silent_node) = (&cluster.client, cluster.stores.iter().any(|store| !store.is_running()));
    let names_it = |body: &Value| body.to_string().contains("restart all kvfronts");
    until("it names the way out", async || {
        let (status, response) = client.get("/kv/k").await;
        assert_eq!(status, 503, "{response}");
        let (status, ready) = client.get("/ready").await;
        // A get reports only its last error, which may be that of the silent node.
        status == 503 && names_it(&ready) && (names_it(&response) || has_silent_node)
    })
    .await;
    assert_eq!(client.put_raw("/kv/k", r#"{"value":2}"#).await.0, 503);
}

async fn a_running_kvfront_waits_for_the_disks_of_all_nodes_or_of_two_beside_a_silent_one() {
    for empty in [3, 2] {
        let mut cluster = with_a_key(3, &[]).await;
        stop_all(&mut cluster).await;
        let disks: Vec<_> = cluster.stores.iter().map(|store| store.disk()).collect();
        for store in &mut cluster.stores[..empty] {
            store.restart_on(&[]).await;
        }
        assert_no_new_cluster(&cluster).await;
        for (store, disk) in cluster.stores.iter_mut().zip(&disks) {
            store.restart_on(disk).await;
        }
        cluster.whole().await;
        assert_eq!(cluster.client.value("k").await, Some(json!(1)));
    }
}

async fn a_new_kvfront_creates_a_cluster_with_another_id() {
    for (nodes, rf, changed_to) in [(1, 1, None), (3, 2, None), (2, 1, Some(1)), (3, 2, Some(2))] {
        let flags = ["--rf", &rf.to_string()];
        let mut cluster = with_a_key(nodes, &flags).await;
        if let Some(nodes) = changed_to {
            cluster.change_to(&Vec::from_iter(0..nodes), rf).await;
        }
        stop_all(&mut cluster).await;
        for store in &mut cluster.stores {
            store.restart_on(&[]).await;
        }
        assert_no_new_cluster(&cluster).await;
        let restarted = Client::ready(&cluster.addrs(), &flags).await;
        assert_eq!(restarted.value("k").await, None);
        assert_eq!(cluster.client.get("/kv/k").await.0, 503, "it does not serve the new cluster");
    }
}

async fn two_empty_nodes_report_the_remedy_and_their_disks_may_return() {
    let mut cluster = with_a_key(3, &[]).await;
    cluster.stores[1].stop().await;
    let mut disks = Vec::new();
    for (store, remedy) in [(0, "start that node"), (1, "backup --from-nodes")] {
        disks.push(cluster.stores[store].restart_on(&[]).await);
        until(remedy, async || cluster.client.get("/cluster").await.1["change"].to_string().contains(remedy)).await;
    }
    for (store, disk) in cluster.stores.iter_mut().zip(&disks) {
        store.restart_on(disk).await;
    }
    cluster.whole().await;
    assert_eq!(cluster.client.value("k").await, Some(json!(1)));
}

/// The node has acknowledged writes in the meantime, which the disk lacks.
async fn a_disk_that_returns_during_the_refill_of_its_node_is_an_old_copy() {
    let mut cluster = with_a_key(3, &["--repair-keys-per-sec", "1"]).await;
    for n in 0..100 {
        cluster.client.put(&format!("k{n}"), json!(n)).await;
    }
    let disk = cluster.stores[0].restart_on(&[]).await;
    let epoch = cluster.ring().epoch();
    until("the others record the refill", async || {
        cluster.stores[1].status(epoch).await.peers.iter().any(|peer| peer.generation == 2)
    })
    .await;
    assert_eq!(cluster.report_of(0).await["standing"], "filling");
    cluster.stores[0].restart_on(&disk).await;
    until("it is refilled", async || cluster.report_of(0).await["generation"] == 3).await;
}

async fn disks_that_this_kvfront_saw_replaced_do_not_confirm_each_other() {
    let mut cluster = Cluster::start().await;
    cluster.whole().await;
    let mut disks = Vec::new();
    for store in 0..2 {
        disks.push(cluster.stores[store].restart_on(&[]).await);
        until("it is refilled", async || cluster.report_of(store).await["generation"] == 2).await;
        cluster.whole().await;
    }
    cluster.client.put("k", json!(1)).await;
    stop_all(&mut cluster).await;
    for (store, disk) in cluster.stores.iter_mut().zip(&disks) {
        store.restart_on(disk).await;
    }
    for store in 0..2 {
        until("it counts as old", async || {
            let report = cluster.report_of(store).await;
            report["standing"] == "returned" && report["error"].to_string().contains("newest files")
        })
        .await;
    }
}
