//! Real data and demos: what makes data real, what changes then, and the way back.

use domain::delivery::Delivery;
use domain::drone::Drone;
use domain::geo::Point;
use domain::keys::{self, FLEET_KIND};
use domain::zones::ZonesConfig;
use kv_client::testing::FakeKv;
use serde_json::{Value, json};
use service::clock::unix_sec;

use crate::world::{World, an_order, status_and_json};

const PLACE: Point = Point::new(41.88, 12.48);

fn simulated() -> Drone {
    Drone::new(1, &ZonesConfig::rome(2, 2).unwrap())
}

/// Stores the drone `mine`, which has been silent for 100 s, as release 0.1.3 left it.
fn add_silent_drone(kv: &FakeKv) {
    let seen_at = Some(unix_sec() - 100.0);
    kv.set("drone:mine", &Drone { id: "mine".to_owned(), self_reporting: true, seen_at, ..simulated() });
}

pub(crate) async fn report(world: &World, pos: Point) -> Value {
    let request = world.client.post(world.url("/drones/mine/report"));
    let body = json!({"pos": pos, "battery": 80}).to_string();
    let (status, response) = status_and_json(request.body(body).send().await.unwrap()).await;
    assert_eq!(status, 200, "{response}");
    response
}

async fn set_kind(world: &World, body: Value) -> (u16, Value) {
    let request = world.client.put(world.url("/fleet/kind")).body(body.to_string());
    status_and_json(request.send().await.unwrap()).await
}

async fn kind(world: &World) -> Value {
    world.get("/fleet/kind").await.1["kind"].take()
}

#[tokio::test]
async fn the_first_report_makes_data_real_for_good() {
    let world = World::start().await;
    let demo_objectives = world.get("/slo").await.1;
    report(&world, PLACE).await;
    assert_eq!(world.kv.value(FLEET_KIND), Some(json!("real")));
    assert_ne!(world.get("/slo").await.1, demo_objectives);

    world.client.delete(world.url("/drones/mine")).send().await.unwrap().error_for_status().unwrap();
    world.kv.set("drone:drone-1", &simulated());
    assert_eq!(kind(&world).await, "real");
}

#[tokio::test]
async fn deleting_the_only_drone_of_older_data_leaves_them_real() {
    let world = World::prepared(&[], add_silent_drone).await;
    world.client.delete(world.url("/drones/mine")).send().await.unwrap().error_for_status().unwrap();
    assert_eq!(kind(&world).await, "real");
}

#[tokio::test]
async fn a_drone_that_joins_a_demo_leaves_it_one() {
    let world = World::prepared(&[], |kv| kv.set("drone:drone-1", &simulated())).await;
    report(&world, PLACE).await;
    assert_eq!(kind(&world).await, "demo");
    let (status, order) = world.order_with_key("ordergen-1", &an_order()).await;
    assert_eq!((status, &order["made_up"]), (201, &json!(true)));
    assert_eq!(set_kind(&world, json!({"kind": "demo"})).await.0, 200);
    assert!(world.kv.value("drone:mine").is_some());
}

#[tokio::test]
async fn reports_on_real_data_are_judged_in_real_time_unless_the_scale_is_set() {
    // In 100 s a drone gets 3 km far, or 93 km at the demo's speed.
    let far = Point::new(42.4, 12.48);
    for (flags, is_ignored) in [(vec![], true), (vec!["--time-scale", "28"], false)] {
        let world = World::prepared(&flags, add_silent_drone).await;
        let response = report(&world, far).await;
        assert_eq!(response["warnings"].to_string().contains("pos is ignored"), is_ignored, "{response}");
    }
}

#[tokio::test]
async fn real_data_reject_made_up_orders_and_hide_earlier_ones_from_the_drone() {
    let world = World::start().await;
    let id = world.order_with_key("ordergen-1", &an_order()).await.1["id"].as_str().unwrap().to_owned();
    report(&world, PLACE).await;
    let (status, error) = world.order_with_key("ordergen-2", &an_order()).await;
    assert!(status == 409 && error["detail"].as_str().unwrap().contains("dronedispatch fleet demo"), "{error}");
    assert_eq!(world.order_with_key("ordergen-1", &an_order()).await.0, 200);
    assert_eq!(world.order_with_key("replay-1", &an_order()).await.0, 201);

    let (drone, order): (Drone, Delivery) =
        (world.kv.record("drone:mine").unwrap(), world.kv.record(&keys::delivery(&id)).unwrap());
    world.kv.set("drone:mine", &drone.take(&id).unwrap());
    world.kv.set(&keys::delivery(&id), &order.assign("mine", 1.0).unwrap());
    assert_ne!(report(&world, PLACE).await["goal"]["action"], "pick_up");
}

#[tokio::test]
async fn the_way_back_is_closed_while_a_drone_reports() {
    let world = World::start().await;
    report(&world, PLACE).await;
    let (status, error) = set_kind(&world, json!({"kind": "demo", "simulate_open_orders": true})).await;
    assert!(status == 409 && error["detail"].as_str().unwrap().contains("still reports"), "{error}");
    assert_eq!(kind(&world).await, "real");
}

#[tokio::test]
async fn the_way_back_asks_about_open_orders_and_deletes_silent_drones() {
    let world = World::prepared(&[], add_silent_drone).await;
    let order = world.order().await;
    let (status, error) = set_kind(&world, json!({"kind": "demo"})).await;
    assert!(status == 409 && error["detail"].as_str().unwrap().contains(order["id"].as_str().unwrap()), "{error}");
    assert!(world.kv.value("drone:mine").is_some());

    let done = set_kind(&world, json!({"kind": "demo", "simulate_open_orders": true})).await;
    assert_eq!(done, (200, json!({"kind": "demo"})));
    assert_eq!(world.kv.value("drone:mine"), None);
    assert_eq!(set_kind(&world, json!({"kind": "real"})).await, (200, json!({"kind": "real"})));
}
