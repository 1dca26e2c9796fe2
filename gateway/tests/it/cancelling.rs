//! `DELETE /deliveries/{id}`.

use domain::delivery::{Delivery, DeliveryStatus};
use domain::drone::{Drone, DroneStatus};
use domain::keys;
use domain::zones::ZonesConfig;
use kv_client::testing::{Call, Fault};
use serde_json::{Value, json};

use crate::world::World;

/// An order that drone-1 has taken.
async fn assigned(world: &World) -> (String, Delivery) {
    let id = world.order().await["id"].as_str().unwrap().to_owned();
    let delivery: Delivery = world.kv.record(&keys::delivery(&id)).unwrap();
    let delivery = delivery.assign("drone-1", 1.0).unwrap();
    let drone = Drone::new(1, &ZonesConfig::rome(2, 2).unwrap()).take(&id).unwrap();
    world.kv.set(&keys::delivery(&id), &delivery);
    world.kv.set(&keys::drone("drone-1"), &drone);
    (id, delivery)
}

#[tokio::test]
async fn a_waiting_order_is_cancelled_once() {
    let world = World::start().await;
    let id = world.order().await["id"].as_str().unwrap().to_owned();
    let (status, record) = world.delete(&format!("/deliveries/{id}")).await;
    assert_eq!((status, record["status"].as_str().unwrap()), (200, "cancelled"));
    assert!(record["cancelled_at"].is_number());
    assert_eq!(world.kv.value(&keys::open(&id)), None);
    assert_eq!(world.delete(&format!("/deliveries/{id}")).await, (200, record));
    assert_eq!(world.delete("/deliveries/none").await.0, 404);
}

#[tokio::test]
async fn a_cancellation_is_published_once_even_if_its_write_had_an_unknown_outcome() {
    let world = World::start().await;
    let mut statuses = world.statuses().await;
    let (first, _) = assigned(&world).await;
    let second = world.order().await["id"].as_str().unwrap().to_owned();
    // The index is written with a CAS too, so wait for that first.
    world.until("the index has them", async || world.index().len() == 2).await;
    for _ in 0..2 {
        assert_eq!(world.delete(&format!("/deliveries/{first}")).await.0, 200);
    }
    world.kv.fail_next(Call::Cas, 1, Fault::UnknownDone);
    assert_eq!(world.delete(&format!("/deliveries/{second}")).await.0, 200);
    for (id, drone) in [(first, Some("drone-1")), (second, None)] {
        let expected = json!({"type": "delivery_cancelled", "delivery_id": id, "drone_id": drone});
        assert_eq!(statuses.next().await, expected);
    }
}

#[tokio::test]
async fn cancelling_frees_the_drone_despite_a_concurrent_write() {
    let world = World::start().await;
    let (id, _) = assigned(&world).await;
    // The simulator moves the drone just before it is freed.
    world.kv.before_next(Call::Cas, |store| {
        let mut drone = store.value("drone:drone-1").unwrap();
        drone["battery"] = Value::from(55.0);
        store.set("drone:drone-1", &drone);
    });
    assert_eq!(world.delete(&format!("/deliveries/{id}")).await.0, 200);
    let drone: Drone = world.kv.record(&keys::drone("drone-1")).unwrap();
    assert_eq!((drone.status, drone.current_delivery), (DroneStatus::Idle, None));
    assert!((drone.battery - 55.0).abs() < 1e-9, "the simulator's fields are kept");
}

#[tokio::test]
async fn cancelling_after_the_pick_up_gets_409() {
    let world = World::start().await;
    let (id, delivery) = assigned(&world).await;
    let flying = delivery.first_movement(2.0).unwrap().at_origin(3.0).unwrap();
    world.kv.set(&keys::delivery(&id), &flying);
    let (status, body) = world.delete(&format!("/deliveries/{id}")).await;
    assert_eq!(status, 409, "{body}");
    assert_eq!(body["status"], DeliveryStatus::InFlight.name());
    assert!(world.kv.value(&keys::open(&id)).is_some());
}

#[tokio::test]
async fn an_order_is_cancelled_even_if_an_assignment_wins_the_race() {
    let world = World::start().await;
    let id = world.order().await["id"].as_str().unwrap().to_owned();
    let delivery: Delivery = world.kv.record(&keys::delivery(&id)).unwrap();
    let taken = delivery.assign("drone-9", 1.0).unwrap();
    let key = keys::delivery(&id);
    // The index is written with a CAS too, so wait for that first.
    world.until("the index has it", async || world.index().len() == 1).await;
    world.kv.before_next(Call::Cas, move |store| {
        store.set(&key, &taken);
    });
    let (status, record) = world.delete(&format!("/deliveries/{id}")).await;
    assert_eq!(
        (status, record["status"].as_str(), record["drone_id"].as_str()),
        (200, Some("cancelled"), Some("drone-9"))
    );
}
