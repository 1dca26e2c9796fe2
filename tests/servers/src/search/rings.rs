//! Ring changes under faults.

use std::cell::Cell;
use std::rc::Rc;
use std::slice;

use serde_json::{Value, json};
use tokio::join;
use tokio::time::sleep;
use virtual_time::{Machine, eventually, ms, note, now, secs};

use super::disks::{damage_disk, other_disk, swap_disk};
use super::exceptions::{Exception, Scope};
use super::faults::{notice, restart_fronts, strike};
use super::outages::outage;
use super::placement::Ring;
use super::plan::{Dice, MAX_NODES, MAX_RF};
use super::world::{REPAIR_TIME, World};
use super::{cold_keys, replicas, requests};
use crate::cluster::{Files, Program, Server, Shape, front_flags};

/// What happens to a ring change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Overlap {
    NoFault,
    Outage,
    NewKvfronts,
    Abandoned,
    /// It begins during a refill.
    Refill,
    LostDisk,
    DamagedDisk,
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

pub async fn change_ring(world: &World, dice: &Dice) {
    let (old, old_rf, (nodes, body)) = (world.cluster().nodes, world.rf(), next_nodes(world, dice));
    let rf = dice
        .pick(&[world.rf(), world.rf(), 2, 1 + dice.below(MAX_RF)])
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
    if leaving.is_none() && (nodes.len(), rf) == (old.nodes.len(), world.rf()) {
        return outage(world, dice, &old.fronts[..1]).await;
    }
    let rings = [world.scope(None), Scope::of(&nodes, rf)];
    let dead = leaving.filter(|_| world.tolerance() > 0 && dice.one_in(3));
    let tolerance = rings[1]
        .tolerance()
        .min(world.tolerance() - usize::from(dead.is_some()));
    let mut overlaps = vec![Overlap::NoFault, Overlap::Outage, Overlap::Outage, Overlap::NewKvfronts];
    overlaps.extend(dead.is_none().then_some(Overlap::Abandoned));
    // A refill would wait for the dead node.
    if tolerance > 0 && dead.is_none() {
        overlaps.extend([
            Overlap::Refill,
            Overlap::LostDisk,
            Overlap::LostDisk,
            Overlap::DamagedDisk,
        ]);
    }
    let overlap = world.pick(dice, "RingChange with ", &overlaps);
    let _death = dead.map(|dead| world.lose(slice::from_ref(dead)));
    if let Some(dead) = dead {
        dead.kill();
        servers.retain(|server| server.name != dead.name);
        cold_keys::change(world, dice.fork()).await;
    }
    let victim = dice.pick(&Vec::from_iter(
        servers.iter().filter(|server| server.program == Program::Kvstore),
    ));
    let disk = match overlap {
        Overlap::Refill | Overlap::LostDisk => other_disk(world, dice, victim).await,
        _ => Files::default(),
    };
    if overlap == Overlap::Refill {
        swap_disk(world, dice, victim, &disk).await;
        notice(victim, "standing", "filling").await;
    }
    // A check of the old ring's quorums may be in progress.
    drop(world.cold_writer.lock().await);
    let _change = world.exceptions.begin(Exception::RingChange(rings));
    let leaving = old.nodes.iter().filter(|node| !is_in(&nodes, node));
    let _feeds = Vec::from_iter(leaving.map(|node| world.exceptions.begin(Exception::LostFeed(node.name.clone()))));
    body["rf"] = rf.into();
    let number = begin(&old.fronts[0], &body).await;
    // Newcomers come last. Copies that they miss are left to the joint phase.
    requests::fail_some(world, dice, requests::RING_CHANGE, &nodes[nodes.len() - 1..]);
    let (writer, reader, phase) = (dice.fork(), dice.fork(), dice.pick(&["copying", "joint"]));
    let (is_settled, began) = (Cell::new(false), now());
    join!(
        async {
            match writer.below(6) {
                0 => {}
                1..4 => cold_keys::trickle(world, writer, &is_settled).await,
                _ => {
                    notice(&nodes[0], "phase", writer.pick(&["copying", "joint"])).await;
                    cold_keys::change(world, writer).await;
                }
            }
        },
        async {
            let mut status = Value::Null;
            while status["phase"] != "settled" && now() < began + secs(40) {
                sleep(ms(30)).await;
                status = old.fronts[0].get("/ring/change").await.body;
            }
            is_settled.set(true);
            // The cleanup would soon make up for a key that the new ring lacks.
            if status["phase"] == "settled"
                && status["number"].as_u64() >= number
                && let Ok(ring) = Ring::fetch(&old.fronts[0]).await
            {
                replicas::try_quorums(world, &ring, &[&old.nodes[..], &nodes].concat()).await;
            }
            cold_keys::read(world, reader).await;
        },
        async {
            notice(&nodes[0], "phase", phase).await;
            match overlap {
                Overlap::NoFault | Overlap::Refill => {}
                Overlap::Outage => strike(world, dice.fork(), &servers, vec![dice.pick(&servers)], tolerance).await,
                Overlap::NewKvfronts => {
                    sleep(dice.time(&[0, 20, 300])).await;
                    restart_fronts(world, dice, &servers).await;
                }
                Overlap::Abandoned => {
                    note("abandon the change");
                    world.any_front(dice).request("DELETE /ring/change", Value::Null).await;
                }
                Overlap::LostDisk => swap_disk(world, dice, victim, &disk).await,
                Overlap::DamagedDisk => damage_disk(world, dice, victim).await,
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
    assert!(
        end == "completed" || overlap == Overlap::Abandoned,
        "the change gave up by itself"
    );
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
        world.ring.replace(Ring::fetch(&old.fronts[0]).await.unwrap());
        world.cluster.borrow_mut().nodes = nodes;
    }
}

/// Returns the number of a document of the change.
async fn begin(front: &Server, body: &Value) -> Option<u64> {
    note(format_args!("change the ring to {body}"));
    let number = async || front.get("/ring/change").await.body["number"].as_u64();
    let before = number().await;
    eventually("the change begins", secs(60), async || {
        let response = front.request("PUT /ring", body.clone()).await;
        // An attempt with an unknown outcome may have begun it.
        let after = number().await.max(response.body["number"].as_u64());
        (after > before).then_some(after).ok_or_else(|| response.to_string())
    })
    .await
}
