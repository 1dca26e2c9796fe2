//! Charges drones for particular orders.
//!
//! An order may get no drone only because the idle ones have too little battery. The best suited of them then becomes the
//! order's *helper*:
//!
//! - It charges at a reachable point from which it can fly the order with a full battery. No drone is sent beyond its range.
//! - It is done when the battery is enough for that order, even beyond `FULL_AFTER`. So an order that a full drone could fly is eventually
//!   flown, even in a fleet of one.
//! - A drone that charges elsewhere moves to such a point as soon as it has the battery to get there. It stays if the plan has promised it
//!   to a more urgent or older order. Without that exception two orders could call one drone back and forth for ever.
//! - If no free drone suits, a drone gives up the less urgent order that it was about to get.

use std::cell::LazyCell;
use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap};

use domain::delivery::Delivery;
use domain::drone::{Drone, DroneStatus, DroneType};
use domain::energy::{FULL_PCT, mission_km};
use domain::geo::Point;
use domain::zones::ZonesConfig;

use crate::chargers::{Chargers, reaches};
use crate::fleet::{Change, DroneChange};
use crate::low_battery::must_charge;
use crate::policy::forecast::Forecast;
use crate::policy::spare::SpareDrones;
use crate::policy::urgency::PREEMPTION_MARGIN;
use crate::policy::{Plan, Snapshot, Unfit, fitness, urgency};
use crate::rules::Rules;

/// Most unserved orders that get a helper per round. The limit is about as many as could be flown within minutes.
pub(super) const HELPED_MAX: usize = 100;

/// Most charge points that are considered as the start of an order's flight: those nearest to its origin.
const STARTS_MAX: usize = 64;

/// Why a helper charges.
const FOR_AN_ORDER: &str = "an order waits for its battery";

/// What a drone charges for.
pub(super) struct Reservation<'a> {
    pub(super) order: &'a Delivery,
    pub(super) battery_pct: f64,
}

/// One round's search for helpers.
pub(super) struct Helpers<'a> {
    pub(super) snapshot: &'a Snapshot<'a>,
    pub(super) rules: &'a Rules,
    pub(super) chargers: Chargers<'a>,
    /// By drone, the waiting order that the plan assigns or promises to it.
    pub(super) planned: &'a HashMap<&'a str, &'a Delivery>,
    /// Available drones without an assignment.
    pub(super) free: Vec<&'a Drone>,
    /// Available drones with an assignment that may be dropped.
    pub(super) preemptible: Vec<&'a Drone>,
    /// Drones that were sent to charge, and where.
    pub(super) charging: Vec<(&'a Drone, Point)>,
    /// The helpers so far, by id.
    pub(super) reserved: HashMap<&'a str, Reservation<'a>>,
    pub(super) changes: Vec<DroneChange>,
}

impl<'a> Helpers<'a> {
    /// Finds a separate helper for each order without a drone, in the policy's sequence.
    pub(super) fn find_all(&mut self, plan: &Plan<'a>) {
        let (snapshot, rules) = (self.snapshot, self.rules);
        let first = &plan.unserved[..plan.unserved.len().min(HELPED_MAX)];
        if first.is_empty() {
            return;
        }
        let rivals = plan.pairs().map(|pair| (&pair.drone_id, &pair.delivery_id)).collect();
        for order in first {
            self.find(order, &rivals);
        }
        if !rules.pools_classes || first.len() + self.planned.len() >= snapshot.pending.len() {
            return;
        }
        // Those orders may all be out of range for the remaining drones, and must not hide others.
        let charging = self.charging.iter().map(|(drone, _)| drone);
        let remaining: Vec<_> = (self.free.iter().chain(&self.preemptible).chain(charging))
            .filter(|drone| !self.reserved.contains_key(drone.id.as_str()))
            .map(|drone| Forecast::fully_charged(drone, snapshot.zones))
            .collect();
        if remaining.is_empty() {
            return;
        }
        let limit = remaining.len().min(HELPED_MAX);
        let mut remaining = SpareDrones::new(remaining.into_iter());
        let done: BTreeSet<_> = first.iter().map(|order| &order.id).collect();
        let others = plan.unplanned(snapshot, rules).into_iter().filter(|order| !done.contains(&order.id));
        for order in others.filter(|order| remaining.take(order, None, snapshot, rules).is_some()).take(limit) {
            self.find(order, &rivals);
        }
    }

    /// `greedy`, which does not pool classes, has no urgency either.
    fn weight(&self, order: &Delivery) -> f64 {
        if self.rules.pools_classes {
            urgency::weight(order, self.snapshot.now, self.snapshot.zones, self.rules)
        } else {
            1.0
        }
    }

