//! `/zones`: a city of one's own, and a stored one that cannot be used.

use std::f64::consts::TAU;
use std::io::{Read, Write};

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use kv_client::testing::{Call, FakeKv, Fault};
use reqwest::RequestBuilder;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::world::{World, status_and_json};

fn feature(kind: &str, geometry: &Value) -> Value {
    json!({"type": "Feature", "properties": {"kind": kind, "name": kind}, "geometry": geometry})
}

fn circle(lon: f64, lat: f64, radius: f64, corners: u32) -> Value {
    let corner = |index: u32| {
        let (sin, cos) = (TAU * f64::from(index % corners) / f64::from(corners)).sin_cos();
        [lon + radius * cos, lat + radius * sin]
    };
    json!({"type": "Polygon", "coordinates": [(0..=corners).map(corner).collect::<Vec<_>>()]})
}

fn area(corners: u32) -> Value {
    feature("area", &circle(7.44, 46.95, 0.05, corners))
}

fn charger() -> Value {
    feature("charger", &json!({"type": "Point", "coordinates": [7.42, 46.95]}))
}

fn zone() -> Value {
    feature("no_fly", &circle(7.45, 46.96, 0.004, 12))
}

fn put(world: &World, query: &str, body: &Value) -> RequestBuilder {
    world.client.put(world.url(&format!("/zones{query}"))).body(body.to_string())
}

async fn send(request: RequestBuilder) -> (u16, Value) {
    status_and_json(request.send().await.unwrap()).await
}

async fn set_bern(world: &World, corners: u32) {
    let (status, report) = send(put(world, "?name=Bern", &json!([area(corners), charger(), zone()]))).await;
    assert_eq!((status, &report["no_fly_zones"]), (200, &json!(1)), "{report}");
}

fn order_in_bern() -> Value {
    json!({"origin": {"lat": 46.94, "lon": 7.43}, "destination": {"lat": 46.93, "lon": 7.45}, "weight": 1})
}

#[tokio::test]
async fn a_city_may_be_declared_as_utf16() {
    test_support::idle_clock::start();
    let world = World::with_gateways(1).await;
    let files = json!([area(8), charger(), zone()]).to_string();
    let body: Vec<u8> = files.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let mut request = put(&world, "", &Value::Null).body(body).build().unwrap();
    request.headers_mut().insert("content-type", "application/json; charset=utf-16le".parse().unwrap());
    let (status, report) = send(reqwest::RequestBuilder::from_parts(reqwest::Client::new(), request)).await;
    assert_eq!(status, 200, "{report}");
}

#[tokio::test]
async fn a_large_city_is_stored_served_whole_and_reset() {
    test_support::idle_clock::start();
    let world = World::with_gateways(2).await;
    let rome = world.get("/zones").await.1;
    let mut packer = GzEncoder::new(Vec::new(), Compression::fast());
    let files = json!([area(8_000), charger(), zone()]).to_string();
    packer.write_all(files.as_bytes()).unwrap();
    let request = put(&world, "?name=Bern", &Value::Null).header("content-encoding", "gzip");
    let (status, report) = send(request.body(packer.finish().unwrap())).await;
    assert_eq!((status, &report["name"]), (200, &json!("Bern")), "{report}");
    let head = world.kv.value("zones_config").unwrap();
    assert!(head.to_string().len() < 4_000 && head["chunks"].is_object(), "{head}");

    // The other gateway places the very next order in the new city.
    let request = world.client.post(format!("{}/deliveries", world.urls[1]));
    let (status, order) = send(request.body(order_in_bern().to_string())).await;
    assert!(status == 201 && order["origin_zone"].is_string(), "{order}");

    let zones = |gateway: usize| world.client.get(format!("{}/zones", world.urls[gateway]));
    let packed = zones(0).header("accept-encoding", "gzip").send().await.unwrap();
    let mut text = String::new();
    GzDecoder::new(&*packed.bytes().await.unwrap()).read_to_string(&mut text).unwrap();
    let plain = zones(0).send().await.unwrap();
    let tag = plain.headers()["etag"].clone();
    assert!(plain.text().await.unwrap() == text);
    let city: Value = serde_json::from_str(&text).unwrap();
    assert!(city["area"][0]["vertices"][7_000].is_object() && city.get("chunks").is_none());
    let revalidate = async || zones(1).header("if-none-match", &tag).send().await.unwrap().status();
    assert_eq!(revalidate().await, 304);

    assert_eq!(world.delete("/zones?dry_run=true").await.1["name"], "Bern");
    assert_eq!(world.delete("/zones").await.1["is_default"], true);
    assert_eq!(revalidate().await, 200);
    assert_eq!(world.kv.value("zones_config"), Some(rome));
}

