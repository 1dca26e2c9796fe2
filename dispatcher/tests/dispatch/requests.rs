//! Assignment by request, with and without automatic assignment.

use clap::ValueEnum;
use dispatcher::limits::PICKUP_ATTEMPTS_MAX;
use dispatcher::notifications::Notifications;
use dispatcher::policy::Policy;
use dispatcher::rules::Autoscale;
use domain::control::OutOfService;
use domain::delivery::assignment::AssignmentRejection::{DroneUnavailable, OutOfRange, Timeout, WrongClass};
use domain::delivery::assignment::{AssignmentRequest, AssignmentState};
use domain::delivery::{Delivery, DeliveryStatus, OpenEntry};
use domain::drone::{Drone, DroneStatus, DroneType};
use domain::geo::Point;
use domain::keys;
use domain::no_fly::{NoFly, NoFlyZone};
use serde_json::json;

use crate::support::{CrashMode, NEAR_A, NEAR_B, STEP_SEC, World, autoscale, delivered, in_flight, rules};

/// As a gateway does it: the record first, then the open entry.
fn store(world: &World, order: &Delivery) {
    world.kv.set(&keys::delivery(&order.id), order);
    let (id, timestamp) = (order.id.clone(), order.timestamp);
    let entry = AssignmentRequest::of(order).unwrap().announced_in(OpenEntry::new(id, timestamp));
    world.kv.set(&keys::open(&order.id), &entry);
}

fn request(world: &World, id: &str, drone: &str) {
    store(world, &AssignmentRequest::make(&world.delivery(id), drone, world.now()).unwrap());
}

fn withdraw(world: &World, id: &str) {
    store(world, &outcome(world, id).withdraw(&world.delivery(id), world.now()).unwrap());
}

fn outcome(world: &World, id: &str) -> AssignmentRequest {
    AssignmentRequest::of(&world.delivery(id)).unwrap()
}

fn requested(world: &mut World, drone: &str) -> String {
    let id = world.order(NEAR_A, NEAR_B, 1.0);
    request(world, &id, drone);
    id
}

fn manual(policy: Policy) -> World {
    let mut world = World::under(policy, 4, rules());
    world.auto_assigns = false;
    world.restart();
    world
}

async fn waits_for(world: &mut World, id: &str, words: &str) {
    let says = |world: &World| world.delivery(id).waits_for.is_some_and(|text| text.contains(words));
    assert!(world.until(5.0, says).await, "{:?}", world.delivery(id));
}

async fn delivered_by(world: &mut World, id: &str, drone: &str) {
    world.km_per_step = 1.0;
    assert!(world.until(120.0, delivered(id)).await, "{:?}", world.delivery(id));
    assert_eq!(world.delivery(id).drone_id.unwrap(), drone);
}

#[tokio::test]
async fn the_named_drone_flies_although_another_is_nearer_whenever_the_dispatcher_crashes() {
    for (at, mode) in (0..14).flat_map(|at| [(at, CrashMode::Before), (at, CrashMode::After)]) {
        let mut world = World::under(Policy::Optimal, 4, rules());
        world.edit_drone(1, |drone| drone.pos = NEAR_A);
        let id = requested(&mut world, "drone-4");
        world.kv.crash_at(at, mode);
        delivered_by(&mut world, &id, "drone-4").await;
        assert_eq!(outcome(&world, &id).state, AssignmentState::Assigned);
        assert_eq!(world.delivery(&id).swaps, 0, "{at} {mode:?}");
    }
}

#[tokio::test]
async fn a_drone_serves_its_requests_in_turn_and_before_other_orders() {
    for policy in Policy::value_variants() {
        let mut world = World::under(*policy, 1, rules());
        world.km_per_step = 0.05;
        let [other, second] = [(); 2].map(|()| world.order(NEAR_A, NEAR_B, 1.0));
        let first = requested(&mut world, "drone-1");
        world.clock.advance(0.1);
        request(&world, &second, "drone-1");
        waits_for(&mut world, &second, "the requested drone is busy").await;
        waits_for(&mut world, &other, "requested orders are ahead").await;
        assert!(world.delivery(&second).pickup_eta > world.delivery(&first).delivery_eta);
        delivered_by(&mut world, &other, "drone-1").await;
        let times = [&first, &second, &other].map(|id| world.delivery(id).delivered_at.unwrap());
        assert!(times.is_sorted(), "{times:?}");
        world.check_at_rest();
    }
}

