//! `not_before` and the limit on the weight.

use serde_json::{Value, json};

use crate::world::{World, an_order};

fn order_with(field: &str, value: impl Into<Value>) -> Value {
    let mut order = an_order();
    order[field] = value.into();
    order
}

/// The status and the warnings of an order with this weight.
async fn weigh(world: &World, kg: f64) -> (u16, Vec<String>) {
    let request = world.client.post(world.url("/deliveries"));
    let response = request.json(&order_with("weight", kg)).send().await.unwrap();
    let warnings = response.headers().get_all("x-warning").iter();
    let warnings = warnings.map(|text| text.to_str().unwrap().to_owned()).collect();
    (response.status().as_u16(), warnings)
}

#[tokio::test]
async fn a_scheduled_order_shows_why_it_waits_and_can_be_cancelled() {
    let world = World::start().await;
    let (status, record) = world.order_with_key("k", &order_with("not_before", 4e9)).await;
    assert_eq!((status, &record["status"], &record["not_before"]), (201, &json!("pending"), &json!(4e9)));
    assert_eq!(record["waits_for"], "scheduled for later (not_before)");
    let id = record["id"].as_str().unwrap();
    assert!(world.kv.value(&format!("index:due:004000000000:{id}")).is_some());
    for (order, status) in [
        (order_with("not_before", 4_000_000_000_u64), 200),
        (order_with("not_before", "2096-10-02T09:06:40+02:00"), 200),
        (order_with("not_before", 5e9), 422),
        (an_order(), 422),
    ] {
        assert_eq!(world.order_with_key("k", &order).await.0, status);
    }
    let (status, cancelled) = world.delete(&format!("/deliveries/{id}")).await;
    assert_eq!((status, cancelled.get("waits_for")), (200, None));

    let (status, past) = world.post_text(order_with("not_before", 1.5e9).to_string()).await;
    assert_eq!((status, past.get("waits_for")), (201, None));
    assert_eq!(world.order().await.get("not_before"), None);
}

#[tokio::test]
async fn latencies_count_from_not_before() {
    let world = World::start().await;
    let mut record = world.order().await;
    let now = record["timestamp"].as_f64().unwrap().floor();
    for (field, at) in [("timestamp", -500.0), ("not_before", -50.0), ("assigned_at", -48.0), ("delivered_at", -10.0)] {
        record[field] = json!(now + at);
    }
    record["status"] = json!("delivered");
    world.kv.set(&format!("delivery:{}", record["id"].as_str().unwrap()), &record);
    let latency = async || world.get("/stats").await.1["latency"].take();
    world.until("it is counted", async || latency().await["bound"]["count"] == 1).await;
    let latency = latency().await;
    let latencies = [&latency["assign"]["max_sec"], &latency["deliver"]["max_sec"], &latency["bound"]["mean_sec"]];
    assert_eq!(latencies.map(Value::as_f64), [Some(2.0), Some(40.0), Some(40.0)]);
}

#[tokio::test]
async fn an_order_above_100_kg_is_rejected_unless_it_was_accepted_before() {
    let world = World::prepared(&["--max-weight-kg", "2000"], |_| {}).await;
    assert_eq!(weigh(&world, 2_000.0).await, (201, vec![]));
    let heavy = order_with("weight", 1_500);
    let (_, first) = world.order_with_key("before", &heavy).await;

    let world = World::on(world.stop().await, 1, &[]).await;
    assert_eq!(weigh(&world, 100.0).await, (201, vec![]));
    assert_eq!(weigh(&world, 100.5).await.0, 422);
    let (status, error) = world.order_with_key("after", &heavy).await;
    assert_eq!((status, &error["field"]), (422, &json!("weight")));
    let expected = "weight: got 1500; expected at most 100 kg (MAX_WEIGHT_KG). The unit is kilograms, not grams";
    assert_eq!(error["detail"], expected);
    let (status, again) = world.order_with_key("before", &heavy).await;
    assert_eq!((status, &again["id"]), (200, &first["id"]));
    assert_eq!(world.order_with_key("before", &order_with("weight", 1_600)).await.0, 422);
}

#[test]
fn the_weight_limit_is_above_zero() {
    let parse = |flags: &[&str]| service::settings::try_parse_from::<gateway::Config>(["gateway"].iter().chain(flags));
    for bad in ["0", "NaN", "5kg"] {
        assert!(parse(&["--max-weight-kg", bad]).is_err(), "{bad}");
    }
}
