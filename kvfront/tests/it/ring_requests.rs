//! `PUT /ring`, `/ring/change`, and what the other routes show of a change.

use axum::http::StatusCode;
use serde_json::{Value, json};

use crate::ring_support::{MANY_KEYS, Nodes, SLOW, put_ring};
use crate::support::{Client, Cluster, HttpResponse, Store, any_port, listen, until};

crate::simulated::on_virtual_time!(
    a_request_that_cannot_work_is_rejected_with_its_reason_and_changes_nothing,
    a_node_with_records_or_with_a_dead_members_disk_is_no_newcomer_and_keeps_them,
    a_closed_cluster_takes_only_a_closed_newcomer,
    a_change_that_waits_for_a_node_of_another_cluster_advises_abandoning,
    a_change_is_shown_repeated_and_abandoned_on_any_kvfront_and_its_newcomer_joins_again,
    of_two_concurrent_requests_one_wins_and_the_other_is_rejected,
    a_node_that_was_removed_while_dead_joins_again_and_a_member_gets_a_new_url,
);

#[track_caller]
fn assert_rejected((status, body): &HttpResponse, expected: u16, phrase: &str) {
    let detail = body["detail"].as_str().unwrap_or_default();
    assert!(*status == expected && detail.contains(phrase), "{phrase}: {status} {body}");
}

fn column(rows: &Value, field: &str) -> Value {
    rows.as_array().unwrap().iter().map(|row| row[field].clone()).collect()
}

