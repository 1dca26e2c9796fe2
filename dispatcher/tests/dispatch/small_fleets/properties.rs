//! The dispatcher's promises in random towns, judged by the pickups that take place.

use std::collections::BTreeMap;

use dispatcher::policy::fitness;
use domain::delivery::DeliveryStatus;
use domain::drone::{DroneStatus, DroneType};
use domain::geo::Point;
use domain::priority::Priority;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::town::{Defect, Town, at, is_delayed, seeds};
use crate::support::autoscale;

/// Scans, confirmations and whole steps add up to this.
const TOLERANCE_SEC: f64 = 2.0;

/// The dispatcher knows the rate of a charge this long after its start.
const MEASURED_AFTER_SEC: f64 = 2.0;

const TOWNS: u64 = 60;

fn place(rng: &mut StdRng) -> Point {
    at(rng.random_range(-6.0..6.0), rng.random_range(-6.0..6.0))
}

/// A town in which all faults have begun, and the dispatcher has restarted with other settings. The first drone can always fly.
async fn troubled_town(rng: &mut StdRng) -> Town {
    let places: Vec<Point> = (0..rng.random_range(1..=5)).map(|_| place(rng)).collect();
    let mut town = Town::new(&places);
    let mut resting = Vec::new();
    for (number, &home) in (1..).zip(&places) {
        town.world.edit_drone(number, |drone| drone.kind = DroneType::ALL[rng.random_range(0..3)]);
        let fate = rng.random_range(0..if number == 1 { 4 } else { 8 });
        if fate < 3 {
            resting.push((number, fate));
            continue;
        }
        let destination = home.move_towards(place(rng), if fate == 3 { 12.0 } else { 1.5 });
        let (id, now) = (town.order(home, destination, Priority::Normal), town.world.now());
        town.world.edit_drone(number, |drone| *drone = drone.take(&id).unwrap());
        town.edit_order(&id, |order| {
            let assigned = order.assign(&format!("drone-{number}"), now).unwrap();
            *order = assigned.first_movement(now).unwrap().at_origin(now).unwrap();
        });
        match fate {
            3 => {}
            4 => town.close(destination, 0.01, 0.01),
            _ => _ = town.defects.insert(number, [Defect::Stalls, Defect::Silent, Defect::NeverUnloads][fate - 5]),
        }
    }
    town.step().await;
    for (number, fate) in resting {
        town.world.edit_drone(number, |drone| match fate {
            0 => drone.battery = rng.random_range(40.0..100.0),
            1 => drone.status = DroneStatus::Inactive,
            _ => (drone.status, drone.battery) = (DroneStatus::Charging, rng.random_range(10.0..70.0)),
        });
        town.defects.extend((fate == 2).then_some((number, Defect::ChargesSlowly)));
    }
    let rules = &mut town.world.rules;
    rules.autoscale = rng.random_bool(0.5).then_some(autoscale(1));
    rules.top_up_below_pct = [0.0, 80.0][rng.random_range(0..2)];
    rules.pace.charge_pct_per_sec = [10.0, 25.0][rng.random_range(0..2)];
    town.world.restart();
    town.run(5.0).await;
    town
}

fn place_orders(town: &mut Town, count: u64, rng: &mut StdRng) -> Vec<String> {
    (0..count).map(|_| town.order(place(rng), place(rng), Priority::ALL[rng.random_range(0..4)])).collect()
}

#[tokio::test]
async fn an_order_that_waits_beside_an_unused_drone_is_picked_up_no_later_for_it() {
    let mut failures = Vec::new();
    for seed in seeds(TOWNS) {
        let rng = &mut StdRng::seed_from_u64(seed);
        let mut town = troubled_town(rng).await;
        let mut ids = place_orders(&mut town, 1 + seed % 4, rng);
        // By order and drone, when the drone would have arrived.
        let mut forgone = BTreeMap::new();
        // By the number of a drone that charges slowly, when its latest charge began.
        let mut began_at = BTreeMap::new();
        let end = town.world.now() + 2_000.0;
        while !ids.is_empty() && town.world.now() < end {
            town.step().await;
            let (world, now) = (&town.world, town.world.now());
            ids.retain(|id| world.delivery(id).picked_up_at.is_none());
            // The exception: an order may have waited for a charge that only now turns out to be slow.
            for (&number, _) in (town.defects.iter()).filter(|(_, defect)| **defect == Defect::ChargesSlowly) {
                let drone = world.drone(number);
                if drone.status != DroneStatus::Charging || !drone.is_at_its_charger() {
                    began_at.insert(number, now);
                } else if began_at.get(&number).is_some_and(|at| now < at + MEASURED_AFTER_SEC) {
                    forgone.retain(|(id, _): &(String, String), _| world.status(id) != DeliveryStatus::Pending);
                }
            }
            for drone in world.fleet().into_iter().map(|drone| drone.wake().unwrap_or(drone)) {
                for order in ids.iter().map(|id| world.delivery(id)) {
                    let pair = (order.id.clone(), drone.id.clone());
                    if drone.order_id().is_some_and(|id| id != order.id) {
                        forgone.remove(&pair);
                    } else if order.status == DeliveryStatus::Pending
                        && fitness(&drone, &order, now, &world.zones, &world.rules).is_ok()
                    {
                        let minutes = drone.pos.distance_km(order.origin) / world.rules.pace.km_per_min(drone.kind);
                        forgone.entry(pair).or_insert(now + world.rules.pace.clock_sec(minutes));
                    }
                }
            }
        }
        failures.extend(ids.iter().map(|id| format!("seed {seed}: {id} is not picked up")));
        for ((id, drone), arrival) in forgone {
            let late_sec = town.world.delivery(&id).picked_up_at.unwrap_or(end) - arrival;
            if late_sec > TOLERANCE_SEC {
                failures.push(format!("seed {seed}: {id} lost {late_sec:.1} s beside {drone}"));
            }
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
}

/// The pickup seconds of one order under each of [`Priority::ALL`], among other orders or with those cancelled.
async fn pickups_sec(seed: u64, has_rivals: bool) -> Vec<f64> {
    let mut all = Vec::new();
    for priority in Priority::ALL {
        let rng = &mut StdRng::seed_from_u64(seed);
        let mut town = troubled_town(rng).await;
        let mut ids = place_orders(&mut town, 1 + seed % 4, rng);
        let id = ids.pop().unwrap();
        town.edit_order(&id, |order| order.priority = Some(priority));
        for rival in ids.iter().filter(|_| !has_rivals) {
            town.edit_order(rival, |order| *order = order.cancel(town.world.now()).unwrap());
        }
        all.push(town.pickup_sec(&id).await);
    }
    all
}

/// `priorities.rs` has examples of the exception.
#[tokio::test]
async fn a_higher_priority_delays_a_pickup_only_among_other_orders_and_rarely() {
    let (towns, mut exceptions) = (seeds(TOWNS), Vec::new());
    for seed in towns.clone() {
        let among_others = pickups_sec(seed, true).await;
        if is_delayed(&among_others) {
            let alone = pickups_sec(seed, false).await;
            assert!(!is_delayed(&alone), "seed {seed}: {alone:.1?} s without other orders");
            exceptions.push(format!("seed {seed}: {among_others:.1?} s"));
        }
    }
    println!("{} exceptions: {exceptions:#?}", exceptions.len());
    // Twice the documented share, and room for chance in a small sample.
    assert!(exceptions.len() as u64 <= towns.end / 50 + 4);
}
