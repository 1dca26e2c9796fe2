//! Orders from their acceptance to their end.

use clap::ValueEnum;
use dispatcher::notifications::Notifications;
use dispatcher::policy::Policy;
use domain::delivery::{DeliveryStatus, REASON_OUT_OF_AREA, REASON_OUT_OF_RANGE};
use domain::drone::Drone;
use domain::geo::Point;
use domain::keys;

use crate::support::{NEAR_A, NEAR_B, NORTH_WEST, SOUTH_EAST, World, delivered, rules};

#[tokio::test]
async fn an_order_passes_every_status_until_delivery() {
    for policy in Policy::value_variants() {
        let mut world = World::under(*policy, 3, rules());
        let id = world.order(NEAR_A, NEAR_B, 1.0);
        world.step().await;
        let assigned = world.delivery(&id);
        assert_eq!((assigned.status, assigned.drone_id.as_deref()), (DeliveryStatus::Assigned, Some("drone-1")));
        assert_eq!(world.drone(1).current_delivery.as_ref(), Some(&id));
        assert_eq!(world.kv.locks_held(), 0);
        world.km_per_step = 0.3;
        assert!(world.until(60.0, delivered(&id)).await);
        let done = world.delivery(&id);
        let times = [done.assigned_at, done.picked_up_at, done.delivered_at].map(Option::unwrap);
        assert!(done.timestamp <= times[0] && times[0] < times[1] && times[1] < times[2], "{times:?}");
        world.check_at_rest();
        assert_eq!(
            world.message_kinds(&id),
            ["delivery_assigned", "delivery_in_flight", "delivery_picked_up", "delivery_completed"]
        );
    }
}

#[tokio::test]
async fn an_infeasible_order_fails_with_its_reason() {
    let mut world = World::new(3, rules());
    let paris = world.order(NEAR_A, Point::new(48.85, 2.35), 1.0);
    world.rules.energy.battery_per_km = 4.0;
    world.restart();
    let far = world.order(NORTH_WEST, SOUTH_EAST, 1.0);
    world.step().await;
    assert_eq!(world.delivery(&paris).reason.as_deref(), Some(REASON_OUT_OF_AREA));
    assert_eq!(world.delivery(&far).reason.as_deref(), Some(REASON_OUT_OF_RANGE));
    world.check_at_rest();
    assert_eq!(world.message_kinds(&far), ["delivery_failed"]);
}

#[tokio::test]
async fn a_far_pick_up_is_allowed_after_the_grace() {
    for policy in Policy::value_variants() {
        let mut world = World::under(*policy, 1, rules());
        world.rules.max_pickup_km = 1.0;
        world.restart();
        let id = world.order(Point::new(41.90, 12.45), Point::new(41.89, 12.44), 1.0);
        world.until(29.0, |_| false).await;
        assert_eq!(world.status(&id), DeliveryStatus::Pending);
        assert!(world.until(3.0, |world| world.status(&id) != DeliveryStatus::Pending).await);
        assert!(world.until(60.0, delivered(&id)).await);
    }
}

#[tokio::test]
async fn a_locked_order_waits_and_a_locked_drone_is_passed_over_in_time() {
    for policy in Policy::value_variants() {
        let mut world = World::under(*policy, 4, rules());
        world.kv.hold_lock(&keys::drone_lock("drone-1"), 3.0);
        let id = world.order(NEAR_A, NEAR_B, 1.0);
        assert!(world.until(4.0, |world| world.status(&id) == DeliveryStatus::Assigned).await);
        assert_eq!(world.kv.locks_held(), 0, "or only the other's");
    }
}

#[tokio::test]
async fn a_backlog_larger_than_a_page_is_seen_whole() {
    for policy in Policy::value_variants() {
        let mut world = World::under(*policy, 3, rules());
        world.rules.pending_scan_limit = 10;
        world.restart();
        // Heavy ones first: they fill several pages, and there is but one heavy drone.
        for _ in 0..35 {
            world.order(NEAR_A, NEAR_B, 9.0);
        }
        let light = world.order(NEAR_A, NEAR_B, 1.0);
        assert!(world.until(2.0, |world| world.status(&light) == DeliveryStatus::Assigned).await);
        world.km_per_step = 5.0;
        world.charge_per_step = 50.0;
        assert!(world.until(300.0, |world| world.kv.keys(keys::OPEN_PREFIX).is_empty()).await);
    }
}

#[tokio::test]
async fn late_and_repeated_notifications_change_nothing() {
    let mut world = World::new(3, rules());
    let id = world.order(NEAR_A, NEAR_B, 1.0);
    assert!(world.until(60.0, delivered(&id)).await);
    let before = world.delivery(&id);
    for _ in 0..5 {
        let mut notifications = dispatcher::notifications::Notifications::default();
        notifications.orders.extend([id.clone(), "unknown".to_owned()]);
        notifications.drones.extend(["drone-1".to_owned(), "drone-99".to_owned()]);
        world.engine.round(notifications).await.unwrap();
    }
    assert_eq!(world.delivery(&id), before);
    world.check_at_rest();
}

#[tokio::test]
async fn a_round_that_reaches_its_limit_of_assignments_asks_for_another() {
    let mut limited = rules();
    limited.max_assign_per_round = 2;
    let mut world = World::under(Policy::Optimal, 9, limited);
    // Otherwise the third order would do better to wait for a busy drone.
    for number in 1..=9 {
        world.edit_drone(number, |drone| drone.pos = NEAR_A);
    }
    let ids = [(); 3].map(|()| world.order(NEAR_A, NEAR_B, 1.0));
    let mut engine = world.another_engine();
    for (assigned, again) in [(2, true), (3, false)] {
        let report = engine.round(dispatcher::notifications::Notifications::default()).await.unwrap();
        let has_drone = ids.iter().filter(|id| world.status(id).has_drone());
        assert_eq!((has_drone.count(), report.again), (assigned, again));
    }
}

#[tokio::test]
async fn a_lost_race_rereads_its_drone_and_not_the_fleet() {
    let mut world = World::under(Policy::Greedy, 4, rules());
    world.edit_drone(1, |drone| drone.pos = NEAR_A);
    world.edit_drone(4, |drone| drone.pos = NEAR_B);
    world.engine.round(Notifications::default()).await.unwrap();
    // The clock stands still, so no scan is due. Only a scan would find drone-7.
    world.kv.set_drone(Drone { id: "drone-7".to_owned(), ..world.drone(1) });
    world.kv.delete(&keys::drone("drone-1"));
    let id = world.order(NEAR_A, NEAR_B, 1.0);
    let notifications = Notifications { orders: [id.clone()].into(), ..Notifications::default() };
    assert!(world.engine.round(notifications).await.unwrap().again);
    world.engine.round(Notifications::default()).await.unwrap();
    assert_eq!(world.delivery(&id).drone_id.as_deref(), Some("drone-4"));
}

#[tokio::test]
async fn a_sweep_goes_on_at_the_page_that_failed() {
    let mut world = World::new(3, rules());
    world.rules.pending_scan_limit = 1;
    world.restart();
    let [_, second] = [(); 2].map(|()| world.order(NEAR_A, NEAR_B, 1.0));
    world.kv.fail_later_page();
    for expected in [(true, false), (false, false), (true, true)] {
        world.clock.advance(1.0);
        let round = world.engine.round(Notifications::default()).await;
        assert_eq!((round.is_ok(), world.engine.status_of(&second).is_some()), expected);
    }
}
