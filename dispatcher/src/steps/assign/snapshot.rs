//! The policy's snapshot: those of the mirror's orders and drones about which something can be decided now.

use std::collections::HashSet;

use domain::delivery::{Delivery, Leg};
use domain::drone::{Drone, DroneStatus};

use crate::limits::SWAPPABLE_MAX;
use crate::policy::{Snapshot, may_be_taken_back};
use crate::state::State;
use crate::steps::assign::Assign;

impl Assign {
    /// The current snapshot. It leaves out:
    ///
    /// - Orders and drones that are held off for a while, and stranded drones without an order.
    /// - Drones that an operator withholds, that stand in a no-fly zone, or that keep a parcel.
    /// - Unreliable drones, unless an order has no other: see [`State::excluded_drones`].
    /// - Pending orders that a drone is already busy with. Reconciling finishes these half-made assignments.
    /// - Drones that an order names but that do not hold it. Reconciling decides whether they resume it or charge for it.
    pub(crate) fn snapshot<'a>(&self, state: &'a State, now: f64, wants_swaps: bool) -> Snapshot<'a> {
        let (mirror, rules) = (&state.mirror, &state.parts.rules);
        let excluded_drones = state.excluded_drones(now);
        let is_usable = |id: &str| !self.hold_off.contains_key(id) && !excluded_drones.contains(id);
        let claimed = mirror.claimed();
        let all = mirror.drones.values().map(|stored| &stored.record);
        let fleet = all.clone().filter(|drone| !state.withholds(drone) && !state.is_under_mission_rule(drone, now));
        let busy = all.filter(|drone| drone.status == DroneStatus::Busy);
        let held: HashSet<&str> = busy.filter_map(|drone| drone.current_delivery.as_deref()).collect();
        let mut pending: Vec<_> =
            (mirror.pending()).filter(|order| is_usable(&order.id) && !held.contains(order.id.as_str())).collect();
        // An order that was placed ahead of its time queues from that time.
        if pending.iter().any(|order| order.not_before.is_some()) {
            pending.sort_by(|a, b| a.due_at().total_cmp(&b.due_at()));
        }
        let flights = mirror.flights().map(|(stored, drone)| (&stored.record, drone));
        let to_fetch = mirror.flights_of(|order| wants_swaps && order.leg != Some(Leg::ToDestination));
        let swappable = to_fetch.map(|(stored, drone)| (&stored.record, drone)).filter(|(order, drone)| {
            is_usable(&order.id)
                && is_usable(&drone.id)
                && !state.withholds(drone)
                && may_be_taken_back(order, drone, now, rules)
        });
        Snapshot {
            now,
            zones: &state.zones,
            pending,
            drones: fleet
                .filter(|drone| !drone.stranded || drone.status == DroneStatus::Busy)
                .filter(|drone| is_usable(&drone.id) && !claimed.contains(drone.id.as_str()))
                .collect(),
            flights: flights.map(|(order, drone)| (drone.id.as_str(), order)).collect(),
            swappable: farthest(swappable),
        }
    }
}

/// The [`SWAPPABLE_MAX`] orders whose drones are farthest from the pick-up, oldest first.
fn farthest<'a>(flights: impl Iterator<Item = (&'a Delivery, &'a Drone)>) -> Vec<&'a Delivery> {
    let mut orders: Vec<_> = flights.map(|(order, drone)| (drone.pos.distance_km(order.origin), order)).collect();
    orders.sort_by(|a, b| b.0.total_cmp(&a.0));
    orders.truncate(SWAPPABLE_MAX);
    orders.sort_by(|a, b| a.1.id.cmp(&b.1.id));
    orders.into_iter().map(|(_, order)| order).collect()
}
