//! `GET /count`, `DELETE /kv?prefix=` and `GET /export?prefix=`.

use std::cell::Cell;
use std::collections::BTreeSet;

use kv_api::encode_key;
use serde_json::{Value, json};

use crate::support::{Client, Cluster, eventually, on_both_engines, until};
use crate::watch::Events;

on_both_engines!(a_delete_removes_the_values_with_its_prefix_and_nothing_else);

/// The totals over the requests of one count or delete.
#[derive(Debug, Default)]
pub(crate) struct Total {
    keys: u64,
    requests: usize,
    /// False after an unknown outcome, which a loaded machine can cause.
    is_exact: bool,
}

impl Total {
    pub(crate) fn assert_is(&self, keys: u64) {
        assert!(self.keys == keys || !self.is_exact && self.keys < keys, "{self:?}");
    }
}

/// Repeats a request until it is complete, and continues after a 503, as a client does.
async fn total(client: &Client, method: reqwest::Method, path: &str, field: &str) -> Total {
    let mut total = Total { is_exact: true, ..Total::default() };
    let mut after = String::new();
    loop {
        let url = format!("{}{path}&after={}", client.base, encode_key(&after));
        let (status, body) = client.send(client.http.request(method.clone(), url)).await;
        total.requests += 1;
        assert!(matches!(status, 200 | 503) && total.requests < 100, "{status} {body}");
        total.keys += body[field].as_u64().unwrap_or(0);
        total.is_exact &= body["outcome"].is_null();
        if status == 200 {
            assert_eq!(body["complete"], body["next"].is_null());
        }
        match body["next"].as_str() {
            Some(next) => next.clone_into(&mut after),
            None if status == 200 => return total,
            None => {}
        }
    }
}

pub(crate) async fn count(client: &Client, prefix: &str) -> u64 {
    let path = format!("/count?prefix={}", encode_key(prefix));
    total(client, reqwest::Method::GET, &path, "count").await.keys
}

pub(crate) async fn delete(client: &Client, prefix: &str) -> Total {
    let path = format!("/kv?prefix={}", encode_key(prefix));
    total(client, reqwest::Method::DELETE, &path, "deleted").await
}

async fn fill(client: &Client, keys: impl IntoIterator<Item = String>) {
    let ops = keys.into_iter().map(|key| json!({"op": "put", "key": key, "value": 1}));
    for ops in ops.collect::<Vec<_>>().chunks(500) {
        until("a batch is written", async || {
            let (_, body) = client.post("/kv/batch", json!({ "ops": ops })).await;
            let is_written = |results: &Vec<Value>| results.iter().all(|result| result["ok"] == true);
            body["results"].as_array().is_some_and(is_written)
        })
        .await;
    }
}

fn numbered(prefix: &str, keys: usize) -> impl Iterator<Item = String> {
    (0..keys).map(move |n| format!("{prefix}{n:04}"))
}

