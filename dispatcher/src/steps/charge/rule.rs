//! Which drones go to charge, and when they are done: pure functions over a snapshot and the policy's plan.
//!
//! **Low battery.** An idle drone goes to charge at or below `CRITICAL_BATTERY`, or when it has been infeasible for `EARLY_CHARGE_THRESHOLD`
//! distinct orders and is not full. It is done at `FULL_AFTER`, or when its battery takes no more. A retiring drone becomes inactive then.
//!
//! **On demand.** A drone charges for an order that no battery is enough for: see `on_demand.rs`.
//!
//! **With a parcel on board.** Another writer may take a drone off its delivery in mid-flight. If the battery is too low to reach the
//! destination, the drone charges until it is enough ([`with_parcels`]).
//!
//! **Topping up.** A drone below `TOP_UP_BELOW` that no order needs charges where a slot is free. Policies treat it as an idle one, and it leaves its
//! slot to drones that must charge.

use std::collections::{HashMap, HashSet};

use domain::delivery::Delivery;
use domain::drone::{Drone, DroneStatus, DroneType};
use domain::energy::FULL_PCT;
use domain::geo::Point;
use domain::zones::ZonesConfig;

use super::on_demand::{Helpers, Reservation};
use crate::chargers::Chargers;
use crate::fleet::{Change, DroneChange};
use crate::low_battery::must_charge;
use crate::policy::{Plan, Snapshot};
use crate::reach::can_carry_on;
use crate::rules::Rules;

/// Most changes per round that can wait: the starts and ends of top-ups, and missed orders.
const DEFERRABLE_MAX: usize = 100;

/// Plans the changes to charging. Each drone occurs at most once. Drones that `plan` assigns are left out.
#[must_use]
pub fn plan(snapshot: &Snapshot<'_>, plan: &Plan<'_>, rules: &Rules) -> Vec<DroneChange> {
    decide(snapshot, plan, &planned_orders(snapshot, plan), Vec::new(), rules).0
}

/// By drone, the waiting order that `plan` assigns or promises to it.
pub(super) fn planned_orders<'a>(snapshot: &Snapshot<'a>, plan: &'a Plan<'_>) -> HashMap<&'a str, &'a Delivery> {
    let drones: HashMap<_, _> = plan.pairs().map(|pair| (&pair.delivery_id, pair.drone_id.as_str())).collect();
    snapshot.pending.iter().filter_map(|&order| Some((*drones.get(&order.id)?, order))).take(drones.len()).collect()
}

/// As [`plan`], but the `preemptible` drones may be sent to charge instead of to their orders. Also returns the order of each helper.
pub(super) fn decide<'a>(
    snapshot: &'a Snapshot<'a>,
    plan: &Plan<'a>,
    planned: &'a HashMap<&'a str, &'a Delivery>,
    preemptible: Vec<&'a Drone>,
    rules: &'a Rules,
) -> (Vec<DroneChange>, HashMap<&'a str, Reservation<'a>>) {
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
                let retired = Change::Retired { full_after_pct: rules.full_after_pct };
                changes.push(DroneChange::new(drone, retired, "charged after retiring"));
            }
            _ => {}
        }
    }
    let free: Vec<&Drone> = idle.iter().copied().chain(low_battery.iter().map(|(drone, _)| *drone)).collect();
    let chargers = Chargers::new(&snapshot.drones, snapshot.zones, rules);
    let mut helpers =
        Helpers { snapshot, rules, chargers, planned, free, preemptible, charging, reserved: HashMap::new(), changes };
    helpers.find_all(plan);
    let (mut chargers, mut changes) = (helpers.chargers, helpers.changes);
    let (charging, reserved) = (helpers.charging, helpers.reserved);
    // Drones that must charge and are no helpers go where they are charged soonest: to the nearest charge point, unless they would wait there.
    let helps: HashSet<String> = changes.iter().map(|change| change.drone_id.clone()).collect();
    let unreserved: Vec<_> = low_battery.into_iter().filter(|(drone, _)| !helps.contains(drone.id.as_str())).collect();
    idle.retain(|drone| !helps.contains(drone.id.as_str()));
    for (drone, why) in unreserved {
        let at = chargers.send(drone);
        changes.push(DroneChange::new(drone, Change::Charge { at }, why));
    }
    for (drone, _) in
        charging.iter().filter(|(drone, _)| drone.status == DroneStatus::Charging && !helps.contains(drone.id.as_str()))
    {
        let wanted = reserved.get(drone.id.as_str()).map_or(0.0, |helper| helper.battery_pct);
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
            let fresh: Vec<String> =
                missed.iter().map(|id| (*id).to_owned()).filter(|id| !drone.feas_miss_set.contains(id)).collect();
            if !fresh.is_empty() && drone.feas_miss < rules.early_charge_threshold {
                changes.push(DroneChange::new(
                    drone,
                    Change::Missed { delivery_ids: fresh },
                    "too little battery for orders",
                ));
            }
        }
    }
    (changes, reserved)
}

