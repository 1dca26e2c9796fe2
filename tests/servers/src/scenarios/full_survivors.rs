//! While a node is missing, reads write to its spares. That must not stop its refill.

use std::ops::Range;

use serde_json::{Value, json};
use tokio::time::sleep;
use virtual_time::{Machine, eventually, ms, note, secs, simulate};

use super::bulk::{apply, export, key, put_of, records, restart_on, traffic_per_sec, until_voting};
use crate::cluster::{Cluster, Files, Program, Server, Shape};

/// It gives a node room for 1,576 records.
const MEMORY_BYTES: u64 = 250_000;
/// The number of the first key that is never written.
const ABSENT: u64 = 100_000;

fn restart_with(node: &Server, memory_bytes: u64, files: &Files) {
    node.machine.hardware(|machine| machine.memory_bytes = memory_bytes);
    restart_on(node, files);
}

/// A cluster whose nodes have spent this share of their budgets, and its number of keys.
async fn filled(shape: Shape, percent: u64) -> (Cluster, u64) {
    let (cluster, rf) = (Cluster::start(shape.clone()).await, shape.rf as u64);
    for node in &cluster.nodes {
        restart_with(node, MEMORY_BYTES, &node.copy_files());
        until_voting(node, secs(10)).await;
    }
    eventually("the nodes are back", secs(10), async || cluster.health().await).await;
    let max_records = cluster.nodes[0].get("/status").await.body["max_records"].as_u64();
    let keys = max_records.unwrap() * percent * shape.nodes as u64 / rf / 100;
    apply(&cluster.fronts[0], 0..keys, &put_of(1)).await;
    (cluster, keys)
}

/// Like [`apply`], for operations that may fail. Returns their results.
async fn attempt(front: &Server, op: &str, keys: Range<u64>) -> Vec<Value> {
    let mut results = Vec::new();
    for numbers in Vec::from_iter(keys).chunks(100) {
        let ops = Value::from_iter(numbers.iter().map(|number| json!({"op": op, "key": key(*number)})));
        let response = front.request("POST /kv/batch", json!({"ops": ops})).await;
        results.extend(response.body["results"].as_array().cloned().unwrap());
    }
    results
}

/// The commits of all nodes but the first, which is the one that fails.
async fn commits(cluster: &Cluster) -> u64 {
    // kvfront polls them every second.
    sleep(ms(1_500)).await;
    let report = cluster.fronts[0].get("/cluster").await.ok().unwrap();
    let survivors = &report["nodes"].as_array().unwrap()[1..];
    survivors.iter().map(|node| node["commit"].as_u64().unwrap()).sum()
}

async fn assert_all_readable(cluster: &Cluster, keys: u64) {
    eventually("all servers recover", secs(10), async || cluster.health().await).await;
    let results = attempt(&cluster.fronts[0], "get", 0..keys).await;
    assert_eq!(results.iter().find(|result| result["value"] != "x"), None);
}

/// Waits until the check `room` fails, and returns its error. kvfront must stay ready, because deletes are the remedy.
async fn lack_of_room(front: &Server) -> String {
    eventually("the check fails", secs(10), async || {
        let check = front.get("/ready").await.ok().unwrap()["checks"]["room"].take();
        let error = check["error"].as_str().filter(|_| check["ok"] == false);
        error.map(str::to_owned).ok_or(check.to_string())
    })
    .await
}

fn shapes() -> [Shape; 2] {
    [(3, 2), (5, 3)].map(|(nodes, rf)| Shape { nodes, rf, ..Shape::default() })
}

async fn assert_lookups_write_nothing(mut shape: Shape) {
    shape.front_flags = "--repair-keys-per-sec=1".to_owned();
    let (cluster, keys) = filled(shape, 40).await;
    let (lost, front) = (&cluster.nodes[0], &cluster.fronts[0]);
    restart_on(lost, &Files::default());
    sleep(secs(4)).await;
    let before = commits(&cluster).await;
    let results = attempt(front, "get", ABSENT..ABSENT + 2_000).await;
    assert_eq!(results.iter().find(|result| result["status"] != 404), None);
    for number in 0..20 {
        assert_eq!(front.get(&format!("/lock/{number}")).await.body["held"], false);
    }
    assert_eq!(commits(&cluster).await, before);
    assert_eq!(lost.get("/status").await.body["standing"], "filling");
    until_voting(lost, secs(60)).await;
    assert_all_readable(&cluster, keys).await;
}

