//! The dispatcher while the city changes, or cannot be used.

use domain::delivery::DeliveryStatus;
use domain::geo::{Bounds, Point};
use domain::keys;
use domain::zones::ZonesConfig;
use serde_json::json;

use crate::support::{World, rules};

/// Moves the city and its drone to Bern, and orders there.
fn order_in_bern(world: &mut World) -> String {
    let bounds = Bounds { lat_min: 46.90, lat_max: 47.00, lon_min: 7.35, lon_max: 7.50 };
    world.zones = ZonesConfig::build(bounds, 2, 2).unwrap();
    world.kv.set(keys::ZONES_CONFIG, &world.zones);
    let charge = world.zones.zones[0].charge;
    world.edit_drone(1, |drone| drone.pos = charge);
    world.order(Point::new(46.96, 7.40), Point::new(46.94, 7.44), 1.0)
}

#[tokio::test]
async fn an_order_for_a_city_that_was_just_stored_is_not_out_of_area() {
    let mut world = World::new(1, rules());
    world.step().await;
    let id = order_in_bern(&mut world);
    let is_delivered = |world: &World| world.status(&id) == DeliveryStatus::Delivered;
    assert!(world.until(60.0, is_delivered).await, "{:?}", world.delivery(&id));
}

#[tokio::test]
async fn the_last_good_city_counts_after_a_restart() {
    let mut world = World::new(1, rules());
    order_in_bern(&mut world);
    world.step().await;
    world.kv.set(keys::ZONES_CONFIG, &json!({"rows": "many"}));
    world.restart();
    let id = world.order(Point::new(46.95, 7.42), Point::new(46.94, 7.44), 1.0);
    let is_delivered = |world: &World| world.status(&id) == DeliveryStatus::Delivered;
    assert!(world.until(120.0, is_delivered).await, "{:?}", world.delivery(&id));
}

#[tokio::test]
async fn nothing_is_decided_while_no_city_can_be_read() {
    let mut world = World::new(1, rules());
    let id = order_in_bern(&mut world);
    let mut head = json!(world.zones);
    head["chunks"] = json!({"id": "lost", "count": 1, "bytes": 2, "sha256": ""});
    world.kv.set(keys::ZONES_CONFIG, &head);
    world.until(2.0, |_| false).await;
    assert_eq!(world.status(&id), DeliveryStatus::Pending);
    world.kv.set(keys::ZONES_CONFIG, &world.zones);
    let is_delivered = |world: &World| world.status(&id) == DeliveryStatus::Delivered;
    assert!(world.until(60.0, is_delivered).await, "{:?}", world.delivery(&id));
}