#[tokio::test]
async fn without_automatic_assignment_orders_wait_for_requests_and_drones_still_charge() {
    for policy in Policy::value_variants() {
        let mut world = manual(*policy);
        world.edit_drone(2, |drone| drone.battery = 20.0);
        let id = world.order(NEAR_A, NEAR_B, 1.0);
        waits_for(&mut world, &id, "automatic assignment is off").await;
        assert!(world.until(10.0, |world| world.drone(2).battery >= 95.0).await);
        let order = world.delivery(&id);
        assert_eq!((order.status, order.delivery_eta), (DeliveryStatus::Pending, None));
        request(&world, &id, "drone-4");
        assert!(world.until(1.0, |world| world.status(&id).has_drone()).await);
        delivered_by(&mut world, &id, "drone-4").await;
    }
}

#[tokio::test]
async fn the_named_drone_is_woken_and_charges_for_its_order() {
    for policy in Policy::value_variants() {
        let mut world = manual(*policy);
        world.rules.autoscale = Some(autoscale(1));
        world.restart();
        world.edit_drone(4, |drone| (drone.battery, drone.status) = (35.0, DroneStatus::Inactive));
        let id = world.order(NEAR_A, Point::new(41.83, 12.55), 1.0);
        request(&world, &id, "drone-4");
        delivered_by(&mut world, &id, "drone-4").await;
    }
}

#[tokio::test]
async fn an_impossible_request_is_rejected_with_its_reason_and_the_order_is_assigned_automatically() {
    let cases = [
        ("drone-1", WrongClass, "drone-1 is light, and the parcel needs a medium drone"),
        ("drone-3", DroneUnavailable, "drone-3 is out of service"),
        ("drone-9", DroneUnavailable, "drone-9 has no valid record"),
        ("drone-5", OutOfRange, "drone-5 cannot fly it safely, even after charging"),
    ];
    for (drone, reason, detail) in cases {
        let mut world = World::under(Policy::Optimal, 5, rules());
        let far = Point::new(42.9, 12.5);
        world.zones.zones[3].charge = far;
        world.kv.set(keys::ZONES_CONFIG, &world.zones);
        world.edit_drone(5, |drone| drone.pos = far);
        world.edit_drone(3, |drone| *drone = drone.taken_out(None, 1.0));
        let id = world.order(NEAR_A, NEAR_B, 5.0);
        request(&world, &id, drone);
        delivered_by(&mut world, &id, "drone-2").await;
        let outcome = outcome(&world, &id);
        assert_eq!((outcome.reason, outcome.detail.as_deref()), (Some(reason), Some(detail)));
    }
}

/// Lets `sec` pass, in which the dispatcher restarts.
async fn pass(world: &mut World, sec: f64) {
    world.clock.advance(sec);
    world.restart();
    world.step().await;
}

#[tokio::test]
async fn a_request_waits_for_an_hour_without_the_stops_of_the_fleet() {
    let mut world = manual(Policy::Optimal);
    world.charge_per_step = 0.0;
    world.edit_drone(1, |drone| drone.battery = 10.0);
    let id = requested(&mut world, "drone-1");
    pass(&mut world, 2_000.0).await;
    let stop = OutOfService::renewed(None, None, true, world.now());
    world.kv.set(keys::FLEET_OUT_OF_SERVICE, &stop);
    waits_for(&mut world, &id, "the fleet is out of service").await;
    pass(&mut world, 7_200.0).await;
    world.kv.delete(keys::FLEET_OUT_OF_SERVICE);
    for sec in [0.0, 1_500.0] {
        pass(&mut world, sec).await;
        assert_eq!(outcome(&world, &id).state, AssignmentState::Waiting);
    }
    pass(&mut world, 200.0).await;
    assert_eq!(outcome(&world, &id).reason, Some(Timeout));
    waits_for(&mut world, &id, "the request for a drone was rejected").await;
}

