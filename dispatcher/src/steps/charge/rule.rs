//! Which drones go to charge, and when they are done: pure functions over a snapshot and the policy's plan.
//!
//! **Low battery.** An idle drone goes to charge at or below `CRITICAL_BATTERY`, or when it has been infeasible for `EARLY_CHARGE_THRESHOLD`
//! distinct orders and is not full. It is done at `FULL_AFTER`, or when its battery takes no more. A retiring drone becomes inactive then.
//!
//! **On demand.** An order may get no drone only because the idle ones have too little battery. The best suited of them then becomes the
//! order's *helper*:
//!
//! - It charges at a reachable point from which it can fly the order with a full battery. No drone is sent beyond its range.
//! - It is done when the battery is enough for that order, even beyond `FULL_AFTER`. So an order that a full drone could fly is eventually
//!   flown, even in a fleet of one.
//! - A drone that charges elsewhere moves to such a point as soon as it has the battery to get there. It stays if the plan has promised it
//!   to an older order. Without that exception two orders could call one drone back and forth for ever.
//!
//! **With a parcel on board.** Another writer may take a drone off its delivery in mid-flight. If the battery is too low to reach the
//! destination, the drone charges until it is enough ([`with_parcels`]).
//!
//! **Topping up.** A drone below `TOP_UP_BELOW` that no order needs charges where a slot is free. Policies treat it as an idle one, and it leaves its
//! slot to drones that must charge.

use std::cell::LazyCell;
use std::collections::{HashMap, HashSet};

use domain::delivery::Delivery;
use domain::drone::{Drone, DroneStatus, DroneType};
use domain::energy::{FULL_PCT, loaded_and_home_km, mission_km};
use domain::geo::Point;
use domain::zones::ZonesConfig;

use crate::fleet::{Change, DroneChange};
use crate::policy::{Plan, Snapshot, Unfit, fitness};
use crate::rules::Rules;
use crate::steps::charge::queues::{Chargers, reaches};

/// Most unserved orders that get a helper per round. The limit is about as many as could be flown within minutes.
const HELPED_MAX: usize = 100;

/// Most changes per round that can wait: the starts and ends of top-ups, and missed orders.
const DEFERRABLE_MAX: usize = 100;

/// Most charge points that are considered as the start of an order's flight: those nearest to its origin.
const STARTS_MAX: usize = 64;

/// Why a drone charges: its battery is critical.
const CRITICAL: &str = "critical battery";
/// Why a drone charges: it missed too many orders.
const MISSED_MANY: &str = "infeasible for many orders";

/// The log line for a drone that is sent to charge. Scripts depend on this format and on the two fixed reason names below.
pub(crate) fn line(drone: &Drone, why: &str, rules: &Rules) -> String {
    let reason = match why {
        CRITICAL => "guard_idle:battery_critical".to_owned(),
        MISSED_MANY => "pick_drone:feas_miss_threshold".to_owned(),
        other => other.replace(", ", "_").replace(' ', "_"),
    };
    let (id, battery, critical) = (&drone.id, drone.battery, rules.critical_battery_pct);
    format!("[charge][{reason}] {id} batt={battery:.1} crit={critical:.1}")
}

