//! Two kvfronts change a key one after the other, beside a node that is paused or refilled.

use serde_json::json;
use tokio::time::sleep;
use virtual_time::{eventually, ms, secs, simulate};

use super::bulk::restart_on;
use crate::cluster::{Cluster, Files, Shape};

/// Pauses each node in turn, so both homes of any key, and runs `changes` for longer than it takes to suspect it.
async fn beside_each_paused_node(cluster: &Cluster, changes: impl AsyncFn(u32)) {
    for node in &cluster.nodes {
        node.pause();
        for number in 0..10 {
            changes(number).await;
        }
        node.resume();
        sleep(secs(2)).await;
        eventually("the node returns", secs(10), async || cluster.health().await).await;
    }
}

#[test]
fn a_put_follows_that_of_another_kvfront() {
    simulate(async || {
        let cluster = Cluster::start(Shape::default()).await;
        beside_each_paused_node(&cluster, async |number| {
            for front in &cluster.fronts {
                front.put("k", number).await.ok().unwrap();
            }
            assert_eq!(cluster.fronts[0].get("/kv/k").await.body["value"], number);
        })
        .await;
    });
}

#[test]
fn an_increment_follows_the_put_of_another_kvfront() {
    simulate(async || {
        let cluster = Cluster::start(Shape::default()).await;
        beside_each_paused_node(&cluster, async |number| {
            cluster.fronts[0].put("k", 10 * number).await.ok().unwrap();
            let counted = cluster.fronts[1].request("POST /kv/incr", json!({"key": "k"})).await;
            assert_eq!(counted.body["value"], 10 * number + 1, "{counted}");
        })
        .await;
    });
}

#[test]
fn an_increment_follows_such_a_put_while_a_refill_begins() {
    simulate(async || {
        let cluster = Cluster::start(Shape::default()).await;
        let increment = async || cluster.fronts[1].request("POST /kv/incr", json!({"key": "k"})).await;
        for node in &cluster.nodes {
            increment().await.ok().unwrap();
            cluster.fronts[0].put("k", 10).await.ok().unwrap();
            restart_on(node, &Files::default());
            sleep(ms(100)).await;
            cluster.fronts[1].get("/kv/k").await.ok().unwrap();
            sleep(ms(500)).await;
            assert_eq!(increment().await.ok().unwrap()["value"], 11);
            eventually("the node votes", secs(20), async || cluster.health().await).await;
            sleep(secs(5)).await;
        }
    });
}
