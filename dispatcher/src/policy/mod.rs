//! Which drone flies which order: a pure function over a snapshot.
//!
//! - [`optimal`] matches all orders with all drones at the least total cost, drones that will be free soon included.
//! - [`greedy`] gives each order, the oldest first, the nearest fit drone.
//!
//! Every policy promises that each order and each drone occurs in at most one assignment, that each assigned drone is fit for its order ([`fitness`]), and
//! that the same snapshot gives the same plan. A plan also lists the orders without a drone, because charging and fleet sizing decide from them.

pub(crate) mod forecast;
pub mod greedy;
pub mod optimal;
pub(crate) mod plane;
pub(crate) mod spare;
pub(crate) mod urgency;

use std::collections::{BTreeMap, HashMap, HashSet};

use clap::ValueEnum;
use dispatch_policies::Stopped;
pub use dispatch_policies::policy::greedy::Score;
use domain::delivery::assignment::AssignmentRequest;
use domain::delivery::{Delivery, Leg};
use domain::drone::Drone;
use domain::energy::loaded_and_home_km;
use domain::parcel::ParcelState;
use domain::zones::{ZoneRank, ZonesConfig};

use crate::rules::Rules;

/// What is known when a plan is made.
#[derive(Debug)]
pub struct Snapshot<'a> {
    /// Unix seconds.
    pub now: f64,
    /// The grid.
    pub zones: &'a ZonesConfig,
    /// Waiting orders that could be flown, oldest first.
    pub pending: Vec<&'a Delivery>,
    /// The whole fleet.
    pub drones: Vec<&'a Drone>,
    /// Orders that a drone flies, by the drone's id.
    pub flights: HashMap<&'a str, &'a Delivery>,
    /// Of these, oldest first, the orders that may be given to another drone: [`may_be_taken_back`].
    pub swappable: Vec<&'a Delivery>,
}

/// One order for one drone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Assignment {
    /// Which order.
    pub delivery_id: String,
    /// Which drone.
    pub drone_id: String,
}

impl Assignment {
    pub(crate) fn of((order, drone): (&Delivery, &Drone)) -> Self {
        Self { delivery_id: order.id.clone(), drone_id: drone.id.clone() }
    }
}

/// What a policy decided.
#[derive(Debug, Default)]
pub struct Plan<'a> {
    /// Orders to take back from the drone that flies to their pick-up, each with that drone, oldest first. This is done before the
    /// assignments, which reuse the order or the drone.
    pub taken_back: Vec<Assignment>,
    /// Assignments to carry out, oldest order first.
    pub assignments: Vec<Assignment>,
    /// Orders that wait for a drone that is still flying or charging, oldest first. This reserves nothing: the next plan may decide
    /// otherwise.
    pub promised: Vec<Promise>,
    /// Orders that were looked at and got no drone, oldest first; under `optimal`, the most urgent first.
    pub unserved: Vec<&'a Delivery>,
    /// Per idle drone, the orders it has too little battery for, even by the straight line to the pick-up. In a large fleet, `optimal`
    /// counts only unserved orders.
    pub misses: BTreeMap<&'a str, Vec<&'a str>>,
    /// Set if the chosen policy gave up and `greedy` made this plan. It holds the reason.
    pub fell_back: Option<Stopped>,
}

impl<'a> Plan<'a> {
    /// The pairs that are assigned or promised.
    pub(crate) fn pairs(&self) -> impl Iterator<Item = &Assignment> {
        self.assignments.iter().chain(self.promised.iter().map(|promise| &promise.pair))
    }

    /// The waiting orders without any drone, most urgent first. Unlike `unserved`, this includes those beyond the policy's limits.
    pub(crate) fn unplanned(&self, snapshot: &Snapshot<'a>, rules: &Rules) -> Vec<&'a Delivery> {
        let planned: HashSet<&String> = self.pairs().map(|pair| &pair.delivery_id).collect();
        let orders = snapshot.pending.iter().copied().filter(|order| !planned.contains(&order.id));
        urgency::ranked(orders, snapshot.now, snapshot.zones, rules)
    }

    /// Removes the orders of `pairs` from those that are promised or unserved.
    pub(crate) fn remove_waiting(&mut self, pairs: &[Assignment]) {
        let ids: HashSet<&String> = pairs.iter().map(|pair| &pair.delivery_id).collect();
        self.promised.retain(|promise| !ids.contains(&promise.pair.delivery_id));
        self.unserved.retain(|order| !ids.contains(&order.id));
    }
}

/// What an order waits for.
#[derive(Debug, Clone, PartialEq)]
pub struct Promise {
    /// Order and drone.
    pub pair: Assignment,
    /// When the drone will be free, seconds from now.
    pub free_in_sec: f64,
}

/// Why a drone cannot take an order now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unfit {
    /// Not of a class that carries the parcel.
    Class,
    /// Neither idle nor topping up, or holding a delivery.
    NotIdle,
    /// At or below critical battery.
    Critical,
    /// Too little battery for the mission.
    Infeasible,
    /// Farther from the origin than allowed (yet).
    TooFar,
}

