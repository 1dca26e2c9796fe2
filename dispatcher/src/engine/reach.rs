//! Keeps the drones' records in step with what their batteries reach: see [`domain::reach`].

use domain::drone::{Drone, DroneStatus};
use domain::no_fly::LEAD_SEC;
use domain::zones::ZonesConfig;
use kv_client::KvError;

use super::Engine;
use crate::fleet::{Change, DroneChange};
use crate::rules::Rules;

/// Seconds between two looks at the whole fleet. Meanwhile each single change is checked for reach.
const REACH_EVERY_SEC: f64 = 1.0;

impl Engine {
    /// Checks every mission, marks and unmarks stranded drones, and clears zones that are about to apply.
    pub(super) async fn check_reach(&mut self) -> Result<(), KvError> {
        let now = self.now();
        if !self.reach_due.is_due(now, REACH_EVERY_SEC) {
            return Ok(());
        }
        self.reach_due.done(now);
        self.check_missions(now).await?;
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
    let is_stranded = drone.status != DroneStatus::Lost && rules.mission().is_stranded(drone, zones, now);
    let (change, why) = match (drone.stranded, is_stranded) {
        (was, true) if !was || drone.is_sent_to_charge() => (Change::Strand, "it cannot reach any charger"),
        (true, false) => (Change::Unstrand, "it is no longer stranded"),
        (_, true) => return None,
        _ if must_leave(drone, zones, now) && !waits_out(drone, zones, rules, now) => {
            (Change::Charge { at: None }, "a no-fly zone will soon apply there")
        }
        _ => {
            let at = drone.aimed(zones)?.charge_at?;
            (Change::Aim { at }, "its record names no open charger")
        }
    };
    Some(DroneChange {
        drone_id: drone.id.clone(),
        change,
        why,
    })
}

/// Whether an idle drone stands in a zone that does not apply yet. Once it does, the drone stays on the ground.
fn must_leave(drone: &Drone, zones: &ZonesConfig, now: f64) -> bool {
    let is_free = drone.status == DroneStatus::Idle && drone.out_of_service.is_none();
    is_free && zones.no_fly.zone_of(drone.pos).is_some() && zones.no_fly.applying_at(drone.pos, now).is_none()
}

/// Whether `drone` stands at a charger that opens again before it could be back from the next one.
fn waits_out(drone: &Drone, zones: &ZonesConfig, rules: &Rules, now: f64) -> bool {
    let is_open_after = |(zone, (_, km)): (usize, (_, f64))| {
        let back_at = now + rules.pace.clock_sec(2.0 * km / rules.pace.km_per_min(drone.kind));
        km.is_finite() && !zones.no_fly.zones()[zone].applies(back_at, back_at + LEAD_SEC)
    };
    drone.at_charge
        && drone.is_on_ground(zones)
        && (zones.no_fly.zone_of(drone.pos).zip(zones.nearest_charge(drone.pos))).is_some_and(is_open_after)
}
