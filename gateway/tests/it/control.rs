//! An operator's actions: out of service, recall, and the end of an order after its pick-up.

use domain::delivery::Delivery;
use domain::drone::{Drone, DroneStatus};
use domain::geo::Point;
use domain::keys;
use domain::zones::ZonesConfig;
use kv_client::testing::Call;
use reqwest::Method;
use serde_json::{Value, json};

use crate::world::{World, status_and_json};

const OUT: &str = "/drones/drone-1/out-of-service";
const RECALL: &str = "/drones/drone-1/recall";
const FLEET: &str = "/fleet/out-of-service";

fn rome() -> ZonesConfig {
    ZonesConfig::rome(2, 2).unwrap()
}

/// A gateway, and drone-1 idle near the charger of zone 0.
async fn with_drone() -> World {
    let world = World::start().await;
    let drone = Drone::new(1, &rome()).moved(Point::new(41.92, 12.45), 90.0, false);
    world.kv.set(&keys::drone(&drone.id), &drone);
    world
}

fn drone(world: &World) -> Drone {
    world.kv.record("drone:drone-1").unwrap()
}

/// Gives drone-1 an order, and returns its id.
async fn flying(world: &World, loaded: bool) -> String {
    let placed: Delivery = serde_json::from_value(world.order().await).unwrap();
    let (id, at) = (placed.id.clone(), placed.timestamp);
    let order = placed.assign("drone-1", at).unwrap().first_movement(at).unwrap();
    let order = if loaded { order.at_origin(at).unwrap() } else { order };
    world.kv.set(&keys::delivery(&id), &order);
    world.kv.set("drone:drone-1", &drone(world).take(&id).unwrap());
    id
}

/// Sends `body` unless it is null.
async fn send(world: &World, method: Method, path: &str, body: Value) -> (u16, Value) {
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let request = world.client.request(method, world.url(path)).body(body);
    status_and_json(request.send().await.unwrap()).await
}

pub(crate) async fn put(world: &World, path: &str, body: Value) -> (u16, Value) {
    send(world, Method::PUT, path, body).await
}

pub(crate) async fn post(world: &World, path: &str, body: Value) -> (u16, Value) {
    send(world, Method::POST, path, body).await
}

#[tokio::test]
async fn a_request_for_a_drone_is_made_read_changed_and_withdrawn() {
    let world = with_drone().await;
    world.kv.set("drone:drone-2", &Drone::new(2, &rome()));
    let id = world.order().await["id"].as_str().unwrap().to_owned();
    let path = format!("/deliveries/{id}/assignment");
    assert_rejected(world.get(&path).await, 404, "no drone was requested");
    assert_rejected(world.delete(&path).await, 404, "no drone was requested");
    for drone_id in ["drone-9", "", &"é".repeat(200), &"x".repeat(2_000)] {
        assert_rejected(put(&world, &path, json!({"drone_id": drone_id})).await, 422, "drone_id: got");
    }
    let name = async |drone_id: &str| put(&world, &path, json!({"drone_id": drone_id})).await;
    let first = name("drone-1").await;
    assert_eq!((first.0, &first.1["state"]), (200, &json!("waiting")));
    assert_eq!(name("drone-1").await.1["revision"], 1);
    let explain = || {
        let mut order: Delivery = world.kv.record(&keys::delivery(&id)).unwrap();
        order.waits_for = Some("the requested drone is busy".to_owned());
        world.kv.set(&keys::delivery(&id), &order);
    };
    explain();
    let (_, changed) = name("drone-2").await;
    assert_eq!((&changed["revision"], changed.get("detail")), (&json!(2), None));

    explain();
    let (_, read) = world.get(&path).await;
    assert_eq!([&read["drone_id"], &read["detail"]], ["drone-2", "the requested drone is busy"]);

    for _ in 0..2 {
        assert_eq!(world.delete(&path).await.1["state"], "withdrawn");
    }
    assert_eq!(world.kv.record::<Value>(&keys::open(&id)).unwrap()["revision"], 3);
    name("drone-1").await;
    let (_, cancelled) = world.delete(&format!("/deliveries/{id}")).await;
    assert_eq!(cancelled["assignment_request"]["reason"], "order_ended");
    assert_rejected(name("drone-1").await, 409, "has already ended as cancelled");
    assert_eq!(world.kv.record::<Value>(&keys::open(&id)), None);
}