#[tokio::test]
async fn a_drone_that_is_unavailable_or_of_another_class_is_rejected() {
    type Edit = fn(&mut Drone);
    let cases: [(Edit, _, &str); 6] = [
        (|drone| drone.status = DroneStatus::Lost, DroneUnavailable, "is lost"),
        (
            |drone| (drone.pos, drone.battery, drone.stranded, drone.self_reporting) = (NEAR_B, 0.1, true, true),
            DroneUnavailable,
            "is stranded",
        ),
        (|drone| *drone = drone.with_old_parcel(Some("x")), DroneUnavailable, "has a fault"),
        (|drone| *drone = drone.recalled(None, 1.0), DroneUnavailable, "is recalled"),
        (|drone| drone.status = DroneStatus::Inactive, DroneUnavailable, "DRONE_POOL_MAX"),
        (|drone| drone.kind = DroneType::Heavy, WrongClass, "under POLICY=greedy"),
    ];
    for (edit, reason, words) in cases {
        let mut world = manual(Policy::Greedy);
        world.rules.autoscale = Some(Autoscale { pool_max: 3, ..autoscale(3) });
        world.restart();
        world.edit_drone(4, edit);
        let id = requested(&mut world, "drone-4");
        world.step().await;
        let outcome = outcome(&world, &id);
        assert!(outcome.reason == Some(reason) && outcome.detail.as_ref().unwrap().contains(words), "{outcome:?}");
    }
}

#[tokio::test]
async fn a_request_waits_and_says_why_while_its_drone_charges_or_a_zone_is_in_the_way() {
    let mut world = manual(Policy::Greedy);
    world.charge_per_step = 0.0;
    world.edit_drone(1, |drone| drone.battery = 10.0);
    let id = requested(&mut world, "drone-1");
    waits_for(&mut world, &id, "the requested drone has to charge first").await;
    let corners = [(-1.0, -1.0), (-1.0, 1.0), (1.0, 1.0), (1.0, -1.0)];
    let mut zone =
        NoFlyZone::new(corners.map(|(y, x)| Point::new(NEAR_B.lat + y / 200.0, NEAR_B.lon + x / 200.0)).into());
    zone.valid = serde_json::from_value(json!([{"from": world.now() - 1.0, "until": world.now() + 600.0}])).unwrap();
    world.zones.no_fly = NoFly::new(vec![zone]).unwrap();
    world.kv.set(keys::ZONES_CONFIG, &world.zones);
    waits_for(&mut world, &id, "a temporary no-fly zone").await;
    assert_eq!(outcome(&world, &id).state, AssignmentState::Waiting);
}

#[tokio::test]
async fn a_request_is_checked_at_the_time_of_its_order() {
    let mut world = manual(Policy::Optimal);
    let id = world.order(NEAR_A, NEAR_B, 5.0);
    let not_before = Some(world.now() + 7_200.0);
    world.kv.set(&keys::delivery(&id), &Delivery { not_before, ..world.delivery(&id) });
    request(&world, &id, "drone-2");
    world.edit_drone(2, |drone| *drone = drone.taken_out(None, 1.0));
    pass(&mut world, 7_000.0).await;
    assert_eq!(outcome(&world, &id).state, AssignmentState::Waiting);
    world.resume("drone-2");
    pass(&mut world, 200.0).await;
    delivered_by(&mut world, &id, "drone-2").await;
}

#[tokio::test]
async fn only_an_order_without_a_request_is_swapped_to_a_nearer_drone() {
    for is_requested in [false, true] {
        let mut world = World::under(Policy::Optimal, 4, rules());
        world.km_per_step = 0.01;
        (1..=3).for_each(|number| world.edit_drone(number, |drone| *drone = drone.taken_out(None, 1.0)));
        let id = world.order(Point::new(41.90, 12.47), NEAR_B, 1.0);
        if is_requested {
            request(&world, &id, "drone-4");
        }
        assert!(world.until(30.0, |world| world.status(&id) == DeliveryStatus::InFlight).await);
        world.resume("drone-1");
        world.edit_drone(1, |drone| drone.pos = Point::new(41.901, 12.47));
        let is_swapped = world.until(3.0, |world| world.delivery(&id).swaps > 0).await;
        assert_eq!(is_swapped, !is_requested);
    }
}

#[tokio::test]
async fn changes_of_the_drone_do_not_count_as_flights_that_ran_low() {
    let mut world = manual(Policy::Optimal);
    world.km_per_step = 0.01;
    let id = world.order(Point::new(41.90, 12.47), NEAR_B, 1.0);
    for drone in ["drone-1", "drone-4"].repeat(PICKUP_ATTEMPTS_MAX) {
        request(&world, &id, drone);
        assert!(world.until(30.0, |world| outcome(world, &id).state == AssignmentState::Assigned).await);
    }
    in_flight(&mut world, &id).await;
    world.edit_drone(4, |drone| drone.battery = 15.0);
    assert!(world.until(5.0, |world| !world.status(&id).has_drone()).await);
    assert_eq!((world.delivery(&id).aborted_pickups(), outcome(&world, &id).state), (1, AssignmentState::Waiting));
    delivered_by(&mut world, &id, "drone-4").await;
}

