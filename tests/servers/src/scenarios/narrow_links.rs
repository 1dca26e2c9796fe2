//! Repairs, large values and scans make progress when kvfront reaches all nodes over one narrow link.

use futures_util::future::join_all;
use serde_json::json;
use tokio::time::sleep;
use virtual_time::{Machine, eventually, ms, note, now, secs, simulate};

use super::bulk::{apply, at_two_sizes, key, put_of, records, traffic, until_no_hints};
use crate::cluster::{Cluster, Files, Program, Server, Shape, front_flags};

const VALUE_BYTES: u64 = 10_000;

/// The nodes share a machine, and with it a link. kvfront runs on the test's machine, so its responses cross no link.
async fn start() -> Cluster {
    let machine = Machine::add();
    let nodes = Vec::from(["kv0", "kv1", "kv2"].map(|name| Server::new(Program::Kvstore, name, machine, "")));
    let flags = front_flags(&nodes, &Shape::default());
    let fronts = vec![Server::new(Program::Kvfront, "f0", Machine(0), &flags)];
    let cluster = Cluster { nodes, fronts };
    eventually("the cluster starts", secs(30), async || cluster.health().await).await;
    cluster
}

fn limit_link(cluster: &Cluster, megabits_per_sec: u64) {
    for server in cluster.servers() {
        server.machine.link(|link| link.bits_per_sec = Some(megabits_per_sec * 1_000_000));
    }
}

/// Returns once kvfront has noticed.
async fn kill_first_node(cluster: &Cluster) {
    cluster.nodes[0].kill();
    eventually("the node is reported as down", secs(60), async || {
        let status = cluster.fronts[0].get("/cluster").await.ok()?;
        (status["nodes"][0]["up"] == false).then_some(()).ok_or_else(|| status.to_string())
    })
    .await;
}

/// Starts the first node behind the narrow link. It must get its share of the keys while a client writes.
async fn assert_repaired(cluster: &Cluster, keys: u64) {
    let (node, front, mut missing) = (&cluster.nodes[0], &cluster.fronts[0], Vec::new());
    for key in (0..keys).map(key) {
        let explained = front.get(&format!("/explain/{key}")).await.ok().unwrap();
        let mut nodes = explained["nodes"].as_array().unwrap().iter();
        if nodes.any(|entry| entry["name"] == node.name && entry["role"] == "home") {
            missing.push(key);
        }
    }
    assert!(missing.len() as u64 > keys / 2, "it is a home of only {missing:?}");
    limit_link(cluster, 10);
    node.start();
    let (value, deadline) = (put_of(VALUE_BYTES)["value"].take(), now() + secs(180));
    for number in 0.. {
        let put = front.put(&format!("client{number}"), "x").await;
        assert_eq!(put.status, 200, "the repair leaves no room for put {number}: {put}");
        if cluster.health().await.is_ok() && front.get("/cluster").await.body["hints_waiting"] == 0 {
            break;
        }
        assert!(now() < deadline, "the node does not vote, or hints are left");
        sleep(ms(100)).await;
    }
    // The node is asked directly, because a read through kvfront would repair the key. That uses the link, so it comes last.
    for key in missing {
        let copy = node.get(&format!("/kv/{key}")).await;
        assert!(copy.body["value"]["data"] == value, "{key}: {copy}");
    }
}

/// Repeats a read until it returns the value.
async fn wait_for_value(front: &Server, key: &str, value: &str) {
    eventually("the value is read", secs(60), async || {
        let read = front.get(&format!("/kv/{key}")).await;
        (read.body["value"] == value).then_some(()).ok_or_else(|| read.to_string())
    })
    .await;
}

#[test]
fn a_lost_disk_is_refilled() {
    simulate(async || {
        let cluster = start().await;
        apply(&cluster.fronts[0], 0..300, &put_of(VALUE_BYTES)).await;
        kill_first_node(&cluster).await;
        cluster.nodes[0].replace_files(&Files::default());
        assert_repaired(&cluster, 300).await;
    });
}

#[test]
fn hints_are_handed_off() {
    simulate(async || {
        let cluster = start().await;
        kill_first_node(&cluster).await;
        apply(&cluster.fronts[0], 0..500, &put_of(VALUE_BYTES)).await;
        assert_repaired(&cluster, 500).await;
    });
}

#[test]
fn a_handoff_moves_each_value_twice_beside_collection_and_anti_entropy() {
    at_two_sizes(1_000, async |hints| {
        let (cluster, keys) = (start().await, hints * 3 / 2);
        let (node, front) = (&cluster.nodes[0], &cluster.fronts[0]);
        front.kill();
        *front.flags.borrow_mut() += " --repair-every-sec=1 --collect-every-sec=1 --tombstone-keep-sec=1";
        front.start();
        eventually("kvfront is back", secs(30), async || cluster.health().await).await;
        kill_first_node(&cluster).await;
        apply(front, 0..keys, &put_of(VALUE_BYTES)).await;
        // Collecting these raises the node's floor above all its hints.
        apply(front, keys..keys + 20, &json!({"op": "delete"})).await;
        sleep(secs(10)).await;
        limit_link(&cluster, 10);
        let (before, began) = (traffic(&cluster), now());
        node.start();
        until_no_hints(&cluster, secs(200)).await;
        let (moved, took) = (traffic(&cluster) - before, now() - began);
        let bytes = records(node).await * VALUE_BYTES;
        note(format_args!("measured: {moved} bytes moved for {bytes} in {took:?}"));
        assert!(moved < bytes * 5 / 2 && took < secs(2) + ms(bytes / 500));
    });
}

#[test]
fn a_value_of_a_megabyte_is_written_and_read() {
    simulate(async || {
        let (cluster, value) = (start().await, "x".repeat(1_000_000));
        let front = &cluster.fronts[0];
        // Two copies take 1.1 s of the 2 s deadline.
        limit_link(&cluster, 15);
        eventually("the value is written", secs(60), async || front.put("large", &*value).await.ok()).await;
        wait_for_value(front, "large", &value).await;
    });
}

#[test]
fn readers_that_together_exceed_the_link_are_served_in_turn() {
    simulate(async || {
        let (cluster, value) = (start().await, "x".repeat(500_000));
        let (front, keys) = (&cluster.fronts[0], Vec::from_iter((0..12).map(key)));
        apply(front, 0..12, &put_of(500_000)).await;
        limit_link(&cluster, 10);
        join_all(keys.iter().map(|key| wait_for_value(front, key, &value))).await;
    });
}

#[test]
fn a_scan_of_megabytes_reaches_its_end() {
    simulate(async || {
        let (cluster, put) = (start().await, put_of(VALUE_BYTES));
        let front = &cluster.fronts[0];
        apply(front, 0..400, &put).await;
        limit_link(&cluster, 10);
        let (mut found, mut after, deadline) = (Vec::new(), String::new(), now() + secs(60));
        loop {
            let page = front.get(&format!("/kv?prefix=k&limit=1000{after}")).await.ok().unwrap();
            assert!(now() < deadline, "the scan has found only {} keys", found.len());
            for item in page["items"].as_array().unwrap() {
                assert!(item["value"] == put["value"], "{} has another value", item["key"]);
                found.push(item["key"].as_str().unwrap().to_owned());
            }
            let Some(next) = page["next"].as_str() else { break };
            after = format!("&after={next}");
        }
        assert_eq!(found, Vec::from_iter((0..400).map(key)));
    });
}
