//! `/alerts` with several gateways, across restarts and outages.

use std::time::Duration;

use domain::alert::{Alert, AlertId, AlertKind, lost_parcel_key};
use domain::drone::{Drone, DroneStatus};
use domain::keys;
use domain::zones::ZonesConfig;
use kv_client::testing::{FakeKv, Fault};
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::world::{World, an_order, status_and_json};

fn set_drone(kv: &FakeKv, number: u32, status: DroneStatus, seen_at: f64) {
    let drone = Drone { status, seen_at: Some(seen_at), ..Drone::new(number, &ZonesConfig::rome(2, 2).unwrap()) };
    kv.set(&keys::drone(&drone.id), &drone);
}

/// Waits until the list has so many alerts. Returns it.
async fn until_count(world: &World, query: &str, count: usize) -> Value {
    let path = format!("/alerts?{query}");
    let has_count = async || world.get(&path).await.1["count"] == count;
    world.until(&format!("{path} has {count}"), has_count).await;
    world.get(&path).await.1
}

async fn acknowledge(world: &World, id: &str) -> (u16, Value) {
    let request = world.client.post(world.url(&format!("/alerts/{id}/acknowledge")));
    status_and_json(request.send().await.unwrap()).await
}

#[tokio::test]
async fn gateways_agree_on_one_alert_for_a_silent_fleet_and_it_survives_their_restart() {
    let (kv, flags) = (FakeKv::start().await, ["--drone-silent-sec=1"]);
    set_drone(&kv, 1, DroneStatus::Idle, 5.0);
    let world = World::on(kv, 3, &flags).await;
    let raised = until_count(&world, "kind=fleet_silent", 1).await;
    for url in &world.urls {
        let response = world.client.get(format!("{url}/alerts?kind=fleet_silent")).send().await;
        assert_eq!(status_and_json(response.unwrap()).await.1, raised);
    }
    let id = raised["items"][0]["id"].as_str().unwrap();
    assert_eq!(acknowledge(&world, id).await.0, 409);

    let world = World::on(world.stop().await, 2, &["--drone-silent-sec=600"]).await;
    let is_silent = async || world.get("/drones/drone-1").await.1["silent"] == true;
    world.until("the new gateway knows of the silence", is_silent).await;
    assert_eq!(world.get("/alerts?kind=fleet_silent").await.1, raised);
    let before = service::clock::unix_sec();
    set_drone(&world.kv, 1, DroneStatus::Idle, 6.0);
    assert!(world.get("/drones/drone-1").await.1["reported_at"].as_f64().unwrap() >= before);
    until_count(&world, "kind=fleet_silent", 0).await;
    let ended = until_count(&world, "ended=true", 1).await;
    assert_eq!(world.get(&format!("/alerts/{id}")).await.1, ended["items"][0]);
}

#[tokio::test]
async fn an_idle_gateway_raises_an_alert_and_notices_an_outage_within_a_round() {
    test_support::idle_clock::start();
    let (with_drone, with_outage) = (World::start().await, World::start().await);
    // By now both skip their reads, and the next one is several seconds away.
    sleep(Duration::from_millis(2_500)).await;
    set_drone(&with_drone.kv, 1, DroneStatus::Lost, 5.0);
    with_outage.kv.outage(Some(Fault::Unavailable));
    sleep(Duration::from_millis(700)).await;
    assert_eq!(with_drone.get("/alerts?kind=drone_lost").await.1["count"], 1);
    // The KV client repeats a read before it fails.
    sleep(Duration::from_millis(800)).await;
    assert!(with_outage.get("/ready").await.1["checks"]["alerts"]["error"].is_string());
}

#[tokio::test]
async fn a_thousand_lost_drones_are_counted_and_a_few_listed() {
    test_support::idle_clock::start();
    let kv = FakeKv::start().await;
    (1..=1_000).for_each(|number| set_drone(&kv, number, DroneStatus::Lost, 5.0));
    let world = World::on(kv, 2, &[]).await;
    let is_measured = async || {
        let metrics = world.client.get(world.url("/metrics")).send().await.unwrap();
        metrics.text().await.unwrap().contains("gateway_alerts{kind=\"drone_lost\"} 1000\n")
    };
    world.until("all are counted", is_measured).await;
    let list = until_count(&world, "kind=drone_lost", 1_000).await;
    assert_eq!(list["items"].as_array().unwrap().len(), 20);
    for query in ["limit=1001", "limit=x", "kind=lost", "ended=perhaps"] {
        let (status, error) = world.get(&format!("/alerts?{query}")).await;
        let field = query.split('=').next().unwrap();
        assert!(status == 422 && error["detail"].as_str().unwrap().contains(field), "{error}");
    }
}

