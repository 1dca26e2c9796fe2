//! Orders and drones in a city with no-fly zones.

use dispatcher::policy::Policy;
use domain::delivery::{DeliveryStatus, REASON_NO_FLY_ZONE};
use domain::drone::DroneType;
use domain::geo::Point;
use domain::keys;
use domain::no_fly::{NoFly, Period};

use crate::support::{NEAR_A, NEAR_B, World, delivered, rules};

/// Between the charge points of the west and the east, from the south of the city nearly to its north.
const WALL: &str = "41.805,12.47 41.805,12.48 41.975,12.48 41.975,12.47";

#[tokio::test]
async fn the_nearest_drone_is_chosen_by_route_around_no_fly_zones() {
    for policy in [Policy::Greedy, Policy::Optimal] {
        let mut world = World::under(policy, 4, rules());
        world.draw(WALL);
        // 2 km west of the wall, 4 km east of it: the wall is between the first and the order.
        let (west, east) = (Point::new(41.89, 12.45), Point::new(41.89, 12.53));
        world.edit_drone(1, |drone| drone.pos = west);
        world.edit_drone(4, |drone| drone.pos = east);
        let (origin, destination) = (Point::new(41.89, 12.481), Point::new(41.89, 12.465));
        let id = world.order(origin, destination, 1.0);
        world.step().await;
        let order = world.delivery(&id);
        assert_eq!(order.drone_id.as_deref(), Some("drone-4"), "{policy:?}");
        // Its loaded leg goes round the wall, too.
        let pace = world.rules.pace;
        let min = pace.minutes(order.delivery_eta.unwrap() - order.pickup_eta.unwrap());
        let km = min * pace.km_per_min(DroneType::Light);
        assert!((km - world.zones.way_km(origin, destination)).abs() < 1e-6, "{km} km");
        assert!(km > 10.0 * origin.distance_km(destination), "{km} km");
        assert!(world.until(600.0, delivered(&id)).await);
        world.check_at_rest();
    }
}

#[tokio::test]
async fn an_order_in_a_no_fly_zone_fails_also_when_the_zone_is_drawn_later() {
    let mut world = World::new(1, rules());
    world.edit_drone(1, |drone| *drone = drone.taken_out(None, 0.0));
    world.rules.autoscale = None;
    world.restart();
    let inside = Point::new(41.89, 12.475);
    let (from, to, beside) =
        (world.order(inside, NEAR_A, 1.0), world.order(NEAR_A, inside, 1.0), world.order(NEAR_A, NEAR_B, 1.0));
    world.step().await;
    assert_eq!(world.status(&from), DeliveryStatus::Pending);
    world.draw(WALL);
    let failed = |id: String| move |world: &World| world.status(&id) == DeliveryStatus::Failed;
    assert!(world.until(60.0, failed(from.clone())).await);
    for id in [&from, &to] {
        assert_eq!(world.delivery(id).reason.as_deref(), Some(REASON_NO_FLY_ZONE));
    }
    assert_eq!(world.status(&beside), DeliveryStatus::Pending);
}

/// Four overlapping closed rings that enclose [`YARD`].
const FENCE: &str = "41.88,12.47 41.88,12.50 41.882,12.50 41.882,12.47 41.88,12.47; \
    41.90,12.47 41.90,12.50 41.902,12.50 41.902,12.47 41.90,12.47; \
    41.88,12.47 41.902,12.47 41.902,12.472 41.88,12.472 41.88,12.47; \
    41.88,12.498 41.902,12.498 41.902,12.50 41.88,12.50 41.88,12.498";
const YARD: Point = Point::new(41.89, 12.48);

