//! Which drones charge, where, and until when.

use clap::ValueEnum;
use dispatcher::policy::Policy;
use dispatcher::rules::Rules;
use domain::delivery::DeliveryStatus;
use domain::drone::DroneStatus;
use domain::geo::Point;

use crate::support::{NEAR_A, NEAR_B, NORTH_WEST, SOUTH_EAST, World, delivered, rules};

#[tokio::test]
async fn each_drone_that_is_sent_to_charge_is_one_line_of_the_log() {
    let log = trace::testing::Log::default();
    let writer = log.clone();
    let subscriber = tracing_subscriber::fmt().with_ansi(false).with_writer(move || writer.clone());
    let _logged = trace::testing::listen(subscriber.finish());
    let rules = Rules { top_up_below_pct: 80.0, debug_charge: true, ..rules() };
    let mut world = World::under(Policy::Optimal, 4, rules);
    world.charge_per_step = 1.0;
    for (number, battery) in [(1, 28.04), (2, 60.0), (3, 80.0)] {
        world.edit_drone(number, |drone| drone.battery = battery);
    }
    world.edit_drone(4, |drone| {
        drone.battery = 85.0;
        drone.feas_miss = 5;
    });
    for _ in 0..5 {
        world.step().await;
    }
    let text = log.text();
    let mut lines: Vec<_> = text.lines().filter_map(|line| Some(&line[line.find("[charge]")?..])).collect();
    lines.sort_unstable();
    let expected = [
        "[charge][guard_idle:battery_critical] drone-1 batt=28.0 crit=30.0",
        "[charge][no_order_needs_it_now] drone-2 batt=60.0 crit=30.0",
        "[charge][pick_drone:feas_miss_threshold] drone-4 batt=85.0 crit=30.0",
    ];
    assert_eq!(lines, expected);
}

#[tokio::test]
async fn critical_drones_charge_and_come_back() {
    let mut world = World::new(3, rules());
    world.edit_drone(2, |drone| drone.battery = 20.0);
    world.step().await;
    assert_eq!(world.drone(2).status, DroneStatus::Charging);
    assert!(world.until(30.0, |world| world.drone(2).status == DroneStatus::Idle).await);
    assert!(world.drone(2).battery >= 95.0);
}

#[tokio::test]
async fn with_one_slot_per_charge_point_drones_take_turns_and_every_order_is_flown() {
    for policy in Policy::value_variants() {
        let mut world = World::under(*policy, 9, rules());
        world.rules.charger_slots = 1;
        world.charge_per_step = 2.0;
        world.restart();
        for number in 1..=9 {
            world.edit_drone(number, |drone| {
                drone.pos = NEAR_A;
                drone.battery = 20.0 + f64::from(number);
            });
        }
        let orders: Vec<String> =
            (0..18).map(|number| world.order(NORTH_WEST, SOUTH_EAST, f64::from(number % 3) * 4.0 + 1.0)).collect();
        let mut waited = false;
        let end = world.now() + 900.0;
        while !orders.iter().all(|id| world.status(id) == DeliveryStatus::Delivered) {
            assert!(world.now() < end, "{:?}", world.fleet());
            world.step().await;
            for zone in &world.zones.zones {
                let here = (world.fleet().into_iter()).filter(|drone| drone.pos.is_at_charge(zone.charge));
                let queue: Vec<u32> =
                    here.filter(|drone| drone.battery < 100.0).filter_map(|drone| drone.charge_queue).collect();
                assert!(queue.iter().filter(|place| **place == 0).count() <= 1, "{queue:?}");
                waited |= queue.iter().any(|place| *place > 0);
            }
        }
        assert!(waited, "nobody had to wait");
        // All of them were nearest to the same charge point, and did not all queue there.
        world.until(5.0, |_| false).await;
        world.check_at_rest();
    }
}

