//! A stop holds until an operator lifts it: against recalls, late requests, removal, reports and a failing KV.

use std::time::Duration;

use futures_util::future::join_all;
use kv_client::testing::{Call, Fault};
use reqwest::Method;
use serde_json::{Value, json};

use crate::control::{assert_rejected, post, put};
use crate::world::World;

const OUT: &str = "/drones/a/out-of-service";
const FLEET: &str = "/fleet/out-of-service";
const RECALL: &str = "/drones/a/recall";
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
async fn a_drone_lifts_no_stop_by_writing_its_record() {
    let forgeries: [fn(&mut Value); 3] = [
        |record| record["out_of_service"] = Value::Null,
        |record| record["resuming"] = json!(true),
        |record| (record["recall"], record["status"]) = (json!({"since": 4e9}), json!("charging")),
    ];
    for (path, forge) in [OUT, FLEET].into_iter().flat_map(|path| forgeries.map(|forge| (path, forge))) {
        let world = with_landed_drone().await;
        stop(&world, path).await;
        takes_off(&world).await;
        edit_record(&world, forge);
        assert!(!takes_off(&world).await && is_marked(&world), "{path}");
    }
}

#[tokio::test]
async fn a_recall_to_where_the_drone_stands_ends_at_once() {
    let world = World::start().await;
    post(&world, "/drones/a/report", at_charger()).await;
    stop(&world, OUT).await;
    let (status, drone) = post(&world, "/drones/a/recall", Value::Null).await;
    assert_eq!((status, drone.get("recall")), (200, None), "{drone}");
    edit_record(&world, |record| (record["recall"], record["status"]) = (json!({"since": 4e9}), json!("charging")));
    assert!(!takes_off(&world).await, "that recall is used up");
}

#[tokio::test]
async fn a_repeated_stop_fails_the_write_of_a_recall_that_waits_in_the_kv() {
    for path in [OUT, FLEET] {
        let world = with_landed_drone().await;
        stop(&world, path).await;
        takes_off(&world).await;
        let record = world.kv.value("drone:a").unwrap();
        // The state of a recall between its two writes.
        recall(&world).await;
        world.kv.set("drone:a", &record);
        let waiting = world.kv.with(|store| store.version("drone:a"));
        stop(&world, path).await;
        assert_ne!(world.kv.with(|store| store.version("drone:a")), waiting, "{path}");
    }
}

/// What lb sends after it has asked for the condition. It reaches the gateway when the result is awaited.
async fn held_back(world: &World, method: Method, path: &str, body: Value) -> impl Future<Output = u16> + use<> {
    let request = || {
        let request = world.client.request(method.clone(), world.url(path)).header("x-ask-first", "1");
        if body.is_null() { request } else { request.body(body.to_string()) }
    };
    let before = world.kv.with(|store| store.version("drone:a"));
    let answer = request().send().await.unwrap();
    assert_eq!((answer.status().as_u16(), world.kv.with(|store| store.version("drone:a"))), (428, before));
    let request = request().header("if-match", &answer.headers()["etag"]);
    async move { request.send().await.unwrap().status().as_u16() }
}

#[tokio::test]
async fn a_late_resume_or_recall_lifts_no_later_stop() {
    for (stopped, method, path) in [
        (FLEET, Method::DELETE, FLEET),
        (OUT, Method::DELETE, OUT),
        (FLEET, Method::POST, RECALL),
        (OUT, Method::POST, RECALL),
    ] {
        for is_resumed_between in [false, true] {
            let world = with_landed_drone().await;
            stop(&world, stopped).await;
            let late = held_back(&world, method.clone(), path, Value::Null).await;
            if is_resumed_between {
                assert_eq!(world.delete(stopped).await.0, 200);
            }
            stop(&world, stopped).await;
            assert_eq!(late.await, 412, "{method} {path}");
            assert!(!takes_off(&world).await && is_marked(&world), "{method} {path}");
            assert_eq!(held_back(&world, method.clone(), path, Value::Null).await.await, 200);
        }
    }
}

