//! Calls that come before the cluster is ready.

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::fake_node::{Behaviour, FakeNode};
use crate::support::{Client, Cluster, until};

crate::simulated::on_virtual_time!(
    calls_of_every_kind_wait_for_a_new_cluster,
    a_cluster_that_does_not_get_ready_is_reported_at_the_deadline
);

async fn calls_of_every_kind_wait_for_a_new_cluster() {
    let cluster = Cluster::just_started().await;
    let client = &cluster.client;
    let batch = json!({"ops": [{"op": "put", "key": "b", "value": 1}, {"op": "get", "key": "b"}]});
    let (read, written, swapped, batched, deleted, page, locked, unlocked, explained, watched) = tokio::join!(
        client.get("/kv/nobody"),
        client.put_raw("/kv/p", "{\"value\":1}"),
        client.cas(json!({"key": "c", "old": null, "new": 1})),
        client.post("/kv/batch", batch),
        client.delete("/kv/d"),
        client.get("/kv?prefix=s"),
        client.post("/lock/acquire/l?owner=me", Value::Null),
        client.post("/lock/release/other", Value::Null),
        client.get("/explain/e"),
        reqwest::get(format!("{}/watch", client.base)),
    );
    assert_eq!((read.0, &read.1["detail"]), (404, &json!("Key not found")));
    for (status, response) in [written, swapped, deleted, locked, unlocked] {
        assert_eq!((status, &response["ok"]), (200, &json!(true)), "{response}");
    }
    assert_eq!(batched.1["results"][1]["value"], 1, "{}", batched.1);
    assert_eq!(page, (200, json!({"items": [], "next": null})));
    assert_eq!(explained.0, 200, "{}", explained.1);
    assert_eq!(watched.unwrap().status(), 200);
}

async fn a_cluster_that_does_not_get_ready_is_reported_at_the_deadline() {
    let (nodes, addrs) = FakeNode::three().await;
    nodes.iter().for_each(|node| node.set(Behaviour::Skewed));
    let client = Client::start(&addrs, &["--max-concurrent-ops", "4"]).await;
    let sent_at = Instant::now();
    let calls = (0..5).map(|n| {
        let client = client.clone();
        async move { client.get(&format!("/kv/k{n}")).await }
    });
    let responses = futures_util::future::join_all(calls).await;
    assert!(sent_at.elapsed() > Duration::from_secs(1), "{:?}: they waited", sent_at.elapsed());
    let count_errors = |text: &str| {
        let has_text =
            |(status, response): &&(u16, Value)| *status == 503 && response["detail"].as_str().unwrap().contains(text);
        responses.iter().filter(has_text).count()
    };
    assert_eq!(count_errors("starting: waiting for the clocks of a quorum of nodes"), 4, "{responses:?}");
    assert_eq!(count_errors("MAX_CONCURRENT_OPS"), 1, "waiting takes room: {responses:?}");
    nodes.iter().for_each(|node| node.set(Behaviour::Well));
    until("served", async || client.get("/kv/k").await.0 == 404).await;
}
