//! Which requests are rejected: those that waiting does not help. Customers can read the texts, so they omit operators' reasons.

use domain::delivery::Delivery;
use domain::delivery::assignment::AssignmentRejection::{DroneUnavailable, OutOfRange, Timeout, WrongClass};
use domain::delivery::assignment::{AssignmentRejection, AssignmentRequest};
use domain::drone::{Drone, DroneStatus};

use crate::policy::forecast::Forecast;
use crate::state::State;
use crate::state::mirror::{Order, Screening};
use crate::steps::scale;

/// The longest wait for a requested drone, in seconds. No forgotten request holds an order for ever.
const WAIT_MAX_SEC: f64 = 3_600.0;

/// Why `request`, which waits, cannot be carried out.
pub(super) fn obstacle(
    state: &State,
    order: &Order,
    request: &AssignmentRequest,
) -> Option<(AssignmentRejection, String)> {
    let (record, id, now) = (&order.stored.record, &request.drone_id, state.now());
    let Some(drone) = state.mirror.drones.get(id).map(|stored| &stored.record) else {
        return Some((DroneUnavailable, format!("{id} has no valid record")));
    };
    let (class, needed) = (drone.kind, record.drone_type());
    // Its pause may have lost a race.
    let waited_sec = (following_fleet(state, record, request).as_ref().unwrap_or(request)).waited_sec(record, now);
    let (reason, what) = if !state.parts.rules.carries(class, needed) {
        let note = if class > needed { " under POLICY=greedy" } else { "" };
        let (class, needed) = (class.name(), needed.name());
        (WrongClass, format!("is {class}, and the parcel needs a {needed} drone{note}"))
    } else if let Some(what) = unavailability(state, drone, now) {
        (DroneUnavailable, what.to_owned())
    } else if order.screening != Screening::Blocked && is_out_of_range(state, drone, record, now) {
        (OutOfRange, "cannot fly it safely, even after charging".to_owned())
    } else if waited_sec > WAIT_MAX_SEC {
        (Timeout, format!("has not taken it within {WAIT_MAX_SEC} s"))
    } else {
        return None;
    };
    Some((reason, format!("{id} {what}")))
}

/// `request` with its timeout paused or running, as the fleet's stop demands; `None` if it is so already.
pub(super) fn following_fleet(
    state: &State,
    order: &Delivery,
    request: &AssignmentRequest,
) -> Option<AssignmentRequest> {
    let stopped_since = state.stops.fleet.as_ref().map(|stop| stop.mark.since);
    request.following_fleet(order, stopped_since, state.now())
}

/// The stop of the whole fleet is not among these, because no other drone could fly either.
fn unavailability(state: &State, drone: &Drone, now: f64) -> Option<&'static str> {
    let is_pool_full = || (state.parts.rules.autoscale).is_some_and(|limits| scale::active(state) >= limits.pool_max);
    Some(match drone.status {
        DroneStatus::Lost => "is lost",
        _ if drone.is_out_by_itself() || drone.has_unreadable_hold() => "is out of service",
        _ if drone.recall.is_some() => "is recalled",
        _ if drone.stranded && !state.awaits_relocation(drone, now) => "is stranded",
        _ if state.is_faulty(drone) && !is_last_resort(state, drone, now) => "has a fault",
        DroneStatus::Inactive | DroneStatus::Retiring if is_pool_full() => "is parked, and DRONE_POOL_MAX are active",
        _ => return None,
    })
}

fn is_last_resort(state: &State, drone: &Drone, now: f64) -> bool {
    drone.status.is_active() && !state.excluded_drones(now).contains(drone.id.as_str())
}

/// A drone that has a task is judged where that ends.
fn is_out_of_range(state: &State, drone: &Drone, order: &Delivery, now: f64) -> bool {
    let (zones, rules, forecast) = (&state.zones, &state.parts.rules, Forecast::now(drone));
    drone.status != DroneStatus::Busy
        && !state.is_under_mission_rule(drone, now)
        && !forecast.has_battery_for(order, zones, rules)
        && (drone.faults().charge_ended || forecast.charged_for(order, zones, rules).is_none())
}
