//! Deleted keys stay deleted, even if a node was away during the delete.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use reqwest::{Client, Method};
use serde_json::{Value, json};

use super::cluster::{Cluster, STORES};
use super::wire::{self, CallResult};
use crate::system::busy_turn;

/// Number of keys that are deleted while a node is paused.
const DELETED: usize = 10_000;
/// One of this many further keys is not deleted.
const KEPT_EVERY: usize = 100;
/// Operations per batch.
const BATCH: usize = 500;
/// Records per page of a scan.
const PAGE: usize = 1_000;
/// Time limit for a batch or a page, once the cluster is healthy.
const ANSWERED_WITHIN: Duration = Duration::from_secs(20);

/// Repeats a call until its answer is good. Fails with the last answer.
async fn until(what: &str, mut ask: impl AsyncFnMut() -> CallResult, mut good: impl FnMut(&Value) -> bool) -> Value {
    let deadline = Instant::now() + ANSWERED_WITHIN;
    loop {
        match ask().await {
            CallResult::Answer { status: 200, body } if good(&body) => return body,
            result => assert!(
                Instant::now() < deadline,
                "{what}: not within {ANSWERED_WITHIN:?}: {}",
                shortened(&result)
            ),
        }
    }
}

/// The result of a call, without its many records.
fn shortened(result: &CallResult) -> String {
    format!("{result:?}").chars().take(500).collect()
}

/// Sends a batch until every operation has the wanted status. Repeating these operations does no harm.
async fn batch(http: &Client, front: &str, ops: &[Value], wanted: &[u16]) -> Vec<Value> {
    let url = format!("{front}/kv/batch");
    let body = json!({ "ops": ops });
    let is_wanted = |result: &Value| wanted.iter().any(|status| result["status"] == *status);
    let ask = async || wire::call(http, Method::POST, url.clone(), Some(&body)).await;
    let good = |body: &Value| {
        body["results"]
            .as_array()
            .is_some_and(|results| results.iter().all(is_wanted))
    };
    let answer = until("every operation of a batch is done", ask, good).await;
    answer["results"].as_array().cloned().unwrap_or_default()
}

/// All keys that a scan finds under a prefix.
async fn scan(http: &Client, front: &str, prefix: &str) -> BTreeSet<String> {
    let (mut found, mut after) = (BTreeSet::new(), String::new());
    loop {
        let url = format!("{front}/kv?prefix={prefix}&limit={PAGE}&after={after}");
        let ask = async || wire::call(http, Method::GET, url.clone(), None).await;
        let page = until("a page is answered completely", ask, |page| page["incomplete"] != true).await;
        let items = page["items"].as_array().expect("items");
        found.extend(items.iter().map(|item| item["key"].as_str().expect("a key").to_owned()));
        match page["next"].as_str() {
            Some(next) => next.clone_into(&mut after),
            None => return found,
        }
    }
}

/// Those of the keys that a get finds.
async fn gets(http: &Client, front: &str, keys: &[String]) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for chunk in keys.chunks(BATCH) {
        let ops: Vec<_> = chunk.iter().map(|key| json!({ "op": "get", "key": key })).collect();
        let results = batch(http, front, &ops, &[200, 404]).await;
        let there = chunk.iter().zip(&results).filter(|(_, result)| result["status"] == 200);
        found.extend(there.map(|(key, _)| key.clone()));
    }
    found
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
#[ignore = "long: a fault run"]
async fn ten_thousand_deletes_and_a_node_that_slept_through_them() {
    let _turn = busy_turn().await;
    let mut cluster = Cluster::start().await;
    // A scan over tombstones only has to read all of them before it can answer.
    let http = wire::patient_client(ANSWERED_WITHIN);
    let keys: Vec<_> = (0..DELETED).map(|n| format!("gone:{n:05}")).collect();
    let kept: BTreeSet<_> = (0..DELETED)
        .step_by(KEPT_EVERY)
        .map(|n| format!("gone:{n:05}:kept"))
        .collect();
    let put = |key: &String| json!({ "op": "put", "key": key, "value": key });
    let puts: Vec<_> = keys.iter().chain(&kept).map(put).collect();
    for puts in puts.chunks(BATCH) {
        batch(&http, &cluster.front_url(0), puts, &[200]).await;
    }
    cluster.whole().await;

    let sleeper = 0;
    cluster.kill_store(sleeper);
    let deletes: Vec<_> = keys.iter().map(|key| json!({ "op": "delete", "key": key })).collect();
    for deletes in deletes.chunks(BATCH) {
        batch(&http, &cluster.front_url(1), deletes, &[200]).await;
    }
    cluster.start_store(sleeper);
    cluster.whole().await;

    // Each of the other nodes is stopped in turn, so that the paused one belongs to every quorum. Finally all nodes are up.
    for gone in (0..STORES).map(Some).chain([None]) {
        if let Some(gone) = gone {
            cluster.kill_store(gone);
        }
        for front in 0..2 {
            let front = cluster.front_url(front);
            assert_eq!(
                scan(&http, &front, "gone:").await,
                kept,
                "a scan without kvstore {gone:?}"
            );
        }
        let back = gets(&http, &cluster.front_url(0), &keys).await;
        assert!(
            back.is_empty(),
            "deleted keys are back without kvstore {gone:?}: {back:?}"
        );
        if let Some(gone) = gone {
            cluster.start_store(gone);
            cluster.whole().await;
        }
    }
}
