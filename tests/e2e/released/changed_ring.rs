//! An installation with a city and a waiting loop, whose stored ring has other ports than it runs on now. Backups of format 2 and 3.

use std::path::Path;
use std::time::Duration;

use serde_json::Value;

use super::{NEW_NODES, grow, offset_after_ms, unpack};
use crate::installation::Installation;
use crate::process::dronedispatch;
use crate::system::turn;

const STOPPED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/e2e/released/format-6.tar.gz");
/// The same contents after `kill -9`, so its logs have to be replayed. Its nodes have identities.
const KILLED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/e2e/released/identity-1.tar.gz");
/// The same in format 7, also after `kill -9`.
const WITH_CHECKSUMS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/e2e/released/format-7.tar.gz");
/// The same with workflow database 10.
const RELEASE_0_1_1: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/e2e/released/0.1.1.tar.gz");
/// The same with distributor database 16, workflow database 11, and a request for a drone.
const RELEASE_0_1_2: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/e2e/released/0.1.2.tar.gz");
/// The same with distributor database 17, workflow database 12, availability zones, and the stop of a deleted drone.
const RELEASE_0_1_3: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/e2e/released/0.1.3.tar.gz");

fn start(dir: &Path, manifest: &Value, data: &str, flags: &[&str]) -> Installation {
    let (clock, made_at) = (dir.join("clock"), manifest["made_at"].as_f64().expect("a time"));
    std::fs::write(&clock, offset_after_ms(Duration::from_secs_f64(made_at)).to_string()).expect("a file");
    let settings = [("TEST_CLOCK_OFFSET_FILE", clock.to_str().expect("UTF-8")), ("ENCRYPT_PAYLOADS", "1")];
    Installation::start(&dir.join(data), flags, &settings)
}

async fn get(system: &Installation, path: &str) -> Value {
    system.call("", &format!("GET {path}"), &Value::Null).await
}

async fn compare_notes(system: &Installation, manifest: &Value) {
    let notes = get(system, "/kv?prefix=note:&limit=1000").await;
    assert_eq!(notes["items"].as_array().expect("items").len(), manifest["notes"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long: a change of the ring"]
async fn a_data_folder_opens_on_other_ports_and_grows() {
    opens_and_grows(STOPPED).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long: a change of the ring"]
async fn a_data_folder_opens_after_a_kill_and_grows() {
    opens_and_grows(KILLED).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long: a change of the ring"]
async fn a_data_folder_with_checksums_opens_and_grows() {
    opens_and_grows(WITH_CHECKSUMS).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long: a change of the ring"]
async fn the_data_folder_of_0_1_1_opens_and_grows() {
    opens_and_grows(RELEASE_0_1_1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long: a change of the ring"]
async fn the_data_folder_of_0_1_2_opens_and_grows() {
    opens_and_grows(RELEASE_0_1_2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long: a change of the ring"]
async fn the_data_folder_of_0_1_3_opens_and_grows() {
    opens_and_grows(RELEASE_0_1_3).await;
}

async fn opens_and_grows(archive: &str) {
    let _turn = turn().await;
    let (dir, manifest) = unpack(archive);
    let system = start(dir.path(), &manifest, "data", &[]);
    let text = |field: &str| manifest[field].as_str().expect(field);
    system.serves("").await;
    let zones = manifest.get("zones").and_then(Value::as_array);
    let names = match zones {
        // A ring with zones takes only nodes that have one.
        Some(zones) => [0, 1].map(|index| format!("{}/new{index}", zones[index].as_str().expect("a zone"))),
        None => NEW_NODES.map(str::to_owned),
    };
    let _new_nodes = grow(dir.path(), names.each_ref().map(String::as_str), &[], async |words| {
        dronedispatch(&[words, &["--url", &system.kv()]].concat()).await
    })
    .await;

    compare_notes(&system, &manifest).await;
    assert_eq!(get(&system, "/kv/visits").await["value"], manifest["counter"]);
    assert!(get(&system, "/zones").await.to_string().contains(text("city")));
    for order in ["order", "open_order"].map(text) {
        assert_eq!(get(&system, &format!("/deliveries/{order}")).await["id"], order);
    }
    let stopped = get(&system, &format!("/drones/{}", text("out_of_service"))).await;
    assert!(stopped["out_of_service"].is_object(), "{stopped}");
    if let Some(drone) = manifest.get("requested_drone") {
        let request = get(&system, &format!("/deliveries/{}/assignment", text("open_order"))).await;
        assert_eq!(&request["drone_id"], drone);
    }
    if let Some(zones) = zones {
        let ring = system.run(&["ring", "status", "--json", "--url", &system.kv()], "").await;
        let ring: Value = serde_json::from_str(&ring.stdout).expect("JSON");
        assert_eq!(ring["zones"].as_object().expect("zones").len(), zones.len(), "{ring}");
        for zone in zones {
            assert!(ring["zones"][zone.as_str().expect("a zone")].is_array(), "{ring}");
        }
    }
    if let Some(drone) = manifest.get("deleted_drone") {
        let stops = get(&system, "/fleet/out-of-service").await;
        assert_eq!(&stops["unmarked"][0]["id"], drone, "{stops}");
    }
    system.reaches("", &format!("/api/v1/workflows/{}/status", text("loop")), "running").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn released_backups_restore() {
    for archive in [STOPPED, KILLED, RELEASE_0_1_1, RELEASE_0_1_2, RELEASE_0_1_3] {
        backups_restore(archive).await;
    }
}

async fn backups_restore(archive: &str) {
    let _turn = turn().await;
    let (dir, manifest) = unpack(archive);
    for name in ["all", "notes"] {
        std::fs::create_dir(dir.path().join(name)).expect("a folder");
        let [key, copy] = ["data", name].map(|data| dir.path().join(data).join("distributor.key"));
        std::fs::copy(key, copy).expect("a copy");
        let system = start(dir.path(), &manifest, name, &["--kv-only"]);
        let file = dir.path().join(name).with_extension("jsonl");
        let words = ["restore", file.to_str().expect("UTF-8")];
        let restored = match name {
            "all" => system.transfer(&words, "").await,
            _ => system.run(&[&words[..], &["--url", &system.kv()]].concat(), "").await,
        };
        assert!(restored.is_success, "{restored:?}");
        compare_notes(&system, &manifest).await;
    }
}
