//! Deleted keys stay deleted, even if a node was down during the delete.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use reqwest::{Client, Method};
use serde_json::{Value, json};

use super::faults::{FaultyCluster, STORES};
use super::requests::{self, CallResult};
use crate::system::busy_turn;

/// Number of keys that are deleted while a node is down.
const DELETED: usize = 10_000;
/// One of this many further keys is not deleted.
const KEPT_EVERY: usize = 100;
/// Operations per batch.
const BATCH: usize = 500;
/// Records per page of a scan.
const PAGE: usize = 1_000;
/// Time limit for a batch or a page, once the cluster is healthy.
const RESPONSE_WITHIN: Duration = Duration::from_secs(20);

/// Repeats a call until its response is good. Fails with the last response.
async fn retry_until(
    what: &str,
    mut send: impl AsyncFnMut() -> CallResult,
    mut good: impl FnMut(&Value) -> bool,
) -> Value {
    let deadline = Instant::now() + RESPONSE_WITHIN;
    loop {
        match send().await {
            CallResult::Response { status: 200, body } if good(&body) => return body,
            result => {
                assert!(Instant::now() < deadline, "{what}: not within {RESPONSE_WITHIN:?}: {}", shortened(&result))
            }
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
    let send = async || requests::call(http, Method::POST, url.clone(), Some(&body)).await;
    let good = |body: &Value| body["results"].as_array().is_some_and(|results| results.iter().all(is_wanted));
    let response = retry_until("every operation of a batch is done", send, good).await;
    response["results"].as_array().cloned().unwrap_or_default()
}

/// All keys that a scan finds under a prefix.
async fn scan(http: &Client, front: &str, prefix: &str) -> BTreeSet<String> {
    let (mut found, mut after) = (BTreeSet::new(), String::new());
    loop {
        let url = format!("{front}/kv?prefix={prefix}&limit={PAGE}&after={after}");
        let send = async || requests::call(http, Method::GET, url.clone(), None).await;
        let page = retry_until("a page is complete", send, |page| page["incomplete"] != true).await;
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
        let present = chunk.iter().zip(&results).filter(|(_, result)| result["status"] == 200);
        found.extend(present.map(|(key, _)| key.clone()));
    }
    found
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
#[ignore = "long: a fault run"]
async fn ten_thousand_keys_stay_deleted_although_a_node_missed_the_deletes() {
    let _turn = busy_turn().await;
    let mut cluster = FaultyCluster::start().await;
    // A scan over tombstones only has to read all of them before it can respond.
    let http = requests::client_with_timeout(RESPONSE_WITHIN);
    let keys: Vec<_> = (0..DELETED).map(|n| format!("gone:{n:05}")).collect();
    let kept: BTreeSet<_> = (0..DELETED).step_by(KEPT_EVERY).map(|n| format!("gone:{n:05}:kept")).collect();
    let put = |key: &String| json!({ "op": "put", "key": key, "value": key });
    let puts: Vec<_> = keys.iter().chain(&kept).map(put).collect();
    for puts in puts.chunks(BATCH) {
        batch(&http, &cluster.front_url(0), puts, &[200]).await;
    }
    cluster.wait_until_healthy().await;

    let absent = 0;
    cluster.kill_store(absent);
    let deletes: Vec<_> = keys.iter().map(|key| json!({ "op": "delete", "key": key })).collect();
    for deletes in deletes.chunks(BATCH) {
        batch(&http, &cluster.front_url(1), deletes, &[200]).await;
    }
    cluster.start_store(absent);
    cluster.wait_until_healthy().await;

    // Each of the other nodes is stopped in turn, so that the one that missed the deletes belongs to every quorum. Finally all nodes are
    // up.
    for killed in (0..STORES).map(Some).chain([None]) {
        if let Some(killed) = killed {
            cluster.kill_store(killed);
        }
        for front in 0..2 {
            let front = cluster.front_url(front);
            assert_eq!(scan(&http, &front, "gone:").await, kept, "a scan without kvstore {killed:?}");
        }
        let resurrected = gets(&http, &cluster.front_url(0), &keys).await;
        assert!(resurrected.is_empty(), "deleted keys are back without kvstore {killed:?}: {resurrected:?}");
        if let Some(killed) = killed {
            cluster.start_store(killed);
            cluster.wait_until_healthy().await;
        }
    }
}
