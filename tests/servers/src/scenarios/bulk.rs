//! Helpers of the scenarios whose cost must not grow with the data.

use std::collections::BTreeSet;
use std::num::NonZeroU16;
use std::ops::Range;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::sleep;
use virtual_time::child::{Runner, variable};
use virtual_time::{eventually, ms, now, secs};

use crate::cluster::{Cluster, Files, Server};

/// Runs the calling test with a tenth of `size`, and with all of it. `SIMULATE_SCALE` multiplies both.
pub fn at_two_sizes(size: u64, test: impl AsyncFnOnce(u64) + Send + 'static) {
    let runner = Runner::new(test);
    let scale = variable("SIMULATE_SCALE", "a whole number from 1 to 65535");
    let scale = scale.map_or(1, |scale: NonZeroU16| u64::from(scale.get()));
    for size in [scale * size / 10, scale * size] {
        // The size is the seed too.
        match runner.run(size, std::env::var("LOG").ok().as_deref()) {
            Ok(output) => println!("size {size}:\n{output}"),
            Err(output) => panic!("size {size}:\n{output}"),
        }
    }
}

pub fn key(number: u64) -> String {
    format!("k{number:06}")
}

pub fn put_of(bytes: u64) -> Value {
    json!({"op": "put", "value": "x".repeat(bytes as usize)})
}

/// Applies an operation of a batch to each of these keys.
pub async fn apply(front: &Server, keys: Range<u64>, op: &Value) {
    let at_once = (1_000_000 / op.to_string().len()).clamp(1, 250);
    for numbers in Vec::from_iter(keys).chunks(at_once) {
        let ops = Value::from_iter(numbers.iter().map(|number| {
            let mut op = op.clone();
            op["key"] = key(*number).into();
            op
        }));
        let response = front.request("POST /kv/batch", json!({"ops": ops})).await.ok().unwrap();
        assert_eq!(response["results"].as_array().unwrap().iter().find(|result| result["ok"] != true), None);
    }
}

/// Reads all keys, as a backup does.
pub async fn export(front: &Server) -> Result<(), String> {
    let mut page = front.get("/export").await.ok()?;
    while let Some(next) = page["next"].as_str() {
        page = front.get(&format!("/export?after={next}")).await.ok()?;
    }
    Ok(())
}

pub fn restart_on(node: &Server, files: &Files) {
    node.kill();
    node.replace_files(files);
    node.start();
}

/// Returns how long that took.
pub async fn until_voting(node: &Server, limit: Duration) -> Duration {
    let began = now();
    sleep(ms(100)).await;
    eventually("the node votes", limit, async || node.get("/ready/voting").await.ok()).await;
    now() - began
}

pub async fn until_no_hints(cluster: &Cluster, limit: Duration) {
    eventually("the hints are handed off", limit, async || {
        sleep(ms(200)).await;
        let hints = cluster.fronts[0].get("/cluster").await.ok()?["hints_waiting"].take();
        (hints == 0).then_some(()).ok_or(hints.to_string())
    })
    .await;
}

pub async fn records(node: &Server) -> u64 {
    node.get("/status").await.ok().unwrap()["records"].as_u64().unwrap()
}

/// The bytes that all servers have sent.
pub fn traffic(cluster: &Cluster) -> u64 {
    let machines = BTreeSet::from_iter(cluster.servers().map(|server| server.machine));
    machines.iter().map(|machine| machine.link(|link| link.sent_bytes)).sum()
}

pub async fn traffic_per_sec(cluster: &Cluster, seconds: u64) -> u64 {
    let before = traffic(cluster);
    sleep(secs(seconds)).await;
    (traffic(cluster) - before) / seconds
}