/// Plans the changes to charging. Each drone occurs at most once. Drones that `plan` assigns are left out.
#[must_use]
pub fn plan(snapshot: &Snapshot<'_>, plan: &Plan<'_>, rules: &Rules) -> Vec<DroneChange> {
    let assigned: HashSet<&str> = plan.assignments.iter().map(|pair| pair.drone_id.as_str()).collect();
    let mut idle: Vec<&Drone> = Vec::new();
    let mut low_battery: Vec<(&Drone, &'static str)> = Vec::new();
    let mut charging: Vec<(&Drone, Point)> = Vec::new();
    let mut changes = Vec::new();
    for drone in &snapshot.drones {
        match drone.status {
            _ if assigned.contains(drone.id.as_str()) || !drone.is_consistent() => {}
            // Its battery takes no more, so it neither tops up nor helps an order.
            DroneStatus::Idle if drone.faults().charge_ended => {}
            _ if drone.is_available() => match must_charge(drone, rules) {
                Some(why) => low_battery.push((drone, why)),
                None => idle.push(drone),
            },
            DroneStatus::Charging => charging.push((drone, drone.charge_target(snapshot.zones))),
            DroneStatus::Retiring if drone.is_charged(rules.full_after_pct) => {
                let retired = Change::Retired {
                    full_after_pct: rules.full_after_pct,
                };
                changes.push(DroneChange::new(drone, retired, "charged after retiring"));
            }
            _ => {}
        }
    }
    let mut free: Vec<&Drone> = idle
        .iter()
        .copied()
        .chain(low_battery.iter().map(|(drone, _)| *drone))
        .collect();
    let mut chargers = Chargers::new(&snapshot.drones, snapshot.zones, rules);
    let wanted_pct = find_helpers(
        snapshot,
        plan,
        rules,
        &mut chargers,
        &mut free,
        &mut charging,
        &mut changes,
    );
    // Drones that must charge and are no helpers go where they are charged soonest: to the nearest charge point, unless they would wait there.
    let helps: HashSet<String> = changes.iter().map(|change| change.drone_id.clone()).collect();
    let unreserved: Vec<_> = low_battery
        .into_iter()
        .filter(|(drone, _)| !helps.contains(drone.id.as_str()))
        .collect();
    idle.retain(|drone| !helps.contains(drone.id.as_str()));
    for (drone, why) in unreserved {
        let at = chargers.send(drone);
        changes.push(DroneChange::new(drone, Change::Charge { at }, why));
    }
    for (drone, _) in charging
        .iter()
        .filter(|(drone, _)| drone.status == DroneStatus::Charging && !helps.contains(drone.id.as_str()))
    {
        let wanted = wanted_pct.get(drone.id.as_str()).copied().unwrap_or(0.0);
        let full_after_pct = rules.full_after_pct.max(wanted).min(FULL_PCT);
        if drone.is_charged(full_after_pct) {
            changes.push(DroneChange::new(drone, Change::Charged { full_after_pct }, "charged"));
        }
    }
    let unserved: HashSet<DroneType> = plan.unserved.iter().map(|order| order.drone_type()).collect();
    let changes_max = changes.len() + DEFERRABLE_MAX;
    for drone in idle {
        if changes.len() >= changes_max {
            break;
        }
        if drone.is_topping_up() {
            if drone.is_charged(rules.full_after_pct) {
                let full_after_pct = rules.full_after_pct;
                changes.push(DroneChange::new(drone, Change::Charged { full_after_pct }, "topped up"));
                continue;
            }
        } else if tops_up(drone, plan, &unserved, rules) && chargers.spare(drone) {
            changes.push(DroneChange::new(drone, Change::TopUp, "no order needs it now"));
            continue;
        }
        if let Some(missed) = plan.misses.get(drone.id.as_str()) {
            // Known ids cause no write, because `Change::apply` would report no change.
            let fresh: Vec<String> = missed
                .iter()
                .map(|id| (*id).to_owned())
                .filter(|id| !drone.feas_miss_set.contains(id))
                .collect();
            if !fresh.is_empty() && drone.feas_miss < rules.early_charge_threshold {
                changes.push(DroneChange::new(
                    drone,
                    Change::Missed { delivery_ids: fresh },
                    "too little battery for orders",
                ));
            }
        }
    }
    changes
}

/// Whether the target of `change` is still within the range of `drone`. The drone may have flown on since the change was planned.
#[must_use]
pub fn is_within_reach(change: &Change, drone: &Drone, zones: &ZonesConfig, rules: &Rules) -> bool {
    match change {
        Change::Charge { at: Some(at) } | Change::Divert { at } | Change::SendHome { at, .. } => {
            reaches(drone, *at, zones, rules)
        }
        Change::Charge { at: None } | Change::TopUp | Change::Retire | Change::Wake | Change::Unstrand => {
            matches!(drone.status, DroneStatus::Busy | DroneStatus::Lost) || !rules.energy.strands(drone, zones)
        }
        Change::Strand => rules.energy.strands(drone, zones),
        Change::Resume { destination, .. } => can_carry_on(drone, *destination, zones, rules),
        _ => true,
    }
}

/// Whether `drone`, with a parcel for `destination` on board, has battery for the way there and on to a charge point.
#[must_use]
pub fn can_carry_on(drone: &Drone, destination: Point, zones: &ZonesConfig, rules: &Rules) -> bool {
    let km = loaded_and_home_km(drone.pos, destination, zones);
    rules.energy.feasible(drone.battery, km)
}

/// Sends a drone to charge if it carries a parcel, is no longer busy with that order, and has too little battery to go on. It charges at
/// the nearest charge point until the battery is enough, and takes part in no other plan until then.
#[must_use]
pub fn with_parcels(carriers: &[(&Drone, &Delivery)], zones: &ZonesConfig, rules: &Rules) -> Vec<DroneChange> {
    let low = carriers
        .iter()
        .filter(|(drone, order)| !can_carry_on(drone, order.destination, zones, rules));
    low.filter_map(|(drone, _)| {
        let why = "parcel on board, but too little battery to deliver it";
        match drone.status {
            _ if drone.is_available() => Some(DroneChange::new(drone, Change::Charge { at: None }, why)),
            DroneStatus::Inactive => Some(DroneChange::new(drone, Change::Wake, why)),
            _ => None,
        }
    })
    .collect()
}

fn must_charge(drone: &Drone, rules: &Rules) -> Option<&'static str> {
    if drone.battery <= rules.critical_battery_pct {
        return Some(CRITICAL);
    }
    // A full drone gains nothing from charging where it is: helpers are sent elsewhere on demand.
    let threshold = rules.early_charge_threshold;
    (drone.feas_miss >= threshold && drone.battery < rules.full_after_pct).then_some(MISSED_MANY)
}

