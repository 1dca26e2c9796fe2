//! Clocks that jump, and are corrected.

use futures_util::future::join_all;
use serde_json::{Value, json};
use tokio::time::sleep;
use virtual_time::kernel::START;
use virtual_time::{eventually, ms, now, secs, simulate};

use super::bulk::restart_on;
use crate::cluster::{Cluster, Files, Placement, Server, Shape};

const HOUR_MS: i64 = 3_600_000;

async fn start(placement: Placement, nodes: usize, rf: usize) -> Cluster {
    let cluster = Cluster::start(Shape { nodes, rf, placement, ..Shape::default() }).await;
    cluster.fronts[0].put("k", "before").await.ok().unwrap();
    cluster
}

async fn recovers(cluster: &Cluster) {
    eventually("the cluster recovers", secs(20), async || cluster.health().await).await;
}

fn has_set_files_aside(node: &Server) -> bool {
    node.copy_files().0.iter().any(|(path, _)| path.components().count() > 2)
}

/// Gives only this node a version from the future, as a failed put of an older kvfront does.
async fn write_ahead(node: &Server) {
    node.machine.set_clock_offset_ms(HOUR_MS);
    node.put("k", "failed").await.ok().unwrap();
    node.machine.set_clock_offset_ms(0);
}

/// Checks that a new write outlasts the time that the first node's clock has shown.
async fn no_failed_put_returns(cluster: &Cluster) {
    cluster.fronts[0].put("k", "acknowledged").await.ok().unwrap();
    for server in cluster.servers() {
        server.machine.set_clock_offset_ms(2 * HOUR_MS);
    }
    recovers(cluster).await;
    cluster.nodes[1].kill();
    assert_eq!(cluster.fronts[1].get("/kv/k").await.ok().unwrap()["value"], "acknowledged");
}

async fn one_machine_is_ahead(restarts: bool) {
    let cluster = start(Placement::Paired, 3, 2).await;
    let front = &cluster.fronts[0];
    front.machine.set_clock_offset_ms(HOUR_MS);
    if restarts {
        front.kill();
        front.start();
        sleep(ms(100)).await;
    }
    for key in ["k", "k?consistency=one"] {
        let put = front.put(key, "failed").await;
        assert!(put.status == 503 && !put.is_unknown() && put.to_string().contains("clock skew"), "{put}");
    }
    sleep(secs(3)).await;
    let ready = front.get("/ready").await;
    assert!(ready.status == 503 && ready.body.to_string().contains("this machine's clock"), "{ready}");
    assert_eq!(ready.body["checks"]["quorum"]["code"], "own_clock_differs");
    cluster.fronts[1].put("k", "meanwhile").await.ok().unwrap();
    front.machine.set_clock_offset_ms(0);
    recovers(&cluster).await;
    assert!(!has_set_files_aside(&cluster.nodes[0]));
    no_failed_put_returns(&cluster).await;
}

#[test]
fn a_machine_that_jumps_ahead_leaves_no_trace() {
    simulate(async || one_machine_is_ahead(false).await);
}

#[test]
fn a_kvfront_that_starts_ahead_leaves_no_trace() {
    simulate(async || one_machine_is_ahead(true).await);
}

#[test]
fn the_first_requests_after_a_sleep_succeed_on_the_new_time() {
    simulate(async || {
        let cluster = start(Placement::OneMachine, 3, 2).await;
        let front = &cluster.fronts[0];
        for round in 0..6 {
            if round == 3 {
                cluster.nodes[2].kill();
            }
            front.request("PUT /kv/brief", json!({"value": 1, "ttl_sec": 60})).await.ok().unwrap();
            sleep(ms(170 * round)).await;
            front.machine.suspend(secs(3_600)).await;
            let (put, get, scan) = tokio::join!(front.put("k", round), front.get("/kv/brief"), front.get("/kv"));
            assert_eq!([put.status, get.status, scan.status], [200, 404, 200], "{put}, {get}, {scan}");
            assert!(put.took() < ms(100), "{put}");
        }
    });
}

#[test]
fn a_node_with_versions_from_the_future_is_emptied_only_once_all_others_vote() {
    simulate(async || {
        let cluster = start(Placement::Apart, 3, 2).await;
        let (node, front) = (&cluster.nodes[0], &cluster.fronts[0]);
        cluster.nodes[2].kill();
        for key in 0..20 {
            front.put(&format!("kept{key}"), key).await.ok().unwrap();
        }
        write_ahead(node).await;
        // The lead is on the disk, and these kvfronts never identify the node.
        for server in cluster.fronts.iter().chain([node]) {
            server.kill();
            server.start();
        }
        sleep(secs(15)).await;
        let ready = node.get("/ready").await;
        assert!(ready.status == 503 && ready.to_string().contains("set back"), "{ready}");
        assert_eq!(front.get("/cluster").await.body["nodes"][0]["code"], "clock_set_back");
        assert!(!has_set_files_aside(node));

        cluster.nodes[2].start();
        recovers(&cluster).await;
        assert!(has_set_files_aside(node));
        node.kill();
        node.start();
        no_failed_put_returns(&cluster).await;
        for key in 0..20 {
            assert_eq!(front.get(&format!("/kv/kept{key}")).await.ok().unwrap()["value"], key);
        }
    });
}