#[tokio::test]
async fn a_drone_is_requested_only_for_an_order_that_is_not_picked_up() {
    let world = with_drone().await;
    let choice = json!({"drone_id": "drone-1"});
    let path = format!("/deliveries/{}/assignment", flying(&world, true).await);
    assert_rejected(put(&world, &path, choice.clone()).await, 409, "the parcel is on board");
    assert_rejected(put(&world, "/deliveries/none/assignment", choice).await, 404, "Delivery");
}

#[tokio::test]
async fn releasing_names_the_drone_that_still_has_the_order() {
    let world = with_drone().await;
    world.kv.set("drone:drone-2", &Drone::new(2, &rome()));
    let id = flying(&world, false).await;
    let path = format!("/deliveries/{id}/assignment");
    assert_eq!(put(&world, &path, json!({"drone_id": "drone-2"})).await.1["releasing"], "drone-1");
    let order: Delivery = world.kv.record(&keys::delivery(&id)).unwrap();
    world.kv.set(&keys::delivery(&id), &order.at_origin(1.0).unwrap());
    let (_, late) = world.get(&path).await;
    assert_eq!((&late["reason"], late.get("releasing")), (&json!("picked_up"), None));
    assert_rejected(world.delete(&path).await, 409, "the parcel is on board");
}

#[track_caller]
pub(crate) fn assert_rejected((status, body): (u16, Value), expected: u16, words: &str) {
    assert!(status == expected && body["detail"].as_str().unwrap().contains(words), "{status} {body}");
}

#[tokio::test]
async fn a_drone_goes_out_of_service_and_back_despite_a_concurrent_write() {
    let world = with_drone().await;
    world.kv.before_next(Call::Cas, |store| {
        let mut drone = store.value("drone:drone-1").unwrap();
        drone["battery"] = Value::Null;
        store.set("drone:drone-1", &drone);
    });
    let (status, first) = put(&world, OUT, json!({"reason": " rotor "})).await;
    assert_eq!((status, &first["out_of_service"]["reason"]), (200, &json!("rotor")));
    assert_eq!(first["battery"], Value::Null, "even a broken record is marked, and kept");
    assert_eq!(put(&world, OUT, Value::Null).await, (200, first));
    for _ in 0..2 {
        let (status, back) = world.delete(OUT).await;
        assert_eq!((status, back.get("out_of_service")), (200, None));
    }
}

#[tokio::test]
async fn a_stop_with_an_unusable_body_stops_and_warns() {
    for (body, stored) in [
        (json!({"reason": " "}), Value::Null),
        (json!({"reason": "é".repeat(201)}), json!("é".repeat(200))),
        (json!({"reason": "a\nb"}), json!("a b")),
        (json!({"reason": 5}), Value::Null),
        (json!("wind"), Value::Null),
    ] {
        let world = with_drone().await;
        for path in [OUT, FLEET] {
            let response = world.client.put(world.url(path)).body(body.to_string()).send().await.unwrap();
            assert!(response.headers().contains_key("x-warning"), "{body}");
            let (status, stopped) = status_and_json(response).await;
            assert_eq!((status, &stopped["out_of_service"]["reason"]), (200, &stored), "{stopped}");
            assert!(stopped["out_of_service"]["since"].is_number(), "{stopped}");
        }
    }
}

