//! Request ids: a retried write takes effect once.

use kv_api::RequestName;
use serde_json::{Value, json};

use crate::fake_node::{Behaviour, FakeNode};
use crate::support::{Client, Cluster, HttpResponse, eventually};

pub(crate) fn now_ms() -> u64 {
    (service::clock::system_clock())()
}

pub(crate) fn name() -> RequestName {
    RequestName::new(now_ms(), rand::random())
}

/// Sends one attempt.
pub(crate) async fn attempt(
    client: &Client,
    call: (&str, &str),
    body: &Value,
    name: &str,
    attempt: Option<u32>,
) -> HttpResponse {
    let (method, path) = call;
    let method = reqwest::Method::from_bytes(method.as_bytes()).unwrap();
    let mut request = reqwest::Client::new()
        .request(method, format!("{}{path}", client.base))
        .header(kv_api::REQUEST_ID_HEADER, name);
    if let Some(number) = attempt {
        request = request.header(kv_api::REQUEST_ATTEMPT_HEADER, number.to_string());
    }
    if !body.is_null() {
        request = request.body(body.to_string());
    }
    client.send(request).await
}

async fn a_retry_gets_the_first_response_and_changes_nothing(cluster: Cluster) {
    let client = &cluster.client;
    // Another kvfront knows nothing of what the first has done.
    let other = cluster.another_kvfront().await;
    let swap = name().to_string();
    let body = json!({"key": "c", "old": null, "new": 1});
    let (status, first) = attempt(client, ("POST", "/kv/cas"), &body, &swap, Some(1)).await;
    assert_eq!((status, &first["ok"]), (200, &json!(true)), "{first}");
    for (client, number) in [(client, Some(2)), (&other, Some(3)), (&other, None), (&other, Some(1))] {
        let (status, again) = attempt(client, ("POST", "/kv/cas"), &body, &swap, number).await;
        assert_eq!((status, &again), (200, &first), "attempt {number:?}");
    }
    // Also when others have changed the key since.
    let put = name().to_string();
    let (_, written) = attempt(client, ("PUT", "/kv/c"), &json!({"value": 2}), &put, Some(1)).await;
    client.cas(json!({"key": "c", "old": 2, "new": 3})).await;
    let (status, again) = attempt(&other, ("PUT", "/kv/c"), &json!({"value": 2}), &put, Some(2)).await;
    assert_eq!((status, &again["version"]), (200, &written["version"]), "{again}");
    assert_eq!(client.value("c").await, Some(json!(3)));
    let delete = name().to_string();
    attempt(client, ("DELETE", "/kv/c"), &Value::Null, &delete, Some(1)).await;
    client.put("c", json!(4)).await;
    let (status, again) = attempt(client, ("DELETE", "/kv/c"), &Value::Null, &delete, Some(2)).await;
    // The put in between was blind: whether it replaced what the deletion had left is unknown.
    assert!(status == 200 || again["outcome"] == "unknown", "{again}");
    assert_eq!(client.value("c").await, Some(json!(4)));
}

async fn a_retried_acquisition_takes_the_lock_once(cluster: Cluster) {
    let client = &cluster.client;
    let request_id = name().to_string();
    let call = ("POST", "/lock/acquire/l?ttl_sec=30&owner=me");
    let (_, first) = attempt(client, call, &Value::Null, &request_id, Some(1)).await;
    assert_eq!(first["ok"], true);
    let (_, again) = attempt(client, call, &Value::Null, &request_id, Some(2)).await;
    assert_eq!((&again["token"], &again["fence"]), (&first["token"], &first["fence"]), "{again}");
    let (_, contender) = attempt(client, call, &Value::Null, &name().to_string(), Some(1)).await;
    assert_eq!(contender["ok"], false);
    let release = name().to_string();
    let path = format!("/lock/release/l?token={}", first["token"].as_str().unwrap());
    for number in [1, 2] {
        let (_, response) = attempt(client, ("POST", &path), &Value::Null, &release, Some(number)).await;
        assert_eq!(response["ok"], true, "attempt {number}");
    }
}