#[test]
fn a_running_node_of_a_changed_ring_is_emptied_and_refilled() {
    simulate(async || {
        let cluster = start(Placement::Apart, 3, 3).await;
        let nodes: Vec<_> = cluster.nodes.iter().map(|node| node.entry()).collect();
        cluster.fronts[0].request("PUT /ring", json!({"nodes": nodes, "rf": 2})).await.ok().unwrap();
        sleep(secs(15)).await;
        write_ahead(&cluster.nodes[0]).await;
        sleep(secs(5)).await;
        recovers(&cluster).await;
        assert!(has_set_files_aside(&cluster.nodes[0]));
        no_failed_put_returns(&cluster).await;
    });
}

async fn keeps_its_files(nodes: usize, rf: usize, ahead: usize) {
    let cluster = start(Placement::Apart, nodes, rf).await;
    join_all(cluster.nodes[..ahead].iter().map(|node| write_ahead(node))).await;
    sleep(secs(15)).await;
    for node in &cluster.nodes[..ahead] {
        assert_eq!(node.get("/ready").await.status, 503);
        assert!(!has_set_files_aside(node));
    }
}

#[test]
fn no_node_is_emptied_if_another_has_seen_the_future_too() {
    simulate(async || keeps_its_files(5, 3, 2).await);
}

#[test]
fn a_node_with_the_only_copies_is_not_emptied() {
    simulate(async || keeps_its_files(3, 1, 1).await);
}

#[test]
fn a_node_whose_clock_is_behind_is_not_emptied() {
    simulate(async || {
        let cluster = start(Placement::Paired, 3, 2).await;
        let node = &cluster.nodes[0];
        node.machine.set_clock_offset_ms(-HOUR_MS);
        sleep(secs(10)).await;
        assert_eq!(node.get("/ready").await.status, 503);
        node.machine.set_clock_offset_ms(0);
        recovers(&cluster).await;
        assert!(!has_set_files_aside(node));
    });
}

/// Takes a lock that expires soon, and writes under its fence.
async fn write_fenced(front: &Server) -> u64 {
    let lock = front.request("POST /lock/acquire/l?ttl_sec=1", Value::Null).await.ok().unwrap();
    let put = front.request("PUT /kv/fenced", json!({"value": 1, "fence": lock["fence"]})).await;
    assert_eq!(put.body["ok"], true, "{put}");
    lock["fence"].as_u64().unwrap()
}

async fn the_only_machine_was_ahead(lead_ms: i64, way_out: impl AsyncFn(&Cluster)) {
    let cluster = start(Placement::OneMachine, 3, 2).await;
    let front = &cluster.fronts[0];
    front.machine.set_clock_offset_ms(lead_ms);
    let fence = write_fenced(front).await;
    front.put("k", "ahead").await.ok().unwrap();
    sleep(secs(2)).await;
    front.machine.set_clock_offset_ms(0);
    cluster.fronts[1].kill();
    cluster.fronts[1].start();
    sleep(secs(3)).await;
    for front in &cluster.fronts {
        for path in ["/kv/k", "/kv", "/ready"] {
            let response = front.get(path).await;
            for words in ["clock was set back", "that ends at 20", "set the clock forward again"] {
                assert!(response.status == 503 && response.body.to_string().contains(words), "{path}: {response}");
            }
        }
        let ready = front.get("/ready").await;
        assert_eq!(ready.body["checks"]["quorum"]["code"], "clock_set_back");
    }
    way_out(&cluster).await;
    recovers(&cluster).await;
    assert!(!cluster.nodes.iter().any(|node| has_set_files_aside(node)));
    assert_eq!(front.get("/kv/k").await.ok().unwrap()["value"], "ahead");
    let stale = front.request("PUT /kv/fenced", json!({"value": 2, "fence": fence - 1})).await;
    assert_eq!(stale.body["fence_seen"], fence, "{stale}");
    assert!(write_fenced(front).await > fence);
}

#[test]
fn the_only_machine_serves_again_once_its_lead_has_passed() {
    simulate(async || the_only_machine_was_ahead(30_000, async |_| sleep(secs(20)).await).await);
}

#[test]
fn the_only_machine_serves_while_its_clock_is_set_forward_and_slewed_back() {
    let slew = async |cluster: &Cluster| {
        let front = &cluster.fronts[0];
        front.machine.set_clock_offset_ms(HOUR_MS);
        recovers(cluster).await;
        for step in 0..200 {
            front.machine.set_clock_offset_ms(HOUR_MS - 8 * step);
            front.put("slewed", step).await.ok().unwrap();
            sleep(ms(100)).await;
        }
    };
    simulate(async move || the_only_machine_was_ahead(HOUR_MS, slew).await);
}

#[test]
fn locks_keep_to_the_clock_although_a_node_restarts_as_its_refill_begins() {
    simulate(async || {
        let cluster = start(Placement::Apart, 3, 2).await;
        let (node, front) = (&cluster.nodes[0], &cluster.fronts[0]);
        restart_on(node, &Files::default());
        eventually("the refill begins", secs(10), async || {
            let status = node.get("/status").await;
            (status.body["standing"] == "filling").then_some(()).ok_or(status.to_string())
        })
        .await;
        node.kill();
        node.start();
        let mut granted = 0;
        for number in 0..100 {
            let line = format!("POST /lock/acquire/{number}");
            if let Ok(grant) = front.request(&line, json!({"ttl_sec": 1})).await.ok() {
                let latest = START + now() + secs(1);
                assert!(grant["expires_at"].as_f64().unwrap() <= latest.as_secs_f64(), "{grant}");
                granted += 1;
            }
            sleep(ms(20)).await;
        }
        // One may be in flight when the floors rise.
        assert!(granted >= 99, "only {granted} locks were granted");
        recovers(&cluster).await;
    });
}
