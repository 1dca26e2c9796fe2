//! No order waits for ever while a drone could fly it.

use clap::ValueEnum;
use dispatcher::policy::Policy;
use domain::delivery::DeliveryStatus;
use domain::drone::DroneStatus;
use domain::geo::Point;
use domain::keys;

use crate::support::{NEAR_A, NEAR_B, NORTH_WEST, SOUTH_EAST, World, autoscale, delivered, rules};

#[tokio::test]
async fn a_single_drone_with_an_empty_battery_charges_for_the_order_and_flies_it() {
    for policy in Policy::value_variants() {
        let mut world = World::under(*policy, 1, rules());
        world.edit_drone(1, |drone| drone.battery = 40.0);
        let id = world.order(NORTH_WEST, SOUTH_EAST, 1.0);
        world.step().await;
        assert_eq!(world.drone(1).status, DroneStatus::Charging, "at once, not after five orders");
        assert!(world.until(120.0, delivered(&id)).await);
    }
}

#[tokio::test]
async fn a_single_full_drone_at_the_wrong_charge_point_flies_there_first() {
    for policy in Policy::value_variants() {
        let mut world = World::under(*policy, 1, rules());
        let wrong = world.zones.zones[3].charge;
        world.edit_drone(1, |drone| drone.pos = wrong);
        let id = world.order(NORTH_WEST, SOUTH_EAST, 1.0);
        assert!(world.until(120.0, delivered(&id)).await, "{:?}", world.drone(1));
    }
}

#[tokio::test]
async fn an_order_that_needs_more_than_full_after_is_flown() {
    for policy in Policy::value_variants() {
        let mut world = World::under(*policy, 1, rules());
        world.rules.full_after_pct = 50.0;
        world.restart();
        world.edit_drone(1, |drone| drone.battery = 45.0);
        let id = world.order(NORTH_WEST, SOUTH_EAST, 1.0);
        assert!(world.until(120.0, delivered(&id)).await, "{:?}", world.drone(1));
    }
}

#[tokio::test]
async fn a_long_order_is_not_starved_by_a_steady_stream_of_short_ones() {
    for policy in Policy::value_variants() {
        let mut world = World::under(*policy, 4, rules());
        let (first, second) = (world.zones.zones[3].charge, world.zones.zones[2].charge);
        world.edit_drone(1, |drone| drone.pos = first);
        world.edit_drone(4, |drone| drone.pos = second);
        // Only a nearly full drone from the charge points in the north-west can fly it.
        let long = world.order(NORTH_WEST, SOUTH_EAST, 1.0);
        let mut minutes = 0;
        while world.status(&long) != DeliveryStatus::Delivered {
            minutes += 1;
            assert!(minutes < 20, "{:?} {:?}", world.drone(1), world.drone(4));
            for _ in 0..300 {
                // Always enough short ones waiting for both drones.
                while world.kv.keys(keys::OPEN_PREFIX).len() < 8 {
                    world.order(Point::new(41.83, 12.55), Point::new(41.85, 12.57), 1.0);
                }
                world.step().await;
            }
        }
    }
}

#[tokio::test]
async fn an_order_does_not_wait_beside_a_parked_drone() {
    for policy in Policy::value_variants() {
        let mut world = World::under(*policy, 18, rules());
        world.rules.autoscale = Some(autoscale(3));
        world.restart();
        for number in 4..=18 {
            world.edit_drone(number, |drone| drone.status = DroneStatus::Inactive);
        }
        world.km_per_step = 0.001;
        // `optimal` prefers to wait for a drone that should be free soon, until that forecast proves wrong.
        let patience_sec = if *policy == Policy::Greedy { 1.0 } else { 60.0 };
        for _ in 0..6 {
            let id = world.order(NEAR_A, NEAR_B, 1.0);
            world.step().await;
            assert!(world.until(patience_sec, |world| world.status(&id) != DeliveryStatus::Pending).await);
        }
    }
}

#[tokio::test]
async fn a_sleeping_class_is_woken_for_its_order() {
    for policy in Policy::value_variants() {
        for status in [DroneStatus::Inactive, DroneStatus::Retiring] {
            let mut world = World::under(*policy, 6, rules());
            // The active drones already meet this fleet size.
            world.rules.autoscale = Some(autoscale(2));
            world.restart();
            for number in [1, 4] {
                world.edit_drone(number, |drone| {
                    drone.status = status;
                    drone.battery = 60.0;
                });
            }
            let id = world.order(NEAR_A, NEAR_B, 1.0);
            world.step().await;
            assert_eq!(world.status(&id), DeliveryStatus::Assigned, "{status:?}");
        }
    }
}
