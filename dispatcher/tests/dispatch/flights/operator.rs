//! What operators and customers do, as the gateway writes it.

use domain::control::requests::Ending;
use domain::control::{OutOfService, REASON_ENDED_BY_OPERATOR};
use domain::drone::{Drone, DroneStatus};
use domain::keys;
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;

use super::simulation::Simulation;
use crate::support::World;

#[derive(Debug, Clone, Copy)]
enum Act {
    /// Cancels the drone's order, or ends it after the pickup.
    EndOrder,
    TakeOut,
    Recall,
    RecallWithParcel,
    CancelRecall,
    StopFleet,
}

const ACTS: [Act; 6] =
    [Act::EndOrder, Act::TakeOut, Act::Recall, Act::RecallWithParcel, Act::CancelRecall, Act::StopFleet];

pub(super) fn act(sim: &Simulation, random: &mut StdRng) {
    let (world, now) = (&sim.world, sim.world.now());
    let (act, id) = (ACTS.choose(random).unwrap(), &sim.crafts.choose(random).unwrap().id);
    let drone = world.kv.drone(id);
    sim.trace(format_args!("operator: {act:?} {id}"));
    match act {
        Act::EndOrder => end_order(world, &drone),
        Act::TakeOut => stop(world, &drone),
        Act::Recall => recall(sim, &drone, random),
        Act::RecallWithParcel => {
            end_order(world, &drone.taken_out(None, now));
            recall(sim, &world.kv.drone(id), random);
        }
        Act::CancelRecall => world.kv.set_drone(drone.recall_cancelled()),
        Act::StopFleet => world.kv.set(keys::FLEET_OUT_OF_SERVICE, &OutOfService::renewed(None, None, true, now)),
    }
}

pub(super) fn stop(world: &World, drone: &Drone) {
    let stopped = drone.taken_out(None, world.now());
    world.kv.set(&keys::stop_key(&drone.id), &stopped.out_of_service);
    world.kv.set_drone(stopped);
}

/// Puts the fleet and each drone back into service.
pub(super) fn resume(world: &World) {
    world.kv.delete(keys::FLEET_OUT_OF_SERVICE);
    for drone in world.fleet().iter().filter(|drone| drone.is_out_by_itself()) {
        world.resume(&drone.id);
    }
}

fn recall(sim: &Simulation, drone: &Drone, random: &mut StdRng) {
    let (world, zones) = (&sim.world, &sim.in_force);
    let charger = zones.charge_point(random.random_range(0..zones.charge_points().len())).unwrap();
    if drone.status != DroneStatus::Lost && world.rules.energy.may_send(drone, charger, zones) {
        let recalled = world.recalled(drone.clone(), Some(charger));
        world.kv.set_drone(recalled.sent_home(charger).unwrap_or(recalled));
    }
}

fn end_order(world: &World, drone: &Drone) {
    let Some(order) = drone.order_id().and_then(|id| world.kv.delivery(id)) else {
        return;
    };
    let (now, note) = (world.now(), "no longer needed".parse().unwrap());
    let ended = order.cancel(now).or_else(|_| order.end(Ending::Failed, REASON_ENDED_BY_OPERATOR, &note, now));
    let Ok(ended) = ended else { return };
    world.kv.set(&keys::delivery(&order.id), &ended);
    world.kv.delete(&keys::open(&order.id));
    if let Ok(idle) = world.with_stops(drone.clone()).relieved(&order.id, &world.zones, now) {
        world.kv.set_drone(idle);
    }
}
