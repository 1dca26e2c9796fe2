//! Conditions and options are enforced, or the request is rejected. Numbers are compared and returned with all their digits.

use reqwest::header::HeaderMap;
use serde_json::{Value, json};

use crate::support::{Client, Cluster, until};

const BIG: &str = "12345678901234567890123";
const NEXT: &str = "12345678901234567890124";

#[derive(Debug)]
struct Response {
    status: u16,
    headers: HeaderMap,
    text: String,
}

impl Response {
    fn json(&self) -> Value {
        serde_json::from_str(&self.text).unwrap()
    }

    fn etag(&self) -> String {
        self.headers["etag"].to_str().unwrap().to_owned()
    }
}

/// `line` is a method and a path.
async fn send(client: &Client, line: &str, headers: &[(&str, &str)], body: &str) -> Response {
    let (method, path) = line.split_once(' ').unwrap();
    let mut request = client.http.request(method.parse().unwrap(), format!("{}{path}", client.base));
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    let response = request.body(body.to_owned()).send().await.unwrap();
    Response {
        status: response.status().as_u16(),
        headers: response.headers().clone(),
        text: response.text().await.unwrap(),
    }
}

async fn put_and_tag(client: &Client, key: &str, value: Value) -> String {
    client.put(key, value).await["version"].to_string()
}

async fn until_absent(client: &Client, key: &str) {
    until("the value expires", async || client.value(key).await.is_none()).await;
}

