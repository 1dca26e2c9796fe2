//! Under `optimal`, no order waits beside an unused drone that could fly it, and every waiting order says why.

use dispatcher::limits::{MIRROR_ORDERS_MAX, OUTLOOK_ORDERS_MAX};
use dispatcher::notifications::Notifications;
use dispatcher::policy::{Policy, fitness};
use dispatcher::rules::Autoscale;
use domain::delivery::{Delivery, DeliveryStatus};
use domain::drone::{Drone, DroneStatus};
use domain::geo::{Bounds, Point};
use domain::keys;
use domain::priority::Priority;
use domain::zones::ZonesConfig;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use crate::support::{STEP_SEC, World, autoscale, rules};

/// Two depots, 53 km apart, which is beyond a full battery.
const SOUTH: Point = Point::new(41.24, 12.5);
const NORTH: Point = Point::new(41.72, 12.5);

fn north_of(place: Point, km: f64) -> Point {
    Point::new(place.lat + km / 111.2, place.lon)
}

/// All drones stand at the southern depot.
fn two_depots(drones: u32) -> World {
    let mut world = World::under(Policy::Optimal, drones, rules());
    let bounds = Bounds { lat_min: 41.0, lat_max: 41.96, lon_min: 12.3, lon_max: 12.7 };
    world.zones = ZonesConfig::build(bounds, 2, 1).unwrap();
    world.kv.set(keys::ZONES_CONFIG, &world.zones);
    for number in 1..=drones {
        world.edit_drone(number, |drone| drone.pos = SOUTH);
    }
    world
}

fn short_order(world: &mut World, depot: Point, weight: f64) -> String {
    world.order(north_of(depot, 1.0), north_of(depot, 2.0), weight)
}

fn prioritise(world: &World, id: &str, priority: Priority, deadline: Option<f64>) {
    let record = Delivery { priority: Some(priority), deadline, ..world.delivery(id) };
    world.kv.set(&keys::delivery(id), &record);
}

/// A round in which no drone moves. Returns whether it has changed an order's status, or asks for another.
async fn round(world: &mut World, after_sec: f64) -> bool {
    world.clock.advance(after_sec);
    let report = world.engine.round(Notifications::default()).await.unwrap();
    std::iter::from_fn(|| world.messages.try_recv().ok()).count() > 0 || report.again
}

/// Runs rounds until all orders were read and nothing changes any more.
async fn settle(world: &mut World) {
    for _ in 0..=world.kv.keys(keys::OPEN_PREFIX).len() / world.rules.pending_scan_limit {
        round(world, 3.0 * STEP_SEC).await;
    }
    for _ in 0..20 {
        if !round(world, 0.0).await {
            return;
        }
    }
    panic!("the rounds do not settle");
}

/// A lower bound on the flight minutes until `drone` can be at `origin`, after its present task.
fn arrival_min(world: &World, drone: &Drone, origin: Point) -> f64 {
    let mut route = vec![drone.pos];
    if let Some(order) = drone.current_delivery.as_ref().and_then(|id| world.kv.delivery(id)) {
        route.extend(order.target().into_iter().chain([order.destination]));
    }
    route.push(origin);
    route.windows(2).map(|leg| leg[0].distance_km(leg[1])).sum::<f64>() / world.rules.pace.km_per_min(drone.kind)
}

/// Finds `order` a drone of its own among its `choices`, by an augmenting path.
fn augment(order: usize, choices: &[Vec<usize>], owners: &mut [Option<usize>], seen: &mut [bool]) -> bool {
    choices[order].iter().any(|&drone| {
        let is_found = !std::mem::replace(&mut seen[drone], true)
            && owners[drone].is_none_or(|other| augment(other, choices, owners, seen));
        if is_found {
            owners[drone] = Some(order);
        }
        is_found
    })
}