/// Whether an idle drone uses the time to top up: its battery is below the threshold, and no order waits that it may carry.
fn tops_up(drone: &Drone, plan: &Plan<'_>, unserved: &HashSet<DroneType>, rules: &Rules) -> bool {
    drone.battery < rules.top_up_below_pct
        && plan.assignments.len() < rules.max_assign_per_round
        && !unserved.iter().any(|kind| rules.carries(drone.kind, *kind))
}

/// Finds a separate charging drone for each unserved order, and sends one to charge if there is none yet. A drone that must charge anyway
/// is preferred to one that could still fly. Under a steady load of short orders, no other drone is free. Returns the battery level that
/// each helper must reach at its charge point.
fn find_helpers<'a>(
    snapshot: &Snapshot<'a>,
    plan: &Plan<'a>,
    rules: &Rules,
    chargers: &mut Chargers<'_>,
    free: &mut Vec<&'a Drone>,
    charging: &mut Vec<(&'a Drone, Point)>,
    changes: &mut Vec<DroneChange>,
) -> HashMap<&'a str, f64> {
    let mut wanted_pct = HashMap::new();
    let promised =
        (plan.promised.iter()).map(|promise| (promise.pair.drone_id.as_str(), promise.pair.delivery_id.as_str()));
    let promised: HashMap<&str, &str> = promised.collect();
    for order in plan.unserved.iter().take(HELPED_MAX) {
        let can_from = |charge: Point| {
            rules
                .energy
                .can_fly_from(charge, order.origin, order.destination, snapshot.zones)
        };
        let starts: Starts<_> = LazyCell::new(|| starts(order, snapshot.zones, can_from));
        let kind = order.drone_type();
        // Prefer the order's own class, because heavier orders may need the heavier drones.
        let mut classes = DroneType::ALL.into_iter().filter(|class| rules.carries(*class, kind));
        let helper = classes.find_map(|class| {
            charging.iter().find(|(drone, target)| {
                drone.kind == class && !wanted_pct.contains_key(drone.id.as_str()) && can_from(*target)
            })
        });
        if let Some((drone, target)) = helper {
            // Measure from where the drone will stand, which may be a few metres from its charge point.
            let start = if drone.at_charge { drone.pos } else { *target };
            let km = mission_km(start, order.origin, order.destination, snapshot.zones);
            wanted_pct.insert(drone.id.as_str(), rules.energy.needed_pct(km));
            continue;
        }
        // Order ids sort by age.
        let may_leave = |drone: &Drone| {
            let id = drone.id.as_str();
            !wanted_pct.contains_key(id) && promised.get(id).is_none_or(|older| *older > order.id.as_str())
        };
        if let Some((index, charge)) = divertible(snapshot, order, rules, charging, may_leave, &starts) {
            let (drone, target) = &mut charging[index];
            *target = charge;
            changes.push(DroneChange::new(
                drone,
                Change::Divert { at: charge },
                "an order waits for its battery",
            ));
            wanted_pct.insert(drone.id.as_str(), FULL_PCT);
            continue;
        }
        let Some((index, charge)) = best_suited(snapshot, order, rules, chargers, free, &starts) else {
            let is_under_way = charging.iter().any(|(drone, _)| rules.carries(drone.kind, kind));
            if let Some(index) = stopover(snapshot, order, rules, free).filter(|_| !is_under_way) {
                let drone = free.swap_remove(index);
                changes.push(DroneChange::new(
                    drone,
                    Change::Charge { at: None },
                    "to reach where an order needs it charged",
                ));
                charging.push((drone, drone.charge_target(snapshot.zones)));
            }
            continue;
        };
        let drone = free.swap_remove(index);
        let is_nearest = snapshot
            .zones
            .nearest_charge(drone.pos)
            .is_some_and(|(nearest, _)| nearest == charge);
        let at = (!is_nearest).then_some(charge);
        changes.push(DroneChange::new(
            drone,
            Change::Charge { at },
            "an order waits for its battery",
        ));
        wanted_pct.insert(drone.id.as_str(), FULL_PCT);
        chargers.add(drone, charge);
        charging.push((drone, charge));
    }
    wanted_pct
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
    let start = |charge: Point| Start {
        charge,
        km: mission_km(charge, order.origin, order.destination, zones),
    };
    charges
        .into_iter()
        .filter(|charge| can_from(*charge))
        .map(start)
        .collect()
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
    candidates
        .min_by(|(_, a), (_, b)| a.kind.cmp(&b.kind).then(km(a).total_cmp(&km(b))))
        .map(|(index, _)| index)
}

