use std::collections::{HashMap, HashSet};

use domain::delivery::Delivery;
use domain::drone::Drone;
use domain::energy::mission_km;
use domain::geo::Point;
use domain::priority::Priority;
use proptest::prelude::{Strategy, any, prop, prop_assert, prop_assert_eq, proptest};

use super::{AGEING, City, Costs, DISTRUST, LOOK_AHEAD_MIN, Plane, plan_within, settings};
use crate::policy::{Plan, Policy, Promise, Snapshot, fitness, may_be_taken_back};
use crate::rules::Rules;
use crate::testing::{drone, order, rules, zones};

const ORIGIN: Point = Point::new(41.90, 12.50);

fn pooling() -> Rules {
    Rules { pools_classes: true, ..rules() }
}

#[test]
fn a_large_fleet_misses_only_orders_without_any_drone() {
    let mut far = order("far", Point::new(41.97, 12.38), 1.0);
    far.destination = Point::new(41.81, 12.59);
    let misses = |fleet| {
        Case::new(fleet, vec![far.clone()]).ask(|snapshot| Policy::Optimal.plan(snapshot, &pooling()).misses.len())
    };
    let drained = |count: u32| (1..=count).map(|number| drone(1 + 3 * number, ORIGIN, 31.0));
    let with_full = |count| drained(count).chain([drone(1, far.origin, 100.0)]).collect();
    assert_eq!(misses(drained(300).collect()), 300);
    assert_eq!(misses(with_full(300)), 0);
    assert_eq!(misses(with_full(17)), 17);
}

/// The policy's input: orders, and drones with the order that each flies.
struct Case {
    orders: Vec<Delivery>,
    fleet: Vec<Drone>,
    flown: Vec<Delivery>,
    now: f64,
    /// 0 turns swaps off.
    swaps_max: u32,
}

impl Case {
    fn new(fleet: Vec<Drone>, orders: Vec<Delivery>) -> Self {
        Self { orders, fleet, flown: Vec::new(), now: 0.0, swaps_max: 0 }
    }

    /// With swaps.
    fn swapping(self) -> Self {
        Self { swaps_max: 3, ..self }
    }

    fn rules(&self) -> Rules {
        Rules { swaps_max: self.swaps_max, swap_gain_min: 0.5, ..pooling() }
    }

    /// Drone `number` is on its way to the pick-up of `order`.
    fn fetches(mut self, number: usize, order: &Delivery) -> Self {
        let drone = &self.fleet[number];
        self.flown.push(order.assign(&drone.id, 0.0).unwrap());
        self.fleet[number] = drone.take(&order.id).unwrap();
        self
    }

    /// Drone `number` flies a parcel from where it is to `destination`.
    fn flies(mut self, number: usize, destination: Point) -> Self {
        let drone = self.fleet[number].clone();
        let mut flown = order(&format!("flown-{number}"), drone.pos, 1.0);
        flown.destination = destination;
        let assigned = flown.assign(&drone.id, 0.0).unwrap();
        self.fleet[number] = drone.take(&flown.id).unwrap();
        self.flown.push(assigned);
        self
    }

    /// The orders under way that may be given to another drone.
    fn swappable(&self) -> Vec<&Delivery> {
        let holder = |order: &&Delivery| self.fleet.iter().find(|drone| order.drone_id.as_ref() == Some(&drone.id));
        let rules = self.rules();
        let may =
            |order: &&Delivery| holder(order).is_some_and(|drone| may_be_taken_back(order, drone, self.now, &rules));
        self.flown.iter().filter(may).collect()
    }

