//! Records that contradict one another, or cannot be read.

use clap::ValueEnum;
use dispatcher::policy::Policy;
use domain::delivery::{DeliveryStatus, Leg, OpenEntry, REASON_DRONE_LOST};
use domain::drone::{Drone, DroneStatus};
use domain::geo::Point;
use domain::keys;
use serde_json::json;

use crate::support::{CrashMode, NEAR_A, NEAR_B, World, delivered, in_flight, rules};

#[tokio::test]
async fn a_cancelled_order_frees_its_drone_even_if_the_gateway_died() {
    for policy in Policy::value_variants() {
        let mut world = World::under(*policy, 1, rules());
        world.km_per_step = 0.01;
        let id = world.order(NEAR_B, NEAR_A, 1.0);
        in_flight(&mut world, &id).await;
        let cancelled = world.delivery(&id).cancel(world.now()).unwrap();
        world.kv.set(&keys::delivery(&id), &cancelled);
        assert!(world.until(15.0, |world| world.drone(1).status == DroneStatus::Idle).await, "{:?}", world.drone(1));
        assert!(world.until(15.0, |world| world.kv.keys(keys::OPEN_PREFIX).is_empty()).await);
        assert_eq!(world.message_kinds(&id).last(), Some(&"delivery_cancelled"));
        world.check_at_rest();
    }
}

#[tokio::test]
async fn contradictions_are_repaired() {
    let mut world = World::new(7, rules());
    world.km_per_step = 0.01;
    // Busy with an order that never existed.
    world.edit_drone(2, |drone| *drone = drone.take("0000-gone").unwrap());
    // Busy with nothing at all.
    world.edit_drone(3, |drone| drone.status = DroneStatus::Busy);
    // A half-made assignment: the drone is busy with an order that still waits.
    let half = world.order(NEAR_B, NEAR_A, 1.0);
    world.edit_drone(4, |drone| *drone = drone.take(&half).unwrap());
    // The dispatcher that died in this assignment still holds the order's lock.
    world.kv.hold_lock(&keys::delivery_lock(&half), 1.0);
    for number in [1, 7] {
        world.edit_drone(number, |drone| *drone = drone.taken_out(None, 0.0));
    }
    world.until(3.0, |_| false).await;
    assert_eq!((world.drone(2).status, world.drone(3).status), (DroneStatus::Idle, DroneStatus::Idle));
    assert_eq!(world.delivery(&half).drone_id.as_deref(), Some("drone-4"));
    assert!(world.delivery(&half).status.has_drone());
    // Somebody takes the drone away before pick-up: the order waits again, and gets a drone again.
    world.edit_drone(4, |drone| {
        *drone = drone.taken_out(None, 0.0);
        drone.status = DroneStatus::Inactive;
        drone.current_delivery = None;
    });
    assert!(world.until(5.0, |world| world.status(&half) == DeliveryStatus::Pending).await);
    assert!(world.message_kinds(&half).contains(&"delivery_pending"));
    world.resume("drone-1");
    assert!(world.until(3.0, |world| world.delivery(&half).drone_id.as_deref() == Some("drone-1")).await);
    // Somebody takes the drone away with the parcel on board: it is given back.
    world.km_per_step = 1.0;
    let loaded = |world: &World| world.delivery(&half).leg == Some(Leg::ToDestination);
    assert!(world.until(20.0, loaded).await);
    world.km_per_step = 0.01;
    world.edit_drone(1, |drone| {
        drone.status = DroneStatus::Idle;
        drone.current_delivery = None;
    });
    assert!(world.until(5.0, |world| world.drone(1).current_delivery.as_ref() == Some(&half)).await);
    world.km_per_step = 1.0;
    assert!(world.until(20.0, delivered(&half)).await);
}

/// A drone with a parcel on board, so far from the destination that it needs 30 %, and taken from its order by a script that also drains it to
/// `battery` percent.
async fn taken_under_way(policy: Policy, battery: f64) -> (World, String) {
    let mut world = World::under(policy, 1, rules());
    let id = world.order(NEAR_A, Point::new(41.87, 12.50), 1.0);
    let loaded = |world: &World| world.delivery(&id).leg == Some(Leg::ToDestination);
    assert!(world.until(60.0, loaded).await);
    world.edit_drone(1, |drone| {
        drone.status = DroneStatus::Idle;
        drone.current_delivery = None;
        drone.battery = battery;
    });
    (world, id)
}

