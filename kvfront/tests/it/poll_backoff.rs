//! While all is clear, the status poll replaces the other polls of the nodes.

use serde_json::json;

use crate::support::{Cluster, until};

crate::simulated::on_virtual_time!(workers_skip_their_polls_until_a_node_fails);

/// Waits until the polling workers have skipped a pass.
async fn until_backed_off(cluster: &Cluster) {
    until("the workers back off, which needs a disk that is not low on space", async || {
        let (_, ready) = cluster.client.get("/ready").await;
        let has_backed_off = |worker: &str| ready["checks"][worker]["last_success_sec_ago"].as_f64() > Some(2.5);
        ["ring", "disks", "damage"].into_iter().all(has_backed_off)
    })
    .await;
}

async fn workers_skip_their_polls_until_a_node_fails() {
    let mut cluster = Cluster::start().await;
    until_backed_off(&cluster).await;
    cluster.client.put("k", json!(1)).await;
    let home = cluster.list_of("k")[0];
    until("the record is counted", async || {
        let (_, ring) = cluster.client.get("/ring/change").await;
        ring["nodes"].as_array().unwrap().iter().any(|node| node["records"] == 1)
    })
    .await;

    cluster.stores[home].stop().await;
    until("its disk is polled again", async || {
        let (_, ring) = cluster.client.get("/ring/change").await;
        ring["nodes"].as_array().unwrap().iter().any(|node| node["disk"].is_null())
    })
    .await;
    cluster.stores[home].start_again().await;
    until_backed_off(&cluster).await;
}
