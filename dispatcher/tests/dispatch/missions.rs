//! Missions that battery or airspace interrupt. The drone is a real one, which only the test moves.

use domain::delivery::{DeliveryStatus, REASON_OUT_OF_RANGE};
use domain::drone::DroneStatus;
use domain::geo::Point;
use domain::keys;
use domain::mission::Action;

use crate::support::{NEAR_A, NEAR_B, World, autoscale, rules};

const FAR: Point = Point::new(41.87, 12.50);

async fn under_way(is_loaded: bool) -> (World, String) {
    let mut world = World::new(1, rules());
    world.edit_drone(1, |drone| drone.self_reporting = true);
    let id = world.order(NEAR_A, FAR, 1.0);
    assert!(world.until(5.0, |world| world.status(&id).has_drone()).await);
    if is_loaded {
        world.edit_drone(1, |drone| drone.pos = NEAR_A);
        assert!(world.until(5.0, |world| world.delivery(&id).is_on_board()).await);
    }
    world.edit_drone(1, |drone| drone.pos = NEAR_B);
    (world, id)
}

fn does(action: Action) -> impl Fn(&World) -> bool {
    move |world| world.drone(1).trouble().is_some_and(|trouble| trouble.action == action)
}

fn land_at_charger(world: &World) {
    world.edit_drone(1, |drone| (drone.pos, drone.battery) = (drone.charge_at.unwrap(), 100.0));
}

#[tokio::test]
async fn a_low_drone_gives_back_an_order_that_it_has_not_picked_up() {
    let (mut world, id) = under_way(false).await;
    world.edit_drone(1, |drone| drone.battery = 12.0);
    assert!(world.until(3.0, |world| world.status(&id) == DeliveryStatus::Pending).await);
    assert!(does(Action::ChargeFirst)(&world));
}

#[tokio::test]
async fn a_parcel_waits_at_a_charger_through_restart_autoscaling_and_a_stop() {
    let (mut world, id) = under_way(true).await;
    world.draw("41.86,12.49 41.86,12.51 41.88,12.51 41.88,12.49");
    assert!(world.until(3.0, does(Action::Hold)).await);
    world.edit_drone(1, |drone| drone.battery = 14.0);
    assert!(world.until(3.0, does(Action::ChargeFirst)).await);
    land_at_charger(&world);
    world.rules.autoscale = Some(autoscale(0));
    world.restart();
    let leaves = |world: &World| world.drone(1).status != DroneStatus::Charging;
    assert!(!world.until(10.0, leaves).await);
    world.edit_drone(1, |drone| *drone = drone.taken_out(None, 0.0));
    assert!(!world.until(3.0, leaves).await);
    assert!(world.delivery(&id).waits_for.is_some());
    world.draw("");
    assert!(!world.until(5.0, leaves).await);
    assert_eq!(world.delivery(&id).waits_for.unwrap(), "its drone is out of service");
    world.resume("drone-1");
    assert!(world.until(5.0, |world| world.delivery(&id).waits_for.is_none()).await);
    assert_eq!((world.drone(1).current_delivery, world.drone(1).trouble()), (Some(id), None));
}

#[tokio::test]
async fn a_returned_parcel_fails_its_order_and_keeps_its_drone_out_of_service() {
    let (mut world, id) = under_way(true).await;
    world.rules.energy.battery_per_km = 12.0;
    world.restart();
    assert!(world.until(3.0, does(Action::ReturnParcel)).await);
    assert!(!world.until(3.0, |world| !world.status(&id).is_open()).await);
    land_at_charger(&world);
    world.until(5.0, |_| false).await;
    assert_eq!(world.delivery(&id).reason.as_deref(), Some(REASON_OUT_OF_RANGE));
    assert!(world.drone(1).is_out_by_itself() && does(Action::ReturnParcel)(&world));
    world.resume("drone-1");
    assert!(world.until(3.0, |world| world.drone(1).trouble().is_none()).await);
}

#[tokio::test]
async fn a_drone_that_stands_in_a_zone_is_sent_nowhere() {
    for battery in [20.0, 100.0] {
        let mut world = World::new(1, rules());
        world.edit_drone(1, |drone| (drone.pos, drone.battery) = (NEAR_B, battery));
        world.draw("41.915,12.445 41.915,12.455 41.925,12.455 41.925,12.445");
        world.order(NEAR_A, FAR, 1.0);
        assert!(!world.until(10.0, |world| world.drone(1).status != DroneStatus::Idle).await);
        assert!(does(Action::StayOnGround)(&world));
        world.draw("");
        assert!(world.until(60.0, |world| world.kv.keys(keys::OPEN_PREFIX).is_empty()).await);
    }
}