#[test]
fn lookups_of_absent_keys_write_nothing_during_a_refill() {
    simulate(async || assert_lookups_write_nothing(shapes()[0].clone()).await);
}

#[test]
fn lookups_of_absent_keys_write_nothing_during_a_refill_of_three_copies() {
    simulate(async || assert_lookups_write_nothing(shapes()[1].clone()).await);
}

/// Reads some keys, and deletes absent ones until the survivors are full. The clients go on during the refill.
async fn assert_refill_ends(shape: Shape, percent: u64, reads: u64) {
    let (cluster, keys) = filled(shape, percent).await;
    let (lost, front) = (&cluster.nodes[0], &cluster.fronts[0]);
    lost.kill();
    let mut next = ABSENT;
    let mut delete = async || {
        next += 100;
        attempt(front, "delete", next..next + 100).await
    };
    attempt(front, "get", 0..reads).await;
    while delete().await.iter().any(|result| result["ok"] == true) {}

    lost.replace_files(&Files::default());
    lost.start();
    let clients = async {
        loop {
            tokio::join!(delete(), attempt(front, "get", keys - 100..keys), sleep(ms(100)));
        }
    };
    tokio::select! {
        () = clients => {}
        took = until_voting(lost, secs(60)) => note(format_args!("measured: {took:?}")),
    }
    eventually("the tombstones and hints go", secs(80), async || {
        let mut held = 0;
        for node in &cluster.nodes {
            held += records(node).await;
        }
        let rf = cluster.nodes.len().div_ceil(2) as u64;
        (held == rf * keys).then_some(()).ok_or(format!("{held} records"))
    })
    .await;
    assert_all_readable(&cluster, keys).await;
}

#[test]
fn a_refill_ends_after_deletes_have_filled_the_survivors() {
    simulate(async || assert_refill_ends(shapes()[0].clone(), 40, 0).await);
}

#[test]
fn a_refill_ends_after_reads_have_filled_the_survivors() {
    simulate(async || assert_refill_ends(shapes()[0].clone(), 85, 1_000).await);
}

#[test]
fn a_nearly_full_node_takes_the_tombstones_of_its_outage_too() {
    simulate(async || assert_refill_ends(shapes()[0].clone(), 97, 0).await);
}

#[test]
fn a_refill_of_three_copies_ends_beside_full_survivors() {
    simulate(async || assert_refill_ends(shapes()[1].clone(), 75, 500).await);
}

#[test]
fn full_homes_cost_no_commits_while_a_refill_of_three_copies_waits() {
    simulate(async || {
        let (cluster, _) = filled(shapes()[1].clone(), 75).await;
        let (lost, front) = (&cluster.nodes[0], &cluster.fronts[0]);
        lost.kill();
        attempt(front, "delete", ABSENT..ABSENT + 1_500).await;
        lost.machine.hardware(|machine| machine.memory_bytes = MEMORY_BYTES / 2);
        lost.replace_files(&Files::default());
        lost.start();
        // By then, the promises of the failed deletes are collected.
        sleep(secs(45)).await;
        let before = commits(&cluster).await;
        sleep(secs(30)).await;
        assert_eq!(commits(&cluster).await, before);
        assert_eq!(lost.get("/status").await.body["standing"], "filling");
    });
}

