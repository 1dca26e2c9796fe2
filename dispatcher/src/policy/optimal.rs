//! `optimal`: all open orders at once, at the least total cost, over drones that are free and drones that soon will be.
//!
//! [`dispatch_policies::Optimal`] decides, the same code that `dronedispatch simulate` measures; docs/fleet/dispatch.md has the formulas. This module translates
//! the dispatcher's records into its terms: a plane in km, minutes of flight, and for each pair of order and drone whether it is allowed and what it costs
//! beside the flight ([`Costs`]).
//!
//! - An order matched with a drone that still flies or charges stays pending. Nothing is written, and the next plan decides again.
//! - An order whose drone is on its way to the pick-up takes part, and so does the drone from where it is. It keeps the order unless a swap saves
//!   `SWAP_GAIN_MIN`.
//! - Drones that the matching leaves unused are offered to all waiting orders, in `spare.rs`.
//! - Waiting places for idle drones are planned afterwards, in `steps/reposition`.

use std::collections::HashMap;

use dispatch_policies::fleet::{CHARGER_SHARE, CLASS_STEP_KM};
use dispatch_policies::snapshot::Pairs;
use dispatch_policies::{Charge, Demand, Heading, MatchingSettings, Optimal, OptimalSettings, Stopped};
use domain::delivery::Delivery;
use domain::drone::{DroneType, FEAS_MISS_SET_MAX};
use domain::energy::loaded_and_home_km;
use domain::zones::ZonesConfig;

use super::forecast::Forecast;
use super::plane::Plane;
use super::urgency::{deadline_weight, ranked, weight};
use super::{Assignment, Plan, Promise, Snapshot, Unfit, check, greedy, spare};
use crate::chargers::Chargers;
use crate::rules::Rules;

/// Minutes added to the forecast of a drone that is not free yet, per minute that the order has waited. A forecast can stay wrong for ever, for
/// example if the drone does not move. An order must not keep waiting for that drone while another is free.
pub(crate) const DISTRUST: f64 = 0.25;

/// Extra minutes of distance that are accepted for an order, per minute that it has waited. The value is above the optimum for the mean
/// wait, because it halves the longest waits.
pub(crate) const AGEING: f64 = 0.1;

/// Minutes added to the cost of leaving an order without a drone, per unit of weight above 1. This is longer than any usual pick-up, so the
/// more urgent order is served even if it is farther away.
pub(crate) const HEAD_START_MIN: f64 = 100.0;

/// Drones that will be free within so many minutes of flight are counted in.
pub(crate) const LOOK_AHEAD_MIN: f64 = 60.0;

/// Up to this many drones, an order counts as missed even if another drone serves it. A larger fleet gets so many orders that every partly
/// drained drone would be sent to charge within seconds.
const SMALL_FLEET_MAX: usize = 256;

/// The work limit of a plan, in steps of [`Optimal::plan_within`]. It equals a few tenths of a second.
pub(crate) const WORK_MAX: u64 = 20_000_000;

/// The settings of the policy. They plan no waiting places.
#[must_use]
pub fn settings(rules: &Rules) -> OptimalSettings {
    OptimalSettings {
        matching: MatchingSettings {
            look_ahead_min: LOOK_AHEAD_MIN,
            swap_gain_min: rules.swap_gain_min,
            ..OptimalSettings::default().matching
        },
        coverage_rounds: 0,
        ageing: AGEING,
        ..OptimalSettings::default()
    }
}

/// Makes the plan. If that exceeds the work limit, it tries again without swaps, and then falls back to `greedy`.
pub(super) fn plan<'a>(snapshot: &Snapshot<'a>, rules: &Rules) -> Plan<'a> {
    let mut plan = plan_within(snapshot, rules, WORK_MAX);
    spare::assign_unused(snapshot, &mut plan, rules);
    plan.unserved = ranked(plan.unserved, snapshot.now, snapshot.zones, rules);
    plan
}