async fn preconditions_are_enforced(cluster: Cluster) {
    let client = &cluster.client;
    let stale = put_and_tag(client, "k", json!("first")).await;
    for (name, template, holds) in [
        ("If-Match", "NOW", true),
        ("If-Match", "BARE", true),
        ("If-Match", "STALE, \"a,b\", NOW", true),
        ("If-Match", "*", true),
        ("If-Match", "STALE", false),
        ("If-Match", "W/NOW", false),
        ("If-Match", "\"other\"", false),
        ("If-None-Match", "STALE", true),
        ("If-None-Match", "*", false),
        ("If-None-Match", "STALE,W/NOW", false),
    ] {
        for (line, body, after) in [
            ("GET /kv/k", "", Some(json!("old"))),
            ("PUT /kv/k", r#"{"value":"new"}"#, Some(json!("new"))),
            ("DELETE /kv/k", "", None),
        ] {
            let now = put_and_tag(client, "k", json!("old")).await;
            let header = template.replace("NOW", &now).replace("STALE", &stale);
            let header = header.replace("BARE", now.trim_matches('"'));
            let response = send(client, line, &[(name, &header)], body).await;
            let expected = match (holds, line, name) {
                (true, ..) => (200, after),
                (false, "GET /kv/k", "If-None-Match") => (304, Some(json!("old"))),
                (false, ..) => (412, Some(json!("old"))),
            };
            let got = (response.status, client.value("k").await);
            assert_eq!(got, expected, "{line} {name}: {template}: {response:?}");
            assert!(holds || response.etag() == now);
        }
    }
    let (one, create) = (r#"{"value":1}"#, [("If-None-Match", "*")]);
    assert_eq!(send(client, "PUT /kv/new", &[("If-Match", "*")], one).await.status, 412);
    assert_eq!(send(client, "DELETE /kv/new", &[("If-Match", "*")], "").await.status, 412);
    let created = send(client, "PUT /kv/new", &create, r#"{"value":1,"fence":7}"#).await;
    let (tag, low) = (created.etag(), r#"{"value":2,"fence":6}"#);
    let two_lines = [("If-Match", &*stale), ("If-Match", &*tag)];
    assert_eq!(send(client, "PUT /kv/new", &two_lines, low).await.json()["fence_seen"], 7);
    let short_lived = r#"{"value":2,"ttl_sec":0.2}"#;
    assert_eq!(send(client, "PUT /kv/new", &two_lines, short_lived).await.json()["ok"], true);
    until_absent(client, "new").await;
}

async fn of_racing_conditional_puts_one_wins(cluster: Cluster) {
    let clients = [cluster.client.clone(), cluster.another_kvfront().await];
    let tag = put_and_tag(&clients[0], "k", json!("start")).await;
    let race = async |n: usize| {
        let body = json!({ "value": n }).to_string();
        send(&clients[n % 2], "PUT /kv/k?consistency=one", &[("If-Match", &tag)], &body).await
    };
    let responses = futures_util::future::join_all((0..8).map(race)).await;
    let with_status = |status| (0..8).filter(|n| responses[*n].status == status).collect::<Vec<_>>();
    let (winners, undecided) = (with_status(200), with_status(503));
    assert_eq!(winners.len() + undecided.len() + with_status(412).len(), 8);
    match winners[..] {
        [winner] => assert_eq!(clients[0].value("k").await, Some(json!(winner))),
        _ => assert!(winners.is_empty() && !undecided.is_empty(), "{responses:?}"),
    }
}

async fn a_cas_sets_an_expiry_and_a_delete_in_a_batch_has_a_fence(cluster: Cluster) {
    let client = &cluster.client;
    let lead =
        |key: &str, ttl_sec: f64| json!({"op": "cas", "key": key, "version": null, "new": "me", "ttl_sec": ttl_sec});
    assert_eq!(client.cas(lead("a", -1.0)).await.0, 422);
    assert_eq!(client.cas(lead("a", 0.2)).await.1["ok"], true);
    let ops = json!([
        lead("b", 0.2),
        lead("c", 600.0),
        {"op": "put", "key": "f", "value": 1, "fence": 7},
        {"op": "delete", "key": "f", "fence": 6},
    ]);
    let (_, response) = client.post("/kv/batch", json!({ "ops": ops })).await;
    let results = &response["results"];
    assert_eq!((&results[0]["ok"], &results[3]["fence_seen"]), (&json!(true), &json!(7)));
    until_absent(client, "a").await;
    until_absent(client, "b").await;
    assert_eq!(client.value("c").await, Some(json!("me")));
    assert_eq!(client.value("f").await, Some(json!(1)));
}

async fn numbers_keep_their_precision(cluster: Cluster) {
    let client = &cluster.client;
    client.put_raw("/kv/k", format!(r#"{{"value":{{"id":{BIG}}}}}"#)).await;
    let cas = |old: &str| format!(r#"{{"op":"cas","key":"k","old":{{"id":{old}}},"new":{{"id":{NEXT}}}}}"#);
    let batch = |op: &str| format!(r#"{{"ops":[{op}]}}"#);
    for (line, body) in [
        ("POST /kv/cas", cas(NEXT)),
        ("POST /kv/batch", batch(&cas(NEXT))),
        ("POST /kv/batch", batch(r#"{"op":"get","key":"k"}"#)),
        ("GET /kv?prefix=k", String::new()),
        ("GET /export", String::new()),
        ("GET /kv/k?warned=1", String::new()),
    ] {
        let response = send(client, line, &[], &body).await;
        assert!(response.text.contains(BIG), "{line}: {response:?}");
    }
    let same = cas(&format!("{BIG}.0"));
    assert_eq!(send(client, "POST /kv/cas", &[], &same).await.json()["ok"], true);
}

crate::support::on_both_engines!(
    preconditions_are_enforced,
    of_racing_conditional_puts_one_wins,
    a_cas_sets_an_expiry_and_a_delete_in_a_batch_has_a_fence,
    numbers_keep_their_precision,
);

/// A kvfront, and the API of a node for its own data.
fn both_servers(cluster: &Cluster) -> [Client; 2] {
    let node = Client::of(format!("http://{}", cluster.stores[0].addr));
    [cluster.client.clone(), node]
}

#[tokio::test(flavor = "multi_thread")]
async fn a_limit_that_would_be_ignored_rejects_the_request() {
    let cluster = Cluster::start().await;
    let (put, cas) = (r#"{"value":1}"#, r#"{"key":"k","new":1}"#);
    let batch = r#"{"ops":[{"op":"put","key":"k","value":1}]}"#;
    let date = "Sat, 26 Dec 2026 07:00:00 GMT";
    #[rustfmt::skip]
    let cases = [
        ("PUT /kv/k", None, r#"{"value":1,"ttl":5}"#, "ttl"),
        ("PUT /kv/k", None, r#"{"value":1,"version":null}"#, "version"),
        ("PUT /kv/k?ttl_sec=5", None, put, "ttl_sec"),
        ("PUT /kv/k", Some(("If-Match", "")), put, "If-Match"),
        ("PUT /kv/k", Some(("If-None-Match", "\"*\"")), put, "If-None-Match"),
        ("PUT /kv/k", Some(("If-None-Match", "*, \"a\"")), put, "If-None-Match"),
        ("PUT /kv/k", Some(("If-Unmodified-Since", date)), put, "if-unmodified-since"),
        ("PUT /kv/k?acquire=x", None, put, "acquire"),
        ("PUT /kv/k?release=x", None, put, "release"),
        ("DELETE /kv/k", None, r#"{"options":{"cas":1}}"#, "options.cas"),
        ("POST /lock/acquire/k", None, r#"{"options":{"ttl_sec":5}}"#, "options.ttl_sec"),
        ("DELETE /kv/k?verison=1", None, "", "verison"),
        ("DELETE /kv/k", None, r#"{"fence":1}"#, "fence"),
        ("POST /kv/cas", None, r#"{"key":"k","expected":5,"new":1}"#, "expected"),
        ("POST /kv/cas?fence=1", None, cas, "fence"),
        ("POST /kv/cas", Some(("If-Match", "*")), cas, "If-Match"),
        ("POST /kv/batch", Some(("If-None-Match", "*")), batch, "If-None-Match"),
        ("POST /kv/batch?ordered=true", None, batch, "ordered"),
        ("POST /kv/batch", None, r#"{"atomic":true,"ops":[{"op":"put","key":"k","value":1}]}"#, "atomic"),
        ("POST /kv/batch", None, r#"{"ops":[{"op":"put","key":"k","value":1},{"op":"put","key":"j","value":1,"old":0}]}"#, "ops[1].old"),
        ("POST /lock/acquire/k?ttl=5", None, "", "ttl"),
        ("POST /lock/acquire/k", None, r#"{"onwer":"ann"}"#, "onwer"),
        ("POST /lock/release/k?tokn=t", None, "", "tokn"),
        ("GET /kv?prefx=a", None, "", "prefx"),
    ];
    for client in &both_servers(&cluster) {
        for (line, header, body, field) in cases {
            let response = send(client, line, header.as_slice(), body).await;
            let status = if field == "atomic" { 422 } else { 400 };
            assert_eq!(response.status, status, "{line} {body}: {response:?}");
            assert_eq!(response.json()["field"], field);
        }
        assert_eq!(client.value("k").await, None);
    }
    assert_eq!(cluster.client.get("/watch?key=a").await.0, 400);
    assert_eq!(cluster.client.post("/lock/acquire/k", Value::Null).await.1["ok"], true);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_limit_inside_an_unknown_field_rejects_the_request() {
    let cluster = Cluster::start().await;
    let client = &cluster.client;
    #[rustfmt::skip]
    let cases = [
        ("PUT /kv/k", r#"{"value":2,"options":{"cas":0}}"#, "options.cas"),
        ("PUT /kv/k", r#"{"value":2,"options": {"ttl_sec":5}}"#, "options.ttl_sec"),
        ("POST /kv/cas", r#"{"key":"k","new":1,"with":[{"a":{"fence":1}}]}"#, "with[0].a.fence"),
        ("POST /kv/batch", r#"{"ops":[{"op":"put","key":"k","value":1}],"options":{"ordered":true}}"#, "options.ordered"),
        ("POST /kv/batch", r#"{"ops":[{"op":"put","key":"k","value":1,"opts":{"nx":true}}]}"#, "ops[0].opts.nx"),
    ];
    for (line, body, field) in cases {
        let response = send(client, line, &[], body).await;
        assert_eq!(response.status, 400, "{line} {body}: {response:?}");
        assert_eq!(response.json()["field"], field);
    }
    assert_eq!(client.value("k").await, None);
    let harmless = r#"{"value":{"ttl":1},"options":{"note":1,"cas":null}}"#;
    assert_eq!(send(client, "PUT /kv/k?value=1", &[], harmless).await.status, 200);
    assert_eq!(client.value("k").await, Some(json!({"ttl": 1})));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_renewal_without_a_token_is_rejected_with_the_reason() {
    let cluster = Cluster::start().await;
    for client in &both_servers(&cluster) {
        let response = send(client, "POST /lock/renew/k?ttl_sec=5", &[], "").await;
        assert_eq!(response.status, 422, "{response:?}");
        assert_eq!(response.json()["field"], "token");
        assert!(response.text.contains("token is missing"), "{response:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_options_of_a_lock_count_in_its_body_too() {
    let cluster = Cluster::start().await;
    for (n, client) in both_servers(&cluster).iter().enumerate() {
        let call = async |verb: &str, query: &str, body: &str| {
            send(client, &format!("POST /lock/{verb}/{n}{query}"), &[], body).await
        };
        assert_eq!(call("acquire", "?ttl_sec=5", r#"{"ttl_sec":600}"#).await.status, 422);
        let lock = call("acquire", "?owner=ann", r#"{"ttl_sec":600,"owner":"ann"}"#).await.json();
        assert_eq!(lock["expires_in_sec"], 600.0);
        let form = format!("token={}&ttl_sec=900", lock["token"].as_str().unwrap());
        assert_eq!(call("renew", "", &form).await.json()["expires_in_sec"], 900.0);
        assert_eq!(call("release", "", "").await.json()["ok"], false);
        let body = json!({"token": lock["token"]}).to_string();
        assert_eq!(call("release", "", &body).await.json(), json!({"ok": true}));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn other_unknown_names_are_accepted_and_named() {
    let cluster = Cluster::start().await;
    let gets = vec![json!({"op": "get", "key": "k", "version": null, "note": 1}); kv_api::MAX_BATCH_OPS];
    let batch = json!({"atomic": false, "ops": gets}).to_string();
    for client in &both_servers(&cluster) {
        for (line, body, name) in [
            ("PUT /kv/k", r#"{"value":1,"note":2}"#, "note"),
            ("PUT /kv/k", r#"{"key":"k","value":1,"version":"v"}"#, "If-Match"),
            ("PUT /kv/k", r#"{"key":"k","value":1,"expires_at_ms":1}"#, "use ttl_sec"),
            ("GET /kv/k?pretty=1", "", "pretty"),
            ("GET /kv?limt=1", "", "limit"),
            ("POST /kv/cas", r#"{"key":"j","new":1,"note":2}"#, "note"),
            ("POST /kv/batch", &batch, "ops[0].note"),
            ("POST /lock/acquire/k?wait=5", "", "wait"),
            ("DELETE /kv/k", r#"{"reason":"done"}"#, "reason"),
        ] {
            let response = send(client, line, &[], body).await;
            assert_eq!(response.status, 200, "{line}: {response:?}");
            assert!(response.json()["warnings"].to_string().contains(name), "{line}: {response:?}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_applies_conditions_to_its_own_data() {
    let cluster = Cluster::start().await;
    let [_, node] = &both_servers(&cluster);
    let stale = node.put("k", json!([41.9, 12.5])).await["version"].clone();
    assert_eq!(node.value("k").await.unwrap()["data"], json!([41.9, 12.5]));
    node.put_raw("/kv/k", format!(r#"{{"value":{BIG},"fence":7}}"#)).await;
    let if_stale = [("If-Match", &*stale.to_string())];
    assert_eq!(send(node, "PUT /kv/k", &if_stale, r#"{"value":1}"#).await.status, 412);
    assert_eq!(send(node, "DELETE /kv/k", &if_stale, "").await.status, 412);
    for query in [format!("version={}", stale.as_str().unwrap()), "fence=6".to_owned()] {
        assert_eq!(node.delete(&format!("/kv/k?{query}")).await.1["ok"], false, "{query}");
    }
    let ops = format!(r#"{{"ops":[{{"op":"cas","key":"k","old":{NEXT},"new":1}},{{"op":"get","key":"k"}}]}}"#);
    let response = send(node, "POST /kv/batch", &[], &ops).await;
    assert_eq!(response.text.matches(BIG).count(), 2, "{response:?}");
    let short_lived = format!(r#"{{"key":"k","old":{BIG},"new":1,"ttl_sec":0.2}}"#);
    assert_eq!(send(node, "POST /kv/cas", &[], &short_lived).await.json()["ok"], true);
    until_absent(node, "k").await;
}
