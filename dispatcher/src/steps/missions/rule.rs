//! How a drone's record follows the decisions of [`domain::mission`], and what its battery [reaches](domain::reach).

use domain::control::requests::Note;
use domain::drone::{Drone, DroneStatus};
use domain::mission::Decision;
use domain::no_fly::LEAD_SEC;
use domain::zones::ZonesConfig;

use crate::fleet::{Change, DroneChange};
use crate::rules::Rules;

/// The record after `decision`; `None` if there is nothing to do.
pub(super) fn next_record(drone: &Drone, decision: &Decision, now: f64) -> Option<Drone> {
    if drone.status == DroneStatus::Lost {
        // Its position and battery are outdated.
        return drone.condition().is_interrupted().then(|| drone.replace_trouble(None, now));
    }
    let next = decision.apply(drone);
    if !decision.has_returned_parcel() {
        return next;
    }
    // It must not start another order with this parcel on board. An operator's own reason is kept.
    let next = next.as_ref().unwrap_or(drone);
    let reason = format!("has the parcel of order {} on board", next.order_id()?).parse::<Note>().ok();
    Some(next.taken_out(reason.as_ref().filter(|_| !drone.is_out_by_itself()), now))
}

/// The change of a drone that is stranded or no longer so, must leave a zone, or flies to a closed charger.
pub(super) fn plan(drone: &Drone, zones: &ZonesConfig, rules: &Rules, now: f64) -> Option<DroneChange> {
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
    Some(DroneChange { drone_id: drone.id.clone(), change, why })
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
