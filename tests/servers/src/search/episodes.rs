//! Episodes: outages, lost, damaged or wrong disks, and ring changes. Each begins as soon as all nodes vote again, while hints and tombstones still wait.

use super::disks::{damage_disk, lose_disk, mount_wrong_disks};
use super::outages::outage;
use super::plan::Dice;
use super::replicas;
use super::rings::change_ring;
use super::world::World;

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
