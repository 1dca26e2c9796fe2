//! Outages, and what happens right after them.

use std::rc::Rc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::join;
use tokio::time::sleep;
use virtual_time::{ms, secs};

use super::cold_keys::{self, change_soon};
use super::faults::{strike, take_down};
use super::plan::Dice;
use super::world::{COLD, World};
use super::{requests, scans};
use crate::cluster::Server;

pub async fn outage(world: &World, dice: &Dice, targets: &[Rc<Server>]) {
    let servers: Vec<_> = world.cluster().servers().cloned().collect();
    join!(strike(world, dice.fork(), &servers, targets.to_vec(), world.tolerance()), change_soon(world, dice.fork()));
    requests::fail_some(world, dice, requests::REPAIR, &world.cluster().nodes);
    // These meet stale copies, and race with the handoff.
    match dice.below(5) {
        0 => change_soon(world, dice.fork()).await,
        1 => drop(join!(world.recover(), cold_keys::read(world, dice.fork()))),
        2 => {
            // This one meets the collection of the tombstones.
            join!(world.recover(), sleep(world.plan.tombstone_keep - secs(2)));
            strike(world, dice.fork(), &servers, vec![dice.pick(&servers)], world.tolerance()).await;
        }
        3 => {
            // The node that returned has no time to catch up.
            join!(strike(world, dice.fork(), &servers, vec![dice.pick(&servers)], 0), async {
                sleep(secs(1)).await;
                cold_keys::read(world, dice.fork()).await;
            });
        }
        _ => {}
    }
}

/// Each of these nodes fails just before the previous one returns. So hints and stale copies outlast several outages, and the collection of
/// later tombstones.
pub async fn relay(world: &World, dice: &Dice, nodes: &[Rc<Server>]) {
    let mut begins = Duration::ZERO;
    let legs = nodes.iter().map(|node| {
        let (dice, wait) = (dice.fork(), begins);
        let duration = if dice.one_in(3) { secs(4) } else { world.plan.tombstone_keep + secs(10) };
        begins += duration - ms(20);
        async move {
            sleep(wait).await;
            join!(take_down(world, dice.fork(), node, duration), async {
                sleep(ms(1_500)).await;
                scans::scan(world, &dice, COLD).await;
                cold_keys::rewrite(world, &dice, 30).await;
            });
        }
    });
    join_all(legs).await;
}