/// The promise, from the records alone: each order that waits beside a usable drone has a busy drone of its own that can be there sooner.
fn check_promise(world: &World) -> Result<(), String> {
    let (fleet, rules) = (world.fleet(), &world.rules);
    let active = fleet.iter().filter(|drone| drone.status.is_active()).count();
    let may_wake = rules.autoscale.is_some_and(|scale| active < scale.pool_max);
    let awake = |drone: Drone| drone.wake().ok().filter(|_| may_wake).unwrap_or(drone);
    let (unused, mut busy): (Vec<_>, Vec<_>) = fleet.into_iter().map(awake).partition(Drone::is_available);
    busy.retain(|drone| drone.status.is_active());
    let (mut choices, mut owners) = (Vec::new(), vec![None; busy.len()]);
    for order in world.kv.open_deliveries().iter().filter(|order| order.status == DeliveryStatus::Pending) {
        let arrival = |drone: &Drone| arrival_min(world, drone, order.origin);
        let fit = unused.iter().filter(|drone| fitness(drone, order, world.now(), &world.zones, rules).is_ok());
        let Some(best) = fit.min_by(|a, b| arrival(a).total_cmp(&arrival(b))) else {
            continue;
        };
        let is_sooner =
            |drone: &Drone| rules.carries(drone.kind, order.drone_type()) && arrival(drone) <= arrival(best);
        choices.push((0..busy.len()).filter(|&drone| is_sooner(&busy[drone])).collect());
        if !augment(choices.len() - 1, &choices, &mut owners, &mut vec![false; busy.len()]) {
            return Err(format!("{} waits beside {}", order.id, best.id));
        }
    }
    Ok(())
}

/// Three waves of `orders` random orders each. The seed also chooses between one, three and many origins.
async fn run_seed(seed: u64, drones: u32, orders: u32, scan_limit: usize) -> Result<(), String> {
    let rng = &mut StdRng::seed_from_u64(seed);
    let place = |rng: &mut StdRng| {
        let depot = if rng.random_bool(0.8) { SOUTH } else { NORTH };
        Point::new(depot.lat + rng.random_range(-0.05..0.05), depot.lon + rng.random_range(-0.05..0.05))
    };
    let mut world = two_depots(drones);
    let scales = seed % 2 == 1;
    world.rules.pending_scan_limit = scan_limit;
    world.rules.autoscale = scales.then_some(Autoscale { pool_max: drones as usize, ..autoscale(3) });
    world.restart();
    for number in 1..=drones {
        world.edit_drone(number, |drone| {
            (drone.pos, drone.battery) = (place(rng), rng.random_range(35.0..100.0));
            if scales && rng.random_bool(0.6) {
                drone.status = DroneStatus::Inactive;
            }
        });
    }
    let origins: Vec<Point> = (0..[1, 3, 100][(seed % 3) as usize]).map(|_| place(rng)).collect();
    for _ in 0..3 {
        for _ in 0..orders {
            let origin = origins[rng.random_range(0..origins.len())];
            let destination = north_of(origin, rng.random_range(-6.0..6.0));
            let id = world.order(origin, destination, [1.0, 1.0, 1.0, 5.0, 9.0][rng.random_range(0..5)]);
            let deadline = rng.random_bool(0.2).then(|| world.now() + rng.random_range(-50.0..150.0));
            prioritise(&world, &id, Priority::ALL[rng.random_range(0..4)], deadline);
        }
        // Settling takes seconds without reports, and the promise does not cover a drone that is late with its heartbeat.
        for number in (1..=drones).filter(|number| world.drone(*number).status != DroneStatus::Busy) {
            world.edit_drone(number, |drone| drone.seen_at = Some(world.now()));
        }
        settle(&mut world).await;
        check_promise(&world).map_err(|error| format!("seed {seed}, {drones} drones: {error}"))?;
        for _ in 0..rng.random_range(1..6) {
            world.simulate();
        }
    }
    Ok(())
}

#[tokio::test]
async fn the_promise_holds_for_random_fleets_and_orders() {
    let mut failures = Vec::new();
    // The default fleet; above a small and the default `PENDING_SCAN_LIMIT`; above the limits on candidates and swaps.
    for (seeds, drones, orders, scan_limit) in [(48, 18, 5, 500), (24, 18, 12, 3), (3, 9, 300, 500), (6, 270, 60, 500)]
    {
        for seed in 0..seeds {
            failures.extend(run_seed(seed, drones, orders, scan_limit).await.err());
        }
    }
    assert!(failures.is_empty(), "{} failures: {failures:?}", failures.len());
}

#[tokio::test]
async fn drones_on_their_way_to_a_shop_do_not_hide_the_idle_ones() {
    let mut world = two_depots(300);
    for number in 1..=300 {
        world.edit_drone(number, |drone| drone.pos = north_of(SOUTH, -0.02 * f64::from(number)));
    }
    let ids: Vec<_> = (0..150).map(|_| short_order(&mut world, SOUTH, 1.0)).collect();
    settle(&mut world).await;
    assert_eq!(ids.iter().filter(|id| world.status(id).has_drone()).count(), 150);
}

