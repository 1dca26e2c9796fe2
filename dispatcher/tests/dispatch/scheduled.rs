//! Orders with a `not_before`.

use clap::ValueEnum;
use dispatcher::limits::MIRROR_ORDERS_MAX;
use dispatcher::policy::Policy;
use domain::delivery::{Delivery, DeliveryStatus, REASON_OUT_OF_AREA, WAITS_FOR_ITS_TIME};
use domain::geo::Point;
use domain::keys;

use crate::support::{NEAR_A, NEAR_B, World, autoscale, delivered, rules};

/// Places an order that is due in so many seconds.
fn order_in(world: &mut World, sec: f64, destination: Point) -> String {
    let id = world.order(NEAR_A, destination, 1.0);
    let record = Delivery { not_before: Some(world.now() + sec), ..world.delivery(&id) };
    world.kv.set(&keys::delivery(&id), &record);
    id
}

#[tokio::test]
async fn an_order_waits_for_its_time_and_says_so() {
    for policy in Policy::value_variants() {
        let mut world = World::under(*policy, 1, rules());
        let id = order_in(&mut world, 20.0, NEAR_B);
        world.step().await;
        let (early, writes) = (world.delivery(&id), world.kv.writes(keys::DELIVERY_PREFIX));
        assert_eq!(early.waits_for.as_deref(), Some(WAITS_FOR_ITS_TIME));
        assert!(early.not_before < early.pickup_eta && early.pickup_eta < early.delivery_eta);
        world.until(10.0, |_| false).await;
        world.restart();
        world.until(5.0, |_| false).await;
        assert_eq!(world.kv.writes(keys::DELIVERY_PREFIX), writes);
        assert!(world.until(60.0, delivered(&id)).await);
        let late_sec = world.delivery(&id).assigned_at.unwrap() - early.due_at();
        assert!((0.0..1.0).contains(&late_sec), "{late_sec}");
    }
}

#[tokio::test]
async fn the_fleet_does_not_grow_before_the_orders_are_due() {
    let mut world = World::new(18, rules());
    world.rules.autoscale = Some(autoscale(6));
    world.restart();
    for _ in 0..30 {
        order_in(&mut world, 70.0, NEAR_B);
    }
    let active = |world: &World| world.fleet().iter().filter(|drone| drone.status.is_active()).count();
    assert!(world.until(60.0, |world| active(world) == 6).await);
    assert!(world.until(80.0, |world| active(world) > 6).await);
}

#[tokio::test]
async fn an_order_queues_from_its_time() {
    let mut world = World::new(1, rules());
    world.km_per_step = 0.2;
    let flown = world.order(NEAR_A, NEAR_B, 1.0);
    let scheduled = order_in(&mut world, 1.0, NEAR_B);
    let waiting = world.order(NEAR_A, NEAR_B, 1.0);
    assert!(world.until(60.0, delivered(&flown)).await);
    assert!(world.until(5.0, |world| world.status(&waiting).has_drone()).await);
    assert_eq!(world.status(&scheduled), DeliveryStatus::Pending);
}

#[tokio::test]
async fn an_impossible_order_fails_at_once_and_a_cancelled_one_is_forgotten() {
    let mut world = World::new(1, rules());
    let outside = order_in(&mut world, 1_000.0, Point::new(48.85, 2.35));
    let cancelled = order_in(&mut world, 1_000.0, NEAR_B);
    world.step().await;
    assert_eq!(world.delivery(&outside).reason.as_deref(), Some(REASON_OUT_OF_AREA));
    assert!(world.engine.has_queued(&cancelled));
    let record = world.delivery(&cancelled).cancel(world.now()).unwrap();
    world.kv.set(&keys::delivery(&cancelled), &record);
    let deleted = vec![kv_client::op::delete(keys::open(&cancelled))];
    dispatcher::store::Store::batch(&*world.kv, deleted, false).await.unwrap();
    assert!(world.until(2.0, |world| !world.engine.has_queued(&cancelled)).await);
}

#[tokio::test]
async fn more_scheduled_orders_than_the_mirror_holds_leave_room_for_one_that_is_due() {
    let mut world = World::new(1, rules());
    for _ in 0..=MIRROR_ORDERS_MAX {
        order_in(&mut world, 86_400.0, NEAR_B);
    }
    let due = world.order(NEAR_A, NEAR_B, 1.0);
    // Without `step`, whose checks read every order.
    for _ in 0..200 {
        world.simulate();
        world.engine.round(Default::default()).await.unwrap();
    }
    assert_eq!(world.status(&due), DeliveryStatus::Delivered);
}
