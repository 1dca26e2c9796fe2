//! Which drones the steps may use: not those that an operator withholds, that the mission rule controls, or that are unreliable.
//!
//! A drone that is stuck or late with its report is the last resort: it gets or keeps an order only if no sound drone could fly that.
//! So a fleet of one, or one that is silent as a whole, goes on as soon as it can. A drone with an old parcel gets no order at all.

use std::collections::HashSet;

use domain::control::Permission;
use domain::delivery::Delivery;
use domain::drone::{Drone, DroneStatus};
use domain::energy::FULL_PCT;
use domain::mission;
use domain::mission::Action;

use crate::state::State;

impl State {
    /// Whether an operator or an unreadable hold keeps `drone` from getting orders. A stop counts before its record shows it.
    pub(crate) fn withholds(&self, drone: &Drone) -> bool {
        self.stops.of(drone).permission(drone) != Permission::TakeOffAndOrders
    }

    /// Whether the record of `drone` does not show a stop yet. No flight may be decided from such a record.
    pub(crate) fn lacks_stop(&self, drone: &Drone) -> bool {
        self.stops.of(drone).are_missing_from(drone)
    }

    /// Whether a change of the city has left a simulated drone behind. It needs no operator, because drone-sim relocates it.
    pub(crate) fn awaits_relocation(&self, drone: &Drone, now: f64) -> bool {
        let is_too_far = |at| drone.pos.distance_km(at) * self.parts.rules.energy.battery_per_km > drone.battery;
        !self.zones.bounds.contains(drone.pos)
            && drone.is_of_simulator()
            && drone.is_simulated(now)
            && self.zones.charge_points().all(is_too_far)
    }

    /// Whether `drone` is parked and may be switched off. Nothing would notice that until it is woken and misses an order.
    pub(crate) fn is_parked_and_silent(&self, drone: &Drone) -> bool {
        !drone.status.is_active() && !drone.is_of_simulator() && !self.watchdog.has_fresh_report(drone)
    }

    /// Whether the rule alone moves `drone`: it keeps a parcel, shelters from a zone, or may not start anything where it is.
    pub(crate) fn is_under_mission_rule(&self, drone: &Drone, now: f64) -> bool {
        drone.status != DroneStatus::Busy
            && (drone.keeps_parcel()
                || drone.is_sheltering()
                || self.awaits_relocation(drone, now)
                || drone.trouble().is_some_and(|trouble| trouble.action == Action::StayOnGround)
                || mission::is_in_closed_airspace(drone.pos, &self.zones, now))
    }

    /// Whether a fault keeps `drone` from flying orders.
    pub(crate) fn is_faulty(&self, drone: &Drone) -> bool {
        let faults = drone.faults();
        let stays_empty = |pct| pct <= self.parts.rules.critical_battery_pct;
        faults.not_moving || faults.old_parcel.is_some() || faults.battery_limit.is_some_and(stays_empty)
    }

    /// A silent drone with an order has [`crate::silence`]'s limit instead.
    fn is_unreliable(&self, drone: &Drone) -> bool {
        self.is_faulty(drone) || (drone.status != DroneStatus::Busy && self.watchdog.is_overdue(drone))
    }

    /// The ids of the drones that the next plan leaves out.
    pub(crate) fn excluded_drones(&self, now: f64) -> HashSet<&str> {
        let drones = self.mirror.drones.values().map(|stored| &stored.record);
        let unreliable: Vec<&Drone> =
            drones.filter(|drone| drone.status.is_active() && self.is_unreliable(drone)).collect();
        // Without a waiting order or a swap to win, a late drone is still sent to charge like any other.
        let is_contested = || self.mirror.orders.values().any(|order| !order.stored.record.is_on_board());
        let is_contested = !unreliable.is_empty() && is_contested();
        let uncovered = if is_contested { self.uncovered_orders(now) } else { Vec::new() };
        let is_needed =
            |drone: &Drone| !drone.has_old_parcel() && uncovered.iter().any(|order| self.could_fly(drone, order));
        unreliable
            .into_iter()
            .filter(|drone| (is_contested || self.is_faulty(drone)) && !is_needed(drone))
            .map(|drone| drone.id.as_str())
            .collect()
    }

    /// The waiting orders that no sound drone could fly.
    fn uncovered_orders(&self, now: f64) -> Vec<&Delivery> {
        let sound: Vec<&Drone> = self.sound_drones(now).collect();
        (self.mirror.pending().take(self.parts.rules.pending_scan_limit))
            .filter(|order| !sound.iter().any(|drone| self.could_fly(drone, order)))
            .collect()
    }

    /// The drones that report, work, and are in service or can be woken.
    pub(crate) fn sound_drones(&self, now: f64) -> impl Iterator<Item = &Drone> {
        let drones = self.mirror.drones.values().map(|stored| &stored.record);
        drones.filter(move |drone| {
            drone.status != DroneStatus::Lost
                && !self.is_parked_and_silent(drone)
                && !drone.stranded
                && !self.is_faulty(drone)
                && !self.watchdog.is_overdue(drone)
                && !self.withholds(drone)
                && !self.is_under_mission_rule(drone, now)
        })
    }

    /// Whether class and range allow it, sooner or later. Straight lines keep this cheap.
    pub(crate) fn could_fly(&self, drone: &Drone, order: &Delivery) -> bool {
        let rules = &self.parts.rules;
        rules.carries(drone.kind, order.drone_type())
            && rules.energy.feasible(FULL_PCT, drone.pos.distance_km(order.origin))
    }
}