#[tokio::test]
async fn a_backlog_at_one_depot_does_not_hide_an_order_at_another() {
    for (status, battery) in [(DroneStatus::Idle, 100.0), (DroneStatus::Idle, 50.0), (DroneStatus::Inactive, 50.0)] {
        let mut world = two_depots(2);
        (world.rules.autoscale, world.charge_per_step) = (Some(autoscale(1)), 50.0);
        world.restart();
        world.edit_drone(2, |drone| (drone.pos, drone.status, drone.battery) = (NORTH, status, battery));
        for _ in 0..560 {
            short_order(&mut world, SOUTH, 1.0);
        }
        let id = world.order(NORTH, north_of(NORTH, 15.0), 1.0);
        assert!(world.until(3.0, |world| world.status(&id).has_drone()).await, "{status:?} at {battery}%");
    }
}

#[tokio::test]
async fn orders_beyond_the_mirror_are_flown_or_say_why_not() {
    let mut world = two_depots(1);
    world.rules.pending_scan_limit = 1_000;
    world.restart();
    let heavy: Vec<_> = (0..MIRROR_ORDERS_MAX + 100).map(|_| short_order(&mut world, SOUTH, 9.0)).collect();
    let [normal, critical] = [(); 2].map(|()| short_order(&mut world, SOUTH, 1.0));
    prioritise(&world, &critical, Priority::Critical, None);
    for _ in 0..11 {
        round(&mut world, 1.1).await;
    }
    assert!(world.status(&critical).has_drone() && world.engine.has_queued(&normal));
    let evicted: Vec<_> = heavy.iter().filter(|id| !world.engine.has_queued(id)).collect();
    assert_eq!(evicted.len(), 102);
    assert!(world.delivery(evicted[0]).waits_for.is_some());
}

#[tokio::test]
async fn orders_beyond_the_forecast_say_why_they_wait() {
    let mut world = two_depots(1);
    let ids: Vec<_> = (0..OUTLOOK_ORDERS_MAX + 10).map(|_| short_order(&mut world, SOUTH, 9.0)).collect();
    for _ in 0..12 {
        round(&mut world, 2.1).await;
    }
    assert!(ids.iter().all(|id| world.delivery(id).waits_for.is_some()));
}

#[tokio::test]
async fn heavier_drones_wake_for_light_orders_up_to_the_pool_size() {
    for (pool_max, flown) in [(18, 14), (10, 10)] {
        let mut world = two_depots(18);
        world.rules.autoscale = Some(Autoscale { pool_max, ..autoscale(4) });
        world.restart();
        for number in 1..=18 {
            world.edit_drone(number, |drone| drone.status = DroneStatus::Inactive);
        }
        let ids: Vec<_> = (0..14).map(|_| short_order(&mut world, SOUTH, 1.0)).collect();
        settle(&mut world).await;
        assert_eq!(ids.iter().filter(|id| world.status(id).has_drone()).count(), flown);
    }
}

#[tokio::test]
async fn drones_charge_for_critical_orders_before_they_fly_low_ones() {
    // The longer flight needs more than `FULL_AFTER`.
    for (drones, km) in [(1, 18.5), (1, 23.0), (2, 18.5)] {
        let mut world = two_depots(drones);
        let low: Vec<_> = (0..110).map(|_| short_order(&mut world, SOUTH, 1.0)).collect();
        for id in &low {
            prioritise(&world, id, Priority::Low, None);
        }
        let mut critical = Vec::new();
        for number in 1..=drones {
            world.edit_drone(number, |drone| drone.battery = 70.0);
            let id = world.order(SOUTH, north_of(SOUTH, -km), 1.0);
            prioritise(&world, &id, Priority::Critical, None);
            critical.push(id);
        }
        assert!(world.until(4.0, |world| critical.iter().all(|id| world.status(id).has_drone())).await);
        assert!(low.iter().all(|id| world.status(id) == DeliveryStatus::Pending));
    }
}

#[tokio::test]
async fn a_critical_order_out_of_reach_holds_no_drone_back() {
    let mut world = two_depots(1);
    world.edit_drone(1, |drone| drone.battery = 70.0);
    let [critical, normal] = [NORTH, SOUTH].map(|depot| short_order(&mut world, depot, 1.0));
    prioritise(&world, &critical, Priority::Critical, None);
    settle(&mut world).await;
    assert!(world.status(&normal).has_drone());
}

#[tokio::test]
async fn a_missed_deadline_adds_no_urgency() {
    let mut world = two_depots(1);
    let [late, high] = [(); 2].map(|()| short_order(&mut world, SOUTH, 1.0));
    prioritise(&world, &late, Priority::Low, Some(world.now() - 86_400.0));
    prioritise(&world, &high, Priority::High, None);
    settle(&mut world).await;
    assert!(world.status(&high).has_drone());
}
