//! Invalid drone records count as silence, and nothing worse.

use domain::delivery::{DeliveryStatus, Leg, REASON_DRONE_LOST};
use domain::drone::DroneStatus;
use serde_json::{Value, json};

use crate::support::{NEAR_A, NEAR_B, STEP_SEC, World, delivered, rules};

const KEY: &str = "drone:drone-1";

/// Ways to spoil a record.
const FAULTS: [fn(&mut Value); 10] = [
    |record| record["battery"] = json!(null),
    |record| record["battery"] = json!(-1),
    |record| record["battery"] = json!(250),
    |record| record["battery"] = json!("80"),
    |record| record["pos"] = json!({"lat": 0, "lon": 0}),
    |record| record["pos"] = json!({"lat": 141.9, "lon": 12.5}),
    |record| drop(record.as_object_mut().unwrap().remove("pos")),
    |record| record["seen_at"] = json!("now"),
    |record| record["status"] = json!("flying"),
    |record| *record = json!("?"),
];

/// For `seconds`, drone-1 writes the spoilt record at each step, with a new heartbeat. The other drones report as usual.
async fn misreport(world: &mut World, valid: &Value, spoil: fn(&mut Value), seconds: f64) -> Value {
    let end = world.now() + seconds;
    while world.now() < end - STEP_SEC / 2.0 {
        let stored = world.kv.value(KEY).unwrap();
        let mut record = valid.clone();
        if stored["status"] == "lost" {
            (record["status"], record["current_delivery"]) = (json!("lost"), json!(null));
        }
        record["seen_at"] = json!(world.now());
        spoil(&mut record);
        world.simulate();
        world.kv.set(KEY, &record);
        world.engine.round(Default::default()).await.unwrap();
        let after = world.kv.value(KEY).unwrap();
        for field in ["pos", "battery", "seen_at"] {
            assert_eq!(after.get(field), record.get(field), "{after}");
        }
        assert_ne!(after["status"], "charging");
    }
    world.kv.value(KEY).unwrap()
}

/// A world in which drone-1 flies this leg of an order, and its record.
async fn flying(leg: Leg) -> (World, String, Value) {
    let mut world = World::new(4, rules());
    world.km_per_step = 0.05;
    world.edit_drone(1, |drone| drone.pos = NEAR_B);
    let id = world.order(NEAR_A, NEAR_B, 1.0);
    let flies = |world: &World| world.status(&id) == DeliveryStatus::InFlight && world.delivery(&id).leg == Some(leg);
    assert!(world.until(60.0, flies).await);
    assert_eq!(world.delivery(&id).drone_id.as_deref(), Some("drone-1"));
    let record = world.kv.value(KEY).unwrap();
    (world, id, record)
}

#[tokio::test]
async fn an_order_survives_bad_telemetry_for_as_long_as_silence_and_across_a_restart() {
    for spoil in FAULTS {
        let (mut world, id, valid) = flying(Leg::ToDestination).await;
        misreport(&mut world, &valid, spoil, 28.0).await;
        world.restart();
        misreport(&mut world, &valid, spoil, 5.0).await;
        assert_eq!(world.status(&id), DeliveryStatus::InFlight);
        world.kv.set(KEY, &valid);
        assert!(world.until(60.0, delivered(&id)).await);
        assert_eq!(world.delivery(&id).drone_id.as_deref(), Some("drone-1"));
    }
}

#[tokio::test]
async fn lasting_bad_telemetry_loses_the_drone_until_it_reports_validly() {
    for spoil in FAULTS {
        for leg in [Leg::ToOrigin, Leg::ToDestination] {
            let (mut world, id, mut valid) = flying(leg).await;
            let record = misreport(&mut world, &valid, spoil, 45.0).await;
            let order = world.delivery(&id);
            match leg {
                Leg::ToOrigin => assert_eq!(order.drone_id.as_deref(), Some("drone-4"), "{record}"),
                Leg::ToDestination => assert_eq!(order.reason.as_deref(), Some(REASON_DRONE_LOST), "{record}"),
            }
            if record.is_object() && record["status"] != "flying" {
                let alert = world.kv.value(&domain::keys::open_alert("parcel_lost", &id));
                let last_valid = (leg == Leg::ToDestination).then_some(&valid["pos"]);
                assert_eq!(alert.as_ref().map(|alert| &alert["position"]), last_valid);
                assert_eq!(record["status"], "lost");
                (valid["status"], valid["current_delivery"]) = (json!("lost"), json!(null));
                valid["seen_at"] = json!(world.now());
                world.kv.set(KEY, &valid);
                let is_back = |world: &World| world.drone(1).status == DroneStatus::Idle;
                assert!(world.until(2.0, is_back).await);
            }
        }
    }
}

#[tokio::test]
async fn an_idle_drone_with_bad_telemetry_gets_no_order_and_is_not_sent_to_charge() {
    for spoil in FAULTS {
        let mut world = World::new(1, rules());
        world.step().await;
        let valid = world.kv.value(KEY).unwrap();
        let id = world.order(NEAR_A, NEAR_B, 1.0);
        // The only drone of a fleet is never lost.
        let record = misreport(&mut world, &valid, spoil, 40.0).await;
        assert_eq!(world.status(&id), DeliveryStatus::Pending, "{record}");
        assert_ne!(record["status"], "lost");
        world.kv.set(KEY, &valid);
        assert!(world.until(60.0, delivered(&id)).await);
    }
}
