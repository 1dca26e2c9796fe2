//! Real drones that do not move, are late with their reports, do not charge, or return with an old parcel.

use clap::ValueEnum;
use dispatcher::policy::Policy;
use dispatcher::rules::Rules;
use domain::delivery::DeliveryStatus;
use domain::drone::{Drone, DroneStatus};
use domain::faults::Faults;
use domain::parcel::{Confirmation, ParcelState};

use crate::support::{NEAR_A, NEAR_B, World, delivered, rules};

/// `drone-1` is real, and nearest to the orders. `drone-4` is a simulated spare of its class.
fn town(policy: Policy, drones: u32, rules: Rules) -> World {
    let world = World::under(policy, drones, rules);
    world.edit_drone(1, |drone| (drone.self_reporting, drone.seen_at) = (true, Some(world.now())));
    world
}

/// `drone-1` reports in every step of these seconds, after `change`.
async fn report(world: &mut World, seconds: f64, mut change: impl FnMut(&mut Drone)) {
    let end = world.now() + seconds;
    while world.now() < end {
        world.edit_drone(1, |drone| {
            change(drone);
            drone.seen_at = Some(world.now());
        });
        world.step().await;
    }
}

fn is_with_real_drone(world: &World, id: &str) -> bool {
    world.delivery(id).drone_id.as_deref() == Some("drone-1")
}

#[tokio::test]
async fn a_drone_that_only_jitters_loses_its_order_and_gets_none_until_it_moves() {
    for policy in Policy::value_variants() {
        let mut world = town(*policy, 4, rules());
        let id = world.order(NEAR_A, NEAR_B, 1.0);
        let mut jitter_deg = 0.0006;
        let mut jitter = |drone: &mut Drone| {
            jitter_deg = -jitter_deg;
            drone.pos.lat += jitter_deg;
        };
        report(&mut world, 19.0, &mut jitter).await;
        assert!(is_with_real_drone(&world, &id));
        report(&mut world, 10.0, &mut jitter).await;
        assert!(delivered(&id)(&world), "{:?}", world.delivery(&id));
        world.restart();
        let next = world.order(world.drone(1).pos, NEAR_B, 1.0);
        report(&mut world, 10.0, &mut jitter).await;
        assert!(delivered(&next)(&world) && world.drone(1).faults().not_moving);
        report(&mut world, 1.0, |drone| drone.pos = NEAR_A).await;
        assert_eq!(world.drone(1).faults(), Faults::default());
    }
}

#[tokio::test]
async fn a_stuck_drone_keeps_its_order_without_a_spare_or_with_the_parcel() {
    for (drones, is_loaded) in [(1, false), (4, true)] {
        let mut world = town(Policy::Optimal, drones, rules());
        let origin = if is_loaded { world.drone(1).pos } else { NEAR_A };
        let id = world.order(origin, NEAR_B, 1.0);
        report(&mut world, 30.0, |_| {}).await;
        assert!(is_with_real_drone(&world, &id));
        assert_eq!(world.delivery(&id).waits_for.as_deref(), Some("its drone does not move"));
        for place in [NEAR_A, NEAR_B] {
            report(&mut world, 1.0, |drone| drone.pos = place).await;
        }
        assert!(delivered(&id)(&world));
    }
}

#[tokio::test]
async fn loading_slow_flight_and_outages_are_no_faults() {
    let mut world = town(Policy::Optimal, 1, rules());
    world.order(NEAR_A, NEAR_B, 1.0);
    report(&mut world, 30.0, |drone| drone.pos.lat -= 0.000_02).await;
    world.clock.advance(600.0);
    report(&mut world, 1.0, |_| {}).await;
    assert_eq!(world.drone(1).faults(), Faults::default());
    report(&mut world, 30.0, |drone| (drone.pos, drone.confirms) = (NEAR_A, true)).await;
    assert_eq!(world.drone(1).faults(), Faults::default());
}

#[tokio::test]
async fn a_silent_drone_gets_an_order_only_if_no_other_reports() {
    for (drones, restarts) in [(4, false), (4, true), (1, false)] {
        let mut world = town(Policy::Optimal, drones, rules());
        world.until(7.0, |_| false).await;
        if restarts {
            world.restart();
        }
        let id = world.order(NEAR_A, NEAR_B, 1.0);
        world.until(1.0, |_| false).await;
        assert!(world.status(&id).has_drone());
        assert_eq!(is_with_real_drone(&world, &id), drones == 1);
    }
}

