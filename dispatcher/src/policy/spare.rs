//! Offers spare drones to all waiting orders, so that no order waits beside a drone that could fly it.
//!
//! The matching sees a limited number of orders and candidates, and its costs can prefer a drone that arrives later. This greedy pass
//! follows it and has no such limits: each order, the most urgent first, gets the feasible spare drone that arrives first.

use std::cell::LazyCell;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, HashMap, HashSet};

use domain::delivery::Delivery;
use domain::drone::{Drone, DroneType};
use domain::energy::loaded_and_home_km;
use domain::geo::{EARTH_RADIUS_KM, Point};

use super::forecast::Forecast;
use super::{Assignment, Plan, Snapshot, check, urgency};
use crate::chargers::Chargers;
use crate::rules::Rules;

/// Drones of one class in a cube with this side form a cluster, which one distance can rule out.
const CLUSTER_KM: f64 = 5.0;

/// Arrivals this close count as equal, so that a depot needs one route and not one per drone.
const TIE_MIN: f64 = 1e-4;

/// Adds assignments for the available drones that `plan` leaves unused.
pub(super) fn assign_unused<'a>(snapshot: &Snapshot<'a>, plan: &mut Plan<'a>, rules: &Rules) {
    let used: HashSet<&String> = plan.pairs().map(|pair| &pair.drone_id).collect();
    let unused = (snapshot.drones.iter().copied()).filter(|drone| drone.is_available() && !used.contains(&drone.id));
    let room = rules.max_assign_per_round.saturating_sub(plan.assignments.len());
    let pairs = improve(snapshot, plan, unused, room, rules);
    if !pairs.is_empty() {
        plan.remove_waiting(&pairs);
        plan.assignments.extend(pairs);
        plan.assignments.sort_by(|a, b| a.delivery_id.cmp(&b.delivery_id));
    }
}

/// Up to `limit` pairs of one of `drones` and an order for which `plan` has no drone, or none that arrives sooner.
pub(crate) fn improve<'a>(
    snapshot: &Snapshot<'a>,
    plan: &Plan<'a>,
    drones: impl Iterator<Item = &'a Drone>,
    limit: usize,
    rules: &Rules,
) -> Vec<Assignment> {
    let assigned: HashSet<&String> = plan.assignments.iter().map(|pair| &pair.delivery_id).collect();
    let mut waiting = (snapshot.pending.iter().copied()).filter(|order| !assigned.contains(&order.id)).peekable();
    let mut drones = drones.peekable();
    if limit == 0 || waiting.peek().is_none() || drones.peek().is_none() {
        return Vec::new();
    }
    let (mut spare, promised) = (SpareDrones::new(drones.map(Forecast::now)), promised_drones(snapshot, plan, rules));
    let pair = |order: &'a Delivery| {
        let planned_min = promised.get(order.id.as_str()).cloned().map(|mut drone| {
            drone.fly(order.origin, snapshot.zones, rules);
            drone.free_in_min
        });
        Some(Assignment::of((order, spare.take(order, planned_min, snapshot, rules)?)))
    };
    let waiting = urgency::ranked(waiting, snapshot.now, snapshot.zones, rules);
    waiting.into_iter().filter_map(pair).take(limit).collect()
}

/// Where and when each promised drone will be free, by the id of its order.
pub(crate) fn promised_drones<'a>(
    snapshot: &Snapshot<'a>,
    plan: &'a Plan<'_>,
    rules: &Rules,
) -> HashMap<&'a str, Forecast<'a>> {
    let promises: HashMap<_, _> = plan.promised.iter().map(|promise| (&promise.pair.drone_id, promise)).collect();
    // A promise already includes the time in a queue.
    let no_queues = Chargers::new(&[], snapshot.zones, rules);
    let forecast = |&drone: &&'a Drone| {
        let promise = *promises.get(&drone.id)?;
        let flight = snapshot.flights.get(drone.id.as_str()).copied();
        let mut forecast = Forecast::new(drone, flight, snapshot, &no_queues, rules)?;
        forecast.free_in_min = rules.pace.minutes(promise.free_in_sec);
        Some((promise.pair.delivery_id.as_str(), forecast))
    };
    snapshot.drones.iter().filter_map(forecast).collect()
}

/// Kilometres from the centre of the Earth. The chord between two positions is a cheap lower bound on any route.
#[derive(Clone, Copy)]
struct Cartesian([f64; 3]);

