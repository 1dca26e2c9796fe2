//! Nodes that are unresponsive, skewed or broken: fake nodes around the real acceptor.

use std::net::SocketAddr;
use std::time::Duration;

use register::Key;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::Instant;

use crate::fake_node::{Behaviour, FakeNode};
use crate::support::{Client, Cluster, DEADLINE, eventually, until};

#[tokio::test(flavor = "multi_thread")]
async fn serves_only_once_it_knows_the_clocks_of_a_quorum() {
    let dead: SocketAddr = {
        let closed = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        closed.local_addr().unwrap()
    };
    let one = FakeNode::start().await;
    let two = FakeNode::start().await;
    two.set(Behaviour::Skewed);
    let client = Client::start(&[one.addr, two.addr, dead], &[]).await;
    let (status, response) = eventually("two nodes are named", || async {
        let (status, response) = client.get("/kv/x").await;
        let detail = response["detail"].as_str().unwrap().to_owned();
        // The healthy node is new, and it is not known yet whether its disk was lost.
        (detail.contains("skew") && detail.contains("not admitted yet")).then_some((status, response))
    })
    .await;
    assert_eq!(status, 503);
    let detail = response["detail"].as_str().unwrap();
    for addr in [one.addr, two.addr, dead] {
        assert!(detail.contains(&addr.to_string()), "{detail}");
    }
    let (status, ready) = client.get("/ready").await;
    assert_eq!(status, 503);
    for phrase in ["waiting", "the cluster is being set up"] {
        assert!(ready.to_string().contains(phrase), "{ready}");
    }
    assert_eq!(client.get("/health").await.0, 200);
    two.set(Behaviour::Well);
    client.until_ready().await;
    client.put("x", json!(1)).await;
    assert_eq!(client.value("x").await, Some(json!(1)));
}

