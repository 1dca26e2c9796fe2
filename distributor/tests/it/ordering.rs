//! Destinations that get the events of an order one after the other.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use axum::http::StatusCode;
use axum::{Json, Router};
use reqwest::Method;
use serde_json::{Value, json};
use uuid::Uuid;

use super::events::order;
use super::eventually;
use super::options::{patch, register};
use super::receiver::serve;
use super::service::Distributor;

const STEPS: [&str; 4] = ["pending", "assigned", "in_flight", "delivered"];

/// A receiver that rejects chosen events.
#[derive(Debug, Default)]
struct Log {
    /// The order and the sequence of each.
    rejected: Vec<(String, u64)>,
    /// The sequences that it has accepted, by order. A repetition after a crash counts once.
    accepted: BTreeMap<String, Vec<u64>>,
}

struct Shop {
    distributor: Distributor,
    path: String,
    log: Arc<Mutex<Log>>,
}

impl Shop {
    async fn start(is_ordered: bool) -> Self {
        let (distributor, log) = (Distributor::start().await, Arc::<Mutex<Log>>::default());
        let shared = Arc::clone(&log);
        let take = move |Json(body): Json<Value>| {
            let event = (body["data"]["id"].as_str().unwrap().to_owned(), body["sequence"].as_u64().unwrap());
            let mut log = shared.lock().unwrap();
            if log.rejected.contains(&event) {
                return std::future::ready(StatusCode::BAD_REQUEST);
            }
            let accepted = log.accepted.entry(event.0).or_default();
            accepted.push(event.1);
            accepted.dedup();
            std::future::ready(StatusCode::OK)
        };
        let url = serve(Router::new().fallback(take)).await;
        let fields = json!({ "ordered": is_ordered, "configuration": { "events": ["delivery_*"] } });
        let path = register(&distributor, &url, fields).await;
        Self { distributor, path, log }
    }

    /// Places an order with all steps, of which the shop rejects one. Returns its id, which is also its reference.
    async fn place(&self, rejected: Option<u64>) -> String {
        let id = Uuid::now_v7().to_string();
        self.log.lock().unwrap().rejected.extend(rejected.map(|sequence| (id.clone(), sequence)));
        let mut record = order(&id, &STEPS);
        record["reference"] = json!(id);
        self.distributor.kv.client().put(&format!("delivery:{id}"), &record).await.unwrap();
        id
    }

    /// Places an order whose first event fails. Returns its id and its messages, oldest first.
    async fn place_blocked(&self) -> (String, Vec<Value>) {
        let id = self.place(Some(1)).await;
        let messages = self.messages(&id, "retry").await;
        (id, messages)
    }

    /// The messages of an order, oldest first, once the first one has this status.
    async fn messages(&self, order: &str, status: &str) -> Vec<Value> {
        eventually(&format!("the first message is {status}"), async || {
            let list = self.distributor.get(&format!("/messages?reference={order}")).await;
            let messages: Vec<Value> = list["messages"].as_array().unwrap().iter().rev().cloned().collect();
            (messages.len() == STEPS.len() && messages[0]["status"] == status).then_some(messages)
        })
        .await
    }

    fn accepted(&self, order: &str) -> Vec<u64> {
        self.log.lock().unwrap().accepted.get(order).cloned().unwrap_or_default()
    }

    async fn wait_for(&self, order: &str, count: usize) -> Vec<u64> {
        let arrived = async || Some(self.accepted(order)).filter(|accepted| accepted.len() >= count);
        eventually(&format!("{count} events of {order}"), arrived).await
    }