#[cfg(test)]
mod tests {
    use domain::delivery::Delivery;
    use domain::drone::Drone;
    use domain::geo::Point;

    use super::{is_within_reach, plan};
    use crate::fleet::{Change, DroneChange};
    use crate::policy::{Assignment, Plan, Policy, Promise};
    use crate::testing::{drone, order, rules, snapshot, zones};

    const CENTER: Point = Point::new(41.89, 12.485);

    fn planned(drones: &[Drone], orders: &[Delivery]) -> Vec<DroneChange> {
        let zones = zones();
        let snapshot = snapshot(&zones, orders, drones);
        let policy_plan = Policy::Greedy.plan(&snapshot, &rules());
        plan(&snapshot, &policy_plan, &rules())
    }

    fn across(id: &str, from: Point, to: Point) -> Delivery {
        let mut order = order(id, from, 1.0);
        order.destination = to;
        order
    }

    const NORTH_WEST: Point = Point::new(41.98, 12.37);
    const SOUTH_EAST: Point = Point::new(41.80, 12.60);

    #[test]
    fn critical_and_often_infeasible_drones_charge() {
        assert_eq!(planned(&[drone(1, CENTER, 31.0)], &[]), []);
        let critical = planned(&[drone(1, CENTER, 30.0)], &[]);
        assert_eq!(critical[0].change, Change::Charge { at: None });
        let often = drone(1, CENTER, 60.0).missed(["a", "b", "c", "d", "e"]).unwrap();
        assert_eq!(planned(&[often], &[])[0].why, "infeasible for many orders");
        let busy = drone(1, CENTER, 10.0).take("x").unwrap();
        assert_eq!(planned(&[busy], &[]), []);
    }

    #[test]
    fn drones_that_no_order_needs_top_up() {
        let zones = zones();
        let rules = crate::rules::Rules {
            top_up_below_pct: 80.0,
            ..rules()
        };
        let changes = |drones: &[Drone], orders: &[Delivery]| {
            let snapshot = snapshot(&zones, orders, drones);
            let policy_plan = Policy::Optimal.plan(&snapshot, &rules);
            let changes = plan(&snapshot, &policy_plan, &rules);
            let changes = changes.into_iter().map(|change| (change.drone_id, change.change));
            changes.collect::<Vec<_>>()
        };
        let fleet = [drone(1, CENTER, 79.0), drone(4, CENTER, 81.0)];
        assert_eq!(changes(&fleet, &[]), [("drone-1".to_owned(), Change::TopUp)]);
        // One drone flies the order, and the other is free to top up.
        let short = [order("a", CENTER, 1.0)];
        assert_eq!(
            changes(&[drone(1, CENTER, 79.0), drone(4, NORTH_WEST, 50.0)], &short).len(),
            1
        );
        // A drone does not top up while an order waits that it may carry.
        let (charge, long) = (zones.zones[0].charge, across("a", NORTH_WEST, SOUTH_EAST));
        let both = [drone(1, charge, 60.0), drone(4, charge, 50.0)];
        let names: Vec<_> = changes(&both, std::slice::from_ref(&long))
            .into_iter()
            .map(|(_, change)| change.name())
            .collect();
        assert!(names.contains(&"charge") && !names.contains(&"top_up"), "{names:?}");
        // A drone that tops up can become a helper like an idle one. It is done when it is full.
        let topping = drone(1, charge, 60.0).top_up().unwrap();
        let sent = changes(std::slice::from_ref(&topping), std::slice::from_ref(&long));
        assert_eq!(sent, [("drone-1".to_owned(), Change::Charge { at: None })]);
        assert_eq!(changes(std::slice::from_ref(&topping), &[]), []);
        let done = changes(&[topping.moved(charge, 95.0, true)], &[]);
        assert!(matches!(done[..], [(_, Change::Charged { .. })]), "{done:?}");
        let low = changes(&[topping.moved(CENTER, 29.0, false)], &[]);
        assert_eq!(low, [("drone-1".to_owned(), Change::Charge { at: None })]);
    }