/// How drones are chosen for orders.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Policy {
    /// Lowest total cost over all orders and drones, including drones that will soon be free
    Optimal,
    /// Oldest order first, to the nearest suitable drone of its class
    Greedy,
}

impl Policy {
    /// Decides who flies what.
    #[must_use]
    pub fn plan<'a>(self, snapshot: &Snapshot<'a>, rules: &Rules) -> Plan<'a> {
        match self {
            Self::Optimal => optimal::plan(snapshot, rules),
            Self::Greedy => greedy::plan(snapshot, rules),
        }
    }

    /// Whether a drone may carry parcels of lighter classes than its own.
    #[must_use]
    pub const fn pools_classes(self) -> bool {
        matches!(self, Self::Optimal)
    }

    /// Whether orders are taken from drones on their way to the pick-up and given to better ones.
    #[must_use]
    pub const fn swaps(self) -> bool {
        matches!(self, Self::Optimal)
    }

    /// Whether drones that no order needs top up their batteries, ready to be taken for an order at any moment.
    #[must_use]
    pub const fn tops_up(self) -> bool {
        matches!(self, Self::Optimal)
    }
}

/// Whether `drone` can take `order` now, and how well it suits.
///
/// # Errors
/// [`Unfit`], the first reason that applies.
pub fn fitness(drone: &Drone, order: &Delivery, now: f64, zones: &ZonesConfig, rules: &Rules) -> Result<Score, Unfit> {
    if !rules.carries(drone.kind, order.drone_type()) {
        return Err(Unfit::Class);
    }
    if !is_free(drone) {
        return Err(Unfit::NotIdle);
    }
    let loaded_km = loaded_and_home_km(order.origin, order.destination, zones);
    let straight_km = drone.pos.distance_km(order.origin);
    // If the battery is too low for the straight line, the way need not be searched.
    let pickup_km = if rules.energy.feasible(drone.battery, straight_km + loaded_km) {
        zones.way_km(drone.pos, order.origin)
    } else {
        straight_km
    };
    check(drone.battery, pickup_km, loaded_km, now - order.due_at(), rules)?;
    Ok(score(drone, order, pickup_km, zones, rules))
}

/// How well `drone` suits `order` if the way to the pick-up is `pickup_km` long. A longer way is never better.
fn score(drone: &Drone, order: &Delivery, pickup_km: f64, zones: &ZonesConfig, rules: &Rules) -> Score {
    let zones_apart = match zones.rank(drone.pos, order.origin) {
        ZoneRank::Same => 0,
        ZoneRank::Neighbor => 1,
        ZoneRank::Other => 2,
    };
    Score::new(pickup_km, rules.near_eps_km, zones_apart, drone.battery, drone.speed)
}

/// Whether `order` may be taken back from `drone`, which holds it. The parcel must not be picked up yet, and the order must be below its
/// swap limit and without a request for a drone. The drone must be neither frozen nor already at the pick-up.
#[must_use]
pub fn may_be_taken_back(order: &Delivery, drone: &Drone, now: f64, rules: &Rules) -> bool {
    order.swaps < rules.swaps_max
        && order.status.has_drone()
        && order.leg != Some(Leg::ToDestination)
        && !drone.is_frozen(now)
        && !is_at_pickup(drone, order, rules)
        && AssignmentRequest::of(order).is_none_or(|request| request.drone().is_none())
}

/// Whether `drone` is where `order` is picked up, or has confirmed that it has loaded the parcel.
pub(crate) fn is_at_pickup(drone: &Drone, order: &Delivery, rules: &Rules) -> bool {
    drone.pos.distance_km(order.origin) <= rules.arrive_eps_km || drone.has_confirmed(&order.id, ParcelState::Loaded)
}

/// The conditions on every drone that takes an order, now or later.
pub(crate) fn check(
    battery_pct: f64,
    pickup_km: f64,
    loaded_and_home_km: f64,
    waited_sec: f64,
    rules: &Rules,
) -> Result<(), Unfit> {
    if battery_pct <= rules.critical_battery_pct {
        return Err(Unfit::Critical);
    }
    if !rules.energy.feasible(battery_pct, pickup_km + loaded_and_home_km) {
        return Err(Unfit::Infeasible);
    }
    if pickup_km > rules.max_pickup_km && waited_sec < rules.pickup_grace_sec {
        return Err(Unfit::TooFar);
    }
    Ok(())
}

