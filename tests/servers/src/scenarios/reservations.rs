//! Two kvfronts change a key one after the other, beside a paused node.

use serde_json::json;
use tokio::time::sleep;

use crate::cluster::{Cluster, Shape};
use crate::engine::{eventually, secs, simulate};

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