/// Whether `drone` is in the air on its way to a charger that it is free to change.
pub(super) fn may_switch(drone: &Drone, zones: &ZonesConfig) -> bool {
    drone.is_sent_to_charge()
        && drone.charge_at.is_some()
        && !drone.is_at_its_charger()
        && !drone.is_on_ground(zones)
        && drone.recall.is_none()
        && !drone.is_sheltering()
        && !drone.keeps_parcel()
        && !drone.has_old_parcel()
}

/// Whether the charger `at` serves `order`, which waits for `drone`, at least as well as the drone's present one.
pub(super) fn suits(at: Point, order: &Delivery, drone: &Drone, zones: &ZonesConfig, rules: &Rules) -> bool {
    let via = |charger| zones.way_km(drone.pos, charger) + zones.way_km(charger, order.origin);
    via(at) <= via(drone.charge_target(zones)) && rules.energy.can_fly_from(at, order.origin, order.destination, zones)
}

/// Sends a drone to charge if it carries a parcel, is no longer busy with that order, and has too little battery to go on. It charges at
/// the nearest charge point until the battery is enough, and takes part in no other plan until then.
#[must_use]
pub(crate) fn with_parcels(carriers: &[(&Drone, &Delivery)], zones: &ZonesConfig, rules: &Rules) -> Vec<DroneChange> {
    let low = carriers.iter().filter(|(drone, order)| !can_carry_on(drone, order.destination, zones, rules));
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

/// Whether an idle drone uses the time to top up: its battery is below the threshold, and no order waits that it may carry.
fn tops_up(drone: &Drone, plan: &Plan<'_>, unserved: &HashSet<DroneType>, rules: &Rules) -> bool {
    drone.battery < rules.top_up_below_pct
        && plan.assignments.len() < rules.max_assign_per_round
        && !unserved.iter().any(|kind| rules.carries(drone.kind, *kind))
}

#[cfg(test)]
mod tests {
    use domain::delivery::Delivery;
    use domain::drone::Drone;
    use domain::geo::Point;

    use super::plan;
    use crate::fleet::{Change, DroneChange};
    use crate::policy::{Assignment, Plan, Policy, Promise};
    use crate::reach::is_within_reach;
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
        let rules = crate::rules::Rules { top_up_below_pct: 80.0, ..rules() };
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
        assert_eq!(changes(&[drone(1, CENTER, 79.0), drone(4, NORTH_WEST, 50.0)], &short).len(), 1);
        // A drone does not top up while an order waits that it may carry.
        let (charge, long) = (zones.zones[0].charge, across("a", NORTH_WEST, SOUTH_EAST));
        let both = [drone(1, charge, 60.0), drone(4, charge, 50.0)];
        let names: Vec<_> =
            changes(&both, std::slice::from_ref(&long)).into_iter().map(|(_, change)| change.name()).collect();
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
        let fleet = [drone(1, CENTER, 50.0), drone(4, zones.zones[0].charge, 55.0), drone(7, CENTER, 40.0)];
        let changes = planned(&fleet, std::slice::from_ref(&order));
        let charges: Vec<_> = changes.iter().filter(|change| matches!(change.change, Change::Charge { .. })).collect();
        assert_eq!(charges.len(), 1, "{changes:?}");
        // drone-4 stands at the charge point nearest to the origin.
        assert_eq!((charges[0].drone_id.as_str(), &charges[0].change), ("drone-4", &Change::Charge { at: None }));
        // The others remember the miss.
        assert_eq!(changes.iter().filter(|change| matches!(change.change, Change::Missed { .. })).count(), 2);
        // While it charges, nobody else is sent for the same order, but somebody is for a second one.
        let fleet = [fleet[0].clone(), fleet[1].charge(None).unwrap(), fleet[2].clone()];
        let sent = |orders: &[Delivery]| {
            planned(&fleet, orders).iter().filter(|change| matches!(change.change, Change::Charge { .. })).count()
        };
        assert_eq!(sent(std::slice::from_ref(&order)), 0);
        assert_eq!(sent(&[order, across("b", NORTH_WEST, SOUTH_EAST)]), 1);
    }

    #[test]
    fn a_full_drone_at_the_wrong_charge_point_is_sent_to_a_right_one() {
        let order = across("a", NORTH_WEST, SOUTH_EAST);
        let zones = zones();
        let changes = planned(&[drone(1, zones.zones[3].charge, 100.0)], std::slice::from_ref(&order));
        let Change::Charge { at: Some(charge) } = changes[0].change else { panic!("{changes:?}") };
        assert!(rules().energy.can_fly_from(charge, order.origin, order.destination, &zones));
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
        let [DroneChange { change: Change::Divert { at }, .. }] = &diverted[..] else { panic!("{diverted:?}") };
        assert!(rules().energy.can_fly_from(*at, order.origin, order.destination, &zones()));
        assert_eq!(planned(&[charging(20.0)], std::slice::from_ref(&order)), []);
        let full = planned(&[charging(100.0)], std::slice::from_ref(&order));
        assert!(full.len() == 1 && full[0].change.name() == "divert", "only one change of a drone: {full:?}");
        // With battery for the way it goes straight there.
        let changes = planned(&[drone(1, Point::new(41.83, 12.55), 50.0)], &[order]);
        assert!(matches!(changes[0].change, Change::Charge { at: Some(_) }), "{changes:?}");
    }

    #[test]
    fn a_drone_promised_to_an_older_order_is_not_diverted() {
        let (zones, rules) = (zones(), rules());
        let waits = across("b", NORTH_WEST, SOUTH_EAST);
        let there = zones.zones[1].charge;
        let charging = [drone(1, there, 60.0).charge(None).unwrap()];
        let snapshot = snapshot(&zones, std::slice::from_ref(&waits), &charging);
        let change = |promised_to: &str| {
            let pair = Assignment { delivery_id: promised_to.to_owned(), drone_id: charging[0].id.clone() };
            let policy_plan =
                Plan { promised: vec![Promise { pair, free_in_sec: 2.0 }], unserved: vec![&waits], ..Plan::default() };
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
            rules().energy.needed_pct(domain::energy::mission_km(charge, order.origin, order.destination, &zones))
        };
        // Stretch the order until 95% is not enough, but 100% is.
        while needed(&order) < 97.0 {
            order.origin.lon -= 0.001;
        }
        let at = |battery| drone(1, charge, battery).charge(None).unwrap();
        assert_eq!(planned(&[at(96.0)], std::slice::from_ref(&order)), []);
        let done = planned(&[at(100.0)], std::slice::from_ref(&order));
        assert!(matches!(done[0].change, Change::Charged { .. }), "{done:?}");
        assert!(matches!(planned(&[at(96.0)], &[])[0].change, Change::Charged { .. }), "without the order");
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
        assert!(!changes.iter().any(|change| matches!(change.change, Change::Charge { .. })), "{changes:?}");
    }
}