    fn ask<T>(&self, think: impl FnOnce(&Snapshot<'_>) -> T) -> T {
        let zones = zones();
        let flights = self.flown.iter().map(|order| (order.drone_id.as_deref().unwrap(), order));
        let snapshot = Snapshot {
            now: self.now,
            zones: &zones,
            pending: self.orders.iter().collect(),
            drones: self.fleet.iter().collect(),
            flights: flights.collect(),
            swappable: self.swappable(),
        };
        think(&snapshot)
    }

    fn pairs(&self) -> Vec<(String, String)> {
        self.ask(|snapshot| {
            let plan = Policy::Optimal.plan(snapshot, &self.rules());
            let pairs = plan.assignments.into_iter();
            pairs.map(|pair| (pair.delivery_id, pair.drone_id)).collect()
        })
    }

    /// Orders taken back, with the drones that had them.
    fn taken_back(&self) -> Vec<(String, String)> {
        self.ask(|snapshot| {
            let plan = Policy::Optimal.plan(snapshot, &self.rules());
            let pairs = plan.taken_back.into_iter();
            pairs.map(|pair| (pair.delivery_id, pair.drone_id)).collect()
        })
    }

    /// The drone that each order waits for.
    fn promises(&self) -> Vec<(String, String)> {
        self.ask(|snapshot| {
            let plan = Policy::Optimal.plan(snapshot, &self.rules());
            let promises = plan.promised.into_iter();
            promises.map(|promise| (promise.pair.delivery_id, promise.pair.drone_id)).collect()
        })
    }
}

fn pair(delivery: &str, drone: &str) -> (String, String) {
    (delivery.to_owned(), drone.to_owned())
}

/// `km` kilometres north of `ORIGIN`.
fn north(km: f64) -> Point {
    Point::new(ORIGIN.lat + km / 111.195, ORIGIN.lon)
}

#[test]
fn total_cost_counts_before_age() {
    // drone-1 is nearest to both orders; greedy gives it to the older one, and the other flies 9 km.
    let fleet = vec![drone(1, north(1.0), 90.0), drone(4, north(-4.0), 90.0)];
    let orders = vec![order("a", north(0.0), 1.0), order("b", north(5.0), 1.0)];
    assert_eq!(Case::new(fleet, orders).pairs(), [pair("a", "drone-4"), pair("b", "drone-1")]);
}

#[test]
fn an_order_waits_for_a_drone_that_is_soon_free_next_door() {
    let far = drone(1, north(-8.0), 100.0);
    let delivering = drone(4, north(1.0), 90.0);
    let case = Case::new(vec![far.clone(), delivering], vec![order("a", ORIGIN, 1.0)]).flies(1, north(0.1));
    assert_eq!((case.pairs(), case.promises()), (vec![], vec![pair("a", "drone-4")]));
    // The order does not wait for a drone that still has far to go.
    let case = Case::new(vec![far, drone(4, ORIGIN, 90.0)], vec![order("a", ORIGIN, 1.0)]).flies(1, north(-7.0));
    assert_eq!(case.pairs(), [pair("a", "drone-1")]);
}

#[test]
fn a_forecast_is_discounted_as_the_order_waits() {
    // drone-4 never moves, so each plan expects it to arrive soon.
    let fleet = vec![drone(1, north(-8.0), 100.0), drone(4, north(1.0), 90.0)];
    let mut case = Case::new(fleet, vec![order("a", ORIGIN, 1.0)]).flies(1, north(0.1));
    assert_eq!(case.pairs(), []);
    case.now = 120.0;
    assert_eq!(case.pairs(), [pair("a", "drone-1")]);
}

#[test]
fn a_frozen_drone_is_not_waited_for() {
    let fleet = vec![drone(1, north(-8.0), 100.0), drone(4, north(1.0), 90.0)];
    let mut case = Case::new(fleet, vec![order("a", ORIGIN, 1.0)]).flies(1, north(0.1));
    case.fleet[1].freeze_until = Some(60.0);
    assert_eq!(case.pairs(), [pair("a", "drone-1")]);
}

#[test]
fn a_charging_drone_is_counted_in_with_the_battery_it_will_have() {
    let charge = zones().zones[0].charge;
    let charging = drone(1, charge, 90.0).charge(None).unwrap();
    let far = drone(4, zones().zones[3].charge, 100.0);
    let case = Case::new(vec![charging, far], vec![order("a", charge, 1.0)]);
    assert_eq!(case.promises(), [pair("a", "drone-1")]);
}

#[test]
fn heavier_classes_carry_light_parcels_at_a_penalty() {
    let light_near = drone(1, north(1.5), 90.0);
    let heavy = drone(3, ORIGIN, 90.0);
    let small = || vec![order("a", ORIGIN, 1.0)];
    assert_eq!(Case::new(vec![light_near.clone(), heavy.clone()], small()).pairs(), [pair("a", "drone-1")]);
    assert_eq!(Case::new(vec![heavy], small()).pairs(), [pair("a", "drone-3")]);
    assert_eq!(Case::new(vec![light_near], vec![order("a", ORIGIN, 9.0)]).pairs(), [], "never the other way round");
}

#[test]
fn greedy_decides_beyond_the_work_limit() {
    let fleet = vec![drone(1, north(1.0), 90.0), drone(4, north(-4.0), 90.0)];
    let orders = vec![order("a", north(0.0), 1.0), order("b", north(5.0), 1.0)];
    Case::new(fleet, orders).ask(|snapshot| {
        let stopped = plan_within(snapshot, &pooling(), 3);
        assert!(stopped.fell_back.is_some());
        assert_eq!(stopped.assignments, Policy::Greedy.plan(snapshot, &pooling()).assignments);
        assert!(plan_within(snapshot, &pooling(), 1_000).fell_back.is_none());
    });
}

#[test]
fn a_large_city_is_decided_within_the_deadline() {
    // Evenly spread places without randomness: multiples of an irrational number.
    let spread = |number: u32, step: f64| (f64::from(number) * step).fract();
    let place = |number: u32| {
        Point::new(41.80 + 0.18 * spread(number, 0.754_877_666), 12.37 + 0.23 * spread(number, 0.569_840_291))
    };
    let fleet: Vec<Drone> = (1..=3_000).map(|number| drone(number, place(number), 90.0)).collect();
    let orders: Vec<Delivery> = (0..1_500)
        .map(|number| order(&format!("{number:04}"), place(number + 10_000), f64::from(number % 10) + 0.5))
        .collect();
    let rules = Rules { max_assign_per_round: 2_000, pending_scan_limit: 1_000, ..pooling() };
    Case::new(fleet, orders).ask(|snapshot| {
        let plan = Policy::Optimal.plan(snapshot, &rules);
        assert_eq!((plan.fell_back, plan.assignments.len()), (None, 1_500));
    });
}

fn place() -> impl Strategy<Value = Point> {
    (41.80..41.98_f64, 12.37..12.60_f64).prop_map(|(lat, lon)| Point::new(lat, lon))
}

/// A drone: its place, its battery, and what it does (flies to a place, charges, is free).
type DroneSpec = (Point, f64, Option<Point>, bool);

fn drone_spec() -> impl Strategy<Value = DroneSpec> {
    (place(), 20.0..100.0_f64, prop::option::of(place()), any::<bool>())
}

fn case(fleet: &[DroneSpec], orders: &[(Point, Point, f64, f64)]) -> Case {
    let drones = (1..).zip(fleet).map(|(number, (pos, battery, ..))| drone(number, *pos, *battery));
    let records = (0..).zip(orders).map(|(number, (origin, destination, kg, age))| {
        let mut record = order(&format!("{number:03}"), *origin, *kg);
        record.destination = *destination;
        record.timestamp = -age;
        // Derived rather than drawn: every third is not normal, every fourth has a deadline within some minutes of clock.
        record.priority = Priority::ALL.into_iter().nth(number % 12);
        record.deadline = (number % 4 == 3).then_some(record.timestamp + age * kg);
        record
    });
    let mut case = Case::new(drones.collect(), records.collect());
    for (index, (_, _, goal, charges)) in fleet.iter().enumerate() {
        if *charges {
            case.fleet[index] = case.fleet[index].charge(None).unwrap();
        } else if let Some(goal) = goal {
            case = case.flies(index, *goal);
        }
    }
    case
}

#[test]
fn the_urgent_one_is_served_first_and_nearest() {
    let at = |id: &str, lat: f64, priority| Delivery { priority, ..order(id, Point::new(lat, 12.50), 1.0) };
    let near = drone(1, Point::new(41.90, 12.50), 90.0);
    let pair = |id: &str, drone: &str| vec![(id.to_owned(), drone.to_owned())];
    // One drone, and the urgent order is the younger and farther one.
    for (first, second) in [
        (None, Priority::High),
        (None, Priority::Critical),
        (Some(Priority::Low), Priority::Normal),
        (Some(Priority::High), Priority::Critical),
    ] {
        let orders = vec![at("a", 41.90, first), at("b", 41.93, Some(second))];
        let case = Case::new(vec![near.clone()], orders);
        assert_eq!(case.pairs(), pair("b", "drone-1"), "{second}");
    }
    // As long as they are equally urgent it is the near one.
    let case = Case::new(vec![near.clone()], vec![at("a", 41.90, None), at("b", 41.93, Some(Priority::Normal))]);
    assert_eq!(case.pairs(), pair("a", "drone-1"));
    // With two drones the total distance is the same either way, so the nearer one goes to the urgent order.
    let two = vec![near.clone(), drone(4, Point::new(41.94, 12.50), 90.0)];
    let case = Case::new(two, vec![at("a", 41.89, None), at("b", 41.88, Some(Priority::Critical))]);
    assert!(case.pairs().contains(&("b".to_owned(), "drone-1".to_owned())), "{:?}", case.pairs());
    // No order starves: a low-priority one goes first once it is old enough.
    let mut old = at("a", 41.90, Some(Priority::Low));
    old.timestamp = -3_600.0;
    let case = Case::new(vec![near], vec![old, at("b", 41.90, None)]);
    assert_eq!(case.pairs(), pair("a", "drone-1"));
}

#[test]
fn an_approaching_deadline_raises_urgency() {
    let near = drone(1, Point::new(41.90, 12.50), 90.0);
    let with = |deadline| {
        let orders = vec![
            order("a", Point::new(41.90, 12.50), 1.0),
            Delivery { deadline, ..order("b", Point::new(41.93, 12.50), 1.0) },
        ];
        Case::new(vec![near.clone()], orders).pairs()[0].0.clone()
    };
    // Sixty minutes of flight are 129 s of clock here.
    assert_eq!((with(None), with(Some(1_000.0))), ("a".to_owned(), "a".to_owned()));
    assert_eq!((with(Some(60.0)), with(Some(-60.0))), ("b".to_owned(), "a".to_owned()));
}

#[test]
fn the_scan_limit_keeps_the_most_urgent_orders() {
    let mut orders: Vec<Delivery> = (0..9).map(|number| order(&number.to_string(), ORIGIN, 1.0)).collect();
    orders[8].priority = Some(Priority::High);
    let rules = Rules { pending_scan_limit: 3, ..pooling() };
    Case::new(vec![drone(1, ORIGIN, 90.0)], orders).ask(|snapshot| {
        let plan = Policy::Optimal.plan(snapshot, &rules);
        assert_eq!(plan.assignments[0].delivery_id, "8");
        let unserved: Vec<&str> = plan.unserved.iter().map(|order| order.id.as_str()).collect();
        assert_eq!(unserved, ["0", "1"]);
    });
}

/// The cost of a pair in minutes by the formula in docs/fleet/dispatch.md, from the records alone. `None` if the pair is not allowed.
fn documented_cost(case: &Case, order: &Delivery, drone: &Drone, onward_km: f64) -> Option<f64> {
    let (rules, zones) = (pooling(), zones());
    let km_per_min = 2.0 * drone.kind.cruise_scale();
    let (mut at, mut minutes, mut battery) = (drone.pos, 0.0, drone.battery);
    let mut charged_at = None;
    if let Some(flown) = case.flown.iter().find(|flown| flown.drone_id.as_ref() == Some(&drone.id)) {
        let km = at.distance_km(flown.origin) + flown.origin.distance_km(flown.destination);
        (at, minutes, battery) = (flown.destination, km / km_per_min, (battery - 2.0 * km).max(0.0));
        charged_at = (battery <= 30.0).then(|| zones.nearest_charge(at).unwrap().0);
    } else if drone.status == domain::drone::DroneStatus::Charging {
        charged_at = Some(zones.nearest_charge(at).unwrap().0);
    }
    if let Some(charge) = charged_at {
        let km = if at.is_at_charge(charge) { 0.0 } else { at.distance_km(charge) };
        battery = (battery - 2.0 * km).max(0.0);
        let clock_sec = (95.0 - battery).max(0.0) / (5.0 / 0.375);
        minutes += km / km_per_min + clock_sec * 28.0 / 60.0;
        battery = battery.max(95.0);
        if km > 0.0 {
            at = charge;
        }
    }
    let pickup_km = at.distance_km(order.origin);
    let direct_km = order.origin.distance_km(order.destination);
    let home_km = zones.nearest_charge(order.destination).unwrap().1;
    let waited_sec = -order.timestamp;
    let fits = drone.kind >= order.drone_type()
        && battery > 30.0
        && rules.energy.feasible(battery, mission_km(at, order.origin, order.destination, &zones))
        && (pickup_km <= 20.0 || waited_sec >= 30.0)
        && minutes <= 60.0;
    if !fits {
        return None;
    }
    let steps = f64::from(drone.kind as u8 - order.drone_type() as u8);
    let mut cost = minutes + pickup_km / km_per_min + steps * 2.0 / km_per_min;
    if battery - 2.0 * (pickup_km + direct_km) <= 30.0 {
        cost += 0.5 * home_km / km_per_min;
    }
    let is_late =
        order.deadline.is_some_and(|deadline| minutes + (pickup_km + direct_km) / km_per_min > deadline * 28.0 / 60.0);
    let weight = documented_weight(&Delivery { deadline: order.deadline.filter(|_| !is_late), ..order.clone() });
    if minutes > 0.0 {
        cost += weight * 0.25 * waited_sec * 28.0 / 60.0;
    }
    cost += (weight - 1.0) * (minutes + pickup_km / km_per_min) + 100.0 * (documented_weight(order) - weight);
    let settings = settings(&rules);
    Some(cost + settings.onward * (onward_km / km_per_min).min(settings.onward_max_min))
}

/// How much a minute until pick-up counts at time 0, as docs/fleet/dispatch.md has it.
fn documented_weight(order: &Delivery) -> f64 {
    let by_priority = match order.priority {
        Some(Priority::Low) => 0.5,
        None | Some(Priority::Normal) => 1.0,
        Some(Priority::High) => 2.0,
        Some(Priority::Critical) => 4.0,
    };
    let loaded_min = order.origin.distance_km(order.destination) / (2.0 * order.drone_type().cruise_scale());
    let by_deadline = |deadline: f64| match deadline * 28.0 / 60.0 - loaded_min {
        slack @ 0.0..60.0 => 1.0 - slack / 60.0,
        _ => 0.0,
    };
    by_priority + 2.0 * order.deadline.map_or(0.0, by_deadline)
}

/// Cost of the best way to match the orders from `from` on with drones not in `used`, by trying all. Minutes.
fn try_all(costs: &[(f64, Vec<Option<f64>>)], from: usize, used: u32) -> f64 {
    let Some((unserved, row)) = costs.get(from) else {
        return 0.0;
    };
    let mut best = unserved + try_all(costs, from + 1, used);
    for (drone, cost) in row.iter().enumerate() {
        if let (Some(minutes), 0) = (cost, used >> drone & 1) {
            best = best.min(minutes + try_all(costs, from + 1, used | 1 << drone));
        }
    }
    best
}

proptest! {
    /// The matching costs as little as the best matching found by brute force with the documented formula.
    #[test]
    fn the_matching_equals_brute_force(
        fleet in prop::collection::vec(drone_spec(), 0..5),
        orders in prop::collection::vec((place(), place(), 0.1..12.0_f64, 0.0..100.0_f64), 0..5),
    ) {
        let case = case(&fleet, &orders);
        let plane = Plane::new(&zones().bounds);
        let nearest = |from: usize, of: fn(&Delivery) -> Point, to: fn(&Delivery) -> Point| {
            let at = plane.point(of(&case.orders[from]));
            let others = case.orders.iter().enumerate().filter(|(index, _)| *index != from);
            others.map(|(_, other)| at.km_to(plane.point(to(other)))).fold(f64::INFINITY, f64::min)
        };
        let settings = settings(&pooling());
        // The flight to an origin from elsewhere is timed at the speed of the fastest drone that can get orders.
        let there = |drone: &&Drone| drone.status != domain::drone::DroneStatus::Idle || drone.battery > 30.0;
        let fastest = case.fleet.iter().filter(there).map(|drone| 2.0 * drone.kind.cruise_scale()).fold(f64::MIN_POSITIVE, f64::max);
        let costs: Vec<(f64, Vec<Option<f64>>)> = case.orders.iter().enumerate().map(|(index, order)| {
            let aside_km = nearest(index, |order| order.origin, |order| order.destination);
            let onward_km = nearest(index, |order| order.destination, |order| order.origin);
            let waited_min = -order.timestamp * 28.0 / 60.0;
            let unserved = settings.matching.unserved_min + AGEING * waited_min + settings.aside * (aside_km / fastest).min(settings.aside_max_min)
                + 100.0 * (documented_weight(order) - 1.0);
            let row = case.fleet.iter().map(|drone| documented_cost(&case, order, drone, onward_km)).collect();
            (unserved, row)
        }).collect();
        let is_backlog = case.orders.len() > 3 * case.fleet.iter().filter(there).count();
        let total = case.ask(|snapshot| {
            let plan = plan_within(snapshot, &pooling(), u64::MAX);
            let mut total = 0.0;
            let mut served = HashSet::new();
            for pair in plan.assignments.iter().chain(plan.promised.iter().map(|promise| &promise.pair)) {
                let order = case.orders.iter().position(|order| order.id == pair.delivery_id).unwrap();
                let drone = case.fleet.iter().position(|drone| drone.id == pair.drone_id).unwrap();
                assert!(served.insert(order), "{plan:?}");
                total += costs[order].1[drone].expect("a pair that may be");
            }
            total + (0..costs.len()).filter(|order| !served.contains(order)).map(|order| costs[order].0).sum::<f64>()
        });
        let best = try_all(&costs, 0, 0);
        // The policy measures on a plane and in milliseconds. Under a backlog loaded legs count too, which is tested with the library.
        prop_assert!(is_backlog || (total - best).abs() < 0.02 * f64::from(u32::try_from(costs.len()).unwrap()) + 1e-9, "{total} is not {best}");
    }

    /// Whatever the other orders, a higher priority does not lose its drone in a matching, or get one that costs more minutes.
    #[test]
    fn a_higher_priority_is_matched_no_later(
        fleet in prop::collection::vec(drone_spec(), 1..6),
        orders in prop::collection::vec((place(), place(), 0.1..12.0_f64, 0.0..100.0_f64), 1..6),
    ) {
        let (mut case, rules) = (case(&fleet, &orders), pooling());
        let mut soonest_min = f64::INFINITY;
        for priority in Priority::ALL {
            case.orders[0].priority = Some(priority);
            let order = &case.orders[0];
            let minutes = case.ask(|snapshot| {
                let plan = plan_within(snapshot, &rules, u64::MAX);
                let pair = plan.pairs().find(|pair| pair.delivery_id == order.id)?;
                let mut drone = City::new(snapshot, &[], &rules).fleet.into_iter().find(|drone| drone.record.id == pair.drone_id)?;
                let distrust_min = if drone.is_free() { 0.0 } else { DISTRUST * rules.pace.minutes(-order.timestamp) };
                drone.fly(order.origin, snapshot.zones, &rules);
                Some(drone.free_in_min + distrust_min)
            }).unwrap_or(f64::INFINITY);
            // The policy rounds its costs.
            prop_assert!(minutes <= soonest_min + 0.01, "{minutes} min as {priority}, {soonest_min} min below");
            soonest_min = soonest_min.min(minutes);
        }
    }

    /// Each pair costs what the documented formula says, and is allowed exactly if the formula allows it.
    #[test]
    fn pairs_cost_what_is_documented(
        fleet in prop::collection::vec(drone_spec(), 1..5),
        orders in prop::collection::vec((place(), place(), 0.1..12.0_f64, 0.0..100.0_f64), 1..5),
    ) {
        let case = case(&fleet, &orders);
        let rules = pooling();
        case.ask(|snapshot| {
            let city = City::new(snapshot, &[], &rules);
            let costs = Costs { city: &city, rules: &rules };
            let pairs = city.fleet.iter().zip(&city.drones).flat_map(|drone| city.waiting.iter().zip(&city.orders).map(move |order| (order, drone)));
            for ((waiting, order), (ahead, drone)) in pairs {
                let charge = costs.charge(waiting, ahead, false, super::Pickup::Real).ok().filter(|_| drone.ready_in_min <= LOOK_AHEAD_MIN);
                let cost = charge.map(|charge| charge.extra_min + drone.minutes_to(order.origin));
                let documented = documented_cost(&case, waiting.record, ahead.record, 0.0);
                prop_assert_eq!(cost.is_some(), documented.is_some());
                // The policy uses a flat map, while the formula uses distances on the globe.
                let off = cost.zip(documented).map_or(0.0, |(cost, documented)| (cost - documented).abs());
                prop_assert!(off < 0.02, "{cost:?} is not {documented:?}");
            }
            Ok(())
        })?;
    }

    /// Promises of every policy.
    #[test]
    fn plans_are_valid(
        fleet in prop::collection::vec(drone_spec(), 0..12),
        orders in prop::collection::vec((place(), place(), 0.1..12.0_f64, 0.0..100.0_f64), 0..20),
    ) {
        let case = case(&fleet, &orders);
        let rules = pooling();
        case.ask(|snapshot| {
            let plan: Plan<'_> = Policy::Optimal.plan(snapshot, &rules);
            let by_id: HashMap<&str, &Drone> = case.fleet.iter().map(|drone| (drone.id.as_str(), drone)).collect();
            let mut used = HashSet::new();
            for pair in &plan.assignments {
                prop_assert!(used.insert(pair.drone_id.clone()) && used.insert(pair.delivery_id.clone()));
                let order = case.orders.iter().find(|order| order.id == pair.delivery_id).unwrap();
                prop_assert!(fitness(by_id[pair.drone_id.as_str()], order, 0.0, snapshot.zones, &rules).is_ok());
            }
            for Promise { pair, free_in_sec } in plan.promised.iter().cloned() {
                prop_assert!(free_in_sec > 0.0 && by_id[pair.drone_id.as_str()].status != domain::drone::DroneStatus::Idle);
                prop_assert!(used.insert(pair.drone_id) && used.insert(pair.delivery_id));
            }
            // No fit drone stays idle while an order is unserved.
            for order in &plan.unserved {
                for drone in case.fleet.iter().filter(|drone| !used.contains(&drone.id)) {
                    prop_assert!(fitness(drone, order, 0.0, snapshot.zones, &rules).is_err());
                }
            }
            prop_assert_eq!(plan.assignments.len() + plan.promised.len() + plan.unserved.len(), case.orders.len());
            Ok(())
        })?;
    }
}

mod detours;
mod swaps;