    #[test]
    fn charging_ends_at_full_after() {
        let charge = zones().zones[0].charge;
        let charging = drone(1, charge, 95.0).charge(None).unwrap();
        assert_eq!(planned(&[charging.moved(charge, 94.9, true)], &[]), []);
        assert_eq!(planned(&[charging.moved(CENTER, 95.0, false)], &[]), []);
        assert!(matches!(planned(&[charging], &[])[0].change, Change::Charged { .. }));
        let retiring = drone(1, charge, 95.0).retire().unwrap();
        assert!(matches!(planned(&[retiring], &[])[0].change, Change::Retired { .. }));
    }

    #[test]
    fn an_order_beyond_all_batteries_sends_one_drone_to_charge() {
        let order = across("a", NORTH_WEST, SOUTH_EAST);
        let zones = zones();
        let fleet = [
            drone(1, CENTER, 50.0),
            drone(4, zones.zones[0].charge, 55.0),
            drone(7, CENTER, 40.0),
        ];
        let changes = planned(&fleet, std::slice::from_ref(&order));
        let charges: Vec<_> = changes
            .iter()
            .filter(|change| matches!(change.change, Change::Charge { .. }))
            .collect();
        assert_eq!(charges.len(), 1, "{changes:?}");
        // drone-4 stands at the charge point nearest to the origin.
        assert_eq!(
            (charges[0].drone_id.as_str(), &charges[0].change),
            ("drone-4", &Change::Charge { at: None })
        );
        // The others remember the miss.
        assert_eq!(
            changes
                .iter()
                .filter(|change| matches!(change.change, Change::Missed { .. }))
                .count(),
            2
        );
        // While it charges, nobody else is sent for the same order, but somebody is for a second one.
        let fleet = [fleet[0].clone(), fleet[1].charge(None).unwrap(), fleet[2].clone()];
        let sent = |orders: &[Delivery]| {
            planned(&fleet, orders)
                .iter()
                .filter(|change| matches!(change.change, Change::Charge { .. }))
                .count()
        };
        assert_eq!(sent(std::slice::from_ref(&order)), 0);
        assert_eq!(sent(&[order, across("b", NORTH_WEST, SOUTH_EAST)]), 1);
    }

    #[test]
    fn a_full_drone_at_the_wrong_charge_point_is_sent_to_a_right_one() {
        let order = across("a", NORTH_WEST, SOUTH_EAST);
        let zones = zones();
        let changes = planned(&[drone(1, zones.zones[3].charge, 100.0)], std::slice::from_ref(&order));
        let Change::Charge { at: Some(charge) } = changes[0].change else {
            panic!("{changes:?}")
        };
        assert!(
            rules()
                .energy
                .can_fly_from(charge, order.origin, order.destination, &zones)
        );
        assert_ne!(charge, zones.zones[3].charge);
    }

    #[test]
    fn no_drone_is_sent_to_a_charger_out_of_range() {
        let order = across("a", NORTH_WEST, SOUTH_EAST);
        // Only from the north-west can it be flown, and from here that is 15 km at 2% each.
        let low = drone(1, Point::new(41.83, 12.55), 34.0);
        let changes = planned(std::slice::from_ref(&low), std::slice::from_ref(&order));
        assert_eq!(changes[0].change, Change::Charge { at: None }, "first to the nearest");
        // A second drone is not sent for the same order.
        let fleet = [low.charge(None).unwrap(), drone(4, Point::new(41.83, 12.55), 34.0)];
        assert!(
            !planned(&fleet, std::slice::from_ref(&order))
                .iter()
                .any(|change| matches!(change.change, Change::Charge { .. }))
        );
        // As soon as it has battery for the way, it goes on.
        let there = Point::new(41.845, 12.5425);
        assert_eq!(zones().nearest_charge(low.pos).unwrap().0, there);
        let charging = |battery| low.moved(there, battery, true).charge(None).unwrap();
        let diverted = planned(&[charging(60.0)], std::slice::from_ref(&order));
        let [
            DroneChange {
                change: Change::Divert { at },
                ..
            },
        ] = &diverted[..]
        else {
            panic!("{diverted:?}")
        };
        assert!(
            rules()
                .energy
                .can_fly_from(*at, order.origin, order.destination, &zones())
        );
        assert_eq!(planned(&[charging(20.0)], std::slice::from_ref(&order)), []);
        let full = planned(&[charging(100.0)], std::slice::from_ref(&order));
        assert!(
            full.len() == 1 && full[0].change.name() == "divert",
            "only one change of a drone: {full:?}"
        );
        // With battery for the way it goes straight there.
        let changes = planned(&[drone(1, Point::new(41.83, 12.55), 50.0)], &[order]);
        assert!(
            matches!(changes[0].change, Change::Charge { at: Some(_) }),
            "{changes:?}"
        );
    }

