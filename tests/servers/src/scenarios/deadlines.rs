//! A request has 2 s, whatever it waits for.

use std::time::Duration;

use futures_util::future::join_all;
use serde_json::json;
use tokio::time::sleep;
use virtual_time::{ms, simulate};

use crate::client::Response;
use crate::cluster::{Cluster, Server, Shape};

/// The deadline, and the way to the kvfront and back.
const LIMIT: Duration = ms(2_050);

/// Starts requests at a fixed rate, and checks that each ends in time.
async fn in_time(count: u32, every: Duration, send: impl AsyncFn(u32) -> Response) -> Vec<Response> {
    let checked = async |number| {
        sleep(number * every).await;
        let response = send(number).await;
        assert!(response.took() < LIMIT, "request {number}: {response}");
        response
    };
    join_all((0..count).map(checked)).await
}

async fn increment(front: &Server) -> Response {
    front.request("POST /kv/incr", json!({"key": "k"})).await
}

fn set_sync_time(cluster: &Cluster, time: Duration) {
    for node in &cluster.nodes {
        node.machine.hardware(|disk| disk.sync_time = time);
    }
}

fn served(responses: &[Response]) -> usize {
    responses.iter().filter(|response| response.status == 200).count()
}

#[test]
fn queued_swaps_without_a_quorum_fail_in_time() {
    simulate(async || {
        let cluster = Cluster::start(Shape::default()).await;
        cluster.nodes[1..].iter().for_each(|node| node.pause());
        let swap = async |number| {
            cluster.fronts[0].request("POST /kv/cas", json!({"key": "k", "old": null, "new": number})).await
        };
        for response in in_time(8, ms(300), swap).await {
            assert!(response.status == 503 && !response.is_unknown(), "{response}");
        }
    });
}

#[test]
fn the_wait_for_memory_counts() {
    simulate(async || {
        let front_flags = "--max-concurrent-ops=100000".to_owned();
        let cluster = Cluster::start(Shape { front_flags, ..Shape::default() }).await;
        let front = &cluster.fronts[0];
        cluster.nodes.iter().for_each(|node| node.pause());
        // A get of an unknown key reserves memory for the largest value, so these batches hold all of it for 2 s.
        let ops: Vec<_> = (0..128).map(|number| json!({"op": "get", "key": format!("k{number}")})).collect();
        let batches = join_all((0..45).map(|_| front.request("POST /kv/batch", json!({"ops": ops}))));
        let (_, gets) = tokio::join!(batches, in_time(8, ms(200), async |_| front.get("/kv/k").await));
        assert!(gets[1].to_string().contains("SERVICE_MEMORY"), "{}", gets[1]);
    });
}

#[test]
fn the_wait_for_the_link_counts() {
    simulate(async || {
        let cluster = Cluster::start(Shape { nodes: 1, rf: 1, ..Shape::default() }).await;
        let front = &cluster.fronts[0];
        front.put("k", "x".repeat(500_000)).await.ok().unwrap();
        cluster.nodes[0].machine.link(|link| link.bits_per_sec = Some(3_000_000));
        // This shows kvfront the value's size and the bandwidth.
        front.get("/kv/k").await.ok().unwrap();
        let responses = in_time(40, ms(250), async |_| front.get("/kv/k").await).await;
        // The 10 s have room for seven transfers.
        assert!(served(&responses) >= 6, "{} were served", served(&responses));
    });
}

#[test]
fn an_overloaded_key_starts_only_changes_that_finish() {
    simulate(async || {
        let cluster = Cluster::start(Shape::default()).await;
        let front = &cluster.fronts[0];
        set_sync_time(&cluster, ms(200));
        let responses = in_time(100, ms(100), async |_| increment(front).await).await;
        assert!(!responses.iter().any(Response::is_unknown), "{responses:?}");
        // The 10 s have room for 50 syncs.
        assert!(served(&responses) >= 40, "{responses:?}");
        assert_eq!(front.get("/kv/k").await.body["value"], served(&responses));
    });
}

#[test]
fn a_batch_and_a_lock_wait_outlast_the_deadline() {
    simulate(async || {
        let cluster = Cluster::start(Shape::default()).await;
        let front = &cluster.fronts[0];
        set_sync_time(&cluster, ms(100));
        let ops = vec![json!({"op": "incr", "key": "k"}); 30];
        let batch = front.request("POST /kv/batch", json!({"ops": ops})).await;
        assert!(batch.took() > LIMIT && batch.body["results"][29]["value"] == 30, "{batch}");

        let acquire = async || front.request("POST /lock/acquire/l", json!({"ttl_sec": 4, "wait_sec": 8})).await;
        acquire().await.ok().unwrap();
        let second = acquire().await;
        assert!(second.took() > LIMIT && second.body["ok"] == true, "{second}");
    });
}
