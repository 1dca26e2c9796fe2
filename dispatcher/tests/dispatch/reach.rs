//! A city of one's own: its outline, its chargers, and drones that cannot reach them.

use dispatcher::policy::Policy;
use domain::city::{Charger, City, Outline, bounds_of};
use domain::delivery::{DeliveryStatus, REASON_NO_FLY_ZONE, REASON_OUT_OF_AREA};
use domain::drone::{Drone, DroneStatus};
use domain::geo::Point;
use domain::keys;
use domain::no_fly::{NoFly, NoFlyZone, Period};

use crate::support::{World, autoscale, delivered, in_flight, rules};

const WEST: Point = Point::new(46.92, 7.40);
const MIDDLE: Point = Point::new(46.92, 7.45);
const EAST: Point = Point::new(46.92, 7.50);

/// Stores a triangle over Bern with these chargers and slots.
fn move_to_bern(world: &mut World, chargers: &[(Point, u32)]) {
    let area = vec![Outline {
        vertices: vec![Point::new(46.9, 7.35), Point::new(46.9, 7.55), Point::new(47.0, 7.45)],
        holes: vec![],
    }];
    let charger = |&(pos, slots): &(Point, u32)| Charger { name: None, pos, slots: Some(slots) };
    let city = City {
        name: Some("Bern".to_owned()),
        bounds: bounds_of(&area).unwrap(),
        area,
        chargers: chargers.iter().map(charger).collect(),
        no_fly: NoFly::default(),
    };
    world.zones = city.with_grid(2, 2).unwrap();
    world.kv.set(keys::ZONES_CONFIG, &world.zones);
}

fn draw_over_the_middle(world: &mut World, period: Period) {
    let corners = [(46.915, 7.44), (46.915, 7.46), (46.93, 7.45)];
    let zone =
        NoFlyZone { valid: vec![period], ..NoFlyZone::new(corners.map(|(lat, lon)| Point::new(lat, lon)).into()) };
    world.zones.no_fly = NoFly::new(vec![zone]).unwrap();
    world.kv.set(keys::ZONES_CONFIG, &world.zones);
}

fn put(world: &World, number: u32, pos: Point, battery: f64) {
    world.edit_drone(number, |drone| (drone.pos, drone.battery) = (pos, battery));
}

#[tokio::test]
async fn drones_of_the_former_city_stay_where_they_are_and_others_are_woken() {
    for policy in [Policy::Greedy, Policy::Optimal] {
        let mut world = World::under(policy, 4, rules());
        world.rules.autoscale = Some(autoscale(1));
        world.restart();
        move_to_bern(&mut world, &[(WEST, 0)]);
        world.edit_drone(1, |drone| drone.battery = 10.0);
        // drone-sim will relocate the third, so that one raises no alert.
        (1..=2).for_each(|number| world.edit_drone(number, |drone| drone.self_reporting = true));
        put(&world, 4, WEST, 100.0);
        world.edit_drone(4, |drone| drone.status = DroneStatus::Inactive);
        let before: Vec<Point> = world.fleet().iter().map(|drone| drone.pos).collect();
        let id = world.order(MIDDLE, EAST, 1.0);
        assert!(world.until(60.0, delivered(&id)).await, "{policy:?}");
        for (drone, before) in world.fleet().iter().zip(before).take(3) {
            assert_eq!((drone.stranded, drone.status, drone.pos), (drone.self_reporting, DroneStatus::Idle, before));
            assert!(drone.self_reporting || drone.trouble().is_none());
        }
        put(&world, 1, EAST, 100.0);
        assert!(world.until(5.0, |world| !world.drone(1).stranded).await);
    }
}

