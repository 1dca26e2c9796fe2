//! Each step of an order is an event, once.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use uuid::Uuid;

use super::eventually;
use super::receiver::{Received, Receiver};
use super::service::Distributor;

fn now() -> f64 {
    std::time::SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs_f64()
}

/// An order with these steps.
pub(crate) fn order(id: &str, steps: &[&str]) -> Value {
    let at = now();
    let entry = |(n, status): (usize, &&str)| json!({ "at": at + n as f64 / 1_000.0, "status": status });
    let history: Vec<Value> = steps.iter().enumerate().map(entry).collect();
    json!({ "id": id, "status": steps.last().unwrap(), "history": history, "reference": "A-1042" })
}

#[tokio::test(flavor = "multi_thread")]
async fn a_subscriber_hears_of_each_step_once_although_the_distributor_is_away() {
    let mut distributor = Distributor::start().await;
    let kv = distributor.kv.client();
    let id = Uuid::now_v7().to_string();
    let key = format!("delivery:{id}");
    let mut record = order(&id, &["pending"]);
    kv.put(&key, &record).await.unwrap();
    let receiver = Receiver::start().await;
    distributor.register("shop", &receiver.url(), &["delivery_*"]).await;
    let step = async |record: &mut Value, status: &str| {
        record["status"] = json!(status);
        record["history"].as_array_mut().unwrap().push(json!({ "at": now(), "status": status }));
        kv.put(&key, record).await.unwrap();
    };
    step(&mut record, "assigned").await;
    assert_eq!(steps(&receiver, 1).await, ["delivery_assigned"], "from its registration on");
    let first = receiver.received();
    assert_eq!((&first[0].body["data"]["id"], &first[0].body["data"]["reference"]), (&json!(id), &json!("A-1042")));

    distributor.kill().await;
    step(&mut record, "in_flight").await;
    let other = Uuid::now_v7().to_string();
    kv.put(&format!("delivery:{other}"), &order(&other, &["pending", "cancelled"])).await.unwrap();
    distributor.start_again().await;
    steps(&receiver, 4).await;
    // A change without a new step is no event.
    record["waits_for"] = json!("nothing");
    kv.put(&key, &record).await.unwrap();
    step(&mut record, "delivered").await;
    let expected =
        ["delivery_assigned", "delivery_cancelled", "delivery_completed", "delivery_in_flight", "delivery_pending"];
    assert_eq!(steps(&receiver, 5).await, expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn after_downtime_each_event_shows_its_own_step() {
    let mut distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    distributor.register("shop", &receiver.url(), &["delivery_*"]).await;
    distributor.kill().await;
    let (id, at) = (Uuid::now_v7().to_string(), now().ceil());
    let record = json!({
        "id": id, "status": "delivered", "drone_id": "d1", "leg": null,
        "assigned_at": at + 0.25, "picked_up_at": at + 0.5, "delivered_at": at + 0.75,
        "history": [
            { "at": at, "status": "pending" },
            { "at": at + 0.25, "status": "assigned", "leg": "to_origin", "drone_id": "d1" },
            { "at": at + 0.5, "status": "in_flight", "leg": "to_origin", "drone_id": "d1" },
            { "at": at + 0.5, "status": "in_flight", "leg": "to_destination", "drone_id": "d1" },
            { "at": at + 0.75, "status": "delivered", "drone_id": "d1" },
        ],
    });
    let kv = distributor.kv.client();
    kv.put(&format!("delivery:{id}"), &record).await.unwrap();
    distributor.start_again().await;
    let mut events: Vec<Value> = receiver.wait_for(5).await.into_iter().map(|one| one.body).collect();
    events.sort_by_key(|event| event["sequence"].as_u64());
    let shown = events.iter().map(|event| {
        let (data, ms) = (&event["data"], event["timestamp_ms"].as_f64().unwrap() - at * 1_000.0);
        let times = ["assigned_at", "picked_up_at", "delivered_at"].into_iter().filter(|name| data.get(name).is_some());
        json!([event["sequence"], ms, data["status"], data["leg"], data["drone_id"], times.count()])
    });
    assert_eq!(
        shown.collect::<Value>(),
        json!([
            [1, 0.0, "pending", null, null, 0],
            [2, 250.0, "assigned", "to_origin", "d1", 1],
            [3, 500.0, "in_flight", "to_origin", "d1", 1],
            [4, 500.0, "in_flight", "to_destination", "d1", 2],
            [5, 750.0, "delivered", null, "d1", 3],
        ])
    );
}

/// The types of the first so many events, sorted. What is repeated after a crash has the id of the first.
async fn steps(receiver: &Receiver, count: usize) -> Vec<String> {
    let events = eventually(&format!("{count} events"), async || {
        let event = |one: &Received| {
            let name = one.body["type"].as_str().unwrap().to_owned();
            (one.header("webhook-id").to_owned(), name)
        };
        let events: BTreeMap<String, String> = receiver.received().iter().map(event).collect();
        (events.len() >= count).then_some(events)
    })
    .await;
    let mut steps: Vec<String> = events.into_values().collect();
    steps.sort();
    steps
}
