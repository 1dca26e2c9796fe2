//! Episodes: outages, lost, damaged or wrong disks, and ring changes. Each begins as soon as all nodes vote again, while hints and tombstones still wait.

use virtual_time::note;

use super::disks::{damage_disk, lose_disk, mount_wrong_disks, write_ahead};
use super::memory::starve_refill;
use super::outages::{outage, relay};
use super::plan::Dice;
use super::rings::change_ring;
use super::world::World;
use super::zones::{lose_zone, zone_outage};
use super::{replicas, requests};

#[derive(Debug, Clone, Copy)]
enum Episode {
    /// Of as many nodes as the ring tolerates.
    Outage,
    /// Of any servers.
    WideOutage,
    Relay,
    RingChange,
    LostDisk,
    /// A lost disk, whose node returns with too little memory.
    SmallMemory,
    DamagedDisk,
    WrongDisks,
    FutureVersion,
    ZoneOutage,
    LostZone,
}

pub async fn run_one(world: &World, dice: &Dice) {
    use Episode::{
        DamagedDisk, FutureVersion, LostDisk, LostZone, Outage, Relay, RingChange, SmallMemory, WideOutage, WrongDisks,
        ZoneOutage,
    };
    let (cluster, tolerance) = (world.cluster(), world.tolerance());
    let servers = dice.shuffled(cluster.servers().cloned().collect());
    let nodes = dice.shuffled(cluster.nodes);
    let mut episodes = [[Outage, Outage, WideOutage], [RingChange; 3], [Outage, RingChange, WideOutage]].concat();
    if tolerance > 0 {
        episodes.extend([LostDisk, LostDisk, LostDisk, SmallMemory, DamagedDisk, WrongDisks, Relay, Relay]);
        if !world.zones.borrow().is_empty() {
            episodes.extend([ZoneOutage, ZoneOutage, LostZone, LostZone, LostZone, RingChange].repeat(3));
        }
        // The clock of a whole machine has to jump.
        if servers.iter().filter(|server| server.machine == nodes[0].machine).count() == 1 {
            episodes.push(FutureVersion);
        }
    }
    requests::fail_some(world, dice, requests::CLIENTS, &nodes);
    let episode = world.pick(dice, "", &episodes);
    note(format_args!("episode: {episode:?}"));
    match episode {
        Outage => outage(world, dice, &nodes[..1 + dice.below(tolerance.max(1))]).await,
        WideOutage => outage(world, dice, &servers[..1 + dice.below(servers.len())]).await,
        Relay => relay(world, dice, &nodes[..3]).await,
        RingChange => change_ring(world, dice).await,
        LostDisk => lose_disk(world, dice, &nodes[0], &servers).await,
        SmallMemory => starve_refill(world, dice, &nodes[0]).await,
        DamagedDisk => damage_disk(world, dice, &nodes[0]).await,
        WrongDisks => mount_wrong_disks(world, dice).await,
        FutureVersion => write_ahead(world, dice, &nodes[0]).await,
        ZoneOutage => zone_outage(world, dice, &world.zone_of(&nodes[0]), &servers).await,
        LostZone => lose_zone(world, dice, &world.zone_of(&nodes[0]), &servers).await,
    }
    world.recover().await;
    replicas::check_quorums(world).await;
}