#[tokio::test]
async fn a_requested_drone_counts_in_the_estimates_of_other_orders() {
    for policy in Policy::value_variants() {
        let mut world = World::under(*policy, 4, rules());
        (2..=3).for_each(|number| world.edit_drone(number, |drone| *drone = drone.taken_out(None, 1.0)));
        world.km_per_step = world.rules.pace.km_per_min(DroneType::Medium) * world.rules.pace.minutes(STEP_SEC);
        world.by_class = true;
        let long = world.order(world.drone(4).pos, Point::new(41.97, 12.58), 1.0);
        request(&world, &long, "drone-4");
        let first = world.order(NEAR_A, NEAR_B, 1.0);
        request(&world, &first, "drone-1");
        world.step().await;
        requested(&mut world, "drone-1");
        let other = world.order(NEAR_B, NEAR_A, 1.0);
        waits_for(&mut world, &other, "requested orders are ahead").await;
        let (now, forecast) = (world.now(), world.delivery(&other).delivery_eta.unwrap());
        assert!(world.until(300.0, delivered(&other)).await);
        let (forecast_sec, needed_sec) = (forecast - now, world.now() - now);
        assert!(
            (forecast_sec - needed_sec).abs() < 0.2 * needed_sec,
            "{forecast_sec} s were forecast, {needed_sec} s needed"
        );
    }
}

#[tokio::test]
async fn orders_that_wait_for_a_requested_drone_wake_no_other() {
    let mut world = manual(Policy::Optimal);
    world.rules.autoscale = Some(autoscale(3));
    world.restart();
    world.km_per_step = 0.01;
    world.edit_drone(4, |drone| drone.status = DroneStatus::Inactive);
    for _ in 0..5 {
        requested(&mut world, "drone-1");
    }
    assert!(!world.until(3.0, |world| world.drone(4).status != DroneStatus::Inactive).await);
}

#[tokio::test]
async fn a_change_or_withdrawal_frees_the_drone_on_its_way_whenever_the_dispatcher_crashes() {
    for (at, mode) in (0..12).flat_map(|at| [(at, CrashMode::Before), (at, CrashMode::After)]) {
        let mut world = manual(Policy::Optimal);
        world.km_per_step = 0.01;
        let id = requested(&mut world, "drone-1");
        in_flight(&mut world, &id).await;
        request(&world, &id, "drone-4");
        world.kv.crash_at(at, mode);
        let has_moved = |world: &World| world.delivery(&id).drone_id.is_some_and(|drone| drone == "drone-4");
        assert!(world.until(5.0, has_moved).await, "{at} {mode:?}");
        withdraw(&world, &id);
        waits_for(&mut world, &id, "no drone is requested").await;
        assert!(world.fleet().iter().all(|drone| drone.current_delivery.is_none()));
        assert_eq!(outcome(&world, &id).state, AssignmentState::Withdrawn);
    }
}

#[tokio::test]
async fn a_dispatcher_that_has_not_seen_a_request_assigns_no_other_drone() {
    let mut world = World::under(Policy::Optimal, 4, rules());
    let set_status =
        |world: &World, status| (1..=3).for_each(|number| world.edit_drone(number, |drone| drone.status = status));
    set_status(&world, DroneStatus::Lost);
    world.edit_drone(4, |drone| *drone = drone.taken_out(None, 1.0));
    let id = world.order(NEAR_A, NEAR_B, 1.0);
    let mut unaware = world.another_engine();
    unaware.round(Notifications::default()).await.unwrap();
    // The open entry stays as it is, as after a gateway's crash.
    let order = AssignmentRequest::make(&world.delivery(&id), "drone-4", world.now()).unwrap();
    world.kv.set(&keys::delivery(&id), &order);
    set_status(&world, DroneStatus::Idle);
    world.edit_drone(1, |drone| drone.pos = NEAR_A);
    world.resume("drone-4");
    world.clock.advance(0.2);
    unaware.round(Notifications::default()).await.unwrap();
    assert_eq!(world.status(&id), DeliveryStatus::Pending);
    delivered_by(&mut world, &id, "drone-4").await;
}
