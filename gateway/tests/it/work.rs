//! Counts a gateway's KV operations and messages, so that added work shows in review. The dispatcher has a test of the same name.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::Query;
use bus::{Bus, Topic};
use domain::geo::Point;
use http::{Method, Uri};
use kv_client::testing::FakeKv;
use serde_json::Value;
use tokio::net::TcpListener;
use tokio::time::{Instant, sleep, timeout};

use crate::fleet_kind::report;
use crate::world::{World, an_order};

/// Playback refreshes the statistics by the time of day, which this test does not control.
const BY_WALL_CLOCK: f64 = f64::INFINITY;

/// The operations of a gateway's periodic loops, and the most of each in a second.
const POLLS: [(&str, f64); 10] = [
    ("cas gateway:", 0.5),
    ("get fleet_kind", 1.1),
    ("get fleet_out_of_service", 0.2),
    ("get gateway:", 0.5),
    ("get stats:", BY_WALL_CLOCK),
    ("get zones_config", 2.1),
    ("get zones_fallback", 0.1),
    ("scan alert:", 0.2),
    ("scan delivery:", BY_WALL_CLOCK),
    ("scan zones_geometry:", 0.1),
];

/// Operations by their name and the prefix of their key.
type Counts = Arc<Mutex<BTreeMap<String, u32>>>;

/// The operations of a request to the KV.
fn operations(method: &Method, uri: &Uri, body: &[u8]) -> Vec<String> {
    let named = |name: &str, key: &str| format!("{name} {}", key.split_inclusive(':').next().unwrap());
    let of_json = |op: &Value| named(op["op"].as_str().unwrap_or("cas"), op["key"].as_str().unwrap());
    let json = || serde_json::from_slice::<Value>(body).unwrap();
    match uri.path() {
        // The probe of a new connection reaches no node.
        "/health" => Vec::new(),
        "/kv/batch" => json()["ops"].as_array().unwrap().iter().map(of_json).collect(),
        "/kv/cas" => vec![of_json(&json())],
        "/kv" => vec![named("scan", &Query::<BTreeMap<String, String>>::try_from_uri(uri).unwrap()["prefix"])],
        path => {
            let key = kv_api::decode_key(path.trim_start_matches("/kv/")).unwrap();
            vec![named(&method.as_str().to_lowercase(), &key)]
        }
    }
}

/// A gateway that has done its first reads, and reaches the KV through a proxy that counts.
async fn counted() -> (World, Counts) {
    test_support::idle_clock::start();
    let (mut kv, counts) = (FakeKv::start().await, Counts::default());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let target = std::mem::replace(&mut kv.url, format!("http://{}", listener.local_addr().unwrap()));
    let (client, seen) = (reqwest::Client::new(), Arc::clone(&counts));
    let proxy = Router::new().fallback(move |method: Method, uri: Uri, body: Bytes| async move {
        for name in operations(&method, &uri, &body) {
            *seen.lock().unwrap().entry(name).or_default() += 1;
        }
        let response = client.request(method, format!("{target}{uri}")).body(body).send().await.unwrap();
        http::Response::from(response).map(Body::new)
    });
    tokio::spawn(axum::serve(listener, proxy).into_future());
    let world = World::on(kv, 1, &[]).await;
    // The first sweep of idempotency keys comes last, within three seconds.
    sleep(Duration::from_millis(3_500)).await;
    counts.lock().unwrap().clear();
    (world, counts)
}

/// Checks the rates of the [`POLLS`], and returns all other operations.
fn beyond_polls(counts: &Counts, since: Instant) -> BTreeMap<String, u32> {
    let (mut counts, seconds) = (std::mem::take(&mut *counts.lock().unwrap()), since.elapsed().as_secs_f64());
    for (name, per_sec) in POLLS {
        let count = counts.remove(name).unwrap_or(0);
        // Up to two loops make the same read, and each may begin with one.
        assert!(f64::from(count) <= per_sec * seconds + 2.0, "{count} times {name} in {seconds} s");
    }
    counts
}

#[tokio::test]
async fn idle_seconds_and_accepted_orders() {
    const ORDERS: u32 = 40;
    let (world, counts) = counted().await;
    let mut notifications = world.bus.subscribe(&Topic::work("delivery_requests"), 100).await;
    let idle_since = Instant::now();
    sleep(Duration::from_secs(3)).await;
    assert_eq!(beyond_polls(&counts, idle_since), BTreeMap::new());

    let since = Instant::now();
    for number in 0..ORDERS {
        assert_eq!(world.order_with_key(&number.to_string(), &an_order()).await.0, 201);
        notifications.next().await.unwrap().ack().await;
        assert!(timeout(Duration::from_millis(40), notifications.next()).await.is_err(), "one message for each order");
    }
    world.until("all are in the index", async || world.index().len() == ORDERS as usize).await;
    let mut work = beyond_polls(&counts, since);
    for name in ["get deliveries_index", "cas deliveries_index"] {
        let count = work.remove(name).unwrap();
        assert!(u64::from(count) <= 10 + since.elapsed().as_secs(), "{count} times {name}");
    }
    let expected = ["cas idem:", "put open:", "cas delivery:"].map(|name| (name.to_owned(), ORDERS));
    assert_eq!(work, expected.into());
}

#[tokio::test]
async fn a_known_drone_s_report_does_not_read_the_kind_of_the_data() {
    const REPORTS: u32 = 20;
    let (world, counts) = counted().await;
    let place = Point::new(41.88, 12.48);
    report(&world, place).await;
    counts.lock().unwrap().clear();
    let since = Instant::now();
    for _ in 0..REPORTS {
        report(&world, place).await;
    }
    let reads = counts.lock().unwrap().get("get fleet_kind").copied().unwrap_or(0);
    assert!(u64::from(reads) <= 2 + since.elapsed().as_secs(), "{reads} reads");
}