#[tokio::test]
async fn a_charge_ends_where_the_battery_stops_unless_that_is_critical() {
    for (limit, status) in [(92.0, DroneStatus::Idle), (60.0, DroneStatus::Idle), (20.0, DroneStatus::Charging)] {
        let mut world = town(Policy::Optimal, 1, Rules { top_up_below_pct: 80.0, ..rules() });
        report(&mut world, 1.0, |drone| drone.battery = 10.0).await;
        report(&mut world, 30.0, |drone| drone.battery += 0.01).await;
        assert_eq!(world.drone(1).faults(), Faults::default(), "slow charging is no fault");
        report(&mut world, 22.0, |drone| drone.battery = limit).await;
        report(&mut world, 10.0, |drone| assert_eq!(drone.status, status)).await;
        assert_eq!(world.drone(1).faults().battery_limit, Some(limit));
        report(&mut world, 1.0, |drone| drone.battery = 100.0).await;
        let drone = world.drone(1);
        assert_eq!((drone.status, drone.faults()), (DroneStatus::Idle, Faults::default()));
    }
}

#[tokio::test]
async fn noisy_readings_do_not_count_as_charging() {
    let mut world = town(Policy::Optimal, 1, rules());
    report(&mut world, 1.0, |drone| drone.battery = 10.0).await;
    for high_pct in [92.2, 92.4, 92.6, 92.8, 93.0] {
        for pct in [high_pct, 91.0] {
            report(&mut world, 2.5, |drone| drone.battery = pct).await;
        }
    }
    assert_eq!(world.drone(1).faults().battery_limit, Some(92.2));
}

#[tokio::test]
async fn waiting_for_a_slot_is_no_fault_and_a_drone_that_is_switched_off_leaves_the_queue() {
    let mut world = town(Policy::Optimal, 2, rules());
    report(&mut world, 1.0, |drone| drone.battery = 10.0).await;
    report(&mut world, 30.0, |drone| (drone.charge_since, drone.charge_queue) = (Some(0.0), Some(1))).await;
    assert_eq!(world.drone(1).faults(), Faults::default());
    world.edit_drone(1, |drone| *drone = drone.taken_out(None, 0.0));
    world.until(60.0, |_| false).await;
    let drone = world.drone(1);
    assert_eq!((drone.status, drone.charge_queue), (DroneStatus::Charging, None));
}

#[tokio::test]
async fn a_drone_that_was_lost_with_a_confirmed_parcel_gets_no_order() {
    // No other drone carries light parcels under this policy.
    let mut world = town(Policy::Greedy, 2, rules());
    let old = world.order(NEAR_A, NEAR_B, 1.0);
    report(&mut world, 1.0, |drone| (drone.pos, drone.confirms) = (NEAR_A, true)).await;
    let loaded = Confirmation { delivery_id: old.clone(), state: ParcelState::Loaded };
    world.edit_drone(1, |drone| drone.confirmed = Some(loaded));
    assert!(world.until(60.0, |world| world.status(&old) == DeliveryStatus::Failed).await);
    let next = world.order(NEAR_A, NEAR_B, 1.0);
    report(&mut world, 5.0, |_| {}).await;
    assert_eq!(world.status(&next), DeliveryStatus::Pending);
    assert_eq!(world.drone(1).faults().old_parcel, Some(old));
    report(&mut world, 1.0, |drone| *drone = drone.with_old_parcel(None)).await;
    assert!(is_with_real_drone(&world, &next));
}

#[tokio::test]
async fn a_drone_that_drains_while_it_waits_goes_out_once_between_orders() {
    let mut world = town(Policy::Optimal, 1, Rules { top_up_below_pct: 80.0, ..rules() });
    world.repositions = true;
    world.restart();
    let zones = world.zones.clone();
    for charges_between_rounds in [false, true] {
        let mut departures = 0;
        report(&mut world, 30.0, |drone| {
            if let Some(place) = drone.wait_at() {
                departures += u32::from(drone.at_charge);
                drone.pos = place;
            } else if drone.is_sent_to_charge() || (charges_between_rounds && !drone.at_charge) {
                (drone.pos, drone.battery) = (drone.charge_target(&zones), 100.0);
            } else if !drone.at_charge {
                drone.battery -= 1.0;
            }
        })
        .await;
        assert_eq!(departures, 1);
        let charger = world.drone(1).pos;
        let id = world.order(NEAR_A, charger, 1.0);
        for place in [NEAR_A, charger] {
            report(&mut world, 1.0, |drone| drone.pos = place).await;
        }
        assert!(delivered(&id)(&world));
    }
}