#[tokio::test]
async fn a_bad_file_a_dry_run_and_a_failed_condition_change_nothing() {
    let world = World::start().await;
    let version = || world.kv.with(|store| store.version("zones_config"));
    let (before, good) = (version(), json!([area(20), charger()]));
    let line = feature("no_fly", &json!({"type": "Polygon", "coordinates": [[[7.4, 46.9], [7.5, 46.9]]]}));
    for (request, expected) in [
        (put(&world, "?dry_run=true", &good), 200),
        (put(&world, "?dryrun=true", &good), 400),
        (put(&world, "?dry_run=perhaps", &good), 422),
        (put(&world, "", &json!([area(20), line])), 422),
        (put(&world, "", &good).body("{\"type\":"), 400),
        (put(&world, "", &good).header("content-encoding", "br"), 415),
        (put(&world, "", &good).header("if-match", "\"other\""), 412),
    ] {
        let (status, body) = send(request).await;
        assert_eq!((status, version()), (expected, before.clone()), "{body}");
    }
    let tag = world.client.get(world.url("/zones")).send().await.unwrap().headers()["etag"].clone();
    assert_eq!(send(put(&world, "", &good).header("if-match", tag)).await.0, 200);
}

#[tokio::test]
async fn a_body_past_the_limit_is_rejected_before_it_is_sent() {
    let world = World::start().await;
    let host = world.urls[0].trim_start_matches("http://");
    let mut socket = TcpStream::connect(host).await.unwrap();
    let length = city_file::BYTES_MAX + 1;
    let head = format!("PUT /zones HTTP/1.1\r\nHost: {host}\r\nContent-Length: {length}\r\n\r\n");
    socket.write_all(head.as_bytes()).await.unwrap();
    let mut status = [0; 12];
    socket.read_exact(&mut status).await.unwrap();
    assert_eq!(&status, b"HTTP/1.1 413");
}

#[tokio::test]
async fn a_partial_update_keeps_a_concurrent_change() {
    let world = World::start().await;
    assert_eq!(send(put(&world, "", &json!([area(20), charger()]))).await.0, 200);
    let mut renamed = world.kv.value("zones_config").unwrap();
    renamed["name"] = json!("Berne");
    world.kv.before_next(Call::Cas, move |store| {
        store.set("zones_config", &renamed);
    });
    assert_eq!(send(put(&world, "", &zone())).await.0, 200);
    let city = world.get("/zones").await.1;
    assert!(city["name"] == "Berne" && city["no_fly"][0].is_object(), "{city}");
}

#[tokio::test]
async fn a_misplaced_or_misspelt_add_does_not_replace_the_zones() {
    let world = World::start().await;
    set_bern(&world, 20).await;
    let before = world.get("/zones").await.1;
    let mut feature = circle(7.42, 46.95, 0.004, 12);
    feature["add"] = json!(true);
    for (query, body, expected) in [
        ("?add=true", json!({"no_fly": []}), 400),
        ("", json!({"ad": true, "no_fly": []}), 422),
        ("", feature, 422),
        ("", json!({"add": true, "role": "zones", "document": {"no_fly": []}}), 422),
    ] {
        let (status, error) = send(put(&world, query, &body)).await;
        assert!(status == expected && error.to_string().contains("add"), "{status} {error}");
    }
    assert_eq!(world.get("/zones").await.1, before);
}

