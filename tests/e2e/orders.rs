//! The behaviour that order generators and students' scripts rely on.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use serde_json::{Value, json};
use test_support::speed;

use crate::process::wait_until;
use crate::system::{Options, System, body, id_of, lb_retries, order, place_new, send, turn};

#[tokio::test]
async fn orders_are_accepted_once_delivered_and_spread_over_the_gateways() {
    let _turn = turn().await;
    let mut system = System::start(Options::fast()).await;
    let lb = system.lb.url();

    // Two requests with the same key: 201, then 200, with the same id and a single document.
    let first = place_new(&system.http, &lb, &order(1), "same").await;
    // A repeated request gets the order's current state.
    if lb_retries(&system.http, &lb).await == 0 {
        assert_eq!((&first["status"], &first["drone_id"]), (&json!("pending"), &Value::Null), "{first}");
    }
    let repeat = system.order(&order(1), Some("same")).await;
    assert_eq!(repeat.status(), 200);
    let id = id_of(repeat).await;
    assert_eq!(first["id"], json!(id));
    let other = system.order(&order(2), Some("same")).await;
    assert_eq!(other.status(), 422, "the same key with another body: {}", body(other).await);

    // Fifty concurrent requests with the same key.
    let (racing, retries) = (order(3), lb_retries(&system.http, &lb).await);
    let responses = join_all((0..50).map(|_| system.order(&racing, Some("race")))).await;
    let created = responses.iter().filter(|response| response.status() == 201).count();
    let repeated = responses.iter().filter(|response| response.status() == 200).count();
    // lb drops the one 201 if it repeats that request.
    let was_dropped = repeated == 50 && lb_retries(&system.http, &lb).await > retries;
    if (created, repeated) != (1, 49) && !was_dropped {
        let others = join_all(responses.into_iter().filter(|response| response.status() != 200).map(body)).await;
        panic!("{created} were created and {repeated} repeated; expected 1 and 49: {others:?}");
    }
    let ids: BTreeSet<String> = join_all(responses.into_iter().map(id_of)).await.into_iter().collect();
    assert_eq!(ids.len(), 1, "{ids:?}");
    let raced = ids.into_iter().next().expect("one");
    let listed = async |wanted: &str| {
        let index = system.kv.get("deliveries_index").await.unwrap_or_default();
        index.as_array().map_or(0, |ids| ids.iter().filter(|id| **id == *wanted).count())
    };
    for wanted in [&id, &raced] {
        wait_until(Duration::from_secs(5), "the order is in deliveries_index", async || listed(wanted).await > 0).await;
        assert_eq!(listed(wanted).await, 1, "once");
    }
    let records = body(send(system.kv.http.get(system.kv.url("/kv?prefix=delivery:"))).await).await;
    assert_eq!(records["items"].as_array().map(Vec::len), Some(2), "one document per order");

    system.all_delivered(&[id, raced], Duration::from_secs(90)).await;

    // Every gateway handled some of the orders. lb skips one that was silent, so after that the shares depend on the machine's speed.
    let mut shares = Vec::new();
    for gateway in &system.gateways {
        let text = send(system.http.get(format!("{}/metrics", gateway.url()))).await.text().await.expect("text");
        let count = |line: &str| line.rsplit(' ').next().and_then(|n| n.parse::<f64>().ok()).unwrap_or_default();
        let requests = |line: &&str| line.starts_with("gateway_http_requests_total") && line.contains("/deliveries");
        shares.push(text.lines().filter(requests).map(count).sum::<f64>());
    }
    let (is_spread, found) = (shares.iter().all(|share| *share > 10.0), format!("requests per gateway: {shares:?}"));
    assert!(is_spread || lb_retries(&system.http, &lb).await > 0, "{found}");
    speed::check(is_spread, &found);

    // One gateway dies. Requests that may be retried never fail. Once lb has noticed, no request fails.
    system.gateways[1].kill();
    for n in 0..60 {
        place_new(&system.http, &lb, &order(n), &format!("after-{n}")).await;
        let read = send(system.http.get(system.url("/health"))).await;
        assert_eq!(read.status(), 200, "read {n}");
    }
    let begun = Instant::now();
    for n in 0..30 {
        let response = system.order(&order(n), None).await;
        assert_eq!(response.status(), 201, "order {n} without a key: {}", body(response).await);
    }
    speed::check_time("thirty orders", begun.elapsed(), Duration::from_secs(4));
}

#[tokio::test]
async fn zones_drones_orders_and_the_dashboard_are_served() {
    let _turn = turn().await;
    let system = System::start(Options::default()).await;
    let get = async |path: &str| body(send(system.http.get(system.url(path))).await).await;
    let zones = get("/zones").await;
    assert_eq!((&zones["rows"], &zones["cols"]), (&json!(2), &json!(2)));
    assert_eq!(zones["zones"][0]["name"], "zone 0");
    assert_eq!(zones["bounds"]["lat_max"], json!(41.98));
    assert_eq!(system.kv.get("zones_config").await, Some(zones));
    let drones = get("/drones").await;
    assert_eq!(drones["count"], 18);
    assert!(drones["items"][0]["zone"].is_string(), "{drones}");
    let one = get("/drones/drone-1").await;
    assert_eq!((&one["id"], &one["type"]), (&json!("drone-1"), &json!("light")));
    // drone-sim writes the index after the drones.
    wait_until(speed::HUNG_AFTER, "the index names every drone", async || {
        let ids = system.kv.get("drones_index").await;
        ids.and_then(|ids| ids.as_array().map(Vec::len)) == Some(18)
    })
    .await;
    for n in 0..3 {
        assert_eq!(system.order(&order(n), None).await.status(), 201);
    }
    let newest = get("/deliveries?limit=2").await;
    assert_eq!(newest["count"], 2);
    let ids: Vec<_> = newest["items"].as_array().expect("items").iter().map(|item| item["id"].as_str()).collect();
    assert!(ids[0] > ids[1], "newest first");
    let page = send(system.http.get(system.url("/"))).await;
    assert!(page.url().path().starts_with("/dashboard"), "redirected to {}", page.url());
    assert!(page.text().await.expect("text").contains("data-testid"));
    for server in [system.kv.front(), &system.kv.stores[0], &system.dispatcher, &system.drones[0], &system.gateways[0]]
    {
        for path in ["/health", "/ready", "/metrics"] {
            let response = send(system.http.get(format!("{}{path}", server.url()))).await;
            assert_eq!(response.status(), 200, "{server:?} {path}");
        }
    }
}
