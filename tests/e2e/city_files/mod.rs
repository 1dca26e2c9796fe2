//! A city from files: `up --city`, and `dronedispatch city` on the running system.

use std::time::Duration;

use domain::delivery::Delivery;
use domain::drone::Drone;
use domain::zones::ZonesConfig;
use kv_client::Kv;
use serde::de::DeserializeOwned;

use crate::installation::Installation;
use crate::no_fly::PositionWatcher;
use crate::process::{dronedispatch, wait_until};
use crate::system::{all_delivered, body, client, send, turn};

const TOWN: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/e2e/city_files/town.geojson");
const ZONES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/e2e/city_files/ed318.json");

const ORDERS: usize = 16;
const WITHIN: Duration = Duration::from_secs(90);

async fn items<T: DeserializeOwned>(up: &Installation, path: &str) -> Vec<T> {
    let mut page = body(send(client().get(format!("{}{path}", up.lb()))).await).await;
    serde_json::from_value(page["items"].take()).expect("a list")
}

async fn city(up: &Installation, words: &[&str]) -> Result<String, String> {
    let printed = dronedispatch(&[&["city"], words, &["--url", &up.lb()]].concat()).await?;
    Ok(printed.replace(&format!("using the API at {:?}\n", up.lb()), ""))
}

async fn current_city(up: &Installation) -> ZonesConfig {
    serde_json::from_str(&city(up, &["show"]).await.expect("it is shown")).expect("a city")
}

#[tokio::test]
#[ignore = "long: flights at the demo's speed"]
async fn synthetic_orders_are_delivered_around_the_geozones() {
    let _turn = turn().await;
    let data = tempfile::tempdir().expect("a temporary folder");
    let total = ORDERS.to_string();
    let settings = [("TOTAL", total.as_str()), ("LOW_RPS", "4"), ("DRONE_TICK_SEC", "0.1")];
    let flags = ["--city", TOWN, "--city", ZONES, "--gateways", "1", "--drones", "9"];
    let up = Installation::start_with_orders(data.path(), &flags, &settings);
    let town = current_city(&up).await;
    assert_eq!((town.name.as_deref(), town.chargers.len()), (Some("Testtown"), 3));
    assert_eq!(town.no_fly.zones().len(), 2);
    let kv = Kv::new(&up.kv(), kv_client::Options::default()).expect("a URL");
    let watcher = PositionWatcher::start(&kv, &town.no_fly);

    let mut orders: Vec<Delivery> = Vec::new();
    wait_until(WITHIN, "all orders are placed", async || {
        orders = items(&up, "/deliveries").await;
        orders.len() >= ORDERS
    })
    .await;
    assert!(orders.iter().all(|order| town.serves(order.origin) && town.serves(order.destination)));
    let ids: Vec<String> = orders.iter().map(|order| order.id.to_string()).collect();
    all_delivered(&client(), &up.lb(), &ids, WITHIN).await;
    let drones: Vec<Drone> = items(&up, "/drones").await;
    assert!(drones.iter().all(|drone| drone.pos.distance_km(town.bounds.center()) < 10.0));
    let seen = watcher.seen();
    assert!(seen.inside.is_empty(), "over a zone: {:?}", seen.inside);
    assert!(seen.orders.len() >= ORDERS / 2, "flights were seen: {:?}", seen.orders);
}

#[tokio::test]
async fn commands_change_the_city_and_a_restart_respects_that() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().expect("a temporary folder");
    let write = |name: &str, text: &str| {
        let path = folder.path().join(name);
        std::fs::write(&path, text).expect("it is written");
        path.display().to_string()
    };
    let start = |file: &str| {
        let flags = ["--city", file, "--gateways", "1", "--drones", "3"];
        Installation::start(&folder.path().join("data"), &flags, &[])
    };
    let up = start(TOWN);
    let first = current_city(&up).await;

    let report = city(&up, &["check", ZONES]).await.expect("the file is good");
    assert!(report.contains("ed318.json, features[2] \"Elsewhere\""), "{report}");
    let bad = write("bad.geojson", r#"{"type": "Point", "coordinates": [46.95, 7.4]}"#);
    let error = city(&up, &["set", ZONES, &bad]).await.expect_err("it is rejected");
    assert!(error.contains("bad.geojson: lat 7.4, lon 46.95"), "{error}");
    assert_eq!(current_city(&up).await, first);

    city(&up, &["add", ZONES, "--name", "Fair"]).await.expect("they are added");
    assert_eq!(current_city(&up).await.no_fly.zones().len(), 2);
    city(&up, &["remove", "Fair"]).await.expect("they are removed");
    assert_eq!(current_city(&up).await, first);
    let flags = ["check", "--area", TOWN, "--chargers", TOWN, "--zones", ZONES, "--ceiling-m", "120", "--stay-in-area"];
    let report = city(&up, &flags).await.expect("the files are good");
    assert!(["120 m above", "stay in the area", "reachable"].iter().all(|line| report.contains(line)), "{report}");

    city(&up, &["set", ZONES, "--except", "T2", "--name", "Città & Co"]).await.expect("it is set");
    let second = current_city(&up).await;
    assert_eq!((second.name.as_deref(), second.no_fly.zones().len()), (Some("Città & Co"), 1));
    up.stop_promptly();
    let up = start(TOWN);
    assert_eq!(current_city(&up).await, second, "unchanged files undo nothing");

    let saved = write("saved.json", &city(&up, &["show"]).await.expect("it is shown"));
    city(&up, &["reset"]).await.expect("it is reset");
    assert_eq!(current_city(&up).await, ZonesConfig::rome(2, 2).expect("a grid"));
    city(&up, &["set", &saved]).await.expect("it is set");
    assert_eq!(current_city(&up).await, second);
    up.stop_promptly();

    let text = std::fs::read_to_string(TOWN).expect("the fixture");
    let up = start(&write("changed.geojson", &text.replace("Testtown", "Newtown")));
    let third = current_city(&up).await;
    assert!(third.name.as_deref() == Some("Newtown") && third.no_fly.is_empty());
}

#[tokio::test]
async fn files_are_checked_without_a_system() {
    // With this port base the command has no address to try.
    let check = async |file| dronedispatch(&["city", "check", file, "--port-base", "0"]).await;
    assert!(check(TOWN).await.expect("the file is good").contains("Testtown"));
    assert!(check(ZONES).await.expect_err("it has no area").contains("no area found"));

    let folder = tempfile::tempdir().expect("a temporary folder");
    let data = folder.path().join("data");
    let words = ["up", "--port-base", "0", "--city", ZONES, "--data-dir", data.to_str().expect("UTF-8")];
    let error = dronedispatch(&words).await.expect_err("it has no area");
    assert!(error.contains("--city") && !data.exists(), "{error}");
}
