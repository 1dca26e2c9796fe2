//! Ring changes under faults.

use std::rc::Rc;

use serde_json::{Value, json};
use tokio::join;
use tokio::time::sleep;

use super::availability::Exception;
use super::faults::{notice, strike};
use super::outages::outage;
use super::plan::{Dice, MAX_NODES, MAX_RF};
use super::world::{REPAIR_TIME, World, tolerance};
use super::{cold_keys, replicas};
use crate::cluster::{Program, Server, Shape, front_flags};
use crate::engine::{Machine, eventually, note, secs};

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

pub async fn change_ring(world: &World, dice: &Dice) {
    let (old, old_rf, (nodes, body)) = (world.cluster().nodes, world.rf.get(), next_nodes(world, dice));
    let rf = dice
        .pick(&[world.rf.get(), world.rf.get(), 2, 1 + dice.below(MAX_RF)])
        .min(nodes.len());
    move_to(world, dice, nodes.clone(), rf, body).await;
    if dice.one_in(3) && old.iter().all(|node| node.is_running()) {
        // Nodes get their former partitions back, after the tombstones of some keys in them are gone.
        world.recover().await;
        replicas::check_quorums(world).await;
        cold_keys::change(world, dice.fork()).await;
        sleep(world.plan.tombstone_keep + secs(10)).await;
        let entries: Vec<_> = old.iter().map(|node| node.entry()).collect();
        move_to(world, dice, old.clone(), old_rf, json!({"nodes": entries})).await;
    }
    for node in old.iter().chain(&nodes) {
        if node.is_running() && !is_in(&world.cluster().nodes, node) {
            node.kill();
        }
    }
}

fn is_in(nodes: &[Rc<Server>], node: &Server) -> bool {
    nodes.iter().any(|other| other.name == node.name)
}

/// Makes one ring change under faults, or abandons it.
async fn move_to(world: &World, dice: &Dice, nodes: Vec<Rc<Server>>, rf: usize, mut body: Value) {
    let old = world.cluster();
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
}