#[tokio::test]
async fn an_order_may_have_custom_fields_that_look_like_conditions() {
    let world = with_drone().await;
    for (field, status) in
        [("if_not_home", 201), ("condition", 201), ("unless_raining", 201), ("dry_run", 400), ("ifMatch", 400)]
    {
        let order = json!({"origin": {"lat": 41.85, "lon": 12.45}, "destination": {"lat": 41.9, "lon": 12.5}, "weight": 1, field: "x"});
        let (got, response) = post(&world, "/deliveries", order).await;
        assert_eq!(got, status, "{field}: {response}");
    }
}

#[tokio::test]
async fn bad_requests_change_nothing() {
    let world = with_drone().await;
    let before = drone(&world);
    for (body, words) in [
        (json!({"charger": "roof"}), r#"got "roof"; expected one of "zone 0""#),
        (json!({"charger": 2}), "expected a charger's name"),
        (json!({"chargr": "zone 1"}), "unknown field"),
        (json!({"parcel": "drop"}), "`deliver` or `return`"),
    ] {
        assert_rejected(post(&world, RECALL, body).await, 422, words);
    }
    assert_rejected(put(&world, "/drones/x/out-of-service", Value::Null).await, 404, "Drone");
    assert_rejected(post(&world, "/drones/x/recall", Value::Null).await, 404, "Drone");
    assert_eq!((drone(&world), world.kv.value(keys::FLEET_OUT_OF_SERVICE)), (before, None));
}

#[tokio::test]
async fn the_fleet_and_a_single_drone_are_put_back_separately() {
    let world = with_drone().await;
    let in_service = (200, json!({"out_of_service": null}));
    assert_eq!(world.get(FLEET).await, in_service);
    let stopped = put(&world, FLEET, json!({"reason": "wind"})).await;
    assert_eq!(stopped.1["out_of_service"]["reason"], "wind");
    assert_eq!(put(&world, FLEET, Value::Null).await, stopped);
    assert_eq!(world.get(FLEET).await, stopped);

    put(&world, OUT, Value::Null).await;
    let back = world.client.delete(world.url(OUT)).send().await.unwrap();
    assert!(back.headers()["x-warning"].to_str().unwrap().contains("whole fleet"));
    assert!(drone(&world).out_of_service.unwrap().fleet);

    put(&world, OUT, Value::Null).await;
    assert_eq!(world.delete(FLEET).await, in_service);
    assert!(drone(&world).is_out_by_itself());
}

#[tokio::test]
async fn a_free_drone_turns_at_once_to_a_charger_that_it_reaches() {
    let (world, zones) = (with_drone().await, rome().zones);
    for (body, zone) in [(Value::Null, 0), (json!({"charger": "Zone 3"}), 3)] {
        assert_eq!(post(&world, RECALL, body).await.0, 200);
        assert_eq!(drone(&world).home(), Some(zones[zone].charge));
    }
    assert_eq!(world.delete(RECALL).await.0, 200);
    assert!(drone(&world).take("a").is_ok());

    let mut weak = drone(&world);
    weak.battery = 12.0;
    world.kv.set("drone:drone-1", &weak);
    let too_far = post(&world, RECALL, json!({"charger": zones[3].charge})).await;
    assert_rejected(too_far, 409, r#"cannot reach the charger "zone 3""#);
    world.kv.set("drone:drone-1", &weak.lose(&weak.sign()).unwrap());
    assert_rejected(post(&world, RECALL, Value::Null).await, 409, "is lost");
}

#[tokio::test]
async fn a_recall_needs_a_decision_about_a_parcel_on_board() {
    let world = with_drone().await;
    let id = flying(&world, true).await;
    assert_rejected(post(&world, RECALL, Value::Null).await, 409, "set parcel to");
    assert!(drone(&world).may_get_orders());

    let (_, delivers) = post(&world, RECALL, json!({"parcel": "deliver"})).await;
    assert!(delivers["current_delivery"] == id && delivers["recall"].is_object());

    let (status, returns) = post(&world, RECALL, json!({"parcel": "return", "reason": "hail"})).await;
    assert_eq!((status, &returns["status"]), (200, &json!("charging")), "{returns}");
    assert!(returns["out_of_service"]["reason"].as_str().unwrap().contains(&id));
    let (_, order) = world.get(&format!("/deliveries/{id}")).await;
    assert_eq!([&order["status"], &order["reason"], &order["operator_note"]], ["failed", "drone_recalled", "hail"]);
}

#[tokio::test]
async fn an_order_is_ended_once_and_its_drone_is_freed() {
    for (status, code, other, event) in [
        ("failed", json!("ended_by_operator"), "delivered", "delivery_failed"),
        ("delivered", Value::Null, "failed", "delivery_completed"),
    ] {
        let world = with_drone().await;
        let mut statuses = world.statuses().await;
        let id = flying(&world, true).await;
        let (path, end) = (format!("/deliveries/{id}"), format!("/deliveries/{id}/end"));
        let words = format!("cannot cancel, because the parcel is on board; an operator can end it with POST {end}");
        assert_rejected(world.delete(&path).await, 409, &words);

        let (_, ended) = post(&world, &end, json!({"status": status, "reason": "at the gate"})).await;
        assert_eq!([&ended["status"], &ended["operator_note"]], [status, "at the gate"]);
        assert_eq!(ended["reason"], code);
        let published = json!({"type": event, "delivery_id": id, "drone_id": "drone-1"});
        assert_eq!(statuses.next().await, published);
        assert_eq!((drone(&world).status, world.kv.value(&keys::open(&id))), (DroneStatus::Idle, None));
        let again = post(&world, &end, json!({"status": status, "reason": "again"})).await;
        assert_eq!(again, (200, ended));
        let contrary = post(&world, &end, json!({"status": other, "reason": "no"})).await;
        assert_rejected(contrary, 409, &format!("already ended as {status}"));

        let is_counted = async || {
            let (_, stats) = world.get("/stats").await;
            assert_eq!(stats["latency"]["bound"]["count"], 0, "it was not flown");
            stats["deliveries"][status] == 1 && stats["latency"]["deliver"]["count"] == u8::from(status == "delivered")
        };
        world.until("the statistics have it", is_counted).await;
    }
}

#[tokio::test]
async fn a_drone_out_of_service_is_recalled_when_its_order_is_ended() {
    let world = with_drone().await;
    let end = format!("/deliveries/{}/end", flying(&world, true).await);
    put(&world, OUT, Value::Null).await;
    assert_eq!(post(&world, &end, json!({"reason": "dropped"})).await.0, 200);
    assert!(drone(&world).recall.is_some());
}

#[tokio::test]
async fn only_an_order_after_its_pick_up_is_ended_as_failed_and_only_with_a_reason() {
    let world = with_drone().await;
    let end = format!("/deliveries/{}/end", flying(&world, false).await);
    let reason = json!({"reason": "broken"});
    assert_rejected(post(&world, &end, reason.clone()).await, 409, "cancel it with DELETE");
    assert_rejected(post(&world, "/deliveries/none/end", reason).await, 404, "Delivery");
    for (body, words) in [
        (json!({}), "reason"),
        (json!({"reason": "x", "status": "cancelled"}), "`failed` or `delivered`"),
        (json!({"reason": "x", "outcome": "delivered"}), "unknown field"),
    ] {
        assert_rejected(post(&world, &end, body).await, 422, words);
    }
}

#[tokio::test]
async fn an_order_that_has_arrived_by_other_means_is_closed_before_its_pick_up() {
    let world = with_drone().await;
    let waiting = world.order().await["id"].as_str().unwrap().to_owned();
    for id in [waiting, flying(&world, false).await] {
        let request = json!({"status": "delivered", "reason": "flown before the restore"});
        let (status, ended) = post(&world, &format!("/deliveries/{id}/end"), request).await;
        assert_eq!((status, &ended["status"]), (200, &json!("delivered")), "{ended}");
        assert_eq!(world.kv.value(&keys::open(&id)), None);
    }
    assert_eq!(drone(&world).status, DroneStatus::Idle);
}
