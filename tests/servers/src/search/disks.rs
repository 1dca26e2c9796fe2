//! Nodes that start on lost, old or damaged files.

use std::rc::Rc;
use std::slice;

use serde_json::Value;
use tokio::join;
use tokio::time::sleep;
use virtual_time::{ms, note, secs};

use super::cold_keys::{self, change_soon};
use super::faults::{CLOCK_NOTICED_WITHIN, notice, notice_in, restart_fronts, strike, take_down};
use super::plan::Dice;
use super::requests;
use super::world::World;
use crate::cluster::{Files, Server};

/// SQLite's header. A node does not start if its format number is damaged.
const HEADER_BYTES: usize = 100;

/// What else is wrong when a node loses its disk.
#[derive(Debug, Clone, Copy)]
enum Overlap {
    NoFault,
    /// Another node has just missed writes, so some of them are left on a single node.
    StaleNode,
    /// Only the other nodes can tell that its files are old.
    NewKvfronts,
}

/// A rollback needs a witness, and the others record a node's progress every 2 s. Some files also miss the collection of tombstones.
pub async fn outdate_files(world: &World, dice: &Dice) {
    cold_keys::rewrite(world, &dice.fork(), 0).await;
    cold_keys::change(world, dice.fork()).await;
    sleep(dice.pick(&[secs(4), world.plan.tombstone_keep + secs(8)])).await;
}

/// Too many nodes for a refill start on old or empty disks, and then return on their own.
pub async fn mount_wrong_disks(world: &World, dice: &Dice) {
    let mut nodes = dice.shuffled(world.cluster().nodes);
    nodes.truncate(nodes.len() - dice.below(nodes.len() - world.tolerance()));
    let is_empty = dice.one_in(2);
    let wrong = |node: &Rc<Server>| if is_empty { Files::default() } else { node.copy_files() };
    let mut disks: Vec<_> = nodes.iter().map(wrong).collect();
    outdate_files(world, dice).await;
    for _ in 0..2 {
        let outage = world.lose(&nodes);
        for (node, disk) in nodes.iter().zip(&mut disks) {
            node.kill();
            node.replace_files(&std::mem::replace(disk, node.copy_files()));
            node.start();
        }
        outage.end();
        join!(sleep(dice.time(&[500, 5_000])), change_soon(world, dice.fork()));
    }
}

/// Flips bits in one file of a stopped node.
pub async fn damage_disk(world: &World, dice: &Dice, node: &Rc<Server>) {
    let outage = world.lose(slice::from_ref(node));
    node.stop().await;
    let mut files = Files(dice.shuffled(node.copy_files().0));
    let (path, bytes) = files.0.iter_mut().find(|(_, bytes)| bytes.len() > HEADER_BYTES).unwrap();
    note(format_args!("damage {}", path.display()));
    for _ in 0..dice.pick(&[1, 20]) {
        let at = HEADER_BYTES + dice.below(bytes.len() - HEADER_BYTES);
        bytes[at] ^= 1 << dice.below(8);
    }
    node.replace_files(&files);
    node.start();
    outage.end();
    change_soon(world, dice.fork()).await;
}

/// Leaves a version from the future on a node, whose files then have to be set aside.
pub async fn write_ahead(world: &World, dice: &Dice, node: &Rc<Server>) {
    let outage = world.lose(slice::from_ref(node));
    node.machine.set_clock_offset_ms(3_600_000);
    node.put("future", 0).await;
    node.machine.set_clock_offset_ms(0);
    join!(sleep(CLOCK_NOTICED_WITHIN), change_soon(world, dice.fork()));
    outage.end();
}

/// An empty disk, or a copy of the node's files that is old on return.
pub async fn other_disk(world: &World, dice: &Dice, node: &Server) -> Files {
    if !dice.one_in(3) {
        return Files::default();
    }
    let files = node.copy_files();
    outdate_files(world, dice).await;
    files
}

pub async fn swap_disk(world: &World, dice: &Dice, node: &Rc<Server>, files: &Files) {
    let outage = world.lose(slice::from_ref(node));
    node.kill();
    if dice.one_in(2) {
        cold_keys::change(world, dice.fork()).await;
    }
    node.replace_files(files);
    node.start();
    outage.end();
}

pub async fn lose_disk(world: &World, dice: &Dice, node: &Rc<Server>, servers: &[Rc<Server>]) {
    use Overlap::{NewKvfronts, NoFault, StaleNode};
    match world.pick(dice, "LostDisk with ", &[NoFault, NoFault, StaleNode, StaleNode, NewKvfronts]) {
        NoFault => swap_disk(world, dice, node, &other_disk(world, dice, node).await).await,
        StaleNode => {
            let (files, mut others) = (other_disk(world, dice, node).await, world.cluster().nodes);
            others.retain(|other| other.name != node.name);
            let stale = dice.pick(&others);
            join!(take_down(world, dice.fork(), &stale, secs(2)), async {
                sleep(ms(500)).await;
                cold_keys::rewrite(world, &dice.fork(), 30).await;
            });
            swap_disk(world, dice, node, &files).await;
        }
        NewKvfronts => {
            // The nodes cannot record each other's progress while those requests fail.
            world.failing.take();
            let files = node.copy_files();
            outdate_files(world, dice).await;
            swap_disk(world, dice, node, &files).await;
            restart_fronts(world, dice, servers).await;
        }
    }
    notice(node, "standing", "filling").await;
    if dice.one_in(4) {
        // Its refill begins again, on whatever the first one has left.
        take_down(world, dice.fork(), node, dice.time(&[0, 400])).await;
    }
    let sources_or_itself = dice.pick(&[world.cluster().nodes, vec![Rc::clone(node)]]);
    requests::fail_some(world, dice, requests::REFILL, &sources_or_itself);
    // Any point of the refill.
    let cluster = world.cluster();
    let keys = dice.below(world.plan.cold_keys * world.rf() / cluster.nodes.len()) as u64;
    let has_reached = |report: &Value| {
        let mut nodes = report["nodes"].as_array().into_iter().flatten();
        nodes.any(|node| node["filling"]["keys"].as_u64() >= Some(keys))
    };
    if !dice.one_in(4) {
        notice_in(&cluster.fronts[0], "/cluster", has_reached).await;
    }
    match dice.below(7) {
        5.. => restart_fronts(world, dice, servers).await,
        2.. => strike(world, dice.fork(), servers, vec![dice.pick(servers)], world.tolerance() - 1).await,
        1 => cold_keys::change(world, dice.fork()).await,
        _ => {}
    }
    notice(node, "standing", "voting").await;
}