impl Cartesian {
    fn of(place: Point) -> Self {
        let ((sin_lat, cos_lat), (sin_lon, cos_lon)) =
            (place.lat.to_radians().sin_cos(), place.lon.to_radians().sin_cos());
        Self([cos_lat * cos_lon, cos_lat * sin_lon, sin_lat].map(|unit| unit * EARTH_RADIUS_KM))
    }

    fn chord_km(self, Self(other): Self) -> f64 {
        let [x, y, z] = [self.0[0] - other[0], self.0[1] - other[1], self.0[2] - other[2]];
        (x * x + y * y + z * z).sqrt()
    }
}

struct Cluster<'a> {
    kind: DroneType,
    centre: Cartesian,
    radius_km: f64,
    fullest_pct: f64,
    drones: Vec<(Cartesian, Forecast<'a>)>,
}

/// Drones that can each be taken once, indexed by class and position.
pub(crate) struct SpareDrones<'a>(Vec<Cluster<'a>>);

impl<'a> SpareDrones<'a> {
    #[expect(clippy::cast_possible_truncation, reason = "the Earth is a few thousand cubes wide")]
    pub(crate) fn new(drones: impl Iterator<Item = Forecast<'a>>) -> Self {
        let mut clusters = BTreeMap::new();
        for drone in drones {
            let (kind, at) = (drone.record.kind, Cartesian::of(drone.at));
            let empty = Cluster { kind, centre: at, radius_km: 0.0, fullest_pct: 0.0, drones: Vec::new() };
            let cluster = clusters.entry((kind, at.0.map(|km| (km / CLUSTER_KM) as i32))).or_insert(empty);
            cluster.radius_km = cluster.radius_km.max(cluster.centre.chord_km(at));
            cluster.fullest_pct = cluster.fullest_pct.max(drone.battery_pct);
            cluster.drones.push((at, drone));
        }
        Self(clusters.into_values().collect())
    }

    /// Removes the feasible drone that reaches the pick-up of `order` first, unless that takes longer than `within_min`.
    pub(crate) fn take(
        &mut self,
        order: &Delivery,
        within_min: Option<f64>,
        snapshot: &Snapshot<'_>,
        rules: &Rules,
    ) -> Option<&'a Drone> {
        let mut best_min = within_min.unwrap_or(f64::INFINITY);
        let origin = LazyCell::new(|| Cartesian::of(order.origin));
        let rest_km = LazyCell::new(|| loaded_and_home_km(order.origin, order.destination, snapshot.zones));
        let (parcel, waited_sec) = (order.drone_type(), snapshot.now - order.due_at());
        let arrival_min = |kind, battery_pct, pickup_km: f64, limit_min| {
            let minutes = pickup_km / rules.pace.km_per_min(kind);
            let fits = |rest_km| check(battery_pct, pickup_km, rest_km, waited_sec, rules).is_ok();
            // The first check saves the search for the rest of the route.
            (minutes <= limit_min && fits(0.0) && fits(*rest_km)).then_some(minutes)
        };
        let mut candidates = BinaryHeap::new();
        for (number, cluster) in self.0.iter().enumerate() {
            let bound = |battery_pct, km| arrival_min(cluster.kind, battery_pct, km, best_min);
            let nearest_km = || (cluster.centre.chord_km(*origin) - cluster.radius_km).max(0.0);
            if !cluster.drones.is_empty()
                && rules.carries(cluster.kind, parcel)
                && bound(cluster.fullest_pct, nearest_km()).is_some()
            {
                candidates.extend(cluster.drones.iter().enumerate().filter_map(|(index, (at, drone))| {
                    // The bits of non-negative floats sort like the numbers.
                    Some(Reverse((bound(drone.battery_pct, at.chord_km(*origin))?.to_bits(), number, index)))
                }));
            }
        }
        let mut best = None;
        while let Some(Reverse((bound, number, index))) = candidates.pop()
            && (best.is_none() || f64::from_bits(bound) + TIE_MIN < best_min)
        {
            let (_, drone) = &self.0[number].drones[index];
            let pickup_km = snapshot.zones.way_km(drone.at, order.origin);
            if let Some(minutes) = arrival_min(drone.record.kind, drone.battery_pct, pickup_km, best_min) {
                (best_min, best) = (minutes, Some((number, index)));
            }
        }
        best.map(|(number, index)| self.0[number].drones.swap_remove(index).1.record)
    }
}