#[tokio::test]
async fn an_enclosed_order_fails_and_an_enclosed_drone_gets_none() {
    for policy in [Policy::Greedy, Policy::Optimal] {
        let mut world = World::under(policy, 4, rules());
        world.draw(FENCE);
        world.edit_drone(1, |drone| drone.pos = YARD);
        let (west, east) = (Point::new(41.89, 12.465), Point::new(41.89, 12.505));
        let within = Point::new(41.89, 12.49);
        let enclosed = [(YARD, west), (west, YARD), (YARD, within)].map(|(from, to)| world.order(from, to, 1.0));
        let across = world.order(west, east, 1.0);
        world.step().await;
        for id in &enclosed {
            assert_eq!(world.delivery(id).reason.as_deref(), Some(REASON_NO_FLY_ZONE), "{policy:?}");
        }
        assert!(world.until(600.0, delivered(&across)).await, "{policy:?}");
        assert_ne!(world.delivery(&across).drone_id.as_deref(), Some("drone-1"));
    }
}

#[tokio::test]
async fn a_flight_that_is_cut_off_says_so_and_goes_on_when_the_zones_are_gone() {
    let mut world = World::new(1, rules());
    let id = world.order(NEAR_A, YARD, 1.0);
    world.step().await;
    world.edit_drone(1, |drone| drone.freeze_until = Some(f64::from(u32::MAX)));
    world.draw(FENCE);
    let has_no_way = |world: &World| world.delivery(&id).waits_for.as_deref() == Some("no way around the no-fly zones");
    assert!(world.until(60.0, has_no_way).await);
    assert_eq!(world.delivery(&id).delivery_eta, None);
    world.draw("");
    world.edit_drone(1, |drone| drone.freeze_until = None);
    assert!(world.until(600.0, delivered(&id)).await);
}

#[tokio::test]
async fn orders_wait_for_zones_that_end_within_a_day() {
    for (lasts_sec, waits) in [(86_000.0, true), (87_000.0, false)] {
        let mut world = World::new(1, rules());
        world.km_per_step = 0.01;
        let ids = [(); 2].map(|()| world.order(NEAR_A, YARD, 1.0));
        world.step().await;
        assert!(world.status(&ids[0]).has_drone());
        let mut zones = FENCE.parse::<NoFly>().unwrap().zones().to_vec();
        zones[0].valid = vec![Period { until: Some(world.now() + lasts_sec), ..Period::default() }];
        let city = world.zones.clone().with_airspace(NoFly::new(zones).unwrap());
        world.kv.set(keys::ZONES_CONFIG, &city);
        world.until(10.0, |_| false).await;
        for order in ids.iter().map(|id| world.delivery(id)) {
            assert_eq!(order.waits_for.as_deref(), waits.then_some("a temporary no-fly zone is in the way"));
            assert_eq!(order.reason.as_deref(), (!waits).then_some(REASON_NO_FLY_ZONE));
        }
        world.clock.advance(lasts_sec);
        world.km_per_step = 1.0;
        assert!(!waits || world.until(60.0, |world| ids.iter().all(|id| delivered(id)(world))).await);
    }
}

#[tokio::test]
async fn an_order_waits_no_longer_than_a_week_for_zones_that_take_turns() {
    const TURN_SEC: f64 = 80_000.0;
    let mut world = World::new(1, rules());
    let walls: NoFly = FENCE.parse().unwrap();
    let mut zones = vec![walls.zones()[0].clone(); 2];
    for turn in 0..10_u8 {
        let from = world.now() + f64::from(turn) * TURN_SEC;
        zones[usize::from(turn % 2)].valid.push(Period {
            from: Some(from),
            until: Some(from + TURN_SEC),
            ..Period::default()
        });
    }
    zones.extend_from_slice(&walls.zones()[1..]);
    let city = world.zones.clone().with_airspace(NoFly::new(zones).unwrap());
    world.kv.set(keys::ZONES_CONFIG, &city);
    let id = world.order(NEAR_A, YARD, 1.0);
    for _ in 0..8 {
        world.step().await;
        assert_eq!(world.status(&id), DeliveryStatus::Pending);
        world.clock.advance(TURN_SEC);
    }
    world.step().await;
    assert_eq!(world.delivery(&id).reason.as_deref(), Some(REASON_NO_FLY_ZONE));
}
