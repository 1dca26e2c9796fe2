//! Where idle drones wait with `REPOSITION=1`: pure functions over a snapshot.
//!
//! [`dispatch_policies::Optimal`] chooses the places, as in `dronedispatch simulate`. This module shortens each flight until
//! [`Drone::may_wait_at`] allows it, and [`domain::mission`] checks it again all the way.

use std::collections::HashSet;

use dispatch_policies::policy::coverage::{LATTICE, spare_km};
use dispatch_policies::{AllFit, Demand, Heading, Optimal, Policy};
use domain::delivery::Leg;
use domain::drone::{Drone, DroneStatus};
use domain::energy::FULL_PCT;
use domain::geo::Point;
use domain::zones::ZonesConfig;

use crate::chargers::Chargers;
use crate::policy::forecast::Forecast;
use crate::policy::plane::Plane;
use crate::policy::{Promise, Snapshot};
use crate::rules::Rules;

/// A drone takes off, or changes course, only for a place that is this much farther on. Each change is a write.
const SHIFT_MIN_KM: f64 = 0.2;

/// Most places that one plan checks and writes, the largest shifts first. Each check may search for a way.
const MOVES_MAX: usize = 100;

/// A place that is not allowed is replaced by one of these shares of the way there.
const WAY_SHARES: [f64; 4] = [1.0, 0.75, 0.5, 0.25];

/// The lattice is refined, at most twice, while fewer of its points than this can be served.
const DEMAND_POINTS_MIN: usize = 100;

/// A new waiting place of a drone, or none.
#[derive(Debug)]
pub(crate) struct Move {
    pub(crate) drone_id: String,
    pub(crate) to: Option<Point>,
}

impl Move {
    pub(crate) fn new(drone: &Drone, to: Option<Point>) -> Self {
        Self { drone_id: drone.id.clone(), to }
    }

    /// The record after the move; `None` if it changes nothing, or is no longer allowed.
    pub(crate) fn apply(&self, drone: &Drone, zones: &ZonesConfig, rules: &Rules) -> Option<Drone> {
        let is_allowed =
            is_movable(drone, zones) && self.to.is_none_or(|to| drone.may_wait_at(to, zones, rules.energy));
        (is_allowed && drone.wait_at() != self.to).then(|| drone.with_wait_at(self.to))
    }
}

/// The trips to waiting places since an order was last flown. Waiting drains a real battery, so a drone that was sent out after every
/// charge would shuttle for ever.
#[derive(Debug, Default)]
pub(crate) struct Trips {
    out: HashSet<String>,
    returned: HashSet<String>,
}

impl Trips {
    pub(crate) fn note<'a>(&mut self, fleet: impl Iterator<Item = &'a Drone>) {
        for drone in fleet {
            if !drone.may_get_orders() {
                // An operator has ended this trip, not the battery.
                self.out.remove(&drone.id);
            } else if drone.is_sent_to_charge() || (drone.at_charge && drone.wait_at().is_none()) {
                // A short charge can begin and end between two rounds.
                self.returned.extend(self.out.take(&drone.id));
            } else if drone.wait_at().is_some() && !self.out.contains(&drone.id) {
                self.out.insert(drone.id.clone());
            }
        }
    }

    /// Whether the drone `id` may be sent out: not if its last trip has ended at a charger.
    pub(crate) fn allows(&self, id: &str) -> bool {
        !self.returned.contains(id)
    }
}

/// Equal demand wherever an order can begin.
pub(crate) fn demand(zones: &ZonesConfig, rules: &Rules) -> Demand {
    let (bounds, plane) = (&zones.bounds, Plane::new(&zones.bounds));
    let low = plane.point(Point::new(bounds.lat_min, bounds.lon_min));
    let high = plane.point(Point::new(bounds.lat_max, bounds.lon_max));
    let chargers: Vec<Point> = zones.open_charge_points().collect();
    let is_served = |place: Point| {
        let is_in_range = |charger: &Point| rules.energy.feasible(FULL_PCT, 2.0 * charger.distance_km(place));
        chargers.iter().any(is_in_range) && zones.serves(place) && zones.no_fly.zone_of(place).is_none()
    };
    let mut demand = Demand::unknown();
    for cells in [LATTICE, 2 * LATTICE, 4 * LATTICE] {
        demand = Demand::even((low, high), cells, 0.0);
        demand.points.retain(|(point, _)| is_served(plane.place(*point)));
        if demand.points.len() >= DEMAND_POINTS_MIN {
            break;
        }
    }
    demand
}