#[tokio::test]
async fn a_real_drone_is_sent_to_charge_only_if_it_gets_there() {
    let mut world = World::new(0, rules());
    move_to_bern(&mut world, &[(WEST, 0)]);
    // 3.8 km from the charger, at 2 % each.
    for (id, battery) in [("enough", 8.5), ("short", 7.0)] {
        let drone = Drone { id: id.to_owned(), ..Drone::new(1, &world.zones).moved(MIDDLE, battery, false) };
        world.kv.set(&keys::drone(id), &drone);
    }
    assert!(world.until(30.0, |world| world.fleet()[0].battery > 90.0).await);
    let short = &world.fleet()[1];
    assert_eq!((short.stranded, short.status, short.pos), (true, DroneStatus::Idle, MIDDLE));
}

#[tokio::test]
async fn each_charger_has_its_own_slots_and_is_named_in_the_record() {
    let mut world = World::new(4, rules());
    world.charge_per_step = 0.5;
    // The grid names only the two outer chargers.
    move_to_bern(&mut world, &[(WEST, 1), (MIDDLE, 3), (EAST, 1)]);
    // Too low to fly to another charger.
    (1..=4).for_each(|number| put(&world, number, MIDDLE, 10.0));
    let places = |world: &World| world.fleet().iter().map(|drone| drone.charge_queue).collect::<Vec<_>>();
    assert!(world.until(5.0, |world| places(world) == [0, 0, 0, 1].map(Some)).await);
    assert!(world.fleet().iter().all(|drone| drone.charge_at == Some(MIDDLE)));
}

#[tokio::test]
async fn a_drone_whose_charger_is_removed_flies_to_another() {
    let mut world = World::new(1, rules());
    world.charge_per_step = 0.1;
    move_to_bern(&mut world, &[(WEST, 0), (MIDDLE, 0)]);
    put(&world, 1, MIDDLE, 20.0);
    assert!(world.until(5.0, |world| world.drone(1).charge_at == Some(MIDDLE)).await);
    move_to_bern(&mut world, &[(WEST, 0)]);
    assert!(world.until(30.0, |world| world.drone(1).pos == WEST).await);
}

#[tokio::test]
async fn a_charger_is_closed_while_a_zone_covers_it() {
    let mut world = World::new(1, rules());
    move_to_bern(&mut world, &[(WEST, 0), (MIDDLE, 0)]);
    let for_an_hour = Period { until: Some(world.now() + 3_600.0), ..Period::default() };
    draw_over_the_middle(&mut world, for_an_hour);
    put(&world, 1, Point::new(46.92, 7.435), 20.0);
    assert!(world.until(30.0, |world| world.drone(1).pos == WEST).await);
}

#[tokio::test]
async fn a_drone_turns_to_another_charger_when_its_own_is_out_of_reach() {
    let mut world = World::new(0, rules());
    move_to_bern(&mut world, &[(WEST, 0), (EAST, 0)]);
    let drone =
        Drone { id: "mine".to_owned(), ..Drone::new(1, &world.zones).moved(Point::new(46.92, 7.41), 12.0, false) };
    world.kv.set("drone:mine", &drone.charge(Some(EAST)).unwrap());
    assert!(world.until(30.0, |world| world.fleet()[0].pos == WEST).await);
}

#[tokio::test]
async fn an_idle_drone_leaves_before_a_zone_applies() {
    let mut world = World::new(1, rules());
    move_to_bern(&mut world, &[(WEST, 0)]);
    let soon = Period { from: Some(world.now() + 600.0), ..Period::default() };
    draw_over_the_middle(&mut world, soon);
    put(&world, 1, MIDDLE, 100.0);
    assert!(world.until(30.0, |world| world.drone(1).pos == WEST).await);
}

#[tokio::test]
async fn an_idle_drone_waits_out_a_closure_that_is_shorter_than_the_round_trip() {
    for (ends_in_sec, leaves) in [(5.0, false), (600.0, true)] {
        let mut world = World::new(1, rules());
        move_to_bern(&mut world, &[(WEST, 0), (MIDDLE, 0)]);
        let soon =
            Period { from: Some(world.now() + 4.0), until: Some(world.now() + ends_in_sec), ..Period::default() };
        draw_over_the_middle(&mut world, soon);
        put(&world, 1, MIDDLE, 100.0);
        assert_eq!(world.until(8.0, |world| world.drone(1).pos != MIDDLE).await, leaves);
    }
}