#[tokio::test]
async fn a_silent_node_costs_little_and_two_make_a_503_that_names_them() {
    test_support::idle_clock::start();
    for i in 0..3 {
        // A fake node never responds to what it got while silent, so in a shared cluster it would be a second silent node for up to a second.
        let (nodes, addrs) = FakeNode::three().await;
        let (client, node) = (Client::ready(&addrs, &[]).await, &nodes[i]);
        until("all up", async || client.get("/cluster").await.1["up"] == 3).await;
        node.set(Behaviour::Silent);
        for n in 0..4 {
            let sent_at = Instant::now();
            client.put(&format!("k{n}"), json!(i)).await;
            assert!(sent_at.elapsed() < Duration::from_millis(900), "{:?}", sent_at.elapsed());
            assert_eq!(client.value(&format!("k{n}")).await, Some(json!(i)));
        }
        node.set(Behaviour::Well);
        until("all up", async || client.get("/cluster").await.1["up"] == 3).await;
    }
    let (nodes, addrs) = FakeNode::three().await;
    let client = Client::ready(&addrs, &[]).await;
    client.put("k0", json!(0)).await;
    nodes[0].set(Behaviour::Silent);
    nodes[1].set(Behaviour::Silent);
    // The deadline also follows the real clock. On a busy machine, it would pass before the homes' timeout lets the spare be contacted.
    until("one up", async || client.get("/cluster").await.1["up"] == 1).await;
    let (status, response) = client.get("/kv/k0").await;
    assert_eq!(status, 503);
    assert_eq!(
        (&response["answered"], &response["needed"], &response["replicas"]),
        (&json!(1), &json!(2), &json!(3)),
        "{response}"
    );
    let silent = response["silent"].to_string();
    assert!(silent.contains(&addrs[0].to_string()) && silent.contains(&addrs[1].to_string()), "{response}");
    nodes[1].set(Behaviour::Well);
    until("served again", async || client.get("/kv/k0").await.0 == 200).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_whose_replies_are_dropped_has_an_unknown_outcome() {
    let (nodes, addrs) = FakeNode::three().await;
    let client = Client::ready(&addrs, &[]).await;
    client.put("k", json!(1)).await;
    nodes[0].set(Behaviour::DropsReplies);
    nodes[1].set(Behaviour::DropsReplies);
    nodes[2].set(Behaviour::DropsReplies);
    let (status, response) = client.put_raw("/kv/k", "{\"value\":2}").await;
    assert_eq!((status, &response["outcome"]), (503, &json!("unknown")), "{response}");
    assert!(response["detail"].as_str().unwrap().contains("not known"), "{response}");
    for node in &nodes {
        node.set(Behaviour::Well);
    }
    eventually("it reads as one or the other, and stays so", || async {
        let (status, response) = client.get("/kv/k").await;
        (status == 200).then(|| assert!(response["value"] == 1 || response["value"] == 2, "{response}"))
    })
    .await;
    let settled = client.value("k").await;
    assert_eq!(client.value("k").await, settled);
}

/// This holds wherever the deadline falls within the last attempt.
#[tokio::test(flavor = "multi_thread")]
async fn a_change_that_every_node_rejects_until_the_deadline_is_not_done() {
    let (nodes, addrs) = FakeNode::three().await;
    let client = Client::ready(&addrs, &[]).await;
    nodes.iter().for_each(|node| node.set(Behaviour::Unauthorized));
    let put = async |n: &u32| client.put_raw(&format!("/kv/k{n}"), "{\"value\":1}").await;
    let deadline = Instant::now() + DEADLINE;
    let mut unresolved: Vec<u32> = (0..16).collect();
    while !unresolved.is_empty() {
        assert!(Instant::now() < deadline, "not known of {unresolved:?}");
        let responses = futures_util::future::join_all(unresolved.iter().map(put)).await;
        let mut again = Vec::new();
        for (n, (status, response)) in unresolved.into_iter().zip(responses) {
            assert_eq!(status, 503, "{response}");
            if response["outcome"] == "unknown" {
                // A rejection was on its way when the deadline came. On a busy machine some may take longer than the 250 ms that kvfront
                // leaves for them.
                again.push(n);
                assert!(again.len() <= 4, "{response}");
                continue;
            }
            let detail = response["detail"].as_str().unwrap();
            assert!(detail.contains("401") && detail.contains("nothing was changed"), "{response}");
        }
        unresolved = again;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_kvfront_whose_clock_is_rejected_fails_fast_and_recovers() {
    let (nodes, addrs) = FakeNode::three().await;
    let client = Client::ready(&addrs, &[]).await;
    nodes[0].set(Behaviour::Skewed);
    client.put("k", json!(1)).await;
    nodes[1].set(Behaviour::Skewed);
    let put = || client.put_raw("/kv/k", "{\"value\":2}");
    // Of the first ones the third node may have taken some, which is reported at their timeout.
    let response = eventually("it is not tried any more", || async {
        let sent_at = Instant::now();
        let (status, response) = put().await;
        assert_eq!(status, 503, "{response}");
        (sent_at.elapsed() < Duration::from_secs(1)).then_some(response)
    })
    .await;
    assert_eq!(response.get("outcome"), None, "{response}");
    assert!(response["detail"].as_str().unwrap().contains("clock"), "{response}");
    let (status, response) = client.get("/kv/k").await;
    assert_eq!(status, 503, "{response}");
    nodes[0].set(Behaviour::Well);
    until("served again", async || put().await.0 == 200).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_clock_far_ahead_is_rejected_and_shown() {
    let (nodes, addrs) = FakeNode::three().await;
    let client = Client::ready(&addrs, &[]).await;
    nodes[0].set(Behaviour::Ahead);
    client.put("k", json!(1)).await;
    until("the skew is shown", async || {
        client.put("k", json!(1)).await;
        let (_, report) = client.get("/cluster").await;
        let node =
            report["nodes"].as_array().unwrap().iter().find(|n| n["url"] == format!("http://{}", addrs[0])).unwrap();
        let shown = node["clock_ahead_ms"].as_i64().is_some_and(|ahead| ahead > 50_000);
        shown && node["error"].as_str().is_some_and(|e| e.contains("clock skew"))
    })
    .await;
    nodes[1].set(Behaviour::Ahead);
    until("503 that says why", async || {
        let (status, response) = client.get("/kv/k").await;
        // On a machine that stalled, it may also be that no node responded.
        status == 503 && response["detail"].as_str().unwrap().contains("skew")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn broken_nodes_give_no_response() {
    let (nodes, addrs) = FakeNode::three().await;
    let client = Client::ready(&addrs, &[]).await;
    nodes[2].set(Behaviour::Broken);
    for n in 0..6 {
        client.put(&format!("k{n}"), json!(n)).await;
        assert_eq!(client.value(&format!("k{n}")).await, Some(json!(n)));
    }
    until("it is suspected", async || client.get("/cluster").await.1["up"] == 2).await;
    assert_eq!(client.get("/kv?prefix=k").await.1["items"].as_array().unwrap().len(), 6);
    assert_eq!(client.get("/ready").await.0, 200, "a quorum is there");
}

#[tokio::test]
async fn queued_messages_are_batched() {
    test_support::idle_clock::start();
    let (nodes, addrs) = FakeNode::three().await;
    let client = Client::ready(&addrs, &[]).await;
    let ops: Vec<_> = (0..500).map(|n| json!({ "op": "put", "key": format!("k{n}"), "value": n })).collect();
    let (status, response) = client.post("/kv/batch", json!({ "ops": ops })).await;
    assert_eq!(status, 200);
    assert!(response["results"].as_array().unwrap().iter().all(|r| r["ok"] == true), "{response}");
    let largest = nodes.iter().flat_map(FakeNode::envelopes).max();
    assert!(largest > Some(4), "{largest:?}");
    let envelopes: usize = nodes.iter().map(|node| node.envelopes().len()).sum();
    assert!(envelopes < 500, "{envelopes} envelopes for 1000 accepts");
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_beyond_the_concurrency_limit_are_rejected() {
    let (nodes, addrs) = FakeNode::three().await;
    let client = Client::ready(&addrs, &["--max-concurrent-ops", "1"]).await;
    for node in &nodes {
        node.set(Behaviour::Silent);
    }
    let responses = futures_util::future::join_all((0..4).map(|_| client.get("/kv/x"))).await;
    let busy = |(status, response): &&(u16, serde_json::Value)| {
        *status == 503 && response["detail"].as_str().is_some_and(|d| d.contains("MAX_CONCURRENT_OPS"))
    };
    assert_eq!(responses.iter().filter(busy).count(), 3, "{responses:?}");
    assert!(responses.iter().all(|(status, _)| *status == 503), "{responses:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operation_completes_after_its_client_disconnects() {
    let (nodes, addrs) = FakeNode::three().await;
    let client = Client::ready(&addrs, &[]).await;
    nodes.iter().for_each(|node| node.set(Behaviour::Held));
    let mut stream = TcpStream::connect(client.base.trim_start_matches("http://")).await.unwrap();
    let body = "{\"key\":\"k\",\"old\":null,\"new\":1}";
    let request = format!("POST /kv/cas HTTP/1.1\r\nHost: x\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    stream.write_all(request.as_bytes()).await.unwrap();
    until("it is under way", async || nodes.iter().any(|node| node.has_request_for(&Key::data("k")))).await;
    // A swap takes two rounds, and the nodes have not responded to the first when kvfront closes the connection.
    stream.shutdown().await.unwrap();
    let mut response = Vec::new();
    let _ = stream.read_to_end(&mut response).await;
    assert!(response.is_empty(), "{}", String::from_utf8_lossy(&response));
    nodes.iter().for_each(|node| node.set(Behaviour::Well));
    until("it is done", async || client.value("k").await == Some(json!(1))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn with_rf_1_and_with_five_nodes() {
    let one = Cluster::with(1, &["--rf", "1"]).await;
    one.client.put("k", json!(1)).await;
    assert_eq!(one.client.value("k").await, Some(json!(1)));
    assert_eq!(one.client.get("/kv").await.1["items"].as_array().unwrap().len(), 1);

    let five = Cluster::with(5, &["--rf", "3"]).await;
    for n in 0..10 {
        let key = format!("k{n}");
        assert_eq!(five.client.put(&key, json!(n)).await["rf"], 3);
        until("three copies", async || {
            let copies = five.copies(&key).await.into_iter().flatten().count();
            copies == 3
        })
        .await;
    }
    assert_eq!(five.client.get("/kv?limit=3").await.1["items"].as_array().unwrap().len(), 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn local_clock_skew_is_distinguished_from_failing_nodes() {
    let (nodes, addrs) = FakeNode::three().await;
    let client = Client::ready(&addrs, &[]).await;
    let until_reported = async |text: &str| {
        until(text, async || {
            client.get("/kv/k").await;
            let (status, ready) = client.get("/ready").await;
            status == 503 && ready.to_string().contains(text)
        })
        .await;
    };
    for node in &nodes {
        node.set(Behaviour::Skewed);
    }
    until_reported("this machine's clock is 60000 ms ahead of the clocks of 3 of 3 nodes").await;
    for node in &nodes {
        node.set(Behaviour::Ahead);
    }
    until_reported("ms behind the clocks of 3 of 3 nodes").await;
    let (_, report) = client.get("/cluster").await;
    assert!(report["nodes"][0]["clock_refusals"].as_u64() > Some(0), "{report}");
    let (_, metrics) = client.get("/metrics").await;
    assert!(metrics.as_str().unwrap().contains("kvfront_clock_refusals_total{"));
    for node in &nodes {
        node.set(Behaviour::Well);
    }
    client.until_ready().await;
}