/// The changes of waiting places, once the orders are assigned. Drones that are `promised` to an order cover no other demand.
pub(crate) fn plan(snapshot: &Snapshot<'_>, promised: &[Promise], demand: &Demand, rules: &Rules) -> Vec<Move> {
    let (zones, plane) = (snapshot.zones, Plane::new(&snapshot.zones.bounds));
    let fleet = uncommitted(snapshot, promised, rules);
    let drones: Vec<_> = (0..)
        .zip(&fleet)
        .map(|(id, drone)| dispatch_policies::Drone {
            id,
            at: plane.point(drone.at),
            ready_in_min: drone.free_in_min,
            km_per_min: rules.pace.km_per_min(drone.record.kind),
            heading: (drone.record.wait_at()).map_or(Heading::Nowhere, |place| Heading::Place(plane.point(place))),
        })
        .collect();
    let decided = Optimal::default().plan(&dispatch_policies::Snapshot {
        now_min: 0.0,
        orders: &[],
        drones: &drones,
        pairs: &AllFit,
        demand,
    });
    let shift_km = |&(drone, place): &(&Drone, Point)| drone.wait_at().unwrap_or(drone.pos).distance_km(place);
    let mut targets: Vec<(&Drone, Point)> = (decided.moves.iter())
        .map(|&(drone, place)| (fleet[drone].record, plane.place(place)))
        .filter(|wish| shift_km(wish) > SHIFT_MIN_KM)
        .filter(|(drone, _)| range_km(drone, rules) > SHIFT_MIN_KM && is_movable(drone, zones))
        .collect();
    targets.sort_by(|a, b| shift_km(b).total_cmp(&shift_km(a)));
    (targets.into_iter().take(MOVES_MAX))
        .filter_map(|(drone, wish)| Some((drone, place_towards(drone, wish, zones, rules)?)))
        .filter(|allowed| shift_km(allowed) > SHIFT_MIN_KM)
        .map(|(drone, place)| Move::new(drone, Some(place)))
        .collect()
}

/// The drones that have no pick-up ahead of them.
fn uncommitted<'a>(snapshot: &Snapshot<'a>, promised: &[Promise], rules: &Rules) -> Vec<Forecast<'a>> {
    let promised: HashSet<&str> = promised.iter().map(|promise| promise.pair.drone_id.as_str()).collect();
    let chargers = Chargers::new(&snapshot.drones, snapshot.zones, rules);
    let mut fleet = Forecast::of_fleet(snapshot, &chargers, rules);
    fleet.retain(|drone| {
        let id = drone.record.id.as_str();
        !promised.contains(id) && (snapshot.flights.get(id)).is_none_or(|order| order.leg == Some(Leg::ToDestination))
    });
    fleet
}

/// A drone that writes its own record in the KV gets no waypoints, so it would never arrive.
fn is_movable(drone: &Drone, zones: &ZonesConfig) -> bool {
    drone.status == DroneStatus::Idle
        && (drone.self_reporting || drone.is_of_simulator())
        && drone.may_get_orders()
        && !drone.stranded
        && !drone.condition().is_interrupted()
        && zones.no_fly.zone_of(drone.pos).is_none()
}

/// The level below which an idle drone is sent to charge.
fn floor_pct(rules: &Rules) -> f64 {
    rules.critical_battery_pct.max(rules.top_up_below_pct)
}

fn range_km(drone: &Drone, rules: &Rules) -> f64 {
    spare_km(drone.battery, floor_pct(rules), rules.energy.battery_per_km)
}

/// An allowed place on the way to `wish`, as near to it as the battery permits.
fn place_towards(drone: &Drone, wish: Point, zones: &ZonesConfig, rules: &Rules) -> Option<Point> {
    let way = zones.way(drone.pos, zones.no_fly.nearest_outside(wish));
    let km = way.flown_km().min(range_km(drone, rules));
    let mut places = WAY_SHARES.into_iter().map(|share| way.after(share * km).0);
    places.find(|place| drone.may_wait_at(*place, zones, rules.energy))
}

/// Whether the flight to a waiting place is over: the drone has arrived, or has used more battery than planned and would soon have to
/// turn back to charge.
pub(crate) fn has_ended(drone: &Drone, rules: &Rules) -> bool {
    drone
        .wait_at()
        .is_some_and(|place| drone.pos.distance_km(place) <= rules.arrive_eps_km || range_km(drone, rules) <= 0.0)
}
