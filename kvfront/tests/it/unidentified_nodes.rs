//! A server that does not identify itself counts for nothing, however well it serves the other routes.

use serde_json::{Value, json};

use crate::fake_node::{Behaviour, FakeNode};
use crate::support::{Client, until};

crate::simulated::on_virtual_time!(
    nodes_without_a_report_get_no_message,
    servers_that_return_404_get_no_message,
    a_node_in_use_is_left_out_while_it_sends_no_report,
);

const BOTH_CAUSES: &str = "the kvstore is of release 0.1.2 or older, or a proxy drops the header";

fn has_error(node: &Value, text: &str) -> bool {
    node["up"] == false && node["error"].as_str().is_some_and(|error| error.contains(text))
}

async fn assert_unused(behaviour: Behaviour, text: &str) {
    let (nodes, addrs) = FakeNode::three().await;
    nodes.iter().for_each(|node| node.set(behaviour));
    let client = Client::start(&addrs, &[]).await;
    let (status, response) = client.put_raw("/kv/k", r#"{"value":1}"#).await;
    assert_eq!(status, 503, "{response}");
    assert!(response["detail"].as_str().unwrap().contains(text), "{response}");
    assert_eq!(client.get("/ready").await.0, 503);
    assert!(nodes.iter().all(|node| node.envelopes().is_empty()));
    nodes.iter().for_each(|node| node.set(Behaviour::Well));
    client.until_ready().await;
    client.put("k", json!(1)).await;
}

async fn nodes_without_a_report_get_no_message() {
    assert_unused(Behaviour::WithoutReport, BOTH_CAUSES).await;
}

async fn servers_that_return_404_get_no_message() {
    assert_unused(Behaviour::WithoutRing, "404").await;
}

async fn a_node_in_use_is_left_out_while_it_sends_no_report() {
    let (nodes, addrs) = FakeNode::three().await;
    let client = Client::ready(&addrs, &["--rf", "3"]).await;
    let all_up = async || client.get("/cluster").await.1["up"] == 3;
    until("all up", all_up).await;
    nodes[0].set(Behaviour::WithoutReport);
    until("it is left out", async || {
        let (_, report) = client.get("/cluster").await;
        report["nodes"].as_array().unwrap().iter().any(|node| has_error(node, BOTH_CAUSES))
    })
    .await;
    client.put("k", json!(1)).await;
    assert_eq!(client.value("k").await, Some(json!(1)));
    assert!(!nodes[0].has_request_for(&register::Key::data("k")));
    nodes[0].set(Behaviour::Well);
    until("it is back", all_up).await;
}