fn plan_within<'a>(snapshot: &Snapshot<'a>, rules: &Rules, limit: u64) -> Plan<'a> {
    let whole = decide(snapshot, &snapshot.swappable, rules, limit);
    let decided = match whole {
        Err(_) if !snapshot.swappable.is_empty() => decide(snapshot, &[], rules, limit),
        whole => whole,
    };
    decided.unwrap_or_else(|stopped| Plan { fell_back: Some(stopped), ..greedy::plan(snapshot, rules) })
}

fn decide<'a>(
    snapshot: &Snapshot<'a>,
    swappable: &[&'a Delivery],
    rules: &Rules,
    limit: u64,
) -> Result<Plan<'a>, Stopped> {
    if snapshot.pending.is_empty() && swappable.is_empty() {
        return Ok(Plan::default());
    }
    solve(&City::new(snapshot, swappable, rules), rules, limit)
}

/// The matching of the waiting orders with a `fleet` that is itself a forecast. `None` beyond the work limit.
pub(crate) fn plan_ahead<'a>(snapshot: &Snapshot<'a>, fleet: Vec<Forecast<'a>>, rules: &Rules) -> Option<Plan<'a>> {
    solve(&City::with_fleet(snapshot, &[], fleet, rules), rules, WORK_MAX).ok()
}

fn solve<'a>(city: &City<'a>, rules: &Rules, limit: u64) -> Result<Plan<'a>, Stopped> {
    let demand = Demand::unknown();
    let costs = Costs { city, rules };
    let seen = dispatch_policies::Snapshot {
        now_min: 0.0,
        orders: &city.orders,
        drones: &city.drones,
        pairs: &costs,
        demand: &demand,
    };
    let policy = Optimal { settings: settings(rules) };
    let decided = policy.plan_within(&seen, limit)?;
    Ok(city.translate(&decided, rules))
}

/// An order that nobody has picked up, and what is computed once about it.
struct Waiting<'a> {
    record: &'a Delivery,
    /// The drone that flies to it, an index in the fleet.
    current_drone: Option<usize>,
    kind: DroneType,
    /// From the origin to the destination and on to the charge point nearest to it.
    loaded_and_home_km: f64,
    /// From the destination to that charge point.
    home_km: f64,
    /// By how much the loaded leg is longer than the straight line.
    loaded_detour_km: f64,
    waited_sec: f64,
    /// How much a minute until its pick-up counts.
    weight: f64,
    /// The part of that which counts only with a drone that meets the deadline.
    deadline_weight: f64,
}

/// The dispatcher's snapshot in the policy's terms. The ids of orders and drones there are indices here.
struct City<'a> {
    now: f64,
    zones: &'a ZonesConfig,
    waiting: Vec<Waiting<'a>>,
    fleet: Vec<Forecast<'a>>,
    orders: Vec<dispatch_policies::Order>,
    drones: Vec<dispatch_policies::Drone>,
}

