//! A stop holds until an operator lifts it: against recalls, removal, reports and a failing KV.

use std::time::Duration;

use futures_util::future::join_all;
use kv_client::testing::{Call, Fault};
use serde_json::{Value, json};

use crate::control::{assert_rejected, post, put};
use crate::world::World;

const OUT: &str = "/drones/a/out-of-service";
const FLEET: &str = "/fleet/out-of-service";
const KEY: &str = "out_of_service:a";

fn landed_at(lat: f64, lon: f64) -> Value {
    json!({"pos": {"lat": lat, "lon": lon}, "battery": 90, "landed": true})
}

fn at_charger() -> Value {
    landed_at(41.935, 12.4275)
}

/// A report from the ground, away from the chargers. Returns whether its goal has a route.
async fn takes_off(world: &World) -> bool {
    let (status, response) = post(world, "/drones/a/report", landed_at(41.92, 12.45)).await;
    assert_eq!(status, 200, "{response}");
    response["goal"]["waypoints"] != json!([])
}

async fn with_landed_drone() -> World {
    let world = World::start().await;
    assert!(!takes_off(&world).await);
    world
}

async fn recall(world: &World) {
    assert_eq!(post(world, "/drones/a/recall", Value::Null).await.0, 200);
}

async fn stop(world: &World, path: &str) {
    assert_eq!(put(world, path, json!({"reason": "rotor"})).await.0, 200);
}

fn edit_record(world: &World, edit: impl FnOnce(&mut Value)) {
    let mut record = world.kv.value("drone:a").unwrap();
    edit(&mut record);
    world.kv.set("drone:a", &record);
}

fn is_marked(world: &World) -> bool {
    world.kv.value("drone:a").unwrap()["out_of_service"].is_object()
}

#[tokio::test]
async fn each_stop_overrides_the_recalls_before_it_and_none_after_it() {
    for (first, second) in [(OUT, FLEET), (FLEET, FLEET), (FLEET, OUT), (OUT, OUT)] {
        let world = with_landed_drone().await;
        stop(&world, first).await;
        recall(&world).await;
        edit_record(&world, |record| record["recall"]["since"] = json!(4e9));
        stop(&world, second).await;
        assert!(!takes_off(&world).await, "{first} {second}");
        recall(&world).await;
        assert!(takes_off(&world).await, "{first} {second}");
    }
}

#[tokio::test]
async fn a_stop_of_the_fleet_overrides_a_recall_even_if_it_ends_before_any_program_has_seen_it() {
    let world = with_landed_drone().await;
    stop(&world, OUT).await;
    recall(&world).await;
    stop(&world, FLEET).await;
    assert_eq!(world.delete(FLEET).await.0, 200);
    assert!(!takes_off(&world).await);
}

#[tokio::test]
async fn the_status_of_a_landed_drone_sends_it_nowhere_after_its_stop() {
    for path in [OUT, FLEET] {
        let world = with_landed_drone().await;
        recall(&world).await;
        assert_eq!(world.kv.value("drone:a").unwrap()["status"], "charging");
        stop(&world, path).await;
        assert_eq!(world.kv.value("drone:a").unwrap()["status"], "idle", "{path}");
    }
}

#[tokio::test]
async fn a_stop_outlives_the_record_even_if_it_was_only_a_mark() {
    for has_key in [true, false] {
        let world = with_landed_drone().await;
        if has_key {
            stop(&world, OUT).await;
        } else {
            edit_record(&world, |record| record["out_of_service"] = json!({"since": 1, "reason": "rotor"}));
        }
        let remove = async || world.client.delete(world.url("/drones/a")).send().await.unwrap().status();
        assert_eq!(remove().await, 204);
        let (_, fleet) = world.get(FLEET).await;
        let listed = &fleet["unmarked"][0];
        assert_eq!([&listed["id"], &listed["out_of_service"]["reason"]], ["a", "rotor"]);
        assert_eq!(put(&world, OUT, Value::Null).await.1["out_of_service"], listed["out_of_service"]);

        post(&world, "/drones/a/report", at_charger()).await;
        assert!(is_marked(&world));
        assert_eq!(world.get(FLEET).await.1, json!({"out_of_service": null}));

        assert_eq!(remove().await, 204);
        assert_eq!(world.delete(OUT).await, (200, json!({"id": "a", "zone": null})));
        assert_rejected(world.delete(OUT).await, 404, "Drone");
        assert_rejected(put(&world, OUT, Value::Null).await, 404, "Drone");
        takes_off(&world).await;
        assert!(!is_marked(&world));
    }
}