    #[test]
    fn a_drone_promised_to_an_older_order_is_not_diverted() {
        let (zones, rules) = (zones(), rules());
        let waits = across("b", NORTH_WEST, SOUTH_EAST);
        let there = zones.zones[1].charge;
        let charging = [drone(1, there, 60.0).charge(None).unwrap()];
        let snapshot = snapshot(&zones, std::slice::from_ref(&waits), &charging);
        let change = |promised_to: &str| {
            let pair = Assignment {
                delivery_id: promised_to.to_owned(),
                drone_id: charging[0].id.clone(),
            };
            let policy_plan = Plan {
                promised: vec![Promise { pair, free_in_sec: 2.0 }],
                unserved: vec![&waits],
                ..Plan::default()
            };
            let changes = plan(&snapshot, &policy_plan, &rules);
            changes.first().map(|change| change.change.name())
        };
        assert_eq!(change("a"), None);
        assert_eq!(change("c"), Some("divert"));
    }

    #[test]
    fn range_is_checked_again_when_a_change_is_applied() {
        let (zones, rules) = (zones(), rules());
        let far = zones.zones[3].charge;
        let reached = |battery| {
            let drone = drone(1, NORTH_WEST, battery).charge(None).unwrap();
            let sent = [Change::Charge { at: Some(far) }, Change::Divert { at: far }];
            sent.map(|change| is_within_reach(&change, &drone, &zones, &rules))
        };
        let needed = rules.energy.needed_pct(NORTH_WEST.distance_km(far));
        assert_eq!(reached(needed + 0.1), [true; 2]);
        assert_eq!(reached(needed - 0.1), [false; 2]);
        let nearest = Change::Charge { at: None };
        assert!(is_within_reach(&nearest, &drone(1, NORTH_WEST, 1.0), &zones, &rules));
    }

    #[test]
    fn a_helper_stays_until_its_battery_is_enough() {
        let zones = zones();
        let mut order = across("a", NORTH_WEST, SOUTH_EAST);
        let charge = zones.zones[0].charge;
        let needed = |order: &Delivery| {
            rules().energy.needed_pct(domain::energy::mission_km(
                charge,
                order.origin,
                order.destination,
                &zones,
            ))
        };
        // Stretch the order until 95% is not enough, but 100% is.
        while needed(&order) < 97.0 {
            order.origin.lon -= 0.001;
        }
        let at = |battery| drone(1, charge, battery).charge(None).unwrap();
        assert_eq!(planned(&[at(96.0)], std::slice::from_ref(&order)), []);
        let done = planned(&[at(100.0)], std::slice::from_ref(&order));
        assert!(matches!(done[0].change, Change::Charged { .. }), "{done:?}");
        assert!(
            matches!(planned(&[at(96.0)], &[])[0].change, Change::Charged { .. }),
            "without the order"
        );
    }

    #[test]
    fn the_pickup_distance_limit_sends_no_drone_to_charge() {
        let mut rules = rules();
        rules.max_pickup_km = 1.0;
        let zones = zones();
        let near_empty_and_far = [drone(1, CENTER, 40.0), drone(4, NORTH_WEST, 100.0)];
        let order = across("a", CENTER, SOUTH_EAST);
        let snapshot = snapshot(&zones, std::slice::from_ref(&order), &near_empty_and_far);
        let changes = plan(&snapshot, &Policy::Greedy.plan(&snapshot, &rules), &rules);
        assert!(
            !changes
                .iter()
                .any(|change| matches!(change.change, Change::Charge { .. })),
            "{changes:?}"
        );
    }
}