impl<'a> City<'a> {
    fn new(snapshot: &Snapshot<'a>, swappable: &[&'a Delivery], rules: &Rules) -> Self {
        let chargers = Chargers::new(&snapshot.drones, snapshot.zones, rules);
        Self::with_fleet(snapshot, swappable, Forecast::of_fleet(snapshot, &chargers, rules), rules)
    }

    fn with_fleet(
        snapshot: &Snapshot<'a>,
        swappable: &[&'a Delivery],
        mut fleet: Vec<Forecast<'a>>,
        rules: &Rules,
    ) -> Self {
        let plane = Plane::new(&snapshot.zones.bounds);
        let mut open: Vec<(&'a Delivery, f64, Option<usize>)> =
            most_urgent(snapshot, rules).into_iter().map(|(record, weight)| (record, weight, None)).collect();
        if !swappable.is_empty() {
            open.extend(flown(swappable, snapshot, &mut fleet, rules));
            open.sort_by(|a, b| a.0.id.cmp(&b.0.id));
        }
        let waiting: Vec<Waiting<'a>> = open
            .into_iter()
            .map(|(record, weight, current_drone)| {
                let loaded_and_home_km = loaded_and_home_km(record.origin, record.destination, snapshot.zones);
                let home_km = loaded_and_home_km - snapshot.zones.way_km(record.origin, record.destination);
                Waiting {
                    record,
                    current_drone,
                    kind: record.drone_type(),
                    loaded_and_home_km,
                    home_km,
                    loaded_detour_km: loaded_and_home_km - home_km - record.origin.distance_km(record.destination),
                    waited_sec: (snapshot.now - record.due_at()).max(0.0),
                    weight,
                    deadline_weight: deadline_weight(record, snapshot.now, snapshot.zones, rules),
                }
            })
            .collect();
        let mut headings = vec![Heading::Nowhere; fleet.len()];
        for (row, order) in waiting.iter().enumerate() {
            if let Some(drone) = order.current_drone {
                headings[drone] = Heading::Pickup(row);
            }
        }
        let orders = (0..)
            .zip(&waiting)
            .map(|(id, order)| dispatch_policies::Order {
                id,
                origin: plane.point(order.record.origin),
                destination: plane.point(order.record.destination),
                placed_min: -rules.pace.minutes(order.waited_sec),
            })
            .collect();
        let drones = (0..)
            .zip(fleet.iter().zip(headings))
            .map(|(id, (drone, heading))| dispatch_policies::Drone {
                id,
                at: plane.point(drone.at),
                ready_in_min: drone.free_in_min,
                km_per_min: rules.pace.km_per_min(drone.record.kind),
                heading,
            })
            .collect();
        Self { now: snapshot.now, zones: snapshot.zones, waiting, fleet, orders, drones }
    }

    /// The plan in the dispatcher's terms.
    fn translate(&self, decided: &dispatch_policies::Plan, rules: &Rules) -> Plan<'a> {
        let mut plan = Plan::default();
        let pair = |order: usize, drone: usize| Assignment {
            delivery_id: self.waiting[order].record.id.clone(),
            drone_id: self.fleet[drone].record.id.clone(),
        };
        let mut is_served = vec![false; self.waiting.len()];
        let mut is_taken = vec![false; self.fleet.len()];
        // Orders and drones that get a new partner now. The others continue unchanged.
        let (mut is_moved, mut is_redirected) = (is_served.clone(), is_taken.clone());
        // Both lists are sorted by order, oldest first.
        for &(order, drone) in &decided.pickups {
            (is_served[order], is_taken[drone]) = (true, true);
            let is_kept = self.waiting[order].current_drone == Some(drone);
            if !is_kept && plan.assignments.len() < rules.max_assign_per_round {
                plan.assignments.push(pair(order, drone));
                (is_moved[order], is_redirected[drone]) = (true, true);
            }
        }
        for &(order, drone) in &decided.promised {
            is_served[order] = true;
            // An order under way keeps its drone even if waiting for another looks better, because the forecast may be wrong. It loses the
            // drone only if that is needed elsewhere.
            if self.waiting[order].current_drone.is_none() {
                plan.promised.push(Promise {
                    pair: pair(order, drone),
                    free_in_sec: rules.pace.clock_sec(self.fleet[drone].free_in_min),
                });
            }
        }
        let mut missable: HashMap<DroneType, Vec<&Waiting<'a>>> = HashMap::new();
        for (order, waiting) in self.waiting.iter().enumerate() {
            match waiting.current_drone {
                Some(drone) if is_moved[order] || is_redirected[drone] => plan.taken_back.push(pair(order, drone)),
                None if !is_served[order] => plan.unserved.push(waiting.record),
                _ => {}
            }
            if waiting.current_drone.is_none() && (!is_served[order] || self.fleet.len() <= SMALL_FLEET_MAX) {
                missable.entry(waiting.kind).or_default().push(waiting);
            }
        }
        // Idle drones with too little battery for the oldest orders of their class, even if they could fly straight to the pick-up.
        let misses = |drone: &Forecast<'_>, order: &Waiting<'_>| {
            let km = drone.at.distance_km(order.record.origin) + order.loaded_and_home_km;
            !rules.energy.feasible(drone.battery_pct, km)
        };
        let is_unused = |drone: &Forecast<'_>, taken: bool| drone.record.is_available() && drone.is_free() && !taken;
        let idle = self.fleet.iter().zip(&is_taken);
        for (drone, _) in idle.filter(|(drone, taken)| is_unused(drone, **taken)) {
            let missed: Vec<&str> = (missable.get(&drone.record.kind).into_iter().flatten())
                .take(FEAS_MISS_SET_MAX)
                .filter(|order| misses(drone, order))
                .map(|order| order.record.id.as_str())
                .collect();
            if !missed.is_empty() {
                plan.misses.insert(&drone.record.id, missed);
            }
        }
        plan
    }
}

