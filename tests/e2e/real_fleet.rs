//! Data that a real drone has used are never simulated, and a stop outlasts a late request and a restore.

use serde_json::{Value, json};

use crate::installation::{Installation, TIMEOUT};
use crate::process::wait_until;
use crate::system::{FAST_FLIGHTS, Options, System, body, lb_retries, ok, order, send, turn};

/// The generator would place an order at once, and many more within a second.
const EAGER: [(&str, &str); 1] = [("LOW_RPS", "20")];

async fn get(up: &Installation, path: &str) -> Value {
    up.call("", &format!("GET {path}"), &Value::Null).await
}

#[tokio::test]
async fn a_restart_without_flags_simulates_nothing_until_the_data_are_made_a_demo() {
    let _turn = turn().await;
    let data = tempfile::tempdir().expect("a temporary folder");
    let up = Installation::start_with_orders(data.path(), &["--drones", "0"], &EAGER);
    let report = json!({"pos": {"lat": 41.85, "lon": 12.54}, "battery": 87});
    up.call("", "POST /drones/my-drone/report", &report).await;
    // It is too heavy for that drone, so only a simulated one could deliver it.
    let mut heavy = order(1);
    heavy["weight"] = 9.into();
    let placed = up.call("", "POST /deliveries", &heavy).await;
    let path = format!("/deliveries/{}", placed["id"].as_str().expect("an id"));
    up.stop();

    let up = Installation::start_with_orders(data.path(), &[], &[&EAGER[..], &FAST_FLIGHTS].concat());
    assert!(up.has_announced("fleet      real"));
    let mut printed = String::new();
    wait_until(TIMEOUT, "the simulator and the generator idle", async || {
        printed.extend(up.lines.try_iter());
        ["no drone is simulated", "no orders are made up"]
            .iter()
            .all(|text| printed.contains(text) || up.has_announced(text))
    })
    .await;
    assert_eq!(get(&up, "/drones").await["count"], 1);
    assert_eq!(get(&up, "/deliveries").await["items"].as_array().map(Vec::len), Some(1));
    assert_eq!(get(&up, &path).await["status"], "pending");

    // This also waits until the drone counts as switched off.
    let lb = up.lb();
    let command = ["fleet", "--url", &lb, "demo", "--simulate-open-orders"];
    wait_until(TIMEOUT, "the data are a demo", async || up.run(&command, "").await.is_success).await;
    up.reaches("", &path, "delivered").await;
    wait_until(TIMEOUT, "the generator resumes", async || {
        get(&up, "/deliveries").await["items"].as_array().is_some_and(|items| items.len() > 1)
    })
    .await;
    up.stop();
}

#[tokio::test]
async fn a_restore_stops_a_real_fleet_and_an_order_that_has_arrived_since_is_not_flown_again() {
    let _turn = turn().await;
    let [data, new_data] = [(); 2].map(|()| tempfile::tempdir().expect("a temporary folder"));
    let up = Installation::start(data.path(), &["--drones", "0"], &[]);
    let mut parcel = order(1);
    parcel["weight"] = 1.into();
    let report = json!({"pos": parcel["origin"], "battery": 100, "landed": false});
    let goal = async |up: &Installation| up.call("", "POST /drones/my-drone/report", &report).await["goal"].take();
    goal(&up).await;
    let id = up.call("", "POST /deliveries", &parcel).await["id"].as_str().expect("an id").to_owned();
    wait_until(TIMEOUT, "the drone has the parcel", async || goal(&up).await["action"] == "deliver").await;
    let file = up.file("all.jsonl");
    assert!(up.transfer(&["backup", &file], "").await.is_success);
    up.stop();

    let up = Installation::start(new_data.path(), &["--kv-only"], &[]);
    let restored = up.transfer(&["restore", &file, "--parts", "kv"], "").await;
    assert!(restored.is_success && restored.stderr.contains("is now out of service"), "{}", restored.stderr);
    assert!(restored.stderr.contains(&id), "{}", restored.stderr);
    up.stop();

    let up = Installation::start(new_data.path(), &[], &[]);
    let held = goal(&up).await;
    assert_eq!([&held["action"], &held["waypoints"]], [&json!("hold"), &json!([])]);
    let lb = up.lb();
    for words in [&["end", &id, "--delivered", "--reason", "flown"][..], &["resume", "--all"]] {
        let done = up.run(&[&["fleet", "--url", &lb], words].concat(), "").await;
        assert!(done.is_success, "{}", done.stderr);
    }
    assert_eq!(get(&up, &format!("/deliveries/{id}")).await["status"], "delivered");
    assert_eq!(goal(&up).await["delivery_id"], Value::Null);
    up.stop();
}

#[tokio::test]
async fn a_resume_that_waited_in_a_paused_gateway_lifts_no_later_stop() {
    let _turn = turn().await;
    let system = System::start(Options::default()).await;
    let (http, paused, other) = (&system.http, &system.gateways[0], &system.gateways[1]);
    let stop_url = format!("{}/fleet/out-of-service", other.url());
    let resumes = async || {
        let metrics = send(http.get(format!("{}/metrics", paused.url()))).await.text().await.expect("text");
        let is_resume = |line: &&str| line.contains("DELETE") && line.contains("/fleet/out-of-service");
        metrics.lines().filter(is_resume).map(str::to_owned).collect::<Vec<_>>()
    };
    // lb ejects a gateway that is silent for long, so each attempt pauses it anew.
    wait_until(TIMEOUT, "lb has repeated a resume at another gateway", async || {
        let (retries, handled) = (lb_retries(http, &system.lb.url()).await, resumes().await);
        assert!(ok(http.put(&stop_url)).await);
        paused.signal("STOP");
        assert!(ok(http.delete(system.url("/fleet/out-of-service"))).await);
        let was_repeated = lb_retries(http, &system.lb.url()).await > retries;
        assert!(ok(http.put(&stop_url)).await);
        paused.signal("CONT");
        // The gateway may drop the request instead, because lb has closed its connection.
        was_repeated && resumes().await != handled
    })
    .await;
    assert!(body(send(http.get(&stop_url)).await).await["out_of_service"].is_object());
}
