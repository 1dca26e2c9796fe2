//! Faults of a whole availability zone.

use std::rc::Rc;

use tokio::join;
use tokio::time::sleep;
use virtual_time::{eventually, ms};

use super::cold_keys::{self, change_soon};
use super::disks::outdate_files;
use super::faults::{cut_off, fail_together, notice, restart_fronts, restart_fronts_among, strike};
use super::plan::Dice;
use super::world::{COLD, REPAIR_TIME, World};
use super::{requests, scans};
use crate::cluster::{Files, Program, Server};

#[derive(Debug, Clone, Copy)]
enum Outage {
    /// One fault, for the same time.
    Together,
    CutOff,
    /// Each machine has a fault of its own.
    Mixed,
}

/// What a zone's nodes start on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Disks {
    Empty,
    Old,
    /// Each has one of those, or its own files.
    Mixed,
}

/// What else is wrong when they do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Overlap {
    NoFault,
    /// A new kvfront inside the zone sees only nodes that confirm each other.
    CutOff,
    NewKvfronts,
    /// One node starts long before the others.
    Staggered,
}

/// These nodes, and the kvfronts in their zone: those on their machines, and maybe one more.
fn with_fronts(dice: &Dice, nodes: &[Rc<Server>], servers: &[Rc<Server>]) -> Vec<Rc<Server>> {
    let is_alone = |front: &&Rc<Server>| servers.iter().filter(|other| other.machine == front.machine).count() == 1;
    let is_front = |server: &&Rc<Server>| server.program == Program::Kvfront;
    let one_more = servers.iter().filter(is_front).filter(is_alone).nth(dice.below(2));
    let on_machines = servers.iter().filter(|server| nodes.iter().any(|node| node.machine == server.machine));
    on_machines.chain(one_more).cloned().collect()
}

/// The zone of these nodes fails, and returns with its data.
pub async fn zone_outage(world: &World, dice: &Dice, nodes: &[Rc<Server>], servers: &[Rc<Server>]) {
    let (hit, duration) = (with_fronts(dice, nodes, servers), dice.time(&[400, 3_000, 6_000, 15_000, 45_000]));
    let kinds = [Outage::Together, Outage::Together, Outage::CutOff, Outage::Mixed];
    let kind = world.pick(dice, "a zone's outage: ", &kinds);
    let (fault, scanner) = (dice.fork(), dice.fork());
    join!(
        async {
            match kind {
                Outage::Together => fail_together(world, fault, &hit, servers, duration).await,
                Outage::CutOff => cut_off(world, fault, &hit, servers, duration).await,
                Outage::Mixed => strike(world, fault, servers, hit.clone(), 0).await,
            }
        },
        change_soon(world, dice.fork()),
        async {
            sleep(duration / 2).await;
            scans::scan(world, &scanner, COLD).await;
        }
    );
}

/// The files that these nodes will start on. `None` is a node's own.
pub async fn other_disks(world: &World, dice: &Dice, nodes: &[Rc<Server>]) -> Vec<Option<Files>> {
    let kind = world.pick(dice, "a zone's disks: ", &[Disks::Empty, Disks::Old, Disks::Mixed]);
    let disk = |node: &Rc<Server>| match (kind, dice.below(3)) {
        (Disks::Empty, _) | (Disks::Mixed, 0) => Some(Files::default()),
        (Disks::Old, _) | (Disks::Mixed, 1) => Some(node.copy_files()),
        (Disks::Mixed, _) => None,
    };
    let disks = nodes.iter().map(disk).collect();
    if kind != Disks::Empty {
        outdate_files(world, dice).await;
    }
    disks
}

/// Kills all these nodes, and starts the first `at_once` of them on their disks. The others start after `between`.
pub async fn swap_disks(
    world: &World,
    (nodes, disks): (&[Rc<Server>], &[Option<Files>]),
    at_once: usize,
    between: impl Future<Output = ()>,
) {
    let outage = world.lose(nodes);
    for (node, disk) in nodes.iter().zip(disks) {
        node.kill();
        disk.iter().for_each(|files| node.replace_files(files));
    }
    nodes[..at_once].iter().for_each(|node| node.start());
    between.await;
    nodes[at_once..].iter().for_each(|node| node.start());
    outage.end();
}

/// The zone of these nodes returns on empty or old files.
pub async fn lose_zone(world: &World, dice: &Dice, nodes: &[Rc<Server>], servers: &[Rc<Server>]) {
    use Overlap::{CutOff, NewKvfronts, NoFault, Staggered};
    let overlap = world.pick(dice, "LostZone with ", &[NoFault, CutOff, CutOff, NewKvfronts, Staggered]);
    // The nodes cannot record each other's progress while those requests fail.
    world.failing.take();
    let disks = other_disks(world, dice, nodes).await;
    let (disks, all) = ((nodes, &disks[..]), nodes.len());
    match overlap {
        NoFault => swap_disks(world, disks, dice.pick(&[0, all]), cold_keys::change(world, dice.fork())).await,
        NewKvfronts => swap_disks(world, disks, all, restart_fronts(world, dice, servers)).await,
        CutOff => {
            let (inside, duration) = (with_fronts(dice, nodes, servers), dice.time(&[6_000, 15_000]));
            join!(cut_off(world, dice.fork(), &inside, servers, duration), async {
                sleep(ms(100)).await;
                swap_disks(world, disks, all, async {}).await;
                restart_fronts_among(world, dice, &inside, servers).await;
                cold_keys::change(world, dice.fork()).await;
            });
        }
        Staggered => {
            let alone = async {
                cold_keys::change(world, dice.fork()).await;
                // With two of a zone in one list, the node needs its neighbours.
                if world.scope(None).laps() == 1 {
                    let votes = async || nodes[0].get("/ready/voting").await.ok();
                    eventually("a node votes without the rest of its zone", REPAIR_TIME, votes).await;
                }
            };
            swap_disks(world, disks, 1, alone).await;
        }
    }
    notice(&nodes[0], "standing", "filling").await;
    requests::fail_some(world, dice, requests::REFILL, &world.cluster().nodes);
    match dice.below(4) {
        0 => zone_outage(world, dice, nodes, servers).await,
        1 => restart_fronts(world, dice, servers).await,
        2 => cold_keys::change(world, dice.fork()).await,
        _ => {}
    }
}
