//! Keeps the drones' records in step with what their batteries reach: see [`domain::reach`].

use domain::drone::{Drone, DroneStatus};
use domain::geo::Point;
use domain::zones::ZonesConfig;
use kv_client::KvError;

use super::Engine;
use crate::fleet::{Change, DroneChange};
use crate::rules::Rules;

/// Seconds between two looks at the whole fleet. Meanwhile each single change is checked for reach.
const REACH_EVERY_SEC: f64 = 1.0;

/// Battery that a stranded drone must have to spare before it counts as free again, percent. Telemetry jitters.
const UNSTRAND_MARGIN_PCT: f64 = 2.0;

impl Engine {
    /// Marks and unmarks stranded drones, and redirects those whose charger is gone or out of reach.
    pub(super) async fn check_reach(&mut self) -> Result<(), KvError> {
        let now = self.now();
        if !self.reach_due.is_due(now, REACH_EVERY_SEC) {
            return Ok(());
        }
        self.reach_due.done(now);
        let drones = self.mirror.drones.values().map(|stored| &stored.record);
        let changes = drones
            .filter_map(|drone| plan(drone, &self.zones, &self.parts.rules, now))
            .collect();
        for applied in self.change_drones(changes).await? {
            if applied.change == Change::Strand {
                tracing::warn!(drone = applied.drone_id, "stranded: {}", applied.why);
            }
        }
        Ok(())
    }
}

fn plan(drone: &Drone, zones: &ZonesConfig, rules: &Rules, now: f64) -> Option<DroneChange> {
    let is_stranded = drone.status != DroneStatus::Lost && is_stranded(drone, zones, rules);
    let (change, why) = match (drone.stranded, is_stranded) {
        (was, true) if !was || drone.is_sent_to_charge() => (Change::Strand, "it cannot reach any charger"),
        (true, false) => (Change::Unstrand, "it is no longer stranded"),
        (_, true) => return None,
        _ if must_leave(drone, zones, now) => (Change::Charge { at: None }, "a no-fly zone will soon apply there"),
        _ => {
            let at = better_charger(drone, zones, rules)?;
            (Change::Aim { at }, "its charger is gone or out of reach")
        }
    };
    Some(DroneChange {
        drone_id: drone.id.clone(),
        change,
        why,
    })
}

fn is_stranded(drone: &Drone, zones: &ZonesConfig, rules: &Rules) -> bool {
    if !drone.stranded {
        return rules.energy.strands(drone, zones);
    }
    let lower = drone.moved(drone.pos, drone.battery - UNSTRAND_MARGIN_PCT, drone.at_charge);
    rules.energy.strands(&lower, zones)
}

/// Whether an idle drone stands in a zone that does not apply yet. Once it does, the drone stays on the ground.
fn must_leave(drone: &Drone, zones: &ZonesConfig, now: f64) -> bool {
    let is_free = drone.status == DroneStatus::Idle && drone.out_of_service.is_none();
    is_free && zones.no_fly.zone_of(drone.pos).is_some() && zones.no_fly.applying_at(drone.pos, now).is_none()
}

/// Where a drone that was sent to charge should go instead; `None` if its target is fine.
fn better_charger(drone: &Drone, zones: &ZonesConfig, rules: &Rules) -> Option<Point> {
    if let Some(aimed) = drone.aimed(zones) {
        return aimed.charge_at;
    }
    let target = drone.charge_at.filter(|_| drone.is_sent_to_charge())?;
    if rules.energy.gets_to(drone, target, zones) {
        return None;
    }
    let (nearest, _) = zones.nearest_charge(drone.pos)?;
    (nearest != target).then_some(nearest)
}
