//! Episodes: outages, lost, damaged or wrong disks, and ring changes. Each begins as soon as all nodes vote again, while hints and tombstones still wait.

use std::rc::Rc;

use serde_json::{Value, json};
use tokio::join;
use tokio::time::{sleep, timeout};

use super::availability::Exception;
use super::faults::strike;
use super::plan::{Dice, MAX_NODES, MAX_RF};
use super::world::{REPAIR_TIME, World, tolerance};
use super::{cold_keys, replicas};
use crate::cluster::{Files, Program, Server, Shape, front_flags};
use crate::engine::{Machine, eventually, ms, note, secs};

/// SQLite's header. A node does not start if its format number is damaged.
const HEADER_BYTES: usize = 100;

pub async fn run_one(world: &World, dice: &Dice) {
    let cluster = world.cluster();
    let servers = dice.shuffled(cluster.servers().cloned().collect());
    match dice.below(14) {
        0..3 if world.tolerance() > 0 => lose_disk(world, dice, &servers).await,
        3..6 => change_ring(world, dice).await,
        6..8 => outage(world, dice, &servers[..1 + dice.below(servers.len())]).await,
        8 if world.tolerance() > 0 => damage_disk(world, dice).await,
        9 if world.tolerance() > 0 => mount_wrong_disks(world, dice).await,
        _ => {
            outage(
                world,
                dice,
                &dice.shuffled(cluster.nodes)[..1 + dice.below(world.tolerance().max(1))],
            )
            .await
        }
    }
    world.recover().await;
    replicas::check_quorums(world).await;
}

async fn outage(world: &World, dice: &Dice, targets: &[Rc<Server>]) {
    let servers: Vec<_> = world.cluster().servers().cloned().collect();
    join!(
        strike(world, dice.fork(), &servers, targets.to_vec(), world.tolerance()),
        change_soon(world, dice.fork())
    );
    // These meet stale copies, and race with the handoff.
    match dice.below(4) {
        0 => change_soon(world, dice.fork()).await,
        1 => drop(join!(world.recover(), cold_keys::read(world, dice.fork()))),
        2 => {
            // The node that returned has no time to catch up.
            world.availability.except(Exception::NoQuorum);
            join!(
                strike(world, dice.fork(), &servers, vec![dice.pick(&servers)], 0),
                async {
                    sleep(secs(1)).await;
                    cold_keys::read(world, dice.fork()).await;
                }
            );
        }
        _ => {}
    }
}

async fn change_soon(world: &World, dice: Dice) {
    sleep(dice.time(&[0, 30, 400, 1_500])).await;
    cold_keys::change(world, dice).await;
}

/// Waits a while for a state that may be too short to see.
async fn notice(node: &Server, field: &str, state: &str) {
    let poll = async {
        while node.get("/status").await.body[field] != state {
            sleep(ms(15)).await;
        }
    };
    drop(timeout(secs(5), poll).await);
}

/// A rollback needs a witness, and the others record a node's progress every 2 s.
async fn outdate_files(world: &World, dice: &Dice) {
    cold_keys::create(world, &dice.fork()).await;
    cold_keys::change(world, dice.fork()).await;
    sleep(secs(4)).await;
}

/// Too many nodes for a refill start on old or empty disks, and then return on their own.
async fn mount_wrong_disks(world: &World, dice: &Dice) {
    let mut nodes = dice.shuffled(world.cluster().nodes);
    nodes.truncate(nodes.len() - dice.below(nodes.len() - world.tolerance()));
    let is_empty = dice.one_in(2);
    let wrong = |node: &Rc<Server>| if is_empty { Files::default() } else { node.copy_files() };
    let mut disks: Vec<_> = nodes.iter().map(wrong).collect();
    outdate_files(world, dice).await;
    world.availability.except(Exception::NoQuorum);
    world.availability.except(Exception::LostFeed);
    for _ in 0..2 {
        for (node, disk) in nodes.iter().zip(&mut disks) {
            node.kill();
            node.replace_files(&std::mem::replace(disk, node.copy_files()));
            node.start();
        }
        join!(sleep(dice.time(&[500, 5_000])), change_soon(world, dice.fork()));
    }
}

/// Flips bits in one file of a stopped node.
async fn damage_disk(world: &World, dice: &Dice) {
    let node = dice.pick(&world.cluster().nodes);
    world.availability.except(Exception::LostFeed);
    world.availability.except(Exception::Refill);
    node.stop().await;
    let mut files = Files(dice.shuffled(node.copy_files().0));
    let (path, bytes) = files
        .0
        .iter_mut()
        .find(|(_, bytes)| bytes.len() > HEADER_BYTES)
        .unwrap();
    note(format_args!("damage {}", path.display()));
    for _ in 0..dice.pick(&[1, 20]) {
        let at = HEADER_BYTES + dice.below(bytes.len() - HEADER_BYTES);
        bytes[at] ^= 1 << dice.below(8);
    }
    node.replace_files(&files);
    node.start();
    change_soon(world, dice.fork()).await;
}