#[tokio::test]
async fn a_drone_with_a_parcel_on_board_and_too_little_battery_charges_before_it_goes_on() {
    for policy in Policy::value_variants() {
        let (mut world, id) = taken_under_way(*policy, 22.0).await;
        // Another order competes for the drone meanwhile.
        let other = world.order(NEAR_A, NEAR_B, 1.0);
        assert!(world.until(3.0, |world| world.drone(1).status == DroneStatus::Charging).await);
        let goes_on = |world: &World| world.drone(1).current_delivery.is_some();
        assert!(world.until(60.0, goes_on).await);
        let (drone, order) = (world.drone(1), world.delivery(&id));
        assert_eq!(drone.current_delivery.as_ref(), Some(&id), "not the other order");
        let km = domain::energy::loaded_and_home_km(drone.pos, order.destination, &world.zones);
        let (needed, battery) = (world.rules.energy.needed_pct(km), drone.battery);
        assert!(battery >= needed && battery < 95.0, "{battery} % of {needed} %");
        assert!(world.until(60.0, delivered(&id)).await && world.until(60.0, delivered(&other)).await);
        world.until(5.0, |_| false).await;
        world.check_at_rest();
    }
}

#[tokio::test]
async fn a_parcel_that_not_even_a_full_battery_takes_there_fails() {
    let (mut world, id) = taken_under_way(Policy::Optimal, 22.0).await;
    // As with a script that carries the drone away: from every charge point it is too far now.
    world.rules.energy.battery_per_km = 12.0;
    world.restart();
    world.edit_drone(1, |drone| drone.battery = 60.0);
    let ended = |world: &World| !world.status(&id).is_open();
    assert!(world.until(60.0, ended).await, "{:?}", world.drone(1));
    assert_eq!(world.delivery(&id).reason.as_deref(), Some(REASON_DRONE_LOST));
}