#[tokio::test]
async fn the_second_copy_of_a_request_changes_nothing() {
    for path in [FLEET, OUT, RECALL] {
        let world = with_landed_drone().await;
        stop(&world, if path == FLEET { FLEET } else { OUT }).await;
        let late = held_back(&world, Method::DELETE, path, Value::Null).await;
        assert_eq!((world.delete(path).await.0, late.await), (200, 200), "{path}");
    }
}

#[tokio::test]
async fn a_late_recall_or_cancellation_does_not_undo_the_later_one() {
    let world = with_landed_drone().await;
    stop(&world, OUT).await;
    let late = held_back(&world, Method::POST, RECALL, Value::Null).await;
    assert_eq!((world.delete(RECALL).await.0, late.await), (200, 412));
    assert!(!takes_off(&world).await);
    let late = held_back(&world, Method::DELETE, RECALL, Value::Null).await;
    recall(&world).await;
    assert_eq!(late.await, 412);
    assert!(takes_off(&world).await);
}

#[tokio::test]
async fn a_late_request_for_a_drone_does_not_undo_its_withdrawal() {
    let world = with_landed_drone().await;
    let path = format!("/deliveries/{}/assignment", world.order().await["id"].as_str().unwrap());
    let choice = json!({"drone_id": "a"});
    let late = held_back(&world, Method::PUT, &path, choice.clone()).await;
    assert_eq!(put(&world, &path, choice).await.0, 200);
    assert_eq!((world.delete(&path).await.0, late.await), (200, 412));
    assert_eq!(world.get(&path).await.1["state"], "withdrawn");
}

#[tokio::test]
async fn a_stop_that_comes_while_a_bare_resume_waits_for_the_kv_holds() {
    test_support::idle_clock::start();
    for (path, key) in [(FLEET, "fleet_out_of_service"), (OUT, KEY)] {
        let world = with_landed_drone().await;
        stop(&world, path).await;
        // The request reads the stop, and then waits at its next call.
        world.kv.delay(Duration::from_millis(200));
        let (kv, reads) = (&world.kv, if path == FLEET { 1 } else { 3 });
        let stop_again = async {
            tokio::time::sleep(Duration::from_millis(200) * reads + Duration::from_millis(100)).await;
            kv.set(key, &json!({"since": 5, "reason": "later"}));
        };
        assert_eq!(tokio::join!(world.delete(path), stop_again).0.0, 412, "{path}");
        assert_eq!(world.kv.value(key).unwrap()["reason"], "later");
    }
}

#[tokio::test]
async fn a_stop_that_came_while_lb_waited_for_the_tag_holds() {
    let world = with_landed_drone().await;
    stop(&world, FLEET).await;
    let tag = world.client.get(world.url(FLEET)).send().await.unwrap().headers()["etag"].clone();
    let resume = || world.client.delete(world.url(FLEET)).header("if-match", &tag);
    assert_eq!(resume().header("x-waited-ms", "3600000").send().await.unwrap().status(), 412);
    assert_eq!(resume().send().await.unwrap().status(), 200);
}

#[tokio::test]
async fn a_bare_resume_lifts_a_stop_of_any_value() {
    for value in [json!(false), json!({"since": 4e9}), json!("wind")] {
        let world = with_landed_drone().await;
        for (path, key) in [(FLEET, "fleet_out_of_service"), (OUT, KEY)] {
            world.kv.set(key, &value);
            assert!(!takes_off(&world).await && is_marked(&world));
            assert_eq!((world.delete(path).await.0, world.kv.value(key)), (200, None), "{value}");
        }
        assert!(!is_marked(&world));
    }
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
    world.kv.fail_next(Call::Cas, 10_000, Fault::Unavailable);
    assert_eq!(world.delete("/drones/a").await.0, 503);
    assert!(is_marked(&world));
}

#[tokio::test]
async fn a_report_from_a_resting_drone_reads_no_stop() {
    let world = World::start().await;
    post(&world, "/drones/a/report", at_charger()).await;
    world.kv.set(KEY, &true);
    edit_record(&world, |record| record["next_report_at"] = json!(4e9));
    post(&world, "/drones/a/report", at_charger()).await;
    assert!(!is_marked(&world));
    edit_record(&world, |record| record["next_report_at"] = json!(1));
    post(&world, "/drones/a/report", at_charger()).await;
    assert!(is_marked(&world), "after a silence, its record may be from a copy");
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
