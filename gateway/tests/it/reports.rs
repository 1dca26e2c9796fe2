//! `POST /drones/{id}/report`, `DELETE /drones/{id}`, and how invalid records are shown.

use domain::delivery::Delivery;
use domain::drone::Drone;
use domain::geo::Point;
use domain::keys;
use domain::zones::ZonesConfig;
use kv_client::testing::Call;
use serde_json::{Value, json};

use crate::world::{World, status_and_json};

const KEY: &str = "drone:a";
/// The ends of [`World::order`], and a place between them.
const ORIGIN: Point = Point::new(41.9, 12.45);
const DESTINATION: Point = Point::new(41.85, 12.55);
const BETWEEN: Point = Point::new(41.88, 12.48);

async fn post(world: &World, id: &str, body: String) -> (u16, Value) {
    let request = world.client.post(world.url(&format!("/drones/{id}/report")));
    status_and_json(request.body(body).send().await.unwrap()).await
}

/// A valid report with these further fields.
async fn report(world: &World, id: &str, pos: Point, mut body: Value) -> Value {
    (body["pos"], body["battery"]) = (json!(pos), json!(80));
    let (status, response) = post(world, id, body.to_string()).await;
    assert_eq!(status, 200, "{response}");
    response
}

fn edit_drone(world: &World, id: &str, edit: impl FnOnce(Drone) -> Drone) {
    let key = keys::drone(id);
    world.kv.set(&key, &edit(world.kv.record(&key).unwrap()));
}

fn edit_order(world: &World, id: &str, edit: impl FnOnce(Delivery) -> Delivery) {
    let key = keys::delivery(id);
    world.kv.set(&key, &edit(world.kv.record(&key).unwrap()));
}

/// Gives a new order to the drone `a`, as the dispatcher does.
async fn assign(world: &World) -> String {
    let id = world.order().await["id"].as_str().unwrap().to_owned();
    edit_drone(world, "a", |drone| drone.take(&id).unwrap());
    edit_order(world, &id, |order| order.assign("a", 1.0).unwrap().first_movement(2.0).unwrap());
    id
}

fn charger() -> Point {
    ZonesConfig::rome(2, 2).unwrap().zones[0].charge
}

#[tokio::test]
async fn the_first_report_registers_a_drone_and_later_ones_keep_concurrent_changes() {
    let world = World::start().await;
    let response = report(&world, "a", charger(), json!({"type": "heavy"})).await;
    let stay = json!({"action": "stay", "waypoints": [], "arrived": false});
    assert_eq!(response, json!({"status": "idle", "goal": stay, "may_charge": true}));
    let first: Drone = world.kv.record(KEY).unwrap();
    assert!(first.self_reporting && first.at_charge && first.seen_at.is_some() && first.freeze_until.is_none());

    world.kv.before_next(Call::Cas, |store| {
        let mut drone = store.value(KEY).unwrap();
        (drone["status"], drone["wind"]) = (json!("charging"), json!(3));
        store.set(KEY, &drone);
    });
    let response = report(&world, "a", BETWEEN, json!({"batery": 1, "condition": "good", "weather": 1})).await;
    assert_eq!(response["goal"]["action"], "charge");
    assert!(response["warnings"][0].as_str().unwrap().contains("batery"));
    assert!(response["warnings"][1].as_str().unwrap().ends_with("loaded, unloaded"));
    assert!(response["warnings"][2].as_str().unwrap().contains("condition"));
    let (_, drone) = world.get("/drones/a").await;
    assert_eq!(
        json!([drone["type"], drone["wind"], drone["at_charge"], drone["pos"]]),
        json!(["heavy", 3, false, BETWEEN])
    );
}