async fn lose_disk(world: &World, dice: &Dice, servers: &[Rc<Server>]) {
    let node = dice.pick(&world.cluster().nodes);
    let mut files = Files::default();
    if dice.one_in(3) {
        files = node.copy_files();
        outdate_files(world, dice).await;
    }
    world.availability.except(Exception::LostFeed);
    node.kill();
    if dice.one_in(2) {
        cold_keys::change(world, dice.fork()).await;
    }
    world.availability.except(Exception::Refill);
    node.replace_files(&files);
    node.start();
    notice(&node, "standing", "filling").await;
    sleep(dice.time(&[0, 700, 1_100, 2_000])).await;
    match dice.below(3) {
        0 => {
            strike(
                world,
                dice.fork(),
                servers,
                vec![dice.pick(servers)],
                world.tolerance() - 1,
            )
            .await
        }
        1 => cold_keys::change(world, dice.fork()).await,
        _ => {}
    }
    notice(&node, "standing", "voting").await;
}

/// The nodes of the next ring, and the body of `PUT /ring` without `rf`.
fn next_nodes(world: &World, dice: &Dice) -> (Vec<Rc<Server>>, Value) {
    let mut nodes = dice.shuffled(world.cluster().nodes);
    let (leaving, joining) = dice.pick(&[(0, 0), (0, 1), (0, 1), (0, 2), (1, 0), (1, 0), (1, 1), (1, 1), (2, 2)]);
    let mut left = nodes.split_off(nodes.len().saturating_sub(leaving).max(1));
    let mut entries: Vec<Value> = nodes.iter().map(|node| json!(node.name)).collect();
    for _ in 0..joining.min(MAX_NODES - nodes.len()) {
        let node = Server::new(
            Program::Kvstore,
            &format!("n{}", world.new_id()),
            Machine::add(),
            &world.plan.shape.node_flags,
        );
        let replaced = left.pop().filter(|_| dice.one_in(2)).map(|old| old.name.clone());
        entries.push(json!({"name": node.name, "url": node.url, "replaces": replaced}));
        nodes.push(node);
    }
    (nodes, json!({"nodes": entries}))
}

async fn change_ring(world: &World, dice: &Dice) {
    let (old, (nodes, mut body)) = (world.cluster(), next_nodes(world, dice));
    let is_in = |nodes: &[Rc<Server>], node: &Rc<Server>| nodes.iter().any(|other| other.name == node.name);
    let rf = dice
        .pick(&[world.rf.get(), world.rf.get(), 2, 1 + dice.below(MAX_RF)])
        .min(nodes.len());
    let mut servers: Vec<_> = old
        .servers()
        .chain(nodes.iter().filter(|node| !is_in(&old.nodes, node)))
        .cloned()
        .collect();
    let leaving = old.nodes.iter().find(|node| !is_in(&nodes, node));
    if leaving.is_none() && (nodes.len(), rf) == (old.nodes.len(), world.rf.get()) {
        return outage(world, dice, &old.fronts[..1]).await;
    }
    world.availability.except(Exception::LostFeed);
    let dead = leaving.filter(|_| world.tolerance() > 0 && dice.one_in(3));
    if let Some(dead) = dead {
        dead.kill();
        servers.retain(|server| server.name != dead.name);
        cold_keys::change(world, dice.fork()).await;
    }
    body["rf"] = rf.into();
    note(format_args!("change the ring to {body}"));
    let begin = async || old.fronts[0].request("PUT /ring", body.clone()).await.ok();
    let number = eventually("the change begins", secs(20), begin).await["number"].as_u64();
    let tolerance = tolerance(nodes.len(), rf).min(world.tolerance() - usize::from(dead.is_some()));
    let mut may_be_abandoned = false;
    let (writer, phase) = (dice.fork(), dice.pick(&["copying", "joint"]));
    join!(
        async {
            notice(&nodes[0], "phase", writer.pick(&["copying", "joint"])).await;
            if !writer.one_in(3) {
                cold_keys::change(world, writer).await;
            }
        },
        async {
            notice(&nodes[0], "phase", phase).await;
            if dice.one_in(2) {
                strike(world, dice.fork(), &servers, vec![dice.pick(&servers)], tolerance).await;
            } else if dead.is_none() && dice.one_in(3) {
                note("abandon the change");
                may_be_abandoned = true;
                world.any_front(dice).request("DELETE /ring/change", Value::Null).await;
            }
        }
    );
    let mut end = Value::Null;
    for front in &old.fronts {
        end = eventually("the change ends", REPAIR_TIME, async || {
            let status = front.get("/ring/change").await.ok()?;
            let has_ended =
                status["phase"] == "settled" && status["number"].as_u64() >= number && status["waiting_for"].is_null();
            if has_ended {
                Ok(status["last_change"].clone())
            } else {
                Err(status.to_string())
            }
        })
        .await;
    }
    note(format_args!("the change is {end}"));
    assert!(end == "completed" || may_be_abandoned, "the change gave up by itself");
    if end == "completed" {
        let flags = front_flags(
            &nodes,
            &Shape {
                rf,
                ..world.plan.shape.clone()
            },
        );
        old.fronts
            .iter()
            .for_each(|front| drop(front.flags.replace(flags.clone())));
        world.cluster.borrow_mut().nodes = nodes;
        world.rf.set(rf);
    }
    let is_removed =
        |server: &&Rc<Server>| server.program == Program::Kvstore && !is_in(&world.cluster().nodes, server);
    servers.iter().filter(is_removed).for_each(|node| node.kill());
}