#[tokio::test]
async fn every_request_that_removes_zones_gets_a_warning() {
    let fire = circle(7.43, 46.93, 0.004, 12);
    for (query, body, removes) in [
        ("", fire.clone(), true),
        ("?dry_run=true", fire.clone(), true),
        ("", json!({"remove": "no_fly"}), true),
        ("", json!([{"add": true}, fire]), false),
        ("", json!([zone(), fire]), false),
        ("", json!({"chargers": [{"lat": 46.94, "lon": 7.44}]}), false),
    ] {
        // An added zone would outlast the next files.
        let world = World::start().await;
        set_bern(&world, 20).await;
        let (status, report) = send(put(&world, query, &body)).await;
        let warns = report["warnings"].to_string().contains("zones are removed");
        assert_eq!((status, warns), (200, removes), "{query} {body}: {report}");
    }
}

#[tokio::test]
async fn adding_and_removing_keep_a_zone_that_was_added_concurrently() {
    let world = World::start().await;
    set_bern(&world, 20).await;
    let over_the_charger = json!([circle(7.42, 46.95, 0.004, 12), {"add": true, "zone_name": "Fire"}]);
    for (edit, rival, expected) in
        [(over_the_charger, "A", ["no_fly", "A", "Fire"]), (json!({"remove": ["no_fly"]}), "B", ["A", "Fire", "B"])]
    {
        let mut other = world.kv.value("zones_config").unwrap();
        let zone = json!({"name": rival, "vertices": other["no_fly"][0]["vertices"]});
        other["no_fly"].as_array_mut().unwrap().push(zone);
        world.kv.before_next(Call::Cas, move |store| {
            store.set("zones_config", &other);
        });
        let (status, report) = send(put(&world, "", &edit)).await;
        assert_eq!((status, &report["notes"][0]["kind"]), (200, &json!("charger_closed")), "{report}");
        assert!(report["warnings"][0].is_string(), "{report}");
        let city = world.get("/zones").await.1;
        let zones = city["no_fly"].as_array().unwrap().iter();
        assert_eq!(zones.map(|zone| zone["name"].as_str().unwrap()).collect::<Vec<_>>(), expected);
    }
}

#[tokio::test]
async fn an_unusable_value_is_left_alone_and_reported_also_after_a_restart() {
    let world = World::start().await;
    set_bern(&world, 8_000).await;
    let bern = world.get("/zones").await.1;
    let mut broken = world.kv.value("zones_config").unwrap();
    broken["rows"] = json!("many");
    world.kv.set("zones_config", &broken);
    assert!(world.get("/zones").await.1 == bern);

    let world = World::on(world.stop().await, 1, &[]).await;
    let (status, ready) = world.get("/ready").await;
    let problem = world.get("/zones/status").await.1["problem"].clone();
    assert!(problem.as_str().unwrap().contains("rows: invalid type"), "{problem}");
    assert_eq!((status, &ready["checks"]["city"]["error"]), (200, &problem));
    assert!(world.get("/zones").await.1 == bern);
    assert_eq!(world.kv.value("zones_config"), Some(broken));

    world.kv.with(|store| store.remove("zones_config"));
    let is_healthy = async || world.get("/ready").await.1["checks"]["city"]["error"].is_null();
    world.until("the problem has ended", is_healthy).await;
    assert_eq!(world.get("/zones/status").await.1["is_default"], true);
}

#[tokio::test]
async fn without_a_valid_city_the_settings_are_stored_as_the_fallback() {
    let world = World::prepared(&["--grid-rows", "3"], |kv| kv.set("zones_config", &json!({}))).await;
    assert_eq!(world.get("/zones").await.1["rows"], 3);
    assert_eq!(world.kv.value("zones_fallback").unwrap()["rows"], 3);
    assert_eq!(world.kv.value("zones_config"), Some(json!({})));
    set_bern(&world, 20).await;
    assert!(world.get("/zones/status").await.1.get("problem").is_none());
}