/// The orders under way that may be taken back, with their weights and their drones. Those drones are matched as if they were free at their
/// current positions.
fn flown<'a>(
    swappable: &[&'a Delivery],
    snapshot: &Snapshot<'a>,
    fleet: &mut Vec<Forecast<'a>>,
    rules: &Rules,
) -> Vec<(&'a Delivery, f64, Option<usize>)> {
    let places: HashMap<&str, usize> =
        (fleet.iter().enumerate()).map(|(place, ahead)| (ahead.record.id.as_str(), place)).collect();
    let mut found = Vec::new();
    // An order that zones have cut off stays with its drone, which holds.
    let has_way = |order: &&&Delivery| {
        snapshot.zones.no_fly.is_empty()
            || loaded_and_home_km(order.origin, order.destination, snapshot.zones).is_finite()
    };
    for &order in swappable.iter().filter(has_way) {
        let id = order.drone_id.as_deref().unwrap_or_default();
        // A drone that is held up has no forecast, but its order can still move to a better one.
        let current_drone = places.get(id).copied().or_else(|| {
            let drone = snapshot.drones.iter().find(|drone| drone.id == id && drone.is_frozen(snapshot.now))?;
            fleet.push(Forecast::now(drone));
            Some(fleet.len() - 1)
        });
        if let Some(current_drone) = current_drone {
            fleet[current_drone] = Forecast::now(fleet[current_drone].record);
            found.push((order, weight(order, snapshot.now, snapshot.zones, rules), Some(current_drone)));
        }
    }
    found
}

/// The orders that take part, oldest first, with their weights. Each class has at most `PENDING_SCAN_LIMIT`, chosen by highest weight and
/// then by age.
fn most_urgent<'a>(snapshot: &Snapshot<'a>, rules: &Rules) -> Vec<(&'a Delivery, f64)> {
    let weighed = snapshot.pending.iter().map(|&order| (order, weight(order, snapshot.now, snapshot.zones, rules)));
    let mut orders: Vec<(usize, (&Delivery, f64))> = weighed.enumerate().collect();
    // A stable sort: among equals the oldest stays first.
    orders.sort_by(|a, b| b.1.1.total_cmp(&a.1.1));
    let mut seen = [0; DroneType::ALL.len()];
    orders.retain(|(_, (order, _))| {
        let seen = &mut seen[order.drone_type() as usize];
        *seen += 1;
        *seen <= rules.pending_scan_limit
    });
    orders.sort_by_key(|(age, _)| *age);
    orders.into_iter().map(|(_, order)| order).collect()
}

/// The way to a pick-up. Costs only grow with its length, so the straight one gives a lower bound.
#[derive(Clone, Copy)]
enum Pickup {
    Straight,
    Real,
}

/// Which drone may take which order, and at what cost in minutes beside the flight.
struct Costs<'a> {
    city: &'a City<'a>,
    rules: &'a Rules,
}