/// A server that is not a kvstore, and whose responses must not be quoted.
async fn foreign_server(status: StatusCode) -> String {
    let listener = listen(any_port()).await;
    let url = format!("http://{}", listener.local_addr().unwrap());
    let router = axum::Router::new().fallback(move || async move { (status, r#"{"detail":"private"}"#) });
    tokio::spawn(async move { axum::serve(listener, router).await });
    url
}

async fn a_request_that_cannot_work_is_rejected_with_its_reason_and_changes_nothing() {
    let mut nodes = Nodes::start(3, 3, &[]).await;
    nodes.stores[4].stop().await;
    let other_cluster = Client::on(&nodes.url(5), &["--rf", "1"]).await;
    other_cluster.until_ready().await;
    other_cluster.put("theirs", json!(1)).await;
    let with = |url: &str| json!({"nodes": ["kv0", "kv1", "kv2", format!("new={url}")]});
    let alias = |node: usize| nodes.url(node).replace("127.0.0.1", "localhost");
    let twice = json!({"nodes": ["kv0", "kv1", format!("a={}", nodes.url(3)), format!("b={}", alias(3))]});
    let moved = json!({"nodes": ["kv0", "kv1", format!("kv2={}", nodes.url(3))]});
    for (body, status, phrase) in [
        (json!({"node": ["kv0"], "rf": 1}), 422, "unknown field `node`"),
        (json!({"nodes": ["kv0", "kv1", "kv9"]}), 422, "its nodes are kv0, kv1, kv2"),
        (json!({"nodes": ["kv0"]}), 422, "rf is 2 and the ring would have 1"),
        (json!({"rf": 0}), 422, "rf is 0"),
        (json!({"rf": 2}), 409, "already as requested"),
        (json!({"rf": 3, "if_number": 2}), 409, "the ring's number is 1"),
        (with(&nodes.url(4)), 409, "does not answer"),
        (with(&nodes.url(5)), 409, "another cluster"),
        (with(&alias(0)), 409, "kv0 and new are the same node"),
        (twice, 409, "a and b are the same node"),
        (moved, 409, "is not the node that has this name"),
        (with(&foreign_server(StatusCode::NOT_FOUND).await), 409, "answered 404"),
        (with(&foreign_server(StatusCode::OK).await), 409, "not from a kvstore"),
        (with(&foreign_server(StatusCode::CONFLICT).await), 409, "answered 409"),
    ] {
        let response = put_ring(&nodes.client, &body).await;
        assert_rejected(&response, status, phrase);
        assert!(!response.1.to_string().contains("private"), "{response:?}");
    }
    let dry_run = nodes.client.put_raw("/ring?dry_run=1", r#"{"rf":3}"#).await;
    assert_rejected(&dry_run, 422, "dry_run");
    let conditional = nodes.client.http.delete(format!("{}/ring/change", nodes.client.base));
    let conditional = nodes.client.send(conditional.body(r#"{"if_number":1}"#)).await;
    assert_rejected(&conditional, 422, "if_number");
    assert_rejected(&nodes.client.delete("/ring/change").await, 409, "no ring change");

    nodes.stores[2].stop().await;
    let client = &nodes.client;
    assert_rejected(&put_ring(client, &json!({"rf": 3})).await, 409, "kv2 is down");
    let pair = json!({"nodes": ["kv0", "kv2"]});
    assert_rejected(&put_ring(client, &pair).await, 409, "no quorum without kv2");
    nodes.stores[1].stop().await;
    assert_rejected(&put_ring(client, &nodes.ring_of(&[0, 3])).await, 503, "do not vote");

    let (_, status) = client.get("/ring/change").await;
    assert_eq!((&status["number"], &status["last_change"]), (&json!(1), &Value::Null));
    assert_eq!(other_cluster.value("theirs").await, Some(json!(1)));
}

async fn a_node_with_records_or_with_a_dead_members_disk_is_no_newcomer_and_keeps_them() {
    let mut nodes = Nodes::start(3, 1, &[]).await;
    nodes.fill("k", 20).await;
    nodes.stores[0].stop().await;
    nodes.stores[3].stop().await;
    let copies = nodes.stores[0].copies().await;
    nodes.stores[3].give(copies.clone()).await;
    nodes.stores[3].start_again().await;
    let response = put_ring(&nodes.client, &nodes.ring_of(&[1, 2, 3])).await;
    assert_rejected(&response, 409, "is not empty");

    nodes.stores[3].stop().await;
    nodes.stores[3].lose_disk();
    let mut disk = nodes.stores[0].disk();
    for (file, _) in &mut disk {
        let name = file.file_name().unwrap().to_str().unwrap().replace("kv0", "kv3");
        file.set_file_name(name);
    }
    nodes.stores[3].put_back(&disk);
    nodes.stores[3].start_again().await;
    let response = put_ring(&nodes.client, &nodes.ring_of(&[1, 2, 3])).await;
    assert_rejected(&response, 409, "kv0 and kv3 are the same node");
    nodes.stores[3].stop().await;
    assert_eq!(nodes.stores[3].copies().await, copies);
}

async fn a_closed_cluster_takes_only_a_closed_newcomer() {
    const SECRET: &str = "5f0c9a7e1b3d48c2a6e4f8091d7b3c5a9e2f4068b1d3a5c7";
    const CLOSED: [&str; 3] = ["--secure", "--secret", SECRET];
    let close = async |store: &mut Store| {
        store.stop().await;
        store.flags = CLOSED.to_vec();
        store.start_again().await;
    };
    let dir = tempfile::tempdir().unwrap();
    let (mut member, mut new) = (Store::start(dir.path(), "a").await, Store::start(dir.path(), "b").await);
    close(&mut member).await;
    let flags = [&CLOSED[..], &["--rf", "1"]].concat();
    let client = Client::on(&format!("a={}", member.url()), &flags).await;
    client.until_ready().await;
    let key = access::Secret::new(SECRET).key("admin", service::auth::DEFAULT_TENANT);
    let body = json!({"nodes": ["a", format!("b={}", new.url())]}).to_string();
    let add = async || {
        let request = client.http.put(format!("{}/ring", client.base));
        client.send(request.bearer_auth(&key).body(body.clone())).await
    };
    assert_rejected(&add().await, 409, "SECURE=1");
    close(&mut new).await;
    let response = add().await;
    assert_eq!(response.0, 202, "{response:?}");
}

async fn a_change_that_waits_for_a_node_of_another_cluster_advises_abandoning() {
    let mut nodes = Nodes::start(3, 2, &SLOW).await;
    let other_cluster = Client::on(&nodes.url(4), &["--rf", "1"]).await;
    other_cluster.until_ready().await;
    nodes.stores[4].stop().await;
    nodes.fill("k", MANY_KEYS).await;
    nodes.begin(&nodes.ring_of(&[0, 1, 2, 3])).await;
    nodes.stores[3].stop().await;
    nodes.stores[3].lose_disk();
    let mut disk = nodes.stores[4].disk();
    for (file, _) in &mut disk {
        let name = file.file_name().unwrap().to_str().unwrap().replace("kv4", "kv3");
        file.set_file_name(name);
    }
    nodes.stores[3].put_back(&disk);
    nodes.stores[3].start_again().await;
    let advises = |status: &Value| status["waiting_for"].to_string().contains("abandon the change");
    nodes.until_status("the advice", advises).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn etcd_has_no_ring_to_change() {
    let cluster = Cluster::on_etcd(&[]).await;
    assert_rejected(&put_ring(&cluster.client, &json!({"rf": 3})).await, 404, "etcd");
    assert_rejected(&cluster.client.delete("/ring/change").await, 404, "etcd");
}

async fn a_change_is_shown_repeated_and_abandoned_on_any_kvfront_and_its_newcomer_joins_again() {
    let mut nodes = Nodes::start(3, 1, &SLOW).await;
    let other = nodes.another_kvfront(&SLOW).await;
    nodes.fill("k", MANY_KEYS).await;
    let (_, ring_before) = nodes.client.get("/ring").await;
    let body =
        json!({"nodes": ["kv0", "kv1", {"name": "kv3", "url": nodes.url(3), "replaces": "kv2"}], "if_number": 1});
    let status = nodes.begin(&body).await;
    assert_eq!((&status["number"], &status["phase"]), (&json!(2), &json!("copying")));
    let shown = &status["nodes"];
    assert_eq!(column(shown, "role"), json!(["member", "member", "leaving", "joining"]));
    assert_eq!(shown[0]["standing"], "voting");
    assert_eq!(column(shown, "replaces"), json!([null, null, null, "kv2"]));
    assert_eq!((&shown[3]["next_share"], &shown[3]["share"]), (&shown[2]["share"], &json!(0.0)));

    assert_eq!(put_ring(&other, &body).await.0, 202, "a repetition");
    assert_rejected(&put_ring(&other, &json!({"rf": 3})).await, 409, "under way");
    let (_, cluster) = other.get("/cluster").await;
    assert_eq!((&cluster["phase"], &cluster["change"]["number"]), (&json!("copying"), &json!(2)));
    let (_, ring) = other.get("/ring").await;
    assert_eq!(ring["ranges"], ring_before["ranges"]);
    let replaced = ring["ranges"].to_string().replace("[2,", "[3,").replace(",2,", ",3,").replace(",2]", ",3]");
    assert_eq!(ring["next"]["ranges"].to_string(), replaced, "kv3 takes exactly the places of kv2");
    let (_, explained) = other.get("/explain/k0001").await;
    let copies = explained["nodes"].as_array().unwrap();
    let leaving = copies.iter().find(|copy| copy["name"] == "kv2").unwrap();
    assert_eq!((&copies[3]["role"], &copies[3]["next_role"]), (&json!("joining"), &leaving["role"]));
    assert_eq!(leaving["next_role"], Value::Null);

    // The newcomer misses the end of the change, and returns at an address that no kvfront knows.
    nodes.until_all_vote().await;
    nodes.stores[3].stop().await;
    let (code, status) = other.delete("/ring/change").await;
    assert_eq!((code, &status["last_change"]), (202, &json!("abandoned")), "{status}");
    assert_eq!(column(&status["nodes"], "name"), json!(["kv0", "kv1", "kv2"]));
    nodes.stores[3].start_elsewhere().await;
    let again = json!({"nodes": ["kv0", "kv1", "kv2", format!("renamed={}", nodes.url(3))]});
    assert_eq!(nodes.begin(&again).await["number"], 4);
    nodes.until_all_vote().await;
}

async fn of_two_concurrent_requests_one_wins_and_the_other_is_rejected() {
    let nodes = Nodes::start(3, 2, &[]).await;
    let other = nodes.another_kvfront(&[]).await;
    let (mut first, mut second) = (nodes.ring_of(&[0, 1, 2, 3]), nodes.ring_of(&[0, 1, 2, 4]));
    (first["if_number"], second["if_number"]) = (json!(1), json!(1));
    let responses = tokio::join!(put_ring(&nodes.client, &first), put_ring(&other, &second));
    let winner = match (responses.0.0, responses.1.0) {
        (202, 409) => "kv3",
        (409, 202) => "kv4",
        _ => panic!("{responses:?}"),
    };
    for client in [&nodes.client, &other] {
        assert_eq!(client.get("/ring/change").await.1["nodes"][3]["name"], winner);
    }
}

async fn a_node_that_was_removed_while_dead_joins_again_and_a_member_gets_a_new_url() {
    let mut nodes = Nodes::start(4, 0, &[]).await;
    nodes.fill("k", 50).await;
    nodes.stores[3].stop().await;
    nodes.begin(&nodes.ring_of(&[0, 1, 2])).await;
    nodes.until_completed().await;
    nodes.client.delete("/kv/k0001").await;

    nodes.stores[3].start_elsewhere().await;
    nodes.begin(&nodes.ring_of(&[0, 1, 2, 3])).await;
    nodes.until_completed().await;
    nodes.stores[0].stop().await;
    nodes.stores[0].start_elsewhere().await;
    nodes.begin(&nodes.ring_of(&[0, 1, 2, 3])).await;
    assert_eq!(nodes.until_completed().await["nodes"][0]["url"], nodes.url(0));
    nodes.until_all_vote().await;
    until("all keys but the deleted one are there", async || {
        let (_, page) = nodes.client.get("/kv?prefix=k").await;
        page["items"].as_array().is_some_and(|items| items.len() == 49)
    })
    .await;
}
