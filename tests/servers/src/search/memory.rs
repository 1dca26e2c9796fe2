//! Small memory budgets: a refilled node without room, and survivors that clients have filled.

use std::rc::Rc;

use futures_util::future::join_all;
use serde_json::{Value, json};
use tokio::time::sleep;
use virtual_time::{eventually, ms, note, secs};

use super::disks::swap_disk;
use super::exceptions::{Exception, Lasting};
use super::faults::restart_fronts;
use super::plan::{Dice, is_small};
use super::requests;
use super::world::{COLD, REPAIR_TIME, World};
use crate::cluster::{Files, Server};

/// The memory that gives an index room for about one more record.
const BYTES_PER_RECORD: u64 = 128;
/// More than any run needs.
const AMPLE_BYTES: u64 = 1 << 30;
/// The prefix of keys that are only ever deleted.
const ABSENT: &str = "absent/";

fn set_memory(node: &Server, bytes: u64) {
    node.machine.hardware(|machine| machine.memory_bytes = bytes);
}

async fn status(node: &Server) -> Value {
    eventually("the node responds", REPAIR_TIME, async || node.get("/status").await.ok()).await
}

/// A node returns on an empty disk, with memory for about a quarter of its records. It gets its memory back after a while.
pub async fn starve_refill(world: &World, dice: &Dice, node: &Rc<Server>) {
    let usual = node.machine.hardware(|machine| machine.memory_bytes);
    set_memory(node, status(node).await["records"].as_u64().unwrap() * BYTES_PER_RECORD / 3);
    swap_disk(world, dice, node, &Files::default()).await;
    status(node).await;
    // It has read its limit. Other nodes may share the machine.
    set_memory(node, usual);
    eventually("the refill ends, or says that it lacks room", REPAIR_TIME, async || {
        if status(node).await["standing"] == "voting" {
            return Ok(());
        }
        let check = world.any_front(dice).get("/ready").await.body["checks"]["refill"].take();
        (check["code"] == "no_room").then_some(()).ok_or(check.to_string())
    })
    .await;
    sleep(dice.time(&[0, 3_000, 10_000])).await;
    restart(world, node);
}

fn restart(world: &World, node: &Rc<Server>) {
    let outage = world.lose(std::slice::from_ref(node));
    node.kill();
    node.start();
    outage.end();
}

/// Sends a batch whose operations may fail, and returns whether any has succeeded.
async fn attempt(world: &World, dice: &Dice, op: &str, keys: impl Iterator<Item = String>) -> bool {
    let ops = Value::from_iter(keys.map(|key| json!({"op": op, "key": key})));
    let batch = world.any_front(dice).request("POST /kv/batch", json!({"ops": ops})).await;
    let mut results = batch.body["results"].as_array().into_iter().flatten();
    results.any(|result| result["ok"] == true)
}

/// Whether this run ends with [`squeeze`].
pub fn is_squeezed(world: &World, dice: &Dice) -> bool {
    let is_picked = dice.one_in(4) && is_small(world.plan.cold_keys, world.plan.value_bytes) && world.tolerance() > 0;
    world.report.borrow_mut().count(format_args!("FullSurvivors"), is_picked);
    is_picked
}