#[tokio::test]
async fn a_drone_that_no_order_needs_tops_up_and_leaves_for_the_first_that_does() {
    let mut world = World::under(Policy::Optimal, 1, rules());
    world.rules.top_up_below_pct = 80.0;
    world.rules.charger_slots = 1;
    world.charge_per_step = 1.0;
    world.restart();
    world.edit_drone(1, |drone| (drone.pos, drone.battery) = (NEAR_A, 70.0));
    world.step().await;
    let drone = world.drone(1);
    assert_eq!((drone.status, drone.top_up), (DroneStatus::Charging, true));
    assert!(world.until(20.0, |world| world.drone(1).charge_queue == Some(0)).await);
    let id = world.order(NEAR_A, NEAR_B, 1.0);
    world.step().await;
    let taken = world.drone(1);
    assert_eq!(taken.current_delivery.as_ref(), Some(&id), "at once: {taken:?}");
    assert!((taken.charge_queue, taken.top_up) == (None, false) && taken.battery < 80.0);
    // While another order waits, the drone does not top up. Afterwards it charges until it is full.
    let next = world.order(NEAR_B, NEAR_A, 1.0);
    assert!(world.until(60.0, delivered(&id)).await);
    world.step().await;
    assert_eq!(world.drone(1).current_delivery.as_ref(), Some(&next));
    assert!(world.until(60.0, delivered(&next)).await);
    assert!(
        world.until(60.0, |world| world.drone(1).status == DroneStatus::Idle && world.drone(1).battery >= 95.0).await
    );
    world.until(5.0, |_| false).await;
    assert_eq!(world.drone(1).status, DroneStatus::Idle, "that is enough");
}

#[tokio::test]
async fn a_top_up_continues_until_a_long_order_is_feasible() {
    let mut world = World::under(Policy::Optimal, 1, rules());
    world.rules.top_up_below_pct = 80.0;
    world.restart();
    world.edit_drone(1, |drone| drone.battery = 60.0);
    world.step().await;
    assert!(world.drone(1).top_up);
    let long = world.order(NORTH_WEST, SOUTH_EAST, 1.0);
    world.step().await;
    assert!(!world.drone(1).top_up && world.drone(1).status == DroneStatus::Charging);
    // A short order does not take the drone away before it has charged enough for the long one.
    let short = world.order(NEAR_A, NEAR_B, 1.0);
    assert!(world.until(120.0, delivered(&long)).await);
    assert!(world.until(120.0, delivered(&short)).await);
}

#[tokio::test]
async fn drones_spread_over_charge_points_where_slots_are_scarce() {
    let goals = async |charger_slots| {
        let mut world = World::new(9, rules());
        world.rules.charger_slots = charger_slots;
        world.restart();
        for number in 1..=9 {
            world.edit_drone(number, |drone| {
                drone.pos = Point::new(41.89, 12.48);
                drone.battery = 28.0;
            });
        }
        world.step().await;
        let goals = world.fleet().into_iter().map(|drone| drone.charge_target(&world.zones).lat.to_bits());
        goals.collect::<std::collections::BTreeSet<_>>().len()
    };
    assert_eq!(goals(0).await, 1);
    assert!(goals(1).await > 1);
}

#[tokio::test]
async fn infeasible_orders_are_remembered_on_the_drone() {
    let mut world = World::new(7, rules());
    // Light ones: 1 too empty, 4 charging for it, 7 busy.
    world.edit_drone(1, |drone| drone.battery = 36.0);
    world.edit_drone(4, |drone| *drone = drone.taken_out(None, 0.0));
    world.edit_drone(7, |drone| drone.battery = 100.0);
    let id = world.order(NORTH_WEST, Point::new(41.90, 12.45), 1.0);
    world.step().await;
    assert_eq!(world.delivery(&id).drone_id.as_deref(), Some("drone-7"));
    let light = world.drone(1);
    assert_eq!((light.feas_miss, light.feas_miss_set), (1, vec![id]));
    assert_eq!(light.status, DroneStatus::Idle);
}