    /// Tries, in this sequence: a drone that charges at a suitable point, one that charges elsewhere, a free one, and a preempted one.
    /// `rivals` has the id of each drone's planned order.
    fn find(&mut self, order: &'a Delivery, rivals: &HashMap<&String, &String>) {
        let (snapshot, zones, rules) = (self.snapshot, self.snapshot.zones, self.rules);
        let can_from = |charge: Point| rules.energy.can_fly_from(charge, order.origin, order.destination, zones);
        let starts: Starts<_> = LazyCell::new(|| starts(order, zones, can_from));
        let (kind, weight) = (order.drone_type(), self.weight(order));
        let rival = |drone: &Drone| {
            let id = *rivals.get(&drone.id)?;
            let record = self.planned.get(drone.id.as_str());
            Some((record.map_or(weight, |other| self.weight(other)), Reverse(id)))
        };
        let mut preemptible = self.preemptible.clone();
        preemptible.retain(|drone| {
            rules.carries(drone.kind, kind)
                && rival(drone).is_some_and(|(other, _)| other + PREEMPTION_MARGIN <= weight)
        });
        let is_unreserved = |drone: &Drone| !self.reserved.contains_key(drone.id.as_str());
        // Order ids sort by age.
        let outranks = |drone: &Drone| rival(drone).is_none_or(|other| other < (weight, Reverse(&order.id)));
        // Equally urgent orders queue for one drone, unless a less urgent order would be flown meanwhile.
        let may_share = |drone: &Drone| preemptible.is_empty() && rival(drone).is_none_or(|(other, _)| other <= weight);
        // Prefer the order's own class, because heavier orders may need the heavier drones.
        let mut classes = DroneType::ALL.into_iter().filter(|class| rules.carries(*class, kind));
        let helper = classes.find_map(|class| {
            self.charging.iter().find(|(drone, target)| {
                drone.kind == class
                    && is_unreserved(drone)
                    && (may_share(drone) || outranks(drone))
                    && can_from(*target)
            })
        });
        if let Some(&(drone, target)) = helper {
            // Measure from where the drone will stand, which may be a few metres from its charge point.
            let start = if drone.at_charge { drone.pos } else { target };
            let km = mission_km(start, order.origin, order.destination, zones);
            return self.reserve(drone, order, rules.energy.needed_pct(km));
        }
        let may_leave = |drone: &Drone| is_unreserved(drone) && outranks(drone);
        if let Some((index, at)) = divertible(snapshot, order, rules, &self.charging, may_leave, &starts) {
            let drone = self.charging[index].0;
            self.charging[index].1 = at;
            self.changes.push(DroneChange::new(drone, Change::Divert { at }, FOR_AN_ORDER));
            return self.reserve(drone, order, FULL_PCT);
        }
        let best = |drones: &[&'a Drone]| {
            best_suited(snapshot, order, rules, &self.chargers, drones, &starts)
                .map(|(index, charge)| (drones[index], charge))
        };
        if let Some((drone, charge)) = best(&self.free).or_else(|| best(&preemptible)) {
            let is_nearest = zones.nearest_charge(drone.pos).is_some_and(|(nearest, _)| nearest == charge);
            self.send(drone, (!is_nearest).then_some(charge), FOR_AN_ORDER);
            self.chargers.add(drone, charge);
            return self.reserve(drone, order, FULL_PCT);
        }
        if self.charging.iter().any(|(drone, _)| rules.carries(drone.kind, kind)) {
            return;
        }
        // A stopover is worth an assignment only if it leads on to a start.
        preemptible.retain(|drone| {
            let stop = drone.charge_target(zones);
            starts.iter().any(|start| rules.energy.feasible(rules.full_after_pct, zones.way_km(stop, start.charge)))
        });
        let stopping = |drones: &[&'a Drone]| stopover(snapshot, order, rules, drones).map(|index| drones[index]);
        if let Some(drone) = stopping(&self.free).or_else(|| stopping(&preemptible)) {
            self.send(drone, None, "to reach where an order needs it charged");
        }
    }

    fn reserve(&mut self, drone: &'a Drone, order: &'a Delivery, battery_pct: f64) {
        self.reserved.insert(&drone.id, Reservation { order, battery_pct });
    }

    /// Sends an available drone to the charger `at`, or to the nearest.
    fn send(&mut self, drone: &'a Drone, at: Option<Point>, why: &'static str) {
        self.free.retain(|other| other.id != drone.id);
        self.preemptible.retain(|other| other.id != drone.id);
        self.changes.push(DroneChange::new(drone, Change::Charge { at }, why));
        self.charging.push((drone, at.unwrap_or_else(|| drone.charge_target(self.snapshot.zones))));
    }
}

/// A charge point from which a full drone can fly an order.
struct Start {
    charge: Point,
    /// The mission from there.
    km: f64,
}

/// The starts of an order, computed when the first drone needs them.
type Starts<F> = LazyCell<Vec<Start>, F>;

fn starts(order: &Delivery, zones: &ZonesConfig, can_from: impl Fn(Point) -> bool) -> Vec<Start> {
    let mut charges: Vec<Point> = zones.open_charge_points().collect();
    if charges.len() > STARTS_MAX {
        charges.sort_by(|a, b| a.distance_km(order.origin).total_cmp(&b.distance_km(order.origin)));
        charges.truncate(STARTS_MAX);
    }
    let start = |charge: Point| Start { charge, km: mission_km(charge, order.origin, order.destination, zones) };
    charges.into_iter().filter(|charge| can_from(*charge)).map(start).collect()
}

/// Picks the free drone that needs the least charging to fly `order`, and its charge point. Returns `None` if battery is not the obstacle,
/// or if some free drone is merely too far away: the distance limit expires soon.
fn best_suited(
    snapshot: &Snapshot<'_>,
    order: &Delivery,
    rules: &Rules,
    chargers: &Chargers<'_>,
    free: &[&Drone],
    starts: &Starts<impl FnOnce() -> Vec<Start>>,
) -> Option<(usize, Point)> {
    let mut best: Option<(DroneType, bool, f64, usize, Point)> = None;
    for (index, drone) in free.iter().enumerate() {
        match fitness(drone, order, snapshot.now, snapshot.zones, rules) {
            Err(Unfit::Infeasible | Unfit::Critical) => {}
            Err(Unfit::TooFar) => return None,
            _ => continue,
        }
        let could_fly_others = must_charge(drone, rules).is_none();
        let is_reached = |start: &&Start| reaches(drone, start.charge, snapshot.zones, rules);
        for &Start { charge, km } in starts.iter().filter(is_reached) {
            let flight_km = snapshot.zones.way_km(drone.pos, charge);
            let flight_pct = flight_km * rules.energy.battery_per_km;
            let arrival_min = flight_km / rules.pace.km_per_min(drone.kind);
            // The cost is the battery to gain. The flight counts twice because it also takes time, and so does the wait for a slot.
            let waiting_pct = rules.pace.charged_pct(chargers.wait_min(charge, arrival_min));
            let cost = rules.energy.needed_pct(km) + 2.0 * flight_pct + waiting_pct - drone.battery;
            let suits = (drone.kind, could_fly_others, cost);
            if best.is_none_or(|(kind, others, least, ..)| suits < (kind, others, least)) {
                best = Some((drone.kind, could_fly_others, cost, index, charge));
            }
        }
    }
    best.map(|(_, _, _, index, charge)| (index, charge))
}

/// A charging drone that could fly `order` from another charge point and has battery for the way there, and that point. Lighter drones come first, then
/// nearer ones.
fn divertible(
    snapshot: &Snapshot<'_>,
    order: &Delivery,
    rules: &Rules,
    charging: &[(&Drone, Point)],
    may_leave: impl Fn(&Drone) -> bool,
    starts: &Starts<impl FnOnce() -> Vec<Start>>,
) -> Option<(usize, Point)> {
    let mut best: Option<(DroneType, f64, usize, Point)> = None;
    for (index, (drone, _)) in charging.iter().enumerate() {
        let is_useful =
            drone.status == DroneStatus::Charging && rules.carries(drone.kind, order.drone_type()) && may_leave(drone);
        if !is_useful {
            continue;
        }
        for &Start { charge, .. } in starts.iter() {
            let is_better = |km: f64| {
                rules.energy.feasible(drone.battery, km)
                    && best.is_none_or(|(kind, least, ..)| (drone.kind, km) < (kind, least))
            };
            // No way is shorter than the straight line, which is cheaper to compute.
            if !is_better(drone.pos.distance_km(charge)) {
                continue;
            }
            let km = snapshot.zones.way_km(drone.pos, charge);
            if is_better(km) {
                best = Some((drone.kind, km, index, charge));
            }
        }
    }
    best.map(|(_, _, index, charge)| (index, charge))
}

/// Picks a free drone to charge at its nearest charge point first, and to move on from there. This is for when no drone can reach a charge
/// point from which `order` can be flown. The lightest class wins, then the shortest way.
fn stopover(snapshot: &Snapshot<'_>, order: &Delivery, rules: &Rules, free: &[&Drone]) -> Option<usize> {
    let unfit = |drone: &Drone| fitness(drone, order, snapshot.now, snapshot.zones, rules).err();
    // A drone that is merely too far away can take the order once the distance limit expires.
    if free.iter().any(|drone| unfit(drone) == Some(Unfit::TooFar)) {
        return None;
    }
    let could = |drone: &Drone| {
        matches!(unfit(drone), Some(Unfit::Infeasible | Unfit::Critical)) && drone.battery < rules.full_after_pct
    };
    let km = |drone: &Drone| snapshot.zones.nearest_charge(drone.pos).map_or(0.0, |(_, km)| km);
    let candidates = free.iter().enumerate().filter(|(_, drone)| could(drone));
    candidates.min_by(|(_, a), (_, b)| a.kind.cmp(&b.kind).then(km(a).total_cmp(&km(b)))).map(|(index, _)| index)
}
