//! Corrects a snapshot by what the dispatcher knows beyond the records, so that matching, charging and estimates all agree on it.
//!
//! The corrected records are copies, which are never stored.

use std::cell::LazyCell;

use domain::delivery::Delivery;
use domain::drone::{Drone, DroneStatus};

use crate::chargers::Chargers;
use crate::policy::forecast::Forecast;
use crate::policy::{Snapshot, may_be_taken_back, urgency};
use crate::rules::Rules;
use crate::state::State;

/// From this share of the planned speed on, a drone is on time. Corners and the timing of reports explain the rest.
const ON_TIME_RATE: f64 = 0.7;

/// Owns the copies, each with its index in the snapshot.
#[derive(Default)]
pub(crate) struct Corrections {
    drones: Vec<(usize, Drone)>,
    orders: Vec<(usize, Delivery)>,
}

impl Corrections {
    /// In the result, a late drone is frozen for its expected delay, and an order has no deadline if no drone can meet that.
    pub(crate) fn apply<'a>(&'a mut self, state: &State, mut snapshot: Snapshot<'a>) -> Snapshot<'a> {
        for (index, &drone) in snapshot.drones.iter().enumerate() {
            if let Some(sec) = delay_sec(state, drone, &snapshot) {
                let freeze_until = Some(snapshot.now + sec);
                self.drones.push((index, Drone { freeze_until, ..drone.clone() }));
            }
        }
        for (index, drone) in &self.drones {
            snapshot.drones[*index] = drone;
        }
        self.orders = without_lost_deadlines(&snapshot, &state.parts.rules);
        for (index, order) in &self.orders {
            snapshot.pending[*index] = order;
        }
        snapshot
    }
}

/// How much later than planned `drone` will be free; infinite if nobody can tell.
fn delay_sec(state: &State, drone: &Drone, snapshot: &Snapshot<'_>) -> Option<f64> {
    if drone.is_available() || !drone.status.is_active() || drone.is_frozen(snapshot.now) {
        return None;
    }
    let (rules, rate) = (&state.parts.rules, state.watchdog.rate(drone));
    let flight = snapshot.flights.get(drone.id.as_str()).copied();
    if drone.faults().not_moving
        || (flight.is_some() && (drone.trouble().is_some() || state.watchdog.is_overdue(drone)))
    {
        return Some(f64::INFINITY);
    }
    if rate >= ON_TIME_RATE {
        return None;
    }
    let waits_for_crew =
        flight.and_then(Delivery::target).is_some_and(|stop| drone.pos.distance_km(stop) <= rules.arrive_eps_km);
    let planned = Forecast::new(drone, flight, snapshot, &Chargers::new(&[], snapshot.zones, rules), rules)?;
    Some(if waits_for_crew { f64::INFINITY } else { rules.pace.clock_sec(planned.free_in_min) * (1.0 / rate - 1.0) })
}

fn without_lost_deadlines(snapshot: &Snapshot<'_>, rules: &Rules) -> Vec<(usize, Delivery)> {
    let (now, zones) = (snapshot.now, snapshot.zones);
    let fleet = LazyCell::new(|| {
        let mut fleet = Forecast::of_fleet(snapshot, &Chargers::new(&snapshot.drones, zones, rules), rules);
        // An urgent order can also wake a drone, end its charge, or take it from another order.
        let may_start = |drone: &&Drone| match snapshot.flights.get(drone.id.as_str()) {
            Some(flight) => may_be_taken_back(flight, drone, now, rules),
            None => drone.status != DroneStatus::Lost,
        };
        fleet.extend(snapshot.drones.iter().copied().filter(may_start).map(Forecast::now));
        fleet
    });
    let is_lost = |order: &Delivery| {
        let left_min = rules.pace.minutes(order.deadline.unwrap_or(f64::INFINITY) - now);
        let loaded_km = zones.way_km(order.origin, order.destination);
        !fleet.iter().any(|drone| {
            let is_in_time = |start_min: f64, km: f64| {
                start_min + (km + loaded_km) / rules.pace.km_per_min(drone.record.kind) <= left_min
            };
            // The straight line rules out most drones without a search for the way.
            rules.carries(drone.record.kind, order.drone_type())
                && is_in_time(drone.free_in_min, drone.at.distance_km(order.origin))
                && is_in_time(drone.at_origin(order, snapshot, rules).free_in_min, 0.0)
        })
    };
    (snapshot.pending.iter().copied().enumerate())
        .filter(|(_, order)| urgency::deadline_weight(order, now, zones, rules) > 0.0)
        .take(rules.pending_scan_limit)
        .filter(|(_, order)| is_lost(order))
        .map(|(index, order)| (index, Delivery { deadline: None, ..order.clone() }))
        .collect()
}