async fn each_operation_of_a_batch_has_its_own_request_id(cluster: Cluster) {
    let client = &cluster.client;
    let (one, two, lock) = (name().to_string(), name().to_string(), name().to_string());
    let body = json!({"ops": [
        {"op": "cas", "key": "a", "old": null, "new": 1, "request_id": one},
        {"op": "cas", "key": "a", "old": 1, "new": 2, "request_id": two},
        {"op": "lock", "key": "l", "ttl_sec": 5, "owner": "me", "request_id": lock},
        {"op": "get", "key": "a"}]});
    let (status, first) = client.post("/kv/batch", body.clone()).await;
    assert_eq!(status, 200);
    let (_, again) = client.post("/kv/batch", body).await;
    for (at, first) in first["results"].as_array().unwrap().iter().enumerate().take(2) {
        assert_eq!((&first["ok"], first), (&json!(true), &again["results"][at]));
    }
    assert_eq!(first["results"][2]["token"], again["results"][2]["token"]);
    assert_eq!(again["results"][3]["value"], 2);
    let (status, response) = attempt(client, ("POST", "/kv/batch"), &json!({"ops": []}), &one, None).await;
    assert_eq!((status, &response["field"]), (422, &json!("Request-Id")), "{response}");
    let body = json!({"ops": [{"op": "put", "key": "b", "value": 1}, {"op": "put", "key": "c", "value": 1, "request_id": "x"}]});
    let (status, response) = client.post("/kv/batch", body).await;
    assert_eq!((status, &response["field"]), (422, &json!("request_id")), "{response}");
    assert_eq!(client.value("b").await, None, "nothing of it was done");
}

async fn invalid_request_ids_are_rejected(cluster: Cluster) {
    let client = &cluster.client;
    let put = |name: String, number: Option<u32>| async move {
        attempt(client, ("PUT", "/kv/n"), &json!({"value": 1}), &name, number).await
    };
    for bad in ["order-1", "017f22e2-79b0-4cc3-98c4-dc0c0c07398f"] {
        let (status, response) = put(bad.to_owned(), None).await;
        assert_eq!((status, &response["field"]), (422, &json!("Request-Id")), "{response}");
    }
    let ahead = RequestName::new(now_ms() + 5_000, 1);
    let (status, response) = put(ahead.to_string(), None).await;
    assert_eq!(status, 422);
    assert!(response["detail"].as_str().unwrap().contains("MAX_CLOCK_SKEW_MS"), "{response}");
    let (status, response) = put(name().to_string(), Some(0)).await;
    assert_eq!((status, &response["field"]), (422, &json!("Request-Attempt")), "{response}");
    assert_eq!(client.value("n").await, None);
}

async fn a_retry_older_than_the_key_s_history_has_an_unknown_outcome(cluster: Cluster) {
    let client = &cluster.client;
    // Its id says that it was first sent an hour ago; since then the key was written blindly.
    let old = RequestName::new(now_ms() - 3_600_000, rand::random()).to_string();
    client.put("k", json!(1)).await;
    let (status, response) = attempt(client, ("PUT", "/kv/k"), &json!({"value": 2}), &old, Some(2)).await;
    assert_eq!((status, &response["outcome"]), (503, &json!("unknown")), "{response}");
    assert_eq!(client.value("k").await, Some(json!(1)));
    let (status, _) = attempt(client, ("PUT", "/kv/k"), &json!({"value": 2}), &old, Some(1)).await;
    assert_eq!(status, 200, "known to be the first");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_whose_responses_were_lost_is_resolved_by_its_retry() {
    let (nodes, addrs) = FakeNode::three().await;
    let client = Client::ready(&addrs, &[]).await;
    client.put("k", json!(0)).await;
    let increment = name().to_string();
    let body = json!({"key": "k", "old": 0, "new": 1});
    // Applied by some or all nodes, without a response.
    for node in &nodes {
        node.set(Behaviour::DropsReplies);
    }
    let (status, lost) = attempt(&client, ("POST", "/kv/cas"), &body, &increment, Some(1)).await;
    assert_eq!(status, 503, "{lost}");
    for node in &nodes {
        node.set(Behaviour::Well);
    }
    let response = eventually("a response", || async {
        let (status, response) = attempt(&client, ("POST", "/kv/cas"), &body, &increment, Some(2)).await;
        (status == 200).then_some(response)
    })
    .await;
    assert_eq!(response["ok"], true, "{response}");
    let (_, other) = client.cas(json!({"key": "k", "old": 1, "new": 2})).await;
    assert_eq!(other["ok"], true, "it was made once: {other}");
}

crate::support::on_both_engines!(
    a_retry_gets_the_first_response_and_changes_nothing,
    a_retried_acquisition_takes_the_lock_once,
    each_operation_of_a_batch_has_its_own_request_id,
    invalid_request_ids_are_rejected,
    a_retry_older_than_the_key_s_history_has_an_unknown_outcome
);
