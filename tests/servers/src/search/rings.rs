//! Ring changes under faults.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;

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
use super::zones::{other_disks, swap_disks, zone_outage};
use super::{cold_keys, replicas, requests};
use crate::cluster::{Files, Program, Server, Shape, ZoneByNode, front_flags};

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
    ZoneOutage,
    LostZone,
}

/// What a change does to the availability zones.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Zoning {
    /// Single nodes join and leave.
    Kept,
    /// Besides that, all nodes get new zones.
    Drawn,
    Dropped,
    ZoneReplaced,
    ZoneRemoved,
}

/// The ring that a change leads to.
#[derive(Clone)]
struct Goal {
    nodes: Vec<Rc<Server>>,
    /// By newcomer, the node whose seat it takes.
    replaces: BTreeMap<String, String>,
    zones: ZoneByNode,
    rf: usize,
}

impl Goal {
    /// The body of `PUT /ring`.
    fn body(&self, present: &ZoneByNode) -> Value {
        let entry = |node: &Rc<Server>| {
            let replaces = self.replaces.get(&node.name);
            let zone = self.zones.get(&node.name);
            let name = if zone == present.get(replaces.unwrap_or(&node.name)) {
                node.name.clone()
            } else {
                format!("{}/{}", zone.map_or("", String::as_str), node.name)
            };
            json!({"name": name, "url": node.url, "replaces": replaces})
        };
        json!({"nodes": Value::from_iter(self.nodes.iter().map(entry)), "rf": self.rf})
    }

    fn has_valid_zones(&self) -> bool {
        let size = |zone| self.zones.values().filter(|other| *other == zone).count();
        self.zones.values().all(|zone| 2 * size(zone) < self.nodes.len())
    }
}

fn draw_goal(world: &World, dice: &Dice) -> Goal {
    use Zoning::{Drawn, Dropped, Kept, ZoneRemoved, ZoneReplaced};
    let (mut nodes, present) = (dice.shuffled(world.cluster().nodes), world.zones.borrow().clone());
    let zoning = match (world.plan.zone_sizes, present.is_empty()) {
        ([], _) => Dropped,
        (_, true) => Drawn,
        (_, false) => {
            world.pick(dice, "zones: ", &[Kept, Kept, Kept, Drawn, Dropped, ZoneReplaced, ZoneReplaced, ZoneRemoved])
        }
    };
    let (leaving, joining) = dice.pick(&[(0, 0), (0, 1), (0, 1), (0, 2), (1, 0), (1, 0), (1, 1), (1, 1), (2, 2)]);
    let (mut left, joining) = if matches!(zoning, ZoneReplaced | ZoneRemoved) {
        let zone = world.zone_of(&nodes[0]);
        nodes.retain(|node| !is_in(&zone, node));
        (zone.clone(), if zoning == ZoneReplaced { zone.len() } else { 0 })
    } else {
        (nodes.split_off(nodes.len().saturating_sub(leaving).max(1)), joining)
    };
    let (mut zones, mut replaces) = (present.clone(), BTreeMap::new());
    zones.retain(|name, _| nodes.iter().any(|node| node.name == *name));
    let new_zone = dice.one_in(2).then(|| format!("z{}", 100 + world.new_id()));
    for _ in 0..joining.min(MAX_NODES - nodes.len()) {
        let name = format!("n{}", world.new_id());
        let old = left.pop();
        let zone = match &old {
            Some(_) if zoning == ZoneReplaced && new_zone.is_some() => new_zone.as_ref(),
            Some(old) => present.get(&old.name),
            None => present.get(&dice.pick(&nodes).name).or(new_zone.as_ref()),
        };
        zones.insert(name.clone(), zone.cloned().unwrap_or_else(|| "z99".to_owned()));
        replaces.extend(old.filter(|_| dice.one_in(2)).map(|old| (name.clone(), old.name.clone())));
        let flags = &world.plan.shape.node_flags;
        nodes.push(Server::new(Program::Kvstore, &name, Machine::add(), flags));
    }
    if zoning == Drawn {
        let count = dice.pick(&[3, 3, 4]);
        let zone = |(at, node): (usize, &Rc<Server>)| (node.name.clone(), format!("z{}", at % count));
        zones = nodes.iter().enumerate().map(zone).collect();
    }
    let rf = dice.pick(&[world.rf(), world.rf(), 2, 1 + dice.below(MAX_RF)]);
    let mut goal = Goal { rf: rf.min(nodes.len()), nodes, replaces, zones };
    if zoning == Dropped || !goal.has_valid_zones() {
        goal.zones.clear();
    }
    goal
}

