//! Records that a node cannot read: the others restore them, or they wait for a rescue and hold up nothing else.

use serde_json::{Value, json};

use crate::support::{Cluster, Store, metric, until};
use crate::watch::Events;

crate::simulated::on_virtual_time!(
    a_damaged_hint_is_restored_once_its_home_is_back,
    a_refill_ends_without_an_unrestorable_key_which_a_rescue_brings_back,
    a_key_that_only_a_damaged_record_shows_is_absent_only_after_a_rescue,
    a_ring_change_waits_for_the_rescue_of_a_key_of_two_nodes,
    pages_of_unrestorable_keys_do_not_hide_a_restorable_one,
    a_salvaged_node_keeps_the_only_copies,
);

/// Healthy keys beside the damaged ones.
const OTHER_KEYS: usize = 20;

/// Flips a bit wherever the segments of a stopped node contain this text.
fn flip(store: &Store, text: &str) {
    let mut disk = store.disk();
    for (_, bytes) in disk.iter_mut().filter(|(file, _)| file != store.file()) {
        for at in 0..bytes.len() {
            bytes[at] ^= u8::from(bytes[at..].starts_with(text.as_bytes()));
        }
    }
    store.put_back(&disk);
}

/// Damages the records with this text on some nodes and wipes others, all at the same time.
async fn break_nodes(cluster: &mut Cluster, text: &str, damaged: &[usize], wiped: &[usize]) {
    for &node in damaged.iter().chain(wiped) {
        cluster.stores[node].stop().await;
    }
    damaged.iter().for_each(|&node| flip(&cluster.stores[node], text));
    wiped.iter().for_each(|&node| cluster.stores[node].lose_disk());
    for &node in damaged.iter().chain(wiped) {
        cluster.stores[node].start_again().await;
    }
}

/// A cluster in which the key `victim` has the value 7, on its homes and nowhere else.
async fn with_victim(nodes: usize, rf: usize) -> Cluster {
    let cluster = Cluster::with(nodes, &["--rf", &rf.to_string(), "--repair-every-sec", "0.5"]).await;
    cluster.whole().await;
    for n in 0..OTHER_KEYS {
        cluster.client.put(&format!("w{n}"), json!(n)).await;
    }
    cluster.client.put("victim", json!(7)).await;
    until("only its homes hold it", async || {
        let (_, shown) = cluster.client.get("/explain/victim").await;
        let expected = |node: &Value| if node["role"] == "home" { "newest" } else { "absent" };
        shown["nodes"].as_array().unwrap().iter().all(|node| node["has"] == expected(node))
    })
    .await;
    cluster
}

async fn until_damage(cluster: &Cluster, node: usize, unrestorable: usize) {
    until("only unrestorable keys are left", async || {
        let report = cluster.report_of(node).await;
        report["standing"] == "voting"
            && report["damage"]["keys"] == unrestorable
            && report["damage"]["unrestorable"] == unrestorable
    })
    .await;
}

async fn rescue(cluster: &Cluster, key: &str) -> Value {
    let (status, body) = cluster.client.post("/damage/rescue", json!({ "key": key })).await;
    assert_eq!(status, 200, "{body}");
    body
}

#[tokio::test(flavor = "multi_thread")]
async fn values_tombstones_locks_and_promises_are_restored_without_being_read() {
    let mut cluster = Cluster::with(3, &["--rf", "3"]).await;
    cluster.whole().await;
    let client = cluster.client.clone();
    client.put("victim", json!(7)).await;
    assert_eq!(client.delete("/kv/victim-deleted").await.0, 200);
    assert_eq!(client.cas(json!({"key": "victim-promised", "old": 1, "new": 2})).await.1["ok"], false);
    let acquire = async || client.post("/lock/acquire/victim?ttl_sec=600", json!({})).await.1;
    assert_eq!(acquire().await["ok"], true);
    break_nodes(&mut cluster, "victim", &[0], &[]).await;
    until_damage(&cluster, 0, 0).await;
    assert_eq!(cluster.stores[0].own("victim").await, Some(json!(7)));
    assert_eq!(client.get("/damage").await.1, json!({"keys": [], "truncated": false}));
    assert_eq!(client.post("/damage/rescue", json!({"key": "victim"})).await.0, 409);
    cluster.stores[1].stop().await;
    assert_eq!(client.value("victim-deleted").await, None);
    assert_eq!(client.value("victim-promised").await, None);
    assert_eq!(acquire().await["ok"], false);
}

async fn a_damaged_hint_is_restored_once_its_home_is_back() {
    let mut cluster = with_victim(3, 2).await;
    let list = cluster.list_of("victim");
    cluster.stores[list[0]].stop().await;
    cluster.client.put("victim", json!(8)).await;
    break_nodes(&mut cluster, "victim", &[list[2]], &[]).await;
    until("it is listed", async || cluster.client.get("/damage").await.1["keys"][0]["restorable"] == true).await;
    assert_eq!(cluster.client.post("/damage/rescue", json!({"key": "victim"})).await.0, 503);
    cluster.stores[list[0]].start_again().await;
    until_damage(&cluster, list[2], 0).await;
    assert_eq!(cluster.stores[list[0]].own("victim").await, Some(json!(8)));
    until("the spare drops it", async || cluster.stores[list[2]].own("victim").await.is_none()).await;
}