/// All nodes get a small budget, one loses its disk, and reads and deletes fill the others. Its refill has to write nothing while it lacks
/// room, and to end once it has some. No value changes, and the other clients have ended. Returns the exception for the small budgets.
pub async fn squeeze(world: &World, dice: &Dice) -> Lasting {
    note("episode: FullSurvivors");
    let nodes = dice.shuffled(world.cluster().nodes);
    let statuses = join_all(nodes.iter().map(|node| status(node))).await;
    let records = statuses.iter().filter_map(|status| status["records"].as_u64());
    let bytes = (records.max().unwrap() * 4 / 3).next_power_of_two() * BYTES_PER_RECORD;
    for node in &nodes {
        set_memory(node, bytes);
        restart(world, node);
    }
    world.recover().await;

    let (lost, outage) = (&nodes[0], world.lose(&nodes));
    let delete = async || attempt(world, dice, "delete", (0..40).map(|_| format!("{ABSENT}{}", world.new_id()))).await;
    let read = async || attempt(world, dice, "get", dice.shuffled(world.history.keys(COLD)).into_iter().take(40)).await;
    lost.kill();
    for _ in 0..dice.pick(&[0, 5]) {
        read().await;
    }
    for _ in 0..12 {
        if !delete().await {
            break;
        }
    }
    // It also gets the tombstones that wait for it, which may be all that the other nodes hold.
    let enough = bytes * (nodes.len() as u64 - 1).next_power_of_two();
    set_memory(lost, if dice.one_in(2) { bytes / 4 } else { enough });
    lost.replace_files(&Files::default());
    lost.start();
    // Watches read the keys of failed deletes again and again, and other jobs go on with the keys that the lost node has no part in.
    let is_only_job = world.plan.watchers == 0 && nodes.len() < 2 * world.rf();
    if is_only_job || dice.one_in(2) {
        check_waiting(world, lost, if is_only_job { &nodes } else { &nodes[..1] }).await;
    }
    if status(lost).await["max_records"].as_u64() < Some(bytes / BYTES_PER_RECORD) {
        set_memory(lost, enough);
        restart(world, lost);
    }
    requests::fail_some(world, dice, requests::REFILL, &nodes);
    if dice.one_in(3) {
        restart_fronts(world, dice, &world.cluster().fronts).await;
    }
    let clients = async {
        loop {
            tokio::join!(delete(), read(), sleep(ms(300)));
        }
    };
    let votes = async || lost.get("/ready/voting").await.ok();
    tokio::select! {
        () = clients => {}
        _ = eventually("the refill ends beside full nodes", REPAIR_TIME, votes) => {}
    }
    outage.end();
    world.recover().await;
    let full = world.exceptions.begin(Exception::FullNodes);
    wait_while_full_nodes_collect(world, &nodes).await;
    full
}

/// A tombstone that only one node has needs room on another, until it is old enough to be collected. So full nodes collect a few at a time,
/// and take longer than any other repair. This returns once no node is full, or the records have stopped falling.
async fn wait_while_full_nodes_collect(world: &World, nodes: &[Rc<Server>]) {
    let mut before = u64::MAX;
    loop {
        let statuses = join_all(nodes.iter().map(|node| status(node))).await;
        let records: u64 = statuses.iter().filter_map(|status| status["records"].as_u64()).sum();
        let is_full = |status: &Value| status["records"].as_u64() >= status["max_records"].as_u64();
        if records >= before || !statuses.iter().any(is_full) {
            return;
        }
        before = records;
        sleep(world.plan.tombstone_keep + secs(15)).await;
    }
}

/// Ends a [`squeeze`]. Its budget may be no more than a node's lasting records, and a put on a deleted key needs room.
pub async fn restore(world: &World) {
    for node in &world.cluster().nodes {
        set_memory(node, AMPLE_BYTES);
        restart(world, node);
    }
    world.recover().await;
}

/// If the lost node is full, these `nodes` commit nothing once the promises of failed requests are collected.
async fn check_waiting(world: &World, lost: &Server, nodes: &[Rc<Server>]) {
    let commits = async || {
        let report = world.cluster().fronts[0].get("/cluster").await.ok().unwrap();
        let is_watched = |shown: &&Value| nodes.iter().any(|node| shown["name"] == node.name);
        let watched = report["nodes"].as_array().unwrap().iter().filter(is_watched);
        Vec::from_iter(watched.map(|shown| shown["commit"].as_u64().unwrap()))
    };
    sleep(2 * world.plan.tombstone_keep + secs(30)).await;
    let (before, status) = (commits().await, status(lost).await);
    if status["standing"] != "voting" {
        assert!(status["records"].as_u64() >= status["max_records"].as_u64(), "it has room: {status}");
        sleep(secs(10)).await;
        assert_eq!(commits().await, before, "a refill without room writes");
    }
}