#[tokio::test]
async fn a_lost_parcel_alert_is_listed_until_it_is_acknowledged_even_during_an_outage() {
    let world = World::start().await;
    let alert = Alert { id: AlertId("order-1".to_owned()), ..Alert::new(AlertKind::ParcelLost, "Lost.") };
    world.kv.set(&lost_parcel_key(&alert.id), &alert);
    let ancient = json!({"id": "00-a", "status": "failed", "reason": "drone_lost", "timestamp": 1});
    world.kv.set("delivery:00-a", &ancient);
    assert_eq!(world.get("/alerts?kind=parcel_lost").await.1["items"], json!([alert]));

    world.kv.outage(Some(Fault::Unavailable));
    let (status, list) = world.get("/alerts").await;
    assert_eq!((status, &list["counts"]), (200, &json!({"kv_unavailable": 1, "parcel_lost": 1})));
    assert_eq!(acknowledge(&world, "order-1").await.0, 503);
    world.kv.outage(None);

    let (status, first) = acknowledge(&world, "order-1").await;
    assert_eq!((status, &first["acknowledged"]["by"]), (200, &json!("default")));
    assert_eq!(world.get("/alerts?kind=parcel_lost").await.1["count"], 0);
    let is_moved = async || world.kv.value(&lost_parcel_key(&alert.id)).is_none();
    world.until("it has moved", is_moved).await;
    assert_eq!(acknowledge(&world, "order-1").await, (200, first));
    assert_eq!(acknowledge(&world, "00-a").await.0, 404);
}

#[tokio::test]
async fn the_list_includes_the_alerts_that_are_not_stored() {
    let late = service::clock::unix_sec() - 600.0;
    let world = World::prepared(&[], |kv| {
        kv.set(keys::FLEET_OUT_OF_SERVICE, &json!({"since": 7, "reason": "storm"}));
        for number in 0..20 {
            let order = json!({"id": number.to_string(), "status": "pending", "timestamp": late});
            kv.set(&format!("delivery:{number}"), &order);
        }
    })
    .await;
    world.kv.set(keys::ZONES_CONFIG, "no city");
    let list = until_count(&world, "", 4).await;
    let counts = json!({"no_dispatcher": 1, "fleet_stopped": 1, "city_unusable": 1, "promise_broken": 1});
    assert_eq!(list["counts"], counts);
    assert_eq!(list["items"][1]["message"], "The fleet is out of service: storm");
    world.kv.silence_nodes(2);
    let list = until_count(&world, "kind=kv_unavailable", 1).await;
    assert_eq!(list["items"][0]["detail"], "only 1 of 3 KV nodes respond");
}

/// Stores an open order with these further fields.
fn set_order(kv: &FakeKv, id: &str, fields: &Value) {
    let mut order = an_order();
    let base = json!({"id": id, "status": "pending", "timestamp": 1, "priority": "critical", "deadline": 4e9});
    for part in [&base, fields] {
        order.as_object_mut().unwrap().extend(part.as_object().unwrap().clone());
    }
    kv.set(&keys::open(id), &json!({"id": id, "timestamp": 1}));
    kv.set(&keys::delivery(id), &order);
}

fn order_ids(list: &Value) -> Vec<&str> {
    let mut ids: Vec<_> =
        list["items"].as_array().unwrap().iter().map(|alert| alert["delivery_id"].as_str().unwrap()).collect();
    ids.sort_unstable();
    ids
}

#[tokio::test]
async fn a_critical_order_has_one_alert_from_its_first_late_estimate_to_its_end() {
    let world = World::with_gateways(2).await;
    set_order(&world.kv, "in-time", &json!({"delivery_eta": 4e9}));
    set_order(&world.kv, "high", &json!({"delivery_eta": 5e9, "priority": "high"}));
    let on_board = json!({"status": "in_flight", "leg": "to_destination", "delivery_eta": 5e9, "reference": "blood"});
    set_order(&world.kv, "a", &on_board);
    let raised = until_count(&world, "kind=order_late", 1).await["items"][0].take();
    let expected = [json!("a"), json!("blood"), json!(4e9), json!("critical")];
    assert_eq!(["delivery_id", "reference", "deadline", "severity"].map(|field| raised[field].clone()), expected);

    // The alert of the second order shows that the gateways have seen the first one recover.
    set_order(&world.kv, "a", &json!({"delivery_eta": 3e9}));
    set_order(&world.kv, "b", &json!({"delivery_eta": 5e9}));
    assert_eq!(order_ids(&until_count(&world, "kind=order_late", 2).await), ["a", "b"]);

    let world = World::on(world.stop().await, 1, &[]).await;
    set_order(&world.kv, "a", &json!({"status": "delivered"}));
    let ended = until_count(&world, "kind=order_late&ended=true", 1).await;
    assert_eq!(ended["items"][0]["id"], raised["id"]);
    assert_eq!(order_ids(&until_count(&world, "kind=order_late", 1).await), ["b"]);
}

#[tokio::test]
async fn an_order_without_an_estimate_is_late_at_its_deadline_however_old_it_is() {
    let soon = service::clock::unix_sec() + 1.0;
    let world = World::prepared(&[], |kv| {
        set_order(kv, "0-passed", &json!({"deadline": 1.1e9}));
        set_order(kv, "0-passing", &json!({"deadline": soon}));
        set_order(kv, "0-cancelled", &json!({"deadline": 1.1e9, "status": "cancelled"}));
        (0..1_100).for_each(|number| set_order(kv, &format!("1-{number}"), &json!({})));
    })
    .await;
    assert_eq!(order_ids(&until_count(&world, "kind=order_late", 2).await), ["0-passed", "0-passing"]);
}