    /// Cancels a message, which is refused during one of its attempts.
    async fn cancel(&self, message: &Value) {
        let path = format!("/distribution/{}/cancel", message["distribution_id"].as_str().unwrap());
        let cancel = async || (self.distributor.call(Method::POST, &path, Value::Null).await.0 == 200).then_some(());
        eventually("it is cancelled", cancel).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn later_events_wait_across_a_crash_and_other_orders_do_not() {
    let mut shop = Shop::start(true).await;
    let (blocked, messages) = shop.place_blocked().await;
    let waiting = &messages[2]["waiting"];
    assert_eq!(waiting["reason"], "ordering");
    assert!(waiting["detail"].as_str().unwrap().contains(messages[0]["webhook_id"].as_str().unwrap()), "{waiting}");
    shop.distributor.kill().await;
    shop.distributor.start_again().await;
    assert_eq!(shop.wait_for(&shop.place(None).await, 4).await, [1, 2, 3, 4]);
    assert_eq!(shop.accepted(&blocked).len(), 0);
    shop.log.lock().unwrap().rejected.clear();
    // An update ends the first message's backoff, and must not release the others.
    patch(&shop.distributor, &shop.path, json!({})).await;
    assert_eq!(shop.wait_for(&blocked, 4).await, [1, 2, 3, 4]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cancel_or_an_expiry_releases_the_next_event() {
    let mut shop = Shop::start(true).await;
    let (cancelled, messages) = shop.place_blocked().await;
    shop.cancel(&messages[1]).await;
    assert_eq!(shop.messages(&cancelled, "retry").await[2]["waiting"]["reason"], "ordering");
    shop.cancel(&messages[0]).await;
    assert_eq!(shop.wait_for(&cancelled, 2).await, [3, 4]);

    let (expired, messages) = shop.place_blocked().await;
    let [first, third] = [0, 2].map(|index| messages[index]["webhook_id"].as_str().unwrap());
    let expire = format!(
        "UPDATE jobs SET expires_at = 1 WHERE id IN ('{first}', '{third}'); UPDATE distribution_jobs SET has_own_expiry = 1"
    );
    shop.distributor.restart_after(&expire).await;
    assert_eq!(shop.wait_for(&expired, 2).await, [2, 4]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_erase_releases_the_next_event() {
    let mut shop = Shop::start(true).await;
    let (id, messages) = shop.place_blocked().await;
    let first = messages[0]["distribution_id"].as_str().unwrap();
    let about_anna = format!("UPDATE distribution_jobs SET data_subject = 'anna' WHERE id = '{first}'");
    shop.distributor.restart_after(&about_anna).await;
    shop.distributor.post_ok("/distribution/erase", json!({ "data_subject": "anna" })).await;
    assert_eq!(shop.wait_for(&id, 3).await, [2, 3, 4]);
}

#[tokio::test(flavor = "multi_thread")]
async fn resuming_a_tenant_releases_only_the_first_event() {
    let mut shop = Shop::start(true).await;
    let (id, _) = shop.place_blocked().await;
    // The rows of events whose expiry came during a suspension, and the job that the resumption stores.
    let resumed =
        "UPDATE jobs SET due_at = 253402300800000, expires_at = 253402300800000, state = 'waiting', worker = NULL;
         INSERT INTO suspended_deliveries (owner, delivery_id, remaining_ms) SELECT 'default', id, 3600000 FROM jobs;
         INSERT INTO jobs (id, kind, body, lane, priority, state, due_at, expires_at, run, failures, pause_ms)
         VALUES ('resume:default', 'resume', 'default', 'resume:default', 0, 'waiting', 0, 253402300800000, 0, 0, 0)";
    shop.distributor.restart_after(resumed).await;
    let messages = eventually("the first event is released", async || {
        let list = shop.distributor.get(&format!("/messages?reference={id}")).await;
        (list["messages"][3]["waiting"]["reason"] != "ordering").then_some(list["messages"].clone())
    })
    .await;
    assert!((0..3).all(|later| messages[later]["waiting"]["reason"] == "ordering"), "{messages}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_option_applies_to_the_backlog_when_it_is_switched() {
    let shop = Shop::start(false).await;
    let switch = async |change: Value| patch(&shop.distributor, &shop.path, change).await;
    switch(json!({ "rate_limit": { "requests": 1, "window_seconds": 3_600 } })).await;
    // This order uses up the limit, so that all events of the next one wait.
    shop.wait_for(&shop.place(None).await, 1).await;
    let id = shop.place(Some(1)).await;
    shop.messages(&id, "pending").await;
    switch(json!({ "ordered": true, "rate_limit": null })).await;
    let messages = shop.messages(&id, "retry").await;
    assert!(messages[1..].iter().all(|later| later["waiting"]["reason"] == "ordering"), "{messages:?}");
    assert_eq!(shop.accepted(&id).len(), 0);
    switch(json!({ "ordered": false })).await;
    shop.wait_for(&id, 3).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replay_keeps_the_order_and_a_deletion_ends_all() {
    let shop = Shop::start(false).await;
    let distributor = &shop.distributor;
    patch(distributor, &shop.path, json!({ "status": "inactive" })).await;
    let id = shop.place(Some(2)).await;
    let all_have_failed = async |count: usize| {
        let failed = async || {
            let list = distributor.get("/messages?status=failed").await;
            (list["messages"].as_array().unwrap().len() == count).then_some(())
        };
        eventually("the messages have failed", failed).await;
    };
    all_have_failed(4).await;
    patch(distributor, &shop.path, json!({ "status": "active", "ordered": true })).await;
    let replay =
        distributor.call(Method::POST, &format!("{}/replay", shop.path), json!({ "from": "2020-01-01" })).await;
    assert_eq!(replay.1["replayed"], 4);
    let messages = shop.messages(&id, "success").await;
    assert!(messages[2..].iter().all(|later| later["waiting"]["reason"] == "ordering"), "{messages:?}");
    assert_eq!(shop.accepted(&id), [1]);
    assert_eq!(distributor.call(Method::DELETE, &shop.path, Value::Null).await.0, 200);
    all_have_failed(3).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn steps_that_happen_during_deliveries_arrive_in_order_from_all_distributors() {
    let shop = Shop::start(true).await;
    let _second = match shop.distributor.postgres {
        Some(_) => Some(shop.distributor.another().await),
        None => None,
    };
    let kv = shop.distributor.kv.client();
    let steps = [["pending", "assigned"]; 4].concat();
    let orders: Vec<(String, Value)> =
        (0..8).map(|_| Uuid::now_v7().to_string()).map(|id| (id.clone(), order(&id, &steps))).collect();
    for count in 1..=steps.len() {
        for (id, complete) in &orders {
            let mut record = complete.clone();
            record["history"].as_array_mut().unwrap().truncate(count);
            kv.put(&format!("delivery:{id}"), &record).await.unwrap();
        }
    }
    for (id, _) in &orders {
        assert_eq!(shop.wait_for(id, 8).await, [1, 2, 3, 4, 5, 6, 7, 8]);
    }
}