/// Sets up every half-done state that a crash can leave. The dispatcher that repairs them is itself killed at its operation `crash`.
/// Returns the number of operations that the repair took.
async fn mend_everything(policy: Policy, crash: Option<(usize, CrashMode)>) -> usize {
    let mut world = World::under(policy, 9, rules());
    world.km_per_step = 0.01;
    let given = |world: &mut World, number: u32, kg: f64| {
        let id = world.order(NEAR_B, NEAR_A, kg);
        let assigned = world.delivery(&id).assign(&format!("drone-{number}"), world.now()).unwrap();
        world.kv.set(&keys::delivery(&id), &assigned);
        id
    };
    // A drone taken, its order not yet given to it.
    let half = world.order(NEAR_B, NEAR_A, 1.0);
    world.edit_drone(1, |drone| *drone = drone.take(&half).unwrap());
    // Two orders that name a drone that does not hold them: one before the pick-up, one on board.
    let unknown = given(&mut world, 2, 4.0);
    let loaded = given(&mut world, 3, 9.0);
    let flying = world.delivery(&loaded).first_movement(world.now()).unwrap();
    world.kv.set(&keys::delivery(&loaded), &flying.at_origin(world.now()).unwrap());
    // Two drones busy with one order, which only the first has.
    let doubled = given(&mut world, 4, 1.0);
    for number in [4, 7] {
        world.edit_drone(number, |drone| *drone = drone.take(&doubled).unwrap());
    }
    world.given_to_two = Some(doubled.clone());
    // Orders that ended, with their drones still busy and their entries still there.
    let cancelled = given(&mut world, 5, 4.0);
    world.kv.set(&keys::delivery(&cancelled), &world.delivery(&cancelled).cancel(world.now()).unwrap());
    let failed = given(&mut world, 6, 9.0);
    world.kv.set(&keys::delivery(&failed), &world.delivery(&failed).fail(REASON_DRONE_LOST, world.now()).unwrap());
    for (number, id) in [(5, &cancelled), (6, &failed)] {
        world.edit_drone(number, |drone| *drone = drone.take(id).unwrap());
    }
    // A lost drone that still has its order, a drone busy with a nonexistent order, and a drone busy without an order.
    let orphaned = given(&mut world, 8, 4.0);
    world.edit_drone(8, |drone| {
        drone.status = DroneStatus::Lost;
        drone.current_delivery = None;
    });
    world.edit_drone(9, |drone| *drone = drone.take("0000-gone").unwrap());
    let entry = OpenEntry::new("0000-old".to_owned(), world.now() - 61.0);
    world.kv.set(&keys::open(&entry.id), &entry);
    let (at, mode) = crash.unwrap_or((usize::MAX, CrashMode::Before));
    world.kv.crash_at(at, mode);
    // `World::check` asserts that no contradiction lasts too long.
    let has_its_drone = |world: &World, id: &str| {
        let record = world.delivery(id);
        let number = record.drone_id.as_deref().and_then(domain::drone::number_of);
        record.status.has_drone() && number.is_some_and(|n| world.drone(n).current_delivery.as_deref() == Some(id))
    };
    let open = [half, unknown, loaded, doubled, orphaned];
    let mended = |world: &World| {
        let held: usize = world.fleet().iter().filter(|drone| drone.current_delivery.is_some()).count();
        open.iter().all(|id| has_its_drone(world, id))
            && held == open.len()
            && world.kv.keys(keys::OPEN_PREFIX).len() == open.len()
    };
    assert!(world.until(15.0, mended).await, "{policy:?} after {crash:?}: {:#?}", world.fleet());
    let ops = world.kv.ops();
    world.given_to_two = None;
    world.km_per_step = 1.0;
    let delivered = |world: &World| open.iter().all(|id| world.status(id) == DeliveryStatus::Delivered);
    assert!(world.until(60.0, delivered).await, "{policy:?} after {crash:?}");
    world.until(5.0, |_| false).await;
    world.check_at_rest();
    ops
}

#[tokio::test]
async fn a_repair_survives_a_crash_at_any_operation() {
    for policy in Policy::value_variants() {
        let ops = mend_everything(*policy, None).await;
        assert!(ops > 30, "{ops}");
        for at in 0..ops {
            for mode in [CrashMode::Before, CrashMode::After] {
                mend_everything(*policy, Some((at, mode))).await;
            }
        }
    }
}

#[tokio::test]
async fn orphaned_entries_are_removed_unless_recent() {
    let mut world = World::new(1, rules());
    let old = OpenEntry::new("0000-old".to_owned(), world.now() - 61.0);
    let young = OpenEntry::new("0000-young".to_owned(), world.now() - 10.0);
    world.kv.set(&keys::open(&old.id), &old);
    world.kv.set(&keys::open(&young.id), &young);
    world.kv.set(&keys::open("0000-damaged"), &json!("?"));
    world.until(2.0, |_| false).await;
    assert_eq!(world.kv.keys(keys::OPEN_PREFIX), ["open:0000-damaged", "open:0000-young"]);
    world.until(70.0, |_| false).await;
    assert_eq!(world.kv.keys(keys::OPEN_PREFIX), Vec::<String>::new());
}

#[tokio::test]
async fn unreadable_records_are_skipped() {
    let mut world = World::new(1, rules());
    world.kv.set(&keys::drone("drone-9"), &json!({"id": "drone-9", "type": "rocket"}));
    world.kv.set(&keys::drone("drone-8"), &Drone::new(1, &world.zones));
    world.kv.set(keys::ZONES_CONFIG, &json!([]));
    world.kv.set(&keys::open("0000-odd"), &OpenEntry::new("0000-odd".to_owned(), world.now()));
    world.kv.set(&keys::delivery("0000-odd"), &json!({"id": "0000-odd", "weight": "heavy"}));
    let id = world.order(NEAR_A, NEAR_B, 1.0);
    assert!(world.until(60.0, delivered(&id)).await);
    assert!(world.kv.value("open:0000-odd").is_some());
}