#[tokio::test]
async fn an_order_that_loses_its_drone_is_checked_against_the_new_zones() {
    let mut world = World::new(2, rules());
    world.km_per_step = 0.01;
    move_to_bern(&mut world, &[(WEST, 0)]);
    (1..=2).for_each(|number| put(&world, number, WEST, 100.0));
    let id = world.order(MIDDLE, EAST, 1.0);
    in_flight(&mut world, &id).await;
    draw_over_the_middle(&mut world, Period::default());
    world.until(12.0, |_| false).await;
    world.edit_drone(1, |drone| drone.freeze_until = Some(f64::MAX));
    let has_failed = |world: &World| world.status(&id) == DeliveryStatus::Failed;
    assert!(world.until(120.0, has_failed).await, "{:?}", world.delivery(&id));
    assert_eq!(world.delivery(&id).reason.as_deref(), Some(REASON_NO_FLY_ZONE));
}

#[tokio::test]
async fn a_drone_whose_battery_fails_in_flight_is_marked_and_then_gives_back_its_order() {
    let mut world = World::new(1, rules());
    move_to_bern(&mut world, &[(WEST, 0)]);
    put(&world, 1, WEST, 100.0);
    let id = world.order(MIDDLE, EAST, 1.0);
    in_flight(&mut world, &id).await;
    world.edit_drone(1, |drone| {
        (drone.self_reporting, drone.freeze_until) = (true, Some(f64::MAX));
        drone.battery = 0.5;
    });
    assert!(world.until(5.0, |world| world.drone(1).stranded).await);
    assert_eq!(world.drone(1).current_delivery.as_ref(), Some(&id));
    assert!(world.until(5.0, |world| world.status(&id) == DeliveryStatus::Pending).await);
}

#[tokio::test]
async fn an_order_within_the_bounds_but_outside_the_outline_fails() {
    let mut world = World::new(0, rules());
    move_to_bern(&mut world, &[(WEST, 0)]);
    let id = world.order(WEST, Point::new(46.99, 7.36), 1.0);
    assert!(world.until(5.0, |world| world.status(&id) == DeliveryStatus::Failed).await);
    assert_eq!(world.delivery(&id).reason.as_deref(), Some(REASON_OUT_OF_AREA));
}

#[tokio::test]
async fn only_a_free_drone_in_the_air_turns_to_a_charger_that_has_reopened() {
    for (landed, is_recalled, is_stopped, expected) in [
        (false, false, false, MIDDLE),
        (false, false, true, MIDDLE),
        (true, false, false, WEST),
        (false, true, false, WEST),
    ] {
        let mut world = World::under(Policy::Optimal, 1, rules());
        world.km_per_step = 0.001;
        move_to_bern(&mut world, &[(WEST, 0), (MIDDLE, 0)]);
        let briefly = Period { until: Some(world.now() + 2.0), ..Period::default() };
        draw_over_the_middle(&mut world, briefly);
        put(&world, 1, Point::new(46.92, 7.435), 25.0);
        assert!(world.until(1.0, |world| world.drone(1).charge_at == Some(WEST)).await);
        world.edit_drone(1, |drone| *drone = drone.with_landed(Some(landed)));
        if is_recalled {
            world.kv.set_drone(world.drone(1).recalled(Some(WEST), world.now()));
        }
        if is_stopped {
            world.kv.set_drone(world.drone(1).taken_out(None, world.now()));
        }
        world.until(5.0, |_| false).await;
        assert_eq!(world.drone(1).charge_target(&world.zones), expected, "{:?}", world.drone(1));
    }
}
