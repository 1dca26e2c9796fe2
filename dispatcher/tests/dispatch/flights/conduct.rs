//! The invariants about stopped drones and about those that misbehave.

use std::collections::{BTreeMap, BTreeSet};

use domain::delivery::{Delivery, REASON_DRONE_LOST};
use domain::drone::{Drone, DroneStatus};
use domain::mission::GoalAction;

use super::breach::{Breach, Violation};
use super::craft::{Craft, Pilot};
use crate::support::World;

/// How long a fault may last before the drone's record shows it, seconds.
const UNNOTICED_MAX_SEC: f64 = 60.0;

/// A goal that is nearer than this does not show whether a drone can fly, km.
const NEAR_KM: f64 = 0.1;

#[derive(Default)]
pub(super) struct Conduct {
    /// Stopped drones that a crew has switched off at a charger.
    switched_off: BTreeSet<String>,
    /// Drones that confirm, and were lost with a parcel.
    loaded: BTreeSet<String>,
    /// Since when a drone has failed at the same task.
    failing: BTreeMap<String, (GoalAction, Option<String>, f64)>,
}

impl Conduct {
    pub(super) fn note_switched_off(&mut self, drone: &Drone) {
        if drone.status != DroneStatus::Lost {
            self.switched_off.insert(drone.id.clone());
        }
    }

    pub(super) fn note_unloaded(&mut self, id: &str) {
        self.loaded.remove(id);
    }

    pub(super) fn note_end(&mut self, order: &Delivery, world: &World) {
        let lost = (order.drone_id.as_ref()).filter(|_| order.reason.as_deref() == Some(REASON_DRONE_LOST));
        let drone = lost.map(|id| world.kv.drone(id));
        let shown = drone.filter(|drone| drone.confirms && drone.status == DroneStatus::Lost);
        self.loaded.extend(shown.map(|drone| drone.id));
    }

    /// A new dispatcher has no history of the drones.
    pub(super) fn note_restart(&mut self) {
        self.failing.clear();
    }

    /// Judges an aircraft after a round.
    pub(super) fn check(&mut self, craft: &Craft, world: &World) -> Result<(), Violation> {
        let (id, now, response) = (&craft.id, world.now(), &craft.response);
        if self.switched_off.contains(id) {
            let drone = world.kv.drone(id);
            if drone.is_out_by_itself() && craft.silent_until > now {
                Breach::LostDuringSwap.unless(drone.status != DroneStatus::Lost, &drone)?;
            } else {
                self.switched_off.remove(id);
            }
        }
        let fetches = response.action == GoalAction::PickUp && craft.answered_at >= now;
        Breach::TwoParcelsOnDrone.unless(!(fetches && self.loaded.contains(id)), craft)?;

        let is_stuck = craft.stuck_until > now
            && response.action != GoalAction::Stay
            && response.waypoints.last().is_some_and(|to| craft.pos.distance_km(*to) > NEAR_KM);
        let is_flat = response.action == GoalAction::Charge
            && response.may_charge
            && !craft.is_under_way()
            && (craft.capacity_pct..world.rules.full_after_pct).contains(&craft.battery);
        if !(is_stuck || is_flat) || craft.silent_until > now || world.kv.drone(id).faults().list().next().is_some() {
            self.failing.remove(id);
            return Ok(());
        }
        let task = (response.action, response.delivery_id.clone(), now);
        let known = self.failing.entry(id.clone()).or_insert_with(|| task.clone());
        if (known.0, &known.1) != (task.0, &task.1) {
            *known = task;
        }
        let breach = if is_stuck { Breach::StuckUnnoticed } else { Breach::ChargesForEver };
        breach.unless(now - known.2 <= UNNOTICED_MAX_SEC, craft)
    }
}

/// Whether an operator's latest request for `craft` is a stop. drone-sim learns of the fleet's stop only from the drone's record.
pub(super) fn is_stopped(craft: &Craft, drone: &Drone, world: &World) -> bool {
    let of_fleet =
        || (world.kv.stop_keys(&craft.id).fleet.map(|stop| stop.mark)).filter(|_| craft.pilot != Pilot::Simulated);
    let stop = drone.out_of_service.clone().or_else(of_fleet);
    stop.is_some_and(|stop| drone.recall.is_none_or(|recall| recall.since < stop.since))
}