fn is_free(drone: &Drone) -> bool {
    drone.is_available()
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use domain::geo::Point;
    use proptest::prelude::{Strategy, prop, prop_assert, prop_assert_eq, proptest};

    use super::{Policy, Unfit, fitness};
    use crate::testing::{drone, order, rules, snapshot, zones};

    fn choose(drones: &[domain::drone::Drone], orders: &[domain::delivery::Delivery]) -> Vec<(String, String)> {
        let zones = zones();
        let snapshot = snapshot(&zones, orders, drones);
        let plan = Policy::Greedy.plan(&snapshot, &rules());
        plan.assignments.into_iter().map(|pair| (pair.delivery_id, pair.drone_id)).collect()
    }

    fn pair(delivery: &str, drone: &str) -> (String, String) {
        (delivery.to_owned(), drone.to_owned())
    }

    const ORIGIN: Point = Point::new(41.90, 12.50);

    #[test]
    fn the_nearest_ring_wins_then_the_emptier_battery() {
        let near = drone(1, Point::new(41.901, 12.50), 60.0);
        let far = drone(4, Point::new(41.93, 12.50), 50.0);
        assert_eq!(choose(&[far.clone(), near.clone()], &[order("a", ORIGIN, 1.0)]), [pair("a", "drone-1")]);
        let same_ring = drone(7, Point::new(41.9011, 12.50), 55.0);
        assert_eq!(choose(&[near, far, same_ring], &[order("a", ORIGIN, 1.0)]), [pair("a", "drone-7")]);
    }

    #[test]
    fn zone_rank_comes_before_battery() {
        // ORIGIN is in zone 1, near its western edge at 12.485: equally far drones on both sides of it.
        let origin = Point::new(41.90, 12.4855);
        let west = drone(1, Point::new(41.90, 12.4845), 50.0);
        let east = drone(4, Point::new(41.90, 12.4865), 90.0);
        assert_eq!(choose(&[west, east], &[order("a", origin, 1.0)]), [pair("a", "drone-4")]);
    }

    #[test]
    fn only_the_class_and_oldest_first() {
        let orders = [order("a", ORIGIN, 1.0), order("b", ORIGIN, 5.0), order("c", ORIGIN, 1.0)];
        let fleet = [drone(1, ORIGIN, 90.0), drone(3, ORIGIN, 90.0)];
        assert_eq!(choose(&fleet, &orders), [pair("a", "drone-1")]);
    }

    #[test]
    fn reasons_are_named() {
        let (zones, rules) = (zones(), rules());
        let fit = |drone: &domain::drone::Drone, now| {
            let mut order = order("a", ORIGIN, 1.0);
            order.destination = Point::new(41.95, 12.55);
            fitness(drone, &order, now, &zones, &rules).map(|_| ())
        };
        assert_eq!(fit(&drone(2, ORIGIN, 90.0), 0.0), Err(Unfit::Class));
        assert_eq!(fit(&drone(1, ORIGIN, 90.0).take("x").unwrap(), 0.0), Err(Unfit::NotIdle));
        assert_eq!(fit(&drone(1, ORIGIN, 30.0), 0.0), Err(Unfit::Critical));
        assert_eq!(fit(&drone(1, Point::new(41.80, 12.37), 45.0), 0.0), Err(Unfit::Infeasible));
        // 20 km and more away, but full: only after the grace.
        let far = drone(1, Point::new(41.74, 12.37), 100.0);
        assert_eq!(fit(&far, 29.0), Err(Unfit::TooFar));
        assert_eq!(fit(&far, 30.0), Ok(()));
    }

    fn place() -> impl Strategy<Value = Point> {
        (41.80..41.98_f64, 12.37..12.60_f64).prop_map(|(lat, lon)| Point::new(lat, lon))
    }

    proptest! {
        #[test]
        fn plans_are_valid_and_stable(
            fleet in prop::collection::vec((place(), 0.0..100.0_f64), 0..12),
            orders in prop::collection::vec((place(), 0.1..12.0_f64), 0..20),
        ) {
            let zones = zones();
            let drones: Vec<_> = (1..).zip(&fleet).map(|(number, (pos, battery))| drone(number, *pos, *battery)).collect();
            let orders: Vec<_> = (0..).zip(&orders).map(|(number, (origin, kg))| order(&format!("{number:03}"), *origin, *kg)).collect();
            let snapshot = snapshot(&zones, &orders, &drones);
            let rules = rules();
            let plan = Policy::Greedy.plan(&snapshot, &rules);
            let mut used = HashSet::new();
            for assignment in &plan.assignments {
                prop_assert!(used.insert(assignment.drone_id.clone()) && used.insert(assignment.delivery_id.clone()));
                let drone = drones.iter().find(|drone| drone.id == assignment.drone_id).unwrap();
                let order = orders.iter().find(|order| order.id == assignment.delivery_id).unwrap();
                prop_assert!(fitness(drone, order, 0.0, &zones, &rules).is_ok());
            }
            // No fit drone stays idle while an order waits.
            for order in &plan.unserved {
                for drone in drones.iter().filter(|drone| !used.contains(&drone.id)) {
                    prop_assert!(fitness(drone, order, 0.0, &zones, &rules).is_err());
                }
            }
            prop_assert_eq!(plan.assignments.len() + plan.unserved.len(), orders.len());
            let mut turned = snapshot;
            turned.drones.reverse();
            prop_assert_eq!(Policy::Greedy.plan(&turned, &rules).assignments, plan.assignments);
        }
    }
}
