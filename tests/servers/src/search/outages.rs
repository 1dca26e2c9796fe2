//! Outages, and what happens right after them.

use std::rc::Rc;

use tokio::join;
use tokio::time::sleep;
use virtual_time::secs;

use super::cold_keys::{self, change_soon};
use super::faults::strike;
use super::plan::Dice;
use super::requests;
use super::world::World;
use crate::cluster::Server;

pub async fn outage(world: &World, dice: &Dice, targets: &[Rc<Server>]) {
    let servers: Vec<_> = world.cluster().servers().cloned().collect();
    join!(
        strike(world, dice.fork(), &servers, targets.to_vec(), world.tolerance()),
        change_soon(world, dice.fork())
    );
    requests::fail_some(world, dice.fork());
    // These meet stale copies, and race with the handoff.
    match dice.below(5) {
        0 => change_soon(world, dice.fork()).await,
        1 => drop(join!(world.recover(), cold_keys::read(world, dice.fork()))),
        2 => {
            // This one meets the collection of the tombstones.
            join!(world.recover(), sleep(world.plan.tombstone_keep - secs(2)));
            strike(
                world,
                dice.fork(),
                &servers,
                vec![dice.pick(&servers)],
                world.tolerance(),
            )
            .await;
        }
        3 => {
            // The node that returned has no time to catch up.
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
