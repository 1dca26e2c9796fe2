//! Data that a real drone has used are never simulated, whatever flags the next start has.

use serde_json::{Value, json};

use crate::installation::{Installation, TIMEOUT};
use crate::process::wait_until;
use crate::system::{FAST_FLIGHTS, order, turn};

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