async fn a_refill_ends_without_an_unrestorable_key_which_a_rescue_brings_back() {
    let mut cluster = with_victim(3, 2).await;
    let (client, list) = (cluster.client.clone(), cluster.list_of("victim"));
    break_nodes(&mut cluster, "victim", &[list[0]], &[list[2]]).await;
    until_damage(&cluster, list[2], 1).await;
    until("the gauge shows it", async || metric(&client, "unrestorable_keys").await == 1).await;
    let mut nodes = [list[0], list[2]].map(|node| cluster.stores[node].url());
    nodes.sort();
    assert_eq!(
        client.get("/damage").await.1["keys"],
        json!([{"key": "victim", "kind": "data", "nodes": nodes, "restorable": false}])
    );
    assert_eq!(client.get("/kv/victim").await.0, 503);
    for path in ["/kv", "/count", "/export"] {
        let (status, body) = client.get(path).await;
        assert!(status == 503 && body.to_string().contains("victim"), "{path}: {body}");
    }
    assert_eq!(client.get("/count?after=victim").await.1["count"], OTHER_KEYS);
    assert_eq!(client.get("/explain/victim").await.1["nodes"][0]["has"], "unknown");

    let (mut events, _) = Events::from_now(&client, "prefix=victim").await;
    assert_eq!(rescue(&cluster, "victim").await, json!({"found": true, "source": cluster.stores[list[1]].url()}));
    assert_eq!(client.value("victim").await, Some(json!(7)));
    while events.next().await.data["value"] != 7 {}
    until("the gauge is back", async || metric(&client, "unrestorable_keys").await == 0).await;
}

async fn a_key_that_only_a_damaged_record_shows_is_absent_only_after_a_rescue() {
    let mut cluster = with_victim(3, 2).await;
    let list = cluster.list_of("victim");
    break_nodes(&mut cluster, "victim", &[list[0]], &[list[1]]).await;
    until_damage(&cluster, list[1], 1).await;
    for path in ["/kv/victim", "/kv/victim?consistency=one", "/kv?prefix=v"] {
        assert_eq!(cluster.client.get(path).await.0, 503, "{path}");
    }
    assert_eq!(rescue(&cluster, "victim").await["found"], false);
    assert_eq!(cluster.client.value("victim").await, None);
}

async fn a_ring_change_waits_for_the_rescue_of_a_key_of_two_nodes() {
    let mut cluster = with_victim(2, 2).await;
    break_nodes(&mut cluster, "victim", &[0], &[]).await;
    until_damage(&cluster, 0, 1).await;
    let new = cluster.start_spare().await;
    // The node has just restarted, and two nodes have no quorum while one is suspected.
    until("the change begins", async || cluster.propose(&[0, 1, new], 3).await.0 == 202).await;
    let status = async || cluster.client.get("/ring/change").await.1;
    until("it says why it waits", async || status().await["waiting_for"].to_string().contains("GET /damage")).await;
    until("other keys are copied", async || cluster.stores[new].own("w3").await == Some(json!(3))).await;
    rescue(&cluster, "victim").await;
    until("it completes", async || status().await["last_change"] == "completed").await;
    assert_eq!(cluster.client.value("victim").await, Some(json!(7)));
}

async fn pages_of_unrestorable_keys_do_not_hide_a_restorable_one() {
    const LOST: usize = 1_100;
    let mut cluster = with_victim(3, 3).await;
    let put = |n| json!({"op": "put", "key": format!("lost-victim{n}"), "value": n});
    for ops in (0..LOST).map(put).collect::<Vec<_>>().chunks(100) {
        assert_eq!(cluster.client.post("/kv/batch", json!({ "ops": ops })).await.0, 200);
    }
    for store in &cluster.stores {
        until("all have arrived", async || store.ring_reply().await.records > (LOST + OTHER_KEYS) as u64).await;
    }
    cluster.stores[0].stop().await;
    flip(&cluster.stores[0], "victim");
    break_nodes(&mut cluster, "lost-", &[1], &[]).await;
    cluster.stores[0].start_again().await;
    until_damage(&cluster, 0, LOST).await;
    assert_eq!(cluster.stores[0].own("victim").await, Some(json!(7)));
    let (_, report) = cluster.client.get("/damage").await;
    assert_eq!(report["truncated"], true);
    assert_eq!(report["keys"].as_array().unwrap().len(), kv_api::MAX_DAMAGE_REPORT_KEYS);
}

async fn a_salvaged_node_keeps_the_only_copies() {
    let mut cluster = with_victim(2, 1).await;
    let home = cluster.copies("victim").await.iter().position(Option::is_some).unwrap();
    cluster.stores[home].stop().await;
    cluster.stores[home].edit("DELETE FROM node");
    cluster.stores[home].start_again().await;
    until("a refill was tried", async || {
        let report = cluster.report_of(home).await;
        report["filling"]["passes"].as_u64() > Some(0) && report["error"].to_string().contains("backup --from-nodes")
    })
    .await;
    assert_eq!(cluster.report_of(home).await["damage"]["salvaged"], true);
    assert_eq!(cluster.client.get("/kv/victim").await.0, 503);
    assert!(cluster.stores[home].ring_reply().await.records > 0);
}