impl Costs<'_> {
    /// The cost of a pair beside the time until the pick-up.
    ///
    /// # Errors
    /// [`Unfit`], the first reason why the pair is not allowed.
    fn charge(
        &self,
        order: &Waiting<'_>,
        drone: &Forecast<'_>,
        is_kept: bool,
        pickup: Pickup,
    ) -> Result<Charge, Unfit> {
        let rules = self.rules;
        let kind = drone.record.kind;
        if !is_kept && !rules.carries(kind, order.kind) {
            return Err(Unfit::Class);
        }
        // No order takes over a drone that is stuck on its way to another.
        if !is_kept && drone.record.freeze_until.is_some_and(f64::is_infinite) {
            return Err(Unfit::NotIdle);
        }
        let straight_km = drone.at.distance_km(order.record.origin);
        let pickup_km = match pickup {
            Pickup::Straight => straight_km,
            Pickup::Real => self.city.zones.way_km(drone.at, order.record.origin),
        };
        if pickup_km.is_infinite() {
            return Err(Unfit::Infeasible);
        }
        // A drone on its way to the order was fit when it took it, and needs less battery with every km.
        if !is_kept {
            check(drone.battery_pct, pickup_km, order.loaded_and_home_km, order.waited_sec, rules)?;
        }
        let km_per_min = rules.pace.km_per_min(kind);
        let class_min = class_steps(order.kind, kind) * CLASS_STEP_KM / km_per_min;
        let flown_km = pickup_km + order.loaded_and_home_km - order.home_km;
        let left_pct = drone.battery_pct - flown_km * rules.energy.battery_per_km;
        let charger_min =
            if left_pct <= rules.critical_battery_pct { CHARGER_SHARE * order.home_km / km_per_min } else { 0.0 };
        let distrust_min = if drone.is_free() { 0.0 } else { DISTRUST * rules.pace.minutes(order.waited_sec) };
        let pickup_min = drone.free_in_min + pickup_km / km_per_min;
        let delivered_at = self.city.now + rules.pace.clock_sec(drone.free_in_min + flown_km / km_per_min);
        let is_late = order.record.deadline.is_some_and(|deadline| delivered_at > deadline);
        let lost_weight = if is_late { order.deadline_weight } else { 0.0 };
        // Distrust has the weight of any other minute, or an urgent order would believe a wrong forecast longest.
        let urgency_min =
            (order.weight - lost_weight - 1.0) * (pickup_min + distrust_min) + HEAD_START_MIN * lost_weight;
        // The policy assumes a straight line, so the detour is added here.
        let detour_km = pickup_km - straight_km;
        let detour_min = detour_km / km_per_min;
        Ok(Charge { extra_min: class_min + charger_min + distrust_min + urgency_min + detour_min, detour_km })
    }

    fn of_pair(
        &self,
        order: &dispatch_policies::Order,
        drone: &dispatch_policies::Drone,
        pickup: Pickup,
    ) -> Option<Charge> {
        let order = self.city.waiting.get(usize::try_from(order.id).ok()?)?;
        let place = usize::try_from(drone.id).ok()?;
        let drone = self.city.fleet.get(place)?;
        self.charge(order, drone, order.current_drone == Some(place), pickup).ok()
    }
}

impl Pairs for Costs<'_> {
    fn extra_min(&self, order: &dispatch_policies::Order, drone: &dispatch_policies::Drone) -> Option<f64> {
        Pairs::charge(self, order, drone).map(|charge| charge.extra_min)
    }

    fn charge(&self, order: &dispatch_policies::Order, drone: &dispatch_policies::Drone) -> Option<Charge> {
        if self.is_slow() {
            // Spares the longest searches: those for drones that are out of reach anyway.
            self.least_charge(order, drone)?;
        }
        self.of_pair(order, drone, Pickup::Real)
    }

    fn is_slow(&self) -> bool {
        !self.city.zones.no_fly.is_empty()
    }

    fn least_charge(&self, order: &dispatch_policies::Order, drone: &dispatch_policies::Drone) -> Option<Charge> {
        self.of_pair(order, drone, Pickup::Straight)
    }

    fn loaded_km(&self, order: &dispatch_policies::Order) -> f64 {
        let place = usize::try_from(order.id).ok();
        let waiting = place.and_then(|place| self.city.waiting.get(place));
        order.direct_km() + waiting.map_or(0.0, |waiting| waiting.loaded_detour_km)
    }

    fn patience_min(&self, order: &dispatch_policies::Order) -> f64 {
        let place = usize::try_from(order.id).ok();
        let order = place.and_then(|place| self.city.waiting.get(place));
        order.map_or(0.0, |order| HEAD_START_MIN * (order.weight - 1.0))
    }
}

/// How many classes `drone` is heavier than `parcel` needs.
fn class_steps(parcel: DroneType, drone: DroneType) -> f64 {
    let heavier = |kind: &&DroneType| **kind > parcel && **kind <= drone;
    DroneType::ALL.iter().filter(heavier).map(|_| 1.0).sum()
}

#[cfg(test)]
mod tests;
