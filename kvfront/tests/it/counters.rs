//! `POST /kv/incr` and its operation in a batch.

use futures_util::future::join_all;
use kv_api::RequestName;
use serde_json::{Value, json};

use crate::request_ids::{attempt, name, now_ms};
use crate::support::{Client, Cluster, HttpResponse, eventually, metric};

const INCR: (&str, &str) = ("POST", "/kv/incr");

/// Retries while nothing was changed, as happens on a busy machine.
async fn incr(client: &Client, body: Value) -> HttpResponse {
    eventually("an increment is run", || async {
        let (status, response) = client.post(INCR.1, body.clone()).await;
        (status != 503 || response["outcome"] == "unknown").then_some((status, response))
    })
    .await
}

async fn a_counter_starts_at_zero_and_keeps_every_digit(cluster: Cluster) {
    let client = &cluster.client;
    // The route's own name is a key like any other.
    for (by, value) in [(None, 1), (Some(-3), -2), (Some(i64::MAX), i64::MAX - 2), (Some(0), i64::MAX - 2)] {
        let (status, counted) = incr(client, json!({"key": "incr", "by": by})).await;
        let (_, read) = client.get("/kv/incr").await;
        let expected = json!({"ok": true, "value": value, "version": read["version"]});
        assert_eq!((status, counted, &read["value"]), (200, expected, &json!(value)));
    }
    client.put("incr", json!(41)).await;
    assert_eq!(incr(client, json!({"key": "incr"})).await.1["value"], 42);
    assert_eq!(client.delete("/kv/incr").await.0, 200);
    assert_eq!(incr(client, json!({"key": "incr"})).await.1["value"], 1);
    assert_eq!(metric(client, r#"ops_total{op="incr",outcome="answered"}"#).await, 6);
}

async fn an_invalid_increment_changes_nothing(cluster: Cluster) {
    let client = &cluster.client;
    let long = format!("\"{}\"", "ü".repeat(5_000));
    for (value, field) in [
        ("1.0", "key"),
        ("\"5\"", "key"),
        ("null", "key"),
        ("9223372036854775808", "key"),
        (&long, "key"),
        ("9223372036854775807", "by"),
    ] {
        let (_, put) = client.put_raw("/kv/c", format!(r#"{{"value": {value} }}"#)).await;
        let (status, error) = incr(client, json!({"key": "c"})).await;
        assert_eq!((status, &error["field"]), (409, &json!(field)), "{error}");
        let (detail, begins) = (error["detail"].as_str().unwrap(), value.chars().take(20).collect::<String>());
        assert!(detail.contains(&begins) && detail.len() < 300, "{detail}");
        assert_eq!(client.get("/kv/c").await.1["version"], put["version"]);
    }
    for (body, expected) in [
        (json!({"key": "d", "by": 1.5}), 422),
        (json!({"key": "d", "by": "2"}), 422),
        (json!({"key": "d", "by": u64::MAX}), 422),
        (json!({"key": "d", "ttl_sec": 0}), 422),
        (json!({"key": ""}), 422),
        (json!({"key": "d", "amount": 5}), 400),
        (json!({"key": "d", "version": null}), 400),
    ] {
        let (status, error) = incr(client, body.clone()).await;
        assert_eq!(status, expected, "{body}: {error}");
    }
    assert_eq!(client.post("/kv/incr?by=5", json!({"key": "d"})).await.0, 400);
    assert_eq!(client.value("d").await, None);
}

async fn fence_and_expiry_apply(cluster: Cluster) {
    let client = &cluster.client;
    assert_eq!(incr(client, json!({"key": "f", "fence": 7})).await.1["value"], 1);
    let rejected = incr(client, json!({"key": "f", "fence": 6})).await;
    assert_eq!(rejected, (200, json!({"ok": false, "fence_seen": 7})));
    assert_eq!(client.value("f").await, Some(json!(1)));
    // Further increments neither extend nor remove the expiry, so the count starts again.
    incr(client, json!({"key": "e", "ttl_sec": 0.2})).await;
    eventually("the counter starts again", || async {
        (incr(client, json!({"key": "e", "ttl_sec": 600})).await.1["value"] == 1).then_some(())
    })
    .await;
}

async fn a_retry_returns_its_original_value_on_any_kvfront(cluster: Cluster) {
    let (client, other) = (&cluster.client, cluster.another_kvfront().await);
    let (id, body) = (name().to_string(), json!({"key": "c", "by": 5}));
    let first = attempt(client, INCR, &body, &id, Some(1)).await;
    assert_eq!(first.1["value"], 5);
    assert_eq!(attempt(&other, INCR, &body, &id, Some(2)).await, first);
    assert_eq!(incr(&other, body.clone()).await.1["value"], 10);
    for client in [client, &other] {
        let again = attempt(client, INCR, &body, &id, None).await;
        // A key remembers a change for a few seconds only.
        assert!(again == first || again.1["outcome"] == "unknown", "{again:?}");
    }
    assert_eq!(client.value("c").await, Some(json!(10)));
    // The id of another kind of change has no value to return.
    let id = name().to_string();
    attempt(client, ("PUT", "/kv/c"), &json!({"value": 1}), &id, Some(1)).await;
    let (status, error) = attempt(client, INCR, &body, &id, Some(2)).await;
    assert_eq!((status, &error["outcome"]), (503, &json!("unknown")), "{error}");
    assert_eq!(client.value("c").await, Some(json!(1)));
}

async fn a_first_attempt_that_arrives_after_its_retry_does_not_count_again(cluster: Cluster) {
    let (client, body) = (&cluster.client, json!({"key": "c"}));
    let id = RequestName::new(now_ms() - 2_000, rand::random()).to_string();
    assert_eq!(attempt(client, INCR, &body, &id, Some(2)).await.1["value"], 1);
    let mut later = 0;
    while later < register::state::LINEAGE_MAX {
        let (status, response) = incr(client, body.clone()).await;
        assert!(status == 200 || response["outcome"] == "unknown", "{response}");
        later += usize::from(status == 200);
    }
    let count = client.value("c").await;
    let (status, late) = attempt(client, INCR, &body, &id, Some(1)).await;
    assert_eq!((status, &late["outcome"]), (503, &json!("unknown")), "{late}");
    assert!(late["detail"].as_str().unwrap().contains("client's clock"), "{late}");
    assert_eq!(client.value("c").await, count);
}

async fn concurrent_clients_never_get_the_same_number(cluster: Cluster) {
    let other = cluster.another_kvfront().await;
    let clients = [&cluster.client, &other].into_iter().cycle().take(40);
    let responses = join_all(clients.map(|client| incr(client, json!({"key": "tickets"})))).await;
    let unknown = responses.iter().filter(|(_, body)| body["outcome"] == "unknown").count();
    let mut tickets: Vec<u64> = responses.iter().filter_map(|(_, body)| body["value"].as_u64()).collect();
    tickets.sort_unstable();
    assert!(!tickets.is_empty() && tickets.is_sorted_by(|a, b| a < b), "{responses:?}");
    let count = cluster.client.value("tickets").await.unwrap().as_u64().unwrap();
    let possible = tickets.len()..=tickets.len() + unknown;
    assert!(possible.contains(&count.try_into().unwrap()), "{count}: {responses:?}");
}

async fn a_batch_counts_in_order_and_once(cluster: Cluster) {
    let client = &cluster.client;
    client.put("text", json!("x")).await;
    let ops = json!([
        {"op": "incr", "key": "a", "request_id": name().to_string()},
        {"op": "incr", "key": "a", "by": 10, "request_id": name().to_string()},
        {"op": "incr", "key": "text"},
    ]);
    for round in 0..2 {
        let (_, body) = client.post("/kv/batch", json!({"ops": ops})).await;
        let results = body["results"].as_array().unwrap();
        let shown: Vec<_> = results.iter().map(|one| json!([one["status"], one["value"]])).collect();
        // After a few seconds, the key remembers only its newest change.
        let is_forgotten = round > 0 && results[0]["outcome"] == "unknown";
        let first = if is_forgotten { json!([503, null]) } else { json!([200, 1]) };
        assert_eq!(json!(shown), json!([first, [200, 11], [409, null]]), "{body}");
    }
    let misspelt = json!({"ops": [{"op": "incr", "key": "a", "value": 5}]});
    assert_eq!(client.post("/kv/batch", misspelt).await.0, 400);
    assert_eq!(client.value("a").await, Some(json!(11)));
}

crate::support::on_both_engines!(
    a_counter_starts_at_zero_and_keeps_every_digit,
    an_invalid_increment_changes_nothing,
    fence_and_expiry_apply,
    a_retry_returns_its_original_value_on_any_kvfront,
    a_first_attempt_that_arrives_after_its_retry_does_not_count_again,
    concurrent_clients_never_get_the_same_number,
    a_batch_counts_in_order_and_once,
);

#[tokio::test(flavor = "multi_thread")]
async fn a_counter_and_its_last_result_move_with_the_ring() {
    let mut cluster = Cluster::start().await;
    let (id, body) = (name().to_string(), json!({"key": "c", "by": 5}));
    let first = attempt(&cluster.client, INCR, &body, &id, Some(1)).await;
    let (leaving, joining) = (cluster.list_of("c")[0], cluster.start_spare().await);
    let stores: Vec<usize> = (0..=joining).filter(|store| *store != leaving).collect();
    cluster.change_to(&stores, 2).await;
    assert_eq!(attempt(&cluster.client, INCR, &body, &id, Some(2)).await, first);
    assert_eq!(incr(&cluster.client, body).await.1["value"], 10);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_kvstore_sends_increments_to_kvfront() {
    let cluster = Cluster::start().await;
    let node = Client::of(format!("http://{}", cluster.addrs()[0]));
    let (_, body) = node.post("/kv/batch", json!({"ops": [{"op": "incr", "key": "a"}]})).await;
    let result = &body["results"][0];
    assert_eq!((&result["status"], &result["field"]), (&json!(422), &json!("op")), "{body}");
    assert_eq!(node.get("/kv/a").await.0, 404);
}
