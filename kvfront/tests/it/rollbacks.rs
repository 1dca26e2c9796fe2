//! Nodes that vote with an old state.

use register::membership::NodeRequest;
use register::message::NodeEnvelope;
use serde_json::json;
use test_support::proxy::Proxy;

use crate::support::{Client, Cluster, Store, metric, now, until};

crate::simulated::on_virtual_time!(
    no_get_scan_or_cas_sees_a_resumed_snapshot,
    a_rollback_is_reported_when_its_only_witness_returns
);

/// Lets a restarted node vote unchecked, as if it had never stopped.
async fn resume(store: &Store) {
    let status = store.ring_reply().await.status;
    let envelope = NodeEnvelope {
        clock: now(),
        sender: 1,
        epoch: status.epoch.unwrap(),
        request: NodeRequest::Admit { incarnation: status.incarnation, commit: 0 },
    };
    let request = reqwest::Client::new().post(format!("{}/internal/node", store.url()));
    let response = request.body(postcard::to_vec(&envelope).unwrap()).send().await;
    assert_eq!(response.unwrap().status(), 200);
}

async fn all_vote(client: &Client) {
    until("all vote", async || {
        let nodes = client.get("/cluster").await.1["nodes"].take();
        nodes.as_array().unwrap().iter().all(|node| node["standing"] == "voting" && node["up"] == true)
    })
    .await;
}

/// Takes all nodes back by one put, from one request to the next.
async fn after_resumed_snapshots() -> (Client, impl Sized) {
    let (mut stores, folder) = Cluster::stores(3).await;
    let mut proxies = Vec::new();
    for store in &stores {
        proxies.push(Proxy::start(store.addr).await);
    }
    let client = Client::ready(&Vec::from_iter(proxies.iter().map(|proxy| proxy.addr)), &[]).await;
    all_vote(&client).await;
    client.put("k", json!("old")).await;
    let (mut snapshots, copies) = Cluster::stores(3).await;
    for (store, snapshot) in stores.iter_mut().zip(&mut snapshots) {
        store.stop().await;
        let mut disk = store.disk();
        for (file, _) in &mut disk {
            *file = copies.path().join(file.file_name().unwrap());
        }
        store.start_again().await;
        snapshot.restart_on(&disk).await;
        resume(store).await;
        resume(snapshot).await;
    }
    all_vote(&client).await;
    client.put("k", json!("new")).await;
    for (proxy, snapshot) in proxies.iter().zip(&snapshots) {
        proxy.lead_to(snapshot.addr);
    }
    (client, (proxies, stores, snapshots, folder, copies))
}

async fn no_get_scan_or_cas_sees_a_resumed_snapshot() {
    for path in ["/kv/k", "/kv?prefix=k", "/kv/cas"] {
        let (client, _running) = after_resumed_snapshots().await;
        until("the nodes are found behind", async || {
            let (status, response) = match path {
                "/kv/cas" => client.cas(json!({ "key": "k", "old": "old", "new": "swapped" })).await,
                _ => client.get(path).await,
            };
            // A proxy may take a moment to close its old connections.
            assert!(status == 503 || status == 200 && response.to_string().contains("new"), "{path}: {response}");
            metric(&client, "rollbacks_total").await >= 2
        })
        .await;
    }
}

async fn a_rollback_is_reported_when_its_only_witness_returns() {
    let (mut stores, _folder) = Cluster::stores(3).await;
    let start = async |stores: &[Store]| {
        let named = stores.iter().enumerate().map(|(n, store)| format!("n{n}={}", store.url()));
        let client = Client::on(&Vec::from_iter(named).join(","), &[]).await;
        client.until_ready().await;
        client
    };
    let client = start(&stores).await;
    all_vote(&client).await;
    stores[2].stop().await;
    stores[0].stop().await;
    let old = stores[0].disk();
    stores[0].start_again().await;
    for n in 0..20 {
        client.put("k", json!(n)).await;
    }
    until("node 1 is the witness", async || {
        stores[1].ring_reply().await.status.peers.iter().any(|peer| peer.commit >= 20)
    })
    .await;
    stores[1].stop().await;
    stores[0].stop().await;
    stores[0].lose_disk();
    stores[0].put_back(&old);
    // At new addresses, the first kvfront cannot notice.
    stores[0].start_elsewhere().await;
    stores[2].start_elsewhere().await;
    let client = start(&stores).await;
    stores[1].start_again().await;
    until("it is reported", async || client.get("/cluster").await.1["nodes"][0]["rollback_sec_ago"].is_u64()).await;
    all_vote(&client).await;
    assert_eq!(client.value("k").await, Some(json!(19)));
}