async fn a_delete_removes_the_values_with_its_prefix_and_nothing_else(cluster: Cluster) {
    let client = &cluster.client;
    let inside = ["a", "a/ü +&", "a\u{10FFFF}", "audit", "auth;"].map(String::from);
    let outside = ["A", "audit:1", "auth:key:1", "b"].map(String::from);
    fill(client, inside.iter().chain(&outside).cloned()).await;
    client.put("a:gone", json!(1)).await;
    client.delete("/kv/a:gone").await;
    client.put_raw("/kv/a:expired", r#"{"value":1,"ttl_sec":0.001}"#).await;
    until("it has expired", async || client.get("/kv/a:expired").await.0 == 404).await;
    let fenced = async |fence| {
        let body = json!({"value": null, "fence": fence, "ttl_sec": 900});
        client.put_raw("/kv/a:fenced", body.to_string()).await.1
    };
    until("a fenced put", async || fenced(7).await["ok"] == true).await;
    let acquire = async || client.post("/lock/acquire/a?ttl_sec=900", Value::Null).await.1;
    until("the lock is held", async || acquire().await["ok"] == false).await;

    assert_eq!((count(client, "a").await, count(client, "").await), (8, 10));
    let (_, page) = client.get("/export?prefix=a:").await;
    let items = page["items"].as_array().unwrap();
    assert!(items.len() == 1 && items[0]["fence"] == 7 && items[0]["expires_at_ms"].is_u64());

    let (mut events, _) = Events::from_now(client, "prefix=a").await;
    delete(client, "a").await.assert_is(6);
    let mut unreported: BTreeSet<&str> = inside.iter().map(String::as_str).chain(["a:fenced"]).collect();
    while !unreported.is_empty() {
        let change = events.change().await.data;
        if change["deleted"] == true {
            unreported.remove(change["key"].as_str().unwrap());
        }
    }
    for key in &outside {
        assert_eq!(client.value(key).await, Some(json!(1)), "{key}");
    }
    assert_eq!(count(client, "").await, 4);
    assert_eq!(fenced(6).await["fence_seen"], 7);
    assert_eq!(acquire().await["ok"], false);
    let nothing = json!({"ok": true, "deleted": 0, "complete": true, "next": null});
    assert_eq!(client.delete("/kv?prefix=a").await, (200, nothing));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_delete_that_might_do_more_than_was_meant_is_rejected() {
    let cluster = Cluster::start().await;
    let client = &cluster.client;
    fill(client, ["k", "auth:key:1", "audit:1"].map(String::from)).await;
    let too_long = format!("/kv?prefix={}", "k".repeat(1_025));
    for (path, status, named) in [
        ("/kv", 422, "prefix"),
        ("/kv?prefix=", 422, "prefix"),
        ("/kv?prefx=k", 422, "prefix"),
        ("/kv?prefix=k&prefix=kk", 422, "prefix"),
        ("/kv?prefix=auth:", 422, "auth:"),
        ("/kv?prefix=audit%3A1", 422, "audit:"),
        (&too_long, 422, "prefix"),
        ("/kv/?prefix=k", 422, "key: it is empty"),
        ("/kv?prefix=k&limit=0", 400, "limit"),
        ("/kv?prefix=k&dry_run", 400, "dry_run"),
        ("/kv?prefix=k&fence=1", 400, "fence"),
        ("/kv?prefix=k&aftr=l", 400, "aftr"),
        ("/kv?prefix=k&older_than=1h", 400, "older_than"),
    ] {
        let (got, body) = client.delete(path).await;
        let is_named = body["detail"].as_str().is_some_and(|detail| detail.contains(named));
        assert!(got == status && is_named, "{path}: {got} {body}");
    }
    let request = || client.http.delete(format!("{}/kv?prefix=k", client.base));
    for name in ["If-Match", "If-None-Match", "Request-Id", "Idempotency-Key", "Dry-Run"] {
        let (status, body) = client.send(request().header(name, "*")).await;
        let field = body["field"].as_str().unwrap_or_default();
        assert!(status == 400 && field.eq_ignore_ascii_case(name), "{name}: {body}");
    }
    for body in [r#"{"prefix":"kk"}"#, r#"["k1"]"#, "limit=1"] {
        assert_eq!(client.send(request().body(body)).await.0, 400, "{body}");
    }
    assert_eq!(client.get("/count?prefx=k").await.0, 400);
    assert_eq!(count(client, "").await, 3);
}

/// With a single operation slot there is never room for others, so each request ends after one step.
#[tokio::test(flavor = "multi_thread")]
async fn a_request_ends_early_when_slots_run_short_and_the_next_one_continues() {
    let cluster = Cluster::start().await;
    let busy = Client::ready(&cluster.addrs(), &["--max-concurrent-ops", "1"]).await;
    let keys = numbered("app:", 150).chain(numbered("audit:", 1_050));
    fill(&cluster.client, keys.chain(numbered("az", 3))).await;
    let counted = total(&busy, reqwest::Method::GET, "/count?prefix=a", "count").await;
    assert!(counted.keys == 1_203 && counted.requests > 1, "{counted:?}");
    let deleted = delete(&busy, "a").await;
    deleted.assert_is(153);
    assert!(deleted.requests > 2, "{deleted:?}");
    assert_eq!(count(&cluster.client, "a").await, 1_050);
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_deletes_count_each_key_once_and_pass_a_busy_key() {
    let cluster = Cluster::start().await;
    let (client, other) = (&cluster.client, cluster.another_kvfront().await);
    fill(client, numbered("k", 100)).await;
    let (first, second) = tokio::join!(delete(client, "k"), delete(&other, "k"));
    let both = Total { keys: first.keys + second.keys, is_exact: first.is_exact && second.is_exact, ..first };
    both.assert_is(100);

    fill(client, numbered("k", 20)).await;
    let is_done = Cell::new(false);
    let overwrite = async {
        while !is_done.get() {
            other.put("k0000", json!(2)).await;
        }
    };
    tokio::join!(overwrite, async {
        delete(client, "k").await;
        is_done.set(true);
    });
    assert_eq!(count(client, "k").await, count(client, "k0000").await);
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_quorum_nothing_is_deleted_and_the_error_says_so() {
    let mut cluster = Cluster::start().await;
    fill(&cluster.client, numbered("k", 20)).await;
    for node in [0, 1] {
        cluster.stop_node(node).await;
    }
    let (status, body) = cluster.client.delete("/kv?prefix=k&after=k0004").await;
    assert!(status == 503 && body["outcome"].is_null(), "{body}");
    assert_eq!((&body["deleted"], &body["next"]), (&json!(0), &json!("k0004")));
    assert_eq!(cluster.client.get("/count").await.0, 503);
    cluster.start_node(0).await;
    let counted =
        eventually("a count with two nodes", || async { cluster.client.get("/count").await.1["count"].as_u64() });
    assert_eq!(counted.await, 20);
    delete(&cluster.client, "k").await.assert_is(20);
}

/// On a fast machine the delete may end before the nodes do. What its response says must be true either way.
#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_delete_reports_its_progress() {
    const KEYS: usize = 1_000;
    let mut cluster = Cluster::start().await;
    let client = cluster.client.clone();
    fill(&client, numbered("k", KEYS)).await;
    let ((status, body), ()) = tokio::join!(client.delete("/kv?prefix=k"), async {
        until("it has begun", async || client.get("/kv/k0000").await.0 == 404).await;
        for node in [0, 1] {
            cluster.stop_node(node).await;
        }
    });
    assert!(status == 200 || status == 503 && body["outcome"] == "unknown", "{body}");
    for node in [0, 1] {
        cluster.start_node(node).await;
    }
    cluster.whole().await;
    let left = eventually("a scan", || async { client.get("/kv?limit=1000").await.1["items"].as_array().cloned() });
    let left = left.await;
    assert!(body["deleted"].as_u64().unwrap() <= (KEYS - left.len()) as u64, "{body}");
    let is_ahead = |item: &Value| body["complete"] != true && item["key"].as_str() > body["next"].as_str();
    assert!(left.iter().all(is_ahead), "{body}");
}
