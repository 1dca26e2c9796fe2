//! Ends a charge for an order that the battery already covers, if the drone then arrives sooner than the planned one.
//!
//! The drone keeps charging while a more urgent order needs more battery, or an older one that is about as urgent. Otherwise short orders
//! would starve long ones.

use std::collections::HashMap;

use domain::delivery::Delivery;
use domain::drone::{Drone, DroneStatus};

use super::on_demand::{HELPED_MAX, Reservation};
use crate::chargers::Chargers;
use crate::policy::forecast::{Forecast, ends_charge};
use crate::policy::spare::{SpareDrones, promised_drones};
use crate::policy::urgency::{self, PREEMPTION_MARGIN};
use crate::policy::{Assignment, Plan, Snapshot};
use crate::rules::Rules;

/// Whether only its charge keeps `drone` from taking an order.
pub(super) fn may_end(drone: &Drone, rules: &Rules) -> bool {
    drone.status == DroneStatus::Charging
        && !drone.top_up
        && drone.battery > rules.critical_battery_pct
        && drone.trouble().is_none()
        && drone.may_get_orders()
}

/// The new pairs. `planned` and `reserved` have the orders that wait for each drone.
pub(super) fn plan<'a>(
    snapshot: &Snapshot<'a>,
    plan: &Plan<'_>,
    planned: &HashMap<&str, &Delivery>,
    reserved: &HashMap<&str, Reservation<'_>>,
    rules: &Rules,
) -> Vec<Assignment> {
    let (now, zones) = (snapshot.now, snapshot.zones);
    let is_stuck = |drone: &Drone| drone.is_frozen(now) && !drone.is_at_its_charger();
    let mut drones: Vec<&'a Drone> =
        snapshot.drones.iter().copied().filter(|drone| may_end(drone, rules) && !is_stuck(drone)).collect();
    let weight = |order: &Delivery| urgency::weight(order, now, zones, rules);
    let flown =
        snapshot.swappable.iter().filter(|order| plan.taken_back.iter().all(|pair| pair.delivery_id != order.id));
    let orders = snapshot.pending.iter().chain(flown).copied().filter(|order| !was_given_back(order));
    let Some(top_weight) = orders.clone().map(weight).reduce(f64::max) else {
        return Vec::new();
    };
    let no_queues = Chargers::new(&[], zones, rules);
    let left_min = |drone| {
        Forecast::new(drone, None, snapshot, &no_queues, rules).map_or(f64::INFINITY, |charged| charged.charging_min())
    };
    drones.retain(|drone| ends_charge(top_weight, left_min(drone)));
    if drones.is_empty() {
        return Vec::new();
    }
    let mut rivals = promised_drones(snapshot, plan, rules);
    for drone in &snapshot.drones {
        if let Some(order) = planned.get(drone.id.as_str()) {
            rivals.entry(&order.id).or_insert_with(|| Forecast::now(drone));
        }
        if let Some(order) = snapshot.flights.get(drone.id.as_str()).filter(|order| !order.is_on_board()) {
            rivals.entry(&order.id).or_insert_with(|| Forecast::now(drone)).free_in_min -= rules.swap_gain_min;
        }
    }
    let unhelped: Vec<_> = (plan.unserved.iter().copied().take(HELPED_MAX))
        .filter(|order| reserved.values().all(|helper| helper.order.id != order.id))
        .collect();
    let is_needed = |drone: &Drone, own: &Delivery| {
        let (id, as_it_is) = (drone.id.as_str(), Forecast::now(drone));
        let mut others =
            (planned.get(id).into_iter()).chain(reserved.get(id).map(|helper| &helper.order)).chain(&unhelped);
        others.any(|other| {
            let margin = if (other.due_at(), &other.id) < (own.due_at(), &own.id) {
                PREEMPTION_MARGIN
            } else {
                -PREEMPTION_MARGIN
            };
            weight(other) + margin > weight(own)
                && rules.carries(drone.kind, other.drone_type())
                && (was_given_back(other) || !as_it_is.has_battery_for(other, zones, rules))
                && as_it_is.charged_for(other, zones, rules).is_some()
        })
    };
    let mut spare = SpareDrones::new(drones.into_iter().map(Forecast::now));
    let pair = |order: &Delivery| {
        let rival_min = rivals.get(order.id.as_str()).map(|rival| {
            rival.free_in_min + zones.way_km(rival.at, order.origin) / rules.pace.km_per_min(rival.record.kind)
        });
        // A drone that stays for this order also stays for the less urgent ones after it.
        let drone = std::iter::from_fn(|| spare.take(order, rival_min.map(f64::next_down), snapshot, rules))
            .find(|drone| ends_charge(weight(order), left_min(drone)) && !is_needed(drone, order))?;
        Some(Assignment::of((order, drone)))
    };
    let room = rules.max_assign_per_round.saturating_sub(plan.assignments.len());
    urgency::ranked(orders, now, zones, rules).into_iter().take(HELPED_MAX).filter_map(pair).take(room).collect()
}

/// Replaces what `plan` has for the orders of `pairs`.
pub(super) fn amend(plan: &mut Plan<'_>, pairs: Vec<Assignment>, snapshot: &Snapshot<'_>) {
    let is_moved = |id: &String| pairs.iter().any(|pair| pair.delivery_id == *id);
    for order in snapshot.swappable.iter().filter(|order| is_moved(&order.id)) {
        plan.taken_back
            .extend(order.drone_id.clone().map(|drone_id| Assignment { delivery_id: order.id.clone(), drone_id }));
    }
    plan.assignments.retain(|pair| !is_moved(&pair.delivery_id));
    plan.remove_waiting(&pairs);
    plan.assignments.extend(pairs);
}

/// A drone has run low on its way to this order, and the bare minimum of battery would only repeat that.
fn was_given_back(order: &Delivery) -> bool {
    order.aborted_pickups() > 0
}
