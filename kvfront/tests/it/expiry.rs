//! Expiry reaches watchers although nobody reads the key and no collection runs.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use axum::Router;
use axum::body::Bytes;
use axum::http::{StatusCode, Uri};
use etcd::testing::Etcd;
use futures_util::stream::{self, StreamExt};
use serde_json::json;

use crate::support::{Client, Cluster, any_port, listen, metric, until};
use crate::watch::Events;

crate::simulated::on_virtual_time!(
    values_and_locks_expire_with_two_kvfronts_and_while_a_node_is_down,
    values_expire_during_a_ring_change,
    without_the_polls_the_collection_expires_values,
);

const NO_COLLECTION: [&str; 1] = ["--collect-every-sec=86400"];

/// Writes keys with a short TTL, and waits until a watcher has seen each expire.
async fn expire(client: &Client, prefix: &str, keys: usize) {
    let (mut events, _) = Events::from_now(client, &format!("prefix={prefix}")).await;
    let mut left: BTreeSet<_> = (0..keys).map(|number| format!("{prefix}{number}")).collect();
    let body = json!({"value": 1, "ttl_sec": 0.2}).to_string();
    let put = async |key| {
        let path = format!("/kv/{key}");
        until("the key is written", async || client.put_raw(&path, body.clone()).await.0 == 200).await;
    };
    stream::iter(&left).for_each_concurrent(8, put).await;
    while !left.is_empty() {
        let change = events.change().await.data;
        if change["deleted"] == true {
            left.remove(change["key"].as_str().unwrap());
        }
    }
}

async fn values_and_locks_expire_with_two_kvfronts_and_while_a_node_is_down() {
    let mut cluster = Cluster::with(3, &NO_COLLECTION).await;
    let second = Client::ready(&cluster.addrs(), &NO_COLLECTION).await;
    let long_lived = json!({"value": 1, "ttl_sec": 3_600}).to_string();
    until("a lock and a lasting value are written", async || {
        second.put_raw("/kv/lasting", long_lived.clone()).await.0 == 200
            && second.post("/lock/acquire/l?ttl_sec=0.1", json!({})).await.0 == 200
    })
    .await;
    until("the lock has a tombstone", async || {
        let records = cluster.records().await;
        let locks = records.iter().filter(|(_, record)| !record.key.is_data());
        let states = locks.filter_map(|(_, record)| record.held.state.as_ref());
        states.filter(|state| state.is_tombstone()).count() >= 2
    })
    .await;
    expire(&second, "whole:", 100).await;
    cluster.stop_node(0).await;
    expire(&second, "down:", 20).await;
    assert_eq!(second.value("lasting").await, Some(json!(1)));
}

async fn values_expire_during_a_ring_change() {
    let mut cluster = Cluster::with(3, &[NO_COLLECTION[0], "--repair-keys-per-sec=1"]).await;
    let puts = (0..200).map(|number| json!({"op": "put", "key": format!("k{number}"), "value": 1}));
    let batch = json!({"ops": puts.collect::<Vec<_>>()});
    assert_eq!(cluster.client.post("/kv/batch", batch).await.0, 200);
    let spare = cluster.start_spare().await;
    until("the change begins", async || {
        cluster.propose(&[0, 1, 2, spare], 2).await;
        cluster.document().await.is_some()
    })
    .await;
    expire(&cluster.client, "e:", 20).await;
    assert_eq!(cluster.client.get("/ring/change").await.1["phase"], "copying");
}

/// A proxy that does not pass `/internal/expired`.
async fn without_polls(store: SocketAddr) -> SocketAddr {
    let http = reqwest::Client::new();
    let forward = move |uri: Uri, body: Bytes| async move {
        if uri.path() == "/internal/expired" {
            return Err(StatusCode::NOT_FOUND);
        }
        let response = http.post(format!("http://{store}{uri}")).body(body).send().await.unwrap();
        Ok((response.status(), response.headers().clone(), response.bytes().await.unwrap()))
    };
    let listener = listen(any_port()).await;
    let addr = listener.local_addr().unwrap();
    tokio::spawn(async move { axum::serve(listener, Router::new().fallback(forward)).await });
    addr
}

async fn without_the_polls_the_collection_expires_values() {
    let (stores, _dir) = Cluster::stores(3).await;
    let mut addrs = Vec::new();
    for store in &stores {
        addrs.push(without_polls(store.addr).await);
    }
    let client = Client::ready(&addrs, &["--collect-every-sec=0.1"]).await;
    expire(&client, "k", 10).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn on_etcd_values_and_locks_expire_once_somebody_watches() {
    let mut etcd = Etcd::new(1).expect("etcd must be installed");
    etcd.start(&[]);
    let client = Client::on(&etcd.backends(), &NO_COLLECTION).await;
    client.until_ready().await;
    until("a lock is acquired", async || client.post("/lock/acquire/l?ttl_sec=0.1", json!({})).await.0 == 200).await;
    // An entry without a cell, as an early release may have left it, from long ago.
    etcd.control(&["put", "/dronedispatch/due/00000000000000000001/dgone", ""]).unwrap();
    let _watcher = Events::from_now(&client, "").await;
    expire(&client, "k", 50).await;
    let entries = |schedule: &str| {
        let keys = etcd.control(&["get", "--prefix", "--keys-only", &format!("/dronedispatch/{schedule}/")]);
        keys.map(|keys| keys.split_whitespace().count())
    };
    until("only tombstones are scheduled", async || (entries("due"), entries("old")) == (Ok(0), Ok(51))).await;
    assert!(metric(&client, "collected_total").await > 0);
}