#[tokio::test]
async fn orders_get_503_until_the_city_is_read() {
    let world = World::start().await;
    set_bern(&world, 20).await;
    let kv: FakeKv = world.stop().await;
    kv.fail_next(Call::Get, 1_000, Fault::Unavailable);
    let mut world = World::on(kv, 0, &[]).await;
    world.add_gateway().await;
    let (status, body) = world.post_text(order_in_bern().to_string()).await;
    assert!(status == 503 && body.get("outcome").is_none(), "{body}");
}

/// A value of `NO_FLY_ZONES`: a triangle in Rome that begins at this latitude.
fn setting(lat: f64) -> String {
    format!("--no-fly-zones={lat},12.47 {lat},12.49 41.97,12.48")
}

/// The first latitude and the `set_by` of each stored zone.
fn stored_zones(world: &World) -> Value {
    let city = world.kv.value("zones_config").unwrap();
    let zones = city["no_fly"].as_array().into_iter().flatten();
    zones.map(|zone| json!([zone["vertices"][0]["lat"], zone["set_by"]])).collect()
}

fn triangle(lat: f64) -> Value {
    let corners = [(lat, 12.47), (lat, 12.49), (41.97, 12.48)];
    json!({"vertices": corners.map(|(lat, lon)| json!({"lat": lat, "lon": lon}))})
}

#[tokio::test]
async fn a_changed_setting_replaces_only_its_own_zones() {
    let world = World::prepared(&[&setting(41.81)], |_| {}).await;
    assert_eq!(send(put(&world, "", &json!({"no_fly": [triangle(41.85)], "add": true}))).await.0, 200);
    assert_eq!(send(put(&world, "", &json!({"no_fly": [triangle(41.87)]}))).await.0, 200);
    assert_eq!(stored_zones(&world), json!([[41.87, "files"], [41.81, "setting"], [41.85, "add"]]));

    let world = World::on(world.stop().await, 2, &[&setting(41.83)]).await;
    let changed = json!([[41.87, "files"], [41.85, "add"], [41.83, "setting"]]);
    assert_eq!(stored_zones(&world), changed);
    let world = World::on(world.stop().await, 1, &[]).await;
    assert_eq!(stored_zones(&world), changed, "a start without the variable removes nothing");

    let world = World::on(world.stop().await, 1, &[&setting(41.83)]).await;
    assert_eq!(send(put(&world, "", &json!({"remove": {"at": {"lat": 41.835, "lon": 12.48}}}))).await.0, 200);
    let world = World::on(world.stop().await, 1, &[&setting(41.83)]).await;
    assert_eq!(stored_zones(&world), json!([[41.87, "files"], [41.85, "add"]]), "the value has not changed");
    assert!(world.delete("/zones").await.1["warnings"].to_string().contains("zones are removed (2 in all)"));
}

#[tokio::test]
async fn the_setting_keeps_the_zones_of_a_city_that_has_no_record_of_them() {
    let mut released = json!(domain::zones::ZonesConfig::rome(2, 2).unwrap());
    released["no_fly"] = json!([triangle(41.81), triangle(41.85)]);
    let both = format!("{}; 41.83,12.47 41.83,12.49 41.84,12.48", setting(41.81));
    let world = World::prepared(&[&both], |kv| kv.set("zones_config", &released)).await;
    assert_eq!(stored_zones(&world), json!([[41.85, null], [41.81, "setting"], [41.83, "setting"]]));
}

#[tokio::test]
async fn gateways_with_different_settings_do_not_take_turns() {
    let first = World::prepared(&[&setting(41.81)], |_| {}).await;
    let mut second = World::on(FakeKv::start().await, 0, &[&setting(41.83)]).await;
    second.kv.url.clone_from(&first.kv.url);
    second.add_gateway().await;
    let expected = json!([[41.83, "setting"]]);
    first.until("the later value is applied", async || stored_zones(&first) == expected).await;
    // Each of these requests makes the first gateway refresh its city.
    for _ in 0..3 {
        assert_eq!(first.get("/zones/status").await.0, 200);
        assert_eq!(stored_zones(&first), expected);
    }
}