#[test]
fn a_warning_precedes_the_outage_that_a_backup_cannot_outlast() {
    simulate(async || {
        let (cluster, keys) = filled(Shape::default(), 75).await;
        let front = &cluster.fronts[0];
        sleep(secs(20)).await;
        for node in front.get("/cluster").await.body["nodes"].as_array().unwrap() {
            assert!(node["memory"]["records"].is_u64(), "{node}");
        }
        assert_eq!(front.get("/ready").await.body["checks"]["room"]["ok"], true);

        cluster.nodes[0].kill();
        assert!(export(front).await.unwrap_err().contains("memory is full"));
        for error in [lack_of_room(front).await, export(front).await.unwrap_err()] {
            let names_both = error.contains("the memory is full on n") && error.contains("until n0 votes again");
            assert!(names_both, "{error}");
        }
        let ring = front.get("/ring/change").await.body["nodes"][1]["error"].to_string();
        assert!(ring.contains("memory is full"), "{ring}");
        // Requests that cannot succeed neither wait for their deadline nor keep writing.
        let gets = attempt(front, "get", 0..keys).await;
        let unreadable = key(gets.iter().position(|get| get["status"] == 503).unwrap() as u64);
        let before = commits(&cluster).await;
        for failed in [front.get(&format!("/kv/{unreadable}")).await, front.put(&unreadable, "y").await] {
            let is_clear = failed.to_string().contains("the memory is full on") && !failed.is_unknown();
            assert!(is_clear && failed.took() < ms(200), "{failed}");
        }
        assert!(commits(&cluster).await <= before + 12);

        cluster.nodes[0].start();
        eventually("the backup succeeds", secs(30), async || export(front).await).await;
    });
}

#[test]
fn a_refill_waits_for_room_and_writes_nothing() {
    simulate(async || {
        let (cluster, keys) = filled(Shape::default(), 60).await;
        let (lost, front) = (&cluster.nodes[0], &cluster.fronts[0]);
        sleep(secs(3)).await;
        let idle = traffic_per_sec(&cluster, 5).await;
        let before = records(&cluster.nodes[1]).await;
        restart_with(lost, MEMORY_BYTES / 2, &Files::default());
        sleep(secs(15)).await;
        let committed = commits(&cluster).await;
        let waiting = traffic_per_sec(&cluster, 30).await;
        note(format_args!("measured: {waiting} bytes/s, and {idle} before"));
        assert_eq!(commits(&cluster).await, committed);
        assert_eq!(records(&cluster.nodes[1]).await, before);
        assert!(waiting < idle + 50_000);

        let errors = [
            front.get("/ring/change").await.body["nodes"][0]["error"].to_string(),
            front.get("/cluster").await.body["nodes"][0]["error"].to_string(),
            front.get("/ready").await.body["checks"]["refill"]["error"].to_string(),
            lack_of_room(front).await,
        ];
        for error in errors {
            assert!(error.contains("its memory is full, so its refill waits"), "{error}");
        }
        restart_with(lost, MEMORY_BYTES, &lost.copy_files());
        until_voting(lost, secs(10)).await;
        assert_all_readable(&cluster, keys).await;
    });
}

#[test]
fn a_ring_change_waits_quietly_until_the_refill_beside_full_survivors_has_ended() {
    simulate(async || {
        let (cluster, keys) = filled(Shape::default(), 85).await;
        let (lost, front) = (&cluster.nodes[0], &cluster.fronts[0]);
        lost.kill();
        attempt(front, "get", 0..keys).await;
        let newcomer = Server::new(Program::Kvstore, "new", Machine::add(), "");
        let nodes = Value::from_iter(cluster.nodes.iter().chain([&newcomer]).map(|node| node.entry()));
        let begin = async || front.request("PUT /ring", json!({"nodes": nodes})).await.ok();
        eventually("it begins", secs(5), begin).await;
        sleep(secs(20)).await;
        let before = commits(&cluster).await;
        sleep(secs(30)).await;
        let waiting = commits(&cluster).await - before;
        note(format_args!("measured: {waiting} commits"));
        // The driver's lease and progress.
        assert!(waiting < 500, "{waiting}");
        let status = front.get("/ring/change").await.body;
        let why = status["waiting_for"].to_string();
        assert!(why.contains("the memory is full on") && why.contains("start n0"), "{status}");

        lost.replace_files(&Files::default());
        lost.start();
        let took = until_voting(lost, secs(60)).await;
        note(format_args!("measured: {took:?}"));
        eventually("it completes", secs(120), async || {
            let status = front.get("/ring/change").await.ok()?;
            let is_done = status["last_change"] == "completed";
            is_done.then_some(()).ok_or(status.to_string())
        })
        .await;
        assert_all_readable(&cluster, keys).await;
    });
}