pub async fn change_ring(world: &World, dice: &Dice) {
    let back = Goal {
        nodes: world.cluster().nodes,
        replaces: BTreeMap::new(),
        zones: world.zones.borrow().clone(),
        rf: world.rf(),
    };
    let goal = draw_goal(world, dice);
    let (old, nodes) = (back.nodes.clone(), goal.nodes.clone());
    move_to(world, dice, goal).await;
    if dice.one_in(3) && old.iter().all(|node| node.is_running()) {
        // Nodes get their former partitions back, after the tombstones of some keys in them are gone.
        world.recover().await;
        replicas::check_quorums(world).await;
        cold_keys::change(world, dice.fork()).await;
        sleep(world.plan.tombstone_keep + secs(10)).await;
        move_to(world, dice, back).await;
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

/// The nodes of this one's zone in either ring, if both rings tolerate their loss.
fn shared_zone(node: &Server, servers: &[Rc<Server>], rings: &[Scope; 2]) -> Option<Vec<Rc<Server>>> {
    let zone_of = |node: &Server| rings.iter().find_map(|ring| ring.zones.get(&node.name));
    let zone = zone_of(node)?;
    let nodes = Vec::from_iter(servers.iter().filter(|other| zone_of(other) == Some(zone)).cloned());
    let is_lost = |name: &String| nodes.iter().any(|node| node.name == *name);
    rings.iter().all(|ring| ring.tolerates(is_lost)).then_some(nodes)
}

/// Makes one ring change under faults, or abandons it.
async fn move_to(world: &World, dice: &Dice, goal: Goal) {
    let (old, body) = (world.cluster(), goal.body(&world.zones.borrow()));
    let Goal { nodes, zones, rf, .. } = goal;
    let mut servers: Vec<_> =
        old.servers().chain(nodes.iter().filter(|node| !is_in(&old.nodes, node))).cloned().collect();
    let leaving = old.nodes.iter().find(|node| !is_in(&nodes, node));
    if leaving.is_none() && (nodes.len(), rf) == (old.nodes.len(), world.rf()) && zones == *world.zones.borrow() {
        return outage(world, dice, &old.fronts[..1]).await;
    }
    let rings = [world.scope(None), Scope::of(&nodes, rf, &zones)];
    let dead = leaving.filter(|_| world.tolerance() > 0 && dice.one_in(3));
    // All that leave of its zone.
    let dead = dead.map(|dead| Vec::from_iter(world.zone_of(dead).into_iter().filter(|node| !is_in(&nodes, node))));
    let dead_weight = rings[0].weight(dead.iter().flatten().map(|node| &node.name));
    let tolerance = rings[1].tolerance().min(world.tolerance() - dead_weight);
    let victim = Rc::clone(dice.pick(&Vec::from_iter(servers.iter().filter(|server| {
        server.program == Program::Kvstore && dead.as_ref().is_none_or(|dead| !is_in(dead, server))
    }))));
    let (victim, zone) = (&victim, shared_zone(&victim, &servers, &rings).unwrap_or_default());
    let mut overlaps = vec![Overlap::NoFault, Overlap::Outage, Overlap::Outage, Overlap::NewKvfronts];
    overlaps.extend(dead.is_none().then_some(Overlap::Abandoned));
    // A refill would wait for the dead node.
    if tolerance > 0 && dead.is_none() {
        overlaps.extend([Overlap::Refill, Overlap::LostDisk, Overlap::LostDisk, Overlap::DamagedDisk]);
        if !zone.is_empty() {
            overlaps.extend([Overlap::ZoneOutage, Overlap::LostZone].repeat(4));
        }
    }
    let overlap = world.pick(dice, "RingChange with ", &overlaps);
    let _death = dead.as_ref().map(|dead| world.lose(dead));
    if let Some(dead) = &dead {
        world.report.borrow_mut().count(format_args!("RingChange with a dead zone"), dead.len() > 1);
        dead.iter().for_each(|node| node.kill());
        servers.retain(|server| !is_in(dead, server));
        cold_keys::change(world, dice.fork()).await;
    }
    let zone_disks = match overlap {
        Overlap::LostZone => other_disks(world, dice, &zone).await,
        _ => Vec::new(),
    };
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
                && let Some(ring) = settled_ring(&old.fronts[0], number).await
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
                Overlap::ZoneOutage => zone_outage(world, dice, &zone, &servers).await,
                Overlap::LostZone => swap_disks(world, (&zone, &zone_disks), zone.len(), async {}).await,
            }
        }
    );
    let mut end = Value::Null;
    for front in &old.fronts {
        end = eventually("the change ends", REPAIR_TIME, async || {
            let status = front.get("/ring/change").await.ok()?;
            let has_ended =
                status["phase"] == "settled" && status["number"].as_u64() >= number && status["waiting_for"].is_null();
            if has_ended { Ok(status["last_change"].clone()) } else { Err(status.to_string()) }
        })
        .await;
    }
    note(format_args!("the change is {end}"));
    assert!(end == "completed" || overlap == Overlap::Abandoned, "the change gave up by itself");
    if end == "completed" {
        let flags = front_flags(&nodes, &Shape { rf, ..world.plan.shape.clone() });
        old.fronts.iter().for_each(|front| drop(front.flags.replace(flags.clone())));
        world.ring.replace(Ring::fetch(&old.fronts[0]).await.unwrap());
        world.cluster.borrow_mut().nodes = nodes;
        world.zones.replace(zones);
    }
}

/// The kvfront's ring, if it is settled and not older than this document. One that has just restarted shows the ring of its settings.
async fn settled_ring(front: &Server, number: Option<u64>) -> Option<Rc<Ring>> {
    let (ring, report) = join!(Ring::fetch(front), front.get("/cluster"));
    let (report, change) = (&report.body, &report.body["change"]);
    let is_new = change["phase"] == "settled" && change["number"].as_u64() >= number;
    ring.ok().filter(|ring| is_new && report["epoch"] == ring.epoch)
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