#[tokio::test]
async fn a_resume_in_the_record_alone_lifts_the_stop() {
    let world = with_landed_drone().await;
    stop(&world, OUT).await;
    edit_record(&world, |record| drop(record.as_object_mut().unwrap().remove("out_of_service")));
    takes_off(&world).await;
    assert!(!is_marked(&world));
    assert_eq!(world.get(FLEET).await.1, json!({"out_of_service": null}));
    world.client.delete(world.url("/drones/a")).send().await.unwrap();
    assert_eq!(world.kv.value(KEY), None);
}

#[tokio::test]
async fn a_stop_does_not_lose_to_reports_on_a_slow_kv() {
    test_support::idle_clock::start();
    let world = World::start().await;
    post(&world, "/drones/a/report", at_charger()).await;
    world.kv.delay(Duration::from_millis(250));
    let reports = join_all((0..200).map(async |number| {
        tokio::time::sleep(Duration::from_millis(249) * number).await;
        post(&world, "/drones/a/report", at_charger()).await;
    }));
    let stops = async {
        for _ in 0..4 {
            stop(&world, OUT).await;
            assert!(is_marked(&world));
            edit_record(&world, |record| record["out_of_service"] = Value::Null);
        }
    };
    tokio::select! {
        _ = reports => panic!("the stops have outlasted the reports"),
        () = stops => {}
    }
}

#[tokio::test]
async fn a_stop_says_so_if_the_record_is_not_marked_and_holds_anyway() {
    test_support::idle_clock::start();
    let world = with_landed_drone().await;
    recall(&world).await;
    world.kv.fail_next(Call::Cas, 200, Fault::Unavailable);
    let response = world.client.put(world.url(OUT)).send().await.unwrap();
    assert_eq!(response.status(), 202);
    assert!(response.headers()["x-warning"].to_str().unwrap().contains("not marked yet"));
    assert_eq!(world.get(FLEET).await.1["unmarked"][0]["id"], "a");
    let kv = world.kv.client();
    while kv.cas_version("other", None, &1, None).await.is_err() {}
    assert!(!takes_off(&world).await && is_marked(&world));
}

#[tokio::test]
async fn a_kv_that_takes_no_new_key_prevents_no_stop_but_the_removal() {
    test_support::idle_clock::start();
    let world = with_landed_drone().await;
    world.kv.fail_next(Call::Put, 10_000, Fault::Unavailable);
    stop(&world, OUT).await;
    assert_eq!(world.delete("/drones/a").await.0, 503);
    assert!(is_marked(&world));
}

#[tokio::test]
async fn a_report_from_a_resting_drone_reads_no_stop() {
    let world = World::start().await;
    post(&world, "/drones/a/report", at_charger()).await;
    world.kv.set(KEY, &true);
    post(&world, "/drones/a/report", at_charger()).await;
    assert!(!is_marked(&world));
}

#[tokio::test]
async fn an_unreadable_mark_is_shown_and_kept_as_a_stop() {
    for (mark, is_stop) in [(json!(true), true), (json!("rotor"), true), (json!(false), false)] {
        let world = with_landed_drone().await;
        edit_record(&world, |record| record["out_of_service"] = mark);
        let (_, shown) = world.get("/drones/a").await;
        assert_eq!(
            (shown.get("out_of_service").map(Value::is_object), shown.get("telemetry_error")),
            (is_stop.then_some(true), None)
        );
        takes_off(&world).await;
        assert_eq!(is_marked(&world), is_stop);
    }
}
