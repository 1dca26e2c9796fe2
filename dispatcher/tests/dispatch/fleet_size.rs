//! How many drones are in service.

use domain::drone::{Drone, DroneStatus};
use domain::geo::Point;
use domain::keys;

use crate::support::{NEAR_A, NEAR_B, World, autoscale, rules};

#[tokio::test]
async fn the_fleet_grows_with_the_backlog_and_shrinks_after_it() {
    let mut world = World::new(18, rules());
    world.rules.autoscale = Some(autoscale(6));
    world.restart();
    let active = |world: &World| world.fleet().iter().filter(|drone| drone.status.is_active()).count();
    assert!(world.until(60.0, |world| active(world) == 6).await, "{}", active(&world));
    let parked = |world: &World| world.fleet().iter().filter(|drone| drone.status == DroneStatus::Inactive).count();
    assert!(world.until(60.0, |world| parked(world) == 12).await);
    for number in 0..30 {
        world.order(NEAR_A, NEAR_B, f64::from(number % 3) * 4.0 + 1.0);
    }
    world.step().await;
    assert!(active(&world) >= 18, "{}", active(&world));
    assert!(world.until(400.0, |world| world.kv.keys(keys::OPEN_PREFIX).is_empty()).await);
    assert!(world.until(60.0, |world| active(world) == 6).await, "{}", active(&world));
}

#[tokio::test]
async fn a_clock_that_jumps_back_does_not_keep_a_surplus_flying() {
    let mut world = World::new(18, rules());
    world.rules.autoscale = Some(autoscale(6));
    world.restart();
    world.step().await;
    world.clock.set_back(3_600);
    let active = |world: &World| world.fleet().iter().filter(|drone| drone.status.is_active()).count();
    assert!(world.until(60.0, |world| active(world) == 6).await, "{}", active(&world));
}

#[tokio::test]
async fn infeasible_orders_do_not_grow_the_fleet() {
    let mut world = World::new(18, rules());
    world.rules.autoscale = Some(autoscale(3));
    world.restart();
    for drone in world.fleet() {
        world.kv.set(&keys::drone(&drone.id), &Drone { status: DroneStatus::Inactive, ..drone });
    }
    for _ in 0..30 {
        world.order(NEAR_A, Point::new(48.85, 2.35), 1.0);
    }
    world.step().await;
    assert_eq!(world.fleet().iter().filter(|drone| drone.status.is_active()).count(), 3);
}
