//! A URL in `BACKENDS` leads to a different node than the ring's URL.

use register::Standing;
use serde_json::{Value, json};

use crate::ring_support::Nodes;
use crate::support::{Client, Store, any_port, listen, metric, until};

crate::simulated::on_virtual_time!(
    an_empty_node_does_not_get_the_name_of_a_live_one,
    a_removed_node_does_not_get_its_name_back_from_its_successor,
    swapped_urls_do_not_make_a_node_look_lost,
    a_wiped_node_at_a_new_url_is_filled,
    an_empty_node_at_the_ring_s_url_does_not_replace_a_moved_one_that_is_down,
    one_node_of_a_cluster_with_the_same_settings_is_not_followed,
);

/// `kv0` to `kv2` with a stored ring and the key `k`, and one empty kvstore.
async fn changed(value: u64) -> Nodes {
    let nodes = Nodes::start(3, 1, &[]).await;
    nodes.client.put("k", json!(value)).await;
    nodes.begin(&json!({"rf": 3})).await;
    nodes.until_completed().await;
    nodes
}

async fn kvfront_on(urls: [String; 3]) -> Client {
    let [a, b, c] = urls;
    Client::on(&format!("kv0={a},kv1={b},kv2={c}"), &[]).await
}

async fn until_kv2(client: &Client, what: &str, holds: impl Fn(&Value) -> bool) {
    until(what, async || {
        let (_, status) = client.get("/ring/change").await;
        status["last_change"] == "completed" && holds(&status["nodes"][2])
    })
    .await;
}

async fn an_empty_node_does_not_get_the_name_of_a_live_one() {
    let nodes = changed(1).await;
    let stale = kvfront_on([0, 1, 3].map(|node| nodes.url(node))).await;
    until_kv2(&stale, "the ring's URL is used", |kv2| kv2["url"] == nodes.url(2)).await;
    assert_eq!(nodes.stores[3].ring_reply().await.status.epoch, None);
}

async fn a_removed_node_does_not_get_its_name_back_from_its_successor() {
    let nodes = Nodes::start(3, 1, &[]).await;
    nodes.begin(&nodes.ring_of(&[0, 1])).await;
    nodes.until_completed().await;
    let successor = format!("kv2={}", nodes.url(3));
    let accepted = nodes.begin(&json!({"nodes": ["kv0", "kv1", successor]})).await;
    assert_eq!(accepted["nodes"][2]["up"], true, "{accepted}");
    let number = nodes.until_completed().await["number"].as_u64().unwrap();
    let stale = nodes.another_kvfront(&[]).await;
    until_kv2(&stale, "the ring's URL is used", |kv2| kv2["url"] == nodes.url(3)).await;
    let removed = nodes.stores[2].ring_reply().await.document;
    assert!(removed.is_none_or(|document| document.number < number));
}

async fn swapped_urls_do_not_make_a_node_look_lost() {
    let nodes = changed(1).await;
    for _ in 0..3 {
        let stale = kvfront_on([0, 2, 1].map(|node| nodes.url(node))).await;
        until_kv2(&stale, "the ring's URL is used", |kv2| kv2["url"] == nodes.url(2)).await;
        stale.put("k", json!(2)).await;
    }
    for store in &nodes.stores[..3] {
        assert_eq!(store.ring_reply().await.status.generation, 1);
    }
}

async fn a_wiped_node_at_a_new_url_is_filled() {
    let mut nodes = changed(1).await;
    nodes.stores[2].stop().await;
    nodes.stores[2].lose_disk();
    nodes.stores[2].start_elsewhere().await;
    kvfront_on([0, 1, 2].map(|node| nodes.url(node))).await;
    until("it votes again", async || nodes.stores[2].ring_reply().await.status.standing == Standing::Voting).await;
    assert_eq!(nodes.stores[2].own("k").await, Some(json!(1)));
}

async fn an_empty_node_at_the_ring_s_url_does_not_replace_a_moved_one_that_is_down() {
    // No kvfront may use the ring's URL, so the one that made the ring has to end.
    let dir = tempfile::tempdir().unwrap();
    let mut stores = Vec::new();
    for name in ["kv0", "kv1", "kv2", "empty"] {
        stores.push(Store::start(dir.path(), name).await);
    }
    let urls = |stores: &[Store]| [0, 1, 2].map(|node| stores[node].url());
    let [a, b, c] = urls(&stores);
    let args = ["kvfront", "--backends", &format!("kv0={a},kv1={b},kv2={c}")];
    let listener = listen(any_port()).await;
    let first = Client::of(format!("http://{}", listener.local_addr().unwrap()));
    let stop = service::Shutdown::new();
    let config = service::settings::try_parse_from(args).unwrap();
    let running = tokio::spawn(kvfront::run(config, listener, stop.clone()));
    until("the change begins", async || first.put_raw("/ring", r#"{"rf":3}"#).await.0 == 202).await;
    until_kv2(&first, "the change completes", |_| true).await;
    stop.stop();
    running.await.unwrap().unwrap();

    stores[3].stop().await;
    stores[2].stop().await;
    stores[3].addr = stores[2].addr;
    stores[3].start_again().await;
    stores[2].start_elsewhere().await;
    stores[2].stop().await;
    let client = kvfront_on(urls(&stores)).await;
    client.put("k", json!(1)).await;
    // Each probe fails 50 ms after the last, so by then the ring's URL has been queried.
    until("the node is missed for a while", async || {
        metric(&client, r#"node_errors_total{node="kv2",call="exchange"}"#).await >= 30
    })
    .await;
    stores[2].start_again().await;
    let is_back = |kv2: &Value| kv2["url"] == stores[2].url() && kv2["up"] == true;
    until_kv2(&client, "the moved node is used", is_back).await;
    assert_eq!(stores[3].ring_reply().await.status.epoch, None);
}

async fn one_node_of_a_cluster_with_the_same_settings_is_not_followed() {
    let (mut own, other) = tokio::join!(Nodes::start(3, 0, &[]), changed(2));
    own.client.put("k", json!(1)).await;
    for store in &mut own.stores[..2] {
        store.stop().await;
    }
    let client = kvfront_on([own.url(0), own.url(1), other.url(2)]).await;
    until("it has queried the foreign node", async || {
        client.get("/cluster").await.1["nodes"][2]["error"].to_string().contains("waiting for a majority")
    })
    .await;
    for store in &mut own.stores[..2] {
        store.start_again().await;
    }
    client.until_ready().await;
    for _ in 0..20 {
        assert_eq!(client.value("k").await, Some(json!(1)));
    }
    assert_eq!(client.get("/ring/change").await.1["number"], 1);
}