#[tokio::test]
async fn an_invalid_report_names_its_field_and_stores_nothing() {
    let world = World::start().await;
    report(&world, "a", BETWEEN, json!({})).await;
    let before = world.kv.value(KEY);
    let valid = r#""pos":{"lat":41.9,"lon":12.5},"battery":80"#;
    for (fields, field, got) in [
        (r#""battery":null"#, "battery", "got null"),
        (r#""battery":-1"#, "battery", "got -1"),
        (r#""battery":250"#, "battery", "got 250"),
        (r#""battery":NaN"#, "battery", "NaN"),
        (r#""pos":{"lat":0,"lon":0}"#, "pos", "GPS fix"),
        (r#""pos":{"lat":419000000,"lon":12}"#, "pos.lat", "got 419000000"),
        (r#""pos":{"lat":41.9}"#, "pos.lon", "missing"),
        (r#""pos":{"lat":12.5,"lon":41.9}"#, "pos", "exchanged"),
        (r#""type":"rocket""#, "type", "rocket"),
        (r#""landed":1"#, "landed", "got 1"),
        (r#""loaded":true"#, "loaded", "got true"),
        (r#""loaded":"x","unloaded":"x""#, "unloaded", "only one"),
        (r#""loaded":"x","confirms":false"#, "confirms", "got false"),
    ] {
        // Of two fields with one name, the last counts.
        let (status, error) = post(&world, "a", format!("{{{valid},{fields}}}")).await;
        let detail = error["detail"].as_str().unwrap_or_default();
        assert_eq!((status, error["field"].as_str()), (422, Some(field)), "{error}");
        assert!(detail.contains(got) && detail.contains("expected"), "{error}");
    }
    for (body, status) in [("", 400), ("{", 400), ("[]", 422), ("{}", 422)] {
        assert_eq!(post(&world, "a", body.to_owned()).await.0, status, "{body}");
    }
    for id in ["-a", "a%20b", "a%2Fb", "a%1B", &"a".repeat(65)] {
        assert_eq!(post(&world, id, format!("{{{valid}}}")).await.0, 422, "{id}");
    }
    assert_eq!(world.kv.value(KEY), before);
    assert_eq!(world.get("/drones").await.1["count"], 1);
}

#[tokio::test]
async fn an_invalid_record_is_shown_without_its_bad_values_until_a_report_repairs_it() {
    let world = World::start().await;
    report(&world, "a", BETWEEN, json!({"type": "medium"})).await;
    let id = assign(&world).await;
    let mut record = world.kv.value(KEY).unwrap();
    (record["pos"], record["battery"]) = (json!({"lat": 0, "lon": 0}), json!(null));
    record["at_charge"] = json!("no");
    world.kv.set(KEY, &record);
    world.kv.set("drone:b", &json!("?"));
    for shown in [&world.get("/drones").await.1["items"][0], &world.get("/drones/a").await.1] {
        assert!(shown.get("pos").is_none() && shown.get("battery").is_none(), "{shown}");
        assert!(shown["telemetry_error"].as_str().unwrap().starts_with("pos: got"));
    }
    assert!(world.get("/drones/b").await.1["telemetry_error"].is_string());
    assert_eq!(report(&world, "a", BETWEEN, json!({})).await["goal"]["delivery_id"], id);
    assert_eq!(report(&world, "b", BETWEEN, json!({})).await["status"], "idle");
    let (_, shown) = world.get("/drones/a").await;
    assert_eq!((&shown["type"], shown.get("telemetry_error")), (&json!("medium"), None));
}

#[tokio::test]
async fn a_confirmation_counts_once_at_its_place_and_for_its_order() {
    let world = World::start().await;
    report(&world, "a", BETWEEN, json!({"confirms": true})).await;
    let id = assign(&world).await;
    let confirmed = || world.kv.value(KEY).unwrap()["confirmed"].clone();
    for (pos, body, why) in [
        (BETWEEN, json!({"loaded": id}), "expected at most 20 m"),
        (DESTINATION, json!({"unloaded": id}), "not picked up"),
        (ORIGIN, json!({"loaded": "another"}), "does not fly"),
    ] {
        let response = report(&world, "a", pos, body).await;
        assert_eq!((&response["confirmation"], confirmed()), (&json!("rejected"), Value::Null));
        assert!(response["warnings"][0].as_str().unwrap().contains(why), "{response}");
        assert_eq!(world.kv.value(KEY).unwrap()["pos"], json!(pos));
    }
    assert_eq!(report(&world, "a", ORIGIN, json!({})).await["goal"]["confirm"], "loaded");
    for pos in [ORIGIN, BETWEEN] {
        assert_eq!(report(&world, "a", pos, json!({"loaded": id})).await["confirmation"], "accepted");
        assert_eq!(confirmed(), json!({"delivery_id": id, "state": "loaded"}));
    }

    edit_order(&world, &id, |order| order.at_origin(3.0).unwrap());
    let goal = &report(&world, "a", ORIGIN, json!({})).await["goal"];
    assert_eq!(json!([goal["action"], goal["waypoints"]]), json!(["deliver", [DESTINATION]]));
    report(&world, "a", DESTINATION, json!({"unloaded": id})).await;
    report(&world, "a", DESTINATION, json!({"loaded": id})).await;
    assert_eq!(confirmed()["state"], "unloaded");

    // The next order has the same places, and the confirmations of the last one arrive again.
    edit_order(&world, &id, |order| order.arrive(4.0).unwrap());
    edit_drone(&world, "a", |drone| drone.release(&id).unwrap());
    let next = assign(&world).await;
    let response = report(&world, "a", ORIGIN, json!({"loaded": id})).await;
    assert_eq!((&response["confirmation"], confirmed()), (&json!("accepted"), Value::Null));
    assert_eq!(response["goal"]["delivery_id"], next);

    world.delete(&format!("/deliveries/{next}")).await;
    let response = report(&world, "a", ORIGIN, json!({"loaded": next})).await;
    assert!(response["warnings"][0].as_str().unwrap().contains("cancelled"), "{response}");
}

#[tokio::test]
async fn waypoints_avoid_the_zones_in_force_and_an_unreachable_goal_holds() {
    let world = World::start().await;
    report(&world, "a", BETWEEN, json!({})).await;
    assign(&world).await;
    let square = |around: Point, half: f64| {
        [(-half, -half), (-half, half), (half, half), (half, -half)]
            .map(|(north, east)| Point::new(around.lat + north, around.lon + east))
    };
    let goal_with = async |zone: Value| {
        let mut city = json!(ZonesConfig::rome(2, 2).unwrap());
        city["no_fly"] = json!([zone]);
        let expected: ZonesConfig = serde_json::from_value(city.clone()).unwrap();
        world.kv.set(keys::ZONES_CONFIG, &city);
        let is_read = async || world.get("/zones").await.1["no_fly"] == json!(expected.no_fly);
        world.until("the zone is read", is_read).await;
        (report(&world, "a", BETWEEN, json!({})).await["goal"].take(), expected)
    };
    let wall = square(BETWEEN.move_fraction(ORIGIN, 0.5), 0.004);

    let (goal, city) = goal_with(json!({"vertices": wall})).await;
    let waypoints: Vec<Point> = serde_json::from_value(goal["waypoints"].clone()).unwrap();
    assert!(waypoints.len() > 1 && waypoints.last() == Some(&ORIGIN), "{goal}");
    for (from, to) in [BETWEEN].iter().chain(&waypoints).zip(&waypoints) {
        let mut places = (0..=1_000).map(|step| from.move_fraction(*to, f64::from(step) / 1e3));
        // About 4 m to each side.
        let is_clear = |place| square(place, 0.00004).iter().all(|near| city.no_fly.zone_of(*near).is_none());
        assert!(places.all(is_clear), "{goal}");
    }

    let (goal, _) = goal_with(json!({"vertices": wall, "valid": [{"until": 1e9}]})).await;
    assert_eq!(goal["waypoints"], json!([ORIGIN]));

    let cover = square(ORIGIN, 0.004);
    for (zone, reason) in [
        (json!({"vertices": cover}), "no_fly_zone"),
        (json!({"vertices": cover, "holes": [square(ORIGIN, 0.002)]}), "no_route"),
    ] {
        let (goal, _) = goal_with(zone).await;
        assert_eq!(json!([goal["action"], goal["reason"], goal["waypoints"]]), json!(["hold", reason, []]));
    }

    let (_, city) = goal_with(json!({"vertices": cover})).await;
    let inside = Point::new(ORIGIN.lat + 0.003, ORIGIN.lon);
    let landed = report(&world, "idle", inside, json!({"landed": true})).await;
    assert_eq!(landed["goal"]["waypoints"], json!([]));
    for (id, action) in [("a", "hold"), ("idle", "stay")] {
        let goal = &report(&world, id, inside, json!({})).await["goal"];
        let [exit]: [Point; 1] = serde_json::from_value(goal["waypoints"].clone()).unwrap();
        assert_eq!(goal["action"], action);
        assert!(city.no_fly.zone_of(exit).is_none() && exit.distance_km(inside) < 0.13, "{goal}");
    }
}

#[tokio::test]
async fn drones_take_turns_at_a_charger_with_one_slot() {
    let world = World::prepared(&["--charger-slots", "1"], |_| {}).await;
    let turn = async |id| {
        let response = report(&world, id, charger(), json!({})).await;
        (response["may_charge"] == true, response["goal"]["queue"].as_u64())
    };
    for id in ["a", "b", "c"] {
        assert_eq!(turn(id).await, (false, None), "an idle drone gets no slot");
    }
    edit_drone(&world, "c", |drone| drone.top_up().unwrap());
    turn("c").await;
    assert_eq!(turn("c").await, (true, Some(0)));
    for id in ["b", "a"] {
        edit_drone(&world, id, |drone| drone.charge(None).unwrap());
        turn(id).await;
    }
    assert_eq!(turn("b").await, (false, Some(1)), "c does not know yet that it must give way");
    assert_eq!(turn("c").await, (false, Some(2)));
    assert_eq!([turn("b").await, turn("a").await], [(true, Some(0)), (false, Some(1))]);
    edit_drone(&world, "b", |drone| drone.charged(80.0).unwrap());
    assert_eq!([turn("b").await, turn("a").await], [(false, None), (true, Some(0))]);
}

#[tokio::test]
async fn a_full_fleet_takes_a_new_drone_after_one_without_an_order_is_deleted() {
    test_support::idle_clock::start();
    let world = World::start().await;
    report(&world, "a", BETWEEN, json!({})).await;
    let id = assign(&world).await;
    for number in 1..5_000 {
        world.kv.set(&format!("drone:{number}"), &json!(0));
    }
    let (status, error) = post(&world, "new", json!({"pos": BETWEEN, "battery": 1}).to_string()).await;
    assert!(status == 409 && error["detail"].as_str().unwrap().contains("5000"), "{error}");
    report(&world, "a", BETWEEN, json!({})).await;

    assert_eq!(world.delete("/drones/a").await.0, 409);
    world.delete(&format!("/deliveries/{id}")).await;
    let deleted = world.client.delete(world.url("/drones/a")).send().await.unwrap();
    assert_eq!((deleted.status().as_u16(), world.kv.value(KEY)), (204, None));
    assert_eq!(world.delete("/drones/a").await.0, 404);
    report(&world, "new", BETWEEN, json!({})).await;
}

#[tokio::test]
async fn a_low_drone_charges_with_its_parcel_and_resumes_without_a_dispatcher() {
    let world = World::start().await;
    report(&world, "a", ORIGIN, json!({})).await;
    let id = assign(&world).await;
    edit_order(&world, &id, |order| order.at_origin(3.0).unwrap());
    let at = async |pos: Point, battery: u8| {
        let (_, response) = post(&world, "a", json!({"pos": pos, "battery": battery}).to_string()).await;
        assert_eq!(response["goal"]["delivery_id"], id);
        json!([response["goal"]["action"], response["goal"]["pos"], response["may_charge"]])
    };
    assert_eq!(at(ORIGIN, 15).await, json!(["charge", charger(), false]));
    assert_eq!(at(charger(), 6).await, json!(["charge", charger(), true]));
    assert_eq!(world.delete("/drones/a").await.0, 409);
    let recall = world.client.post(world.url("/drones/a/recall")).send().await.unwrap();
    assert_eq!(recall.status(), 409, "the operator must decide about the parcel");
    assert_eq!(at(charger(), 90).await, json!(["deliver", DESTINATION, false]));
}
