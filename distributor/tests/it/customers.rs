//! Customers see order events and what customers made, and nothing of the staff's.

use access::{ADMIN, CUSTOMER, Secret};
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};
use uuid::Uuid;

use super::events::order;
use super::eventually;
use super::receiver::Receiver;
use super::service::Distributor;

const SECRET: &str = "5f0c1d7be2a94836b1c07e59d3a8f4621e9b0c47d5a3f8126c4e7b90a1d2f385";

/// A key of the tenant `default`.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Key {
    Customer,
    Staff,
}

/// A distributor that asks for keys.
pub(crate) struct Closed {
    pub(crate) distributor: Distributor,
    client: reqwest::Client,
}

impl Closed {
    pub(crate) async fn start(flags: &[&str]) -> Self {
        let secret = format!("--secret={SECRET}");
        Self {
            distributor: Distributor::start_with(&[&["--secure", secret.as_str()], flags].concat()).await,
            client: reqwest::Client::builder().no_proxy().build().unwrap(),
        }
    }

    fn request(&self, key: Key, method: Method, path: &str) -> RequestBuilder {
        let name = match key {
            Key::Customer => CUSTOMER,
            Key::Staff => ADMIN,
        };
        let url = format!("http://{}/api/v1{path}", self.distributor.address());
        self.client.request(method, url).bearer_auth(Secret::new(SECRET).key(name, "default"))
    }

    pub(crate) async fn call(&self, key: Key, method: Method, path: &str, body: Value) -> (u16, Value) {
        let request = self.request(key, method, path);
        let request = if body.is_null() { request } else { request.json(&body) };
        let response = request.send().await.unwrap();
        (response.status().as_u16(), response.json().await.unwrap())
    }

    async fn succeed(&self, key: Key, method: Method, path: &str, body: Value) -> Value {
        let (status, response) = self.call(key, method, path, body).await;
        assert!((200..300).contains(&status), "{path}: {status} {response}");
        response
    }

    async fn get(&self, key: Key, path: &str) -> Value {
        self.succeed(key, Method::GET, path, Value::Null).await
    }

    async fn post(&self, key: Key, path: &str, body: Value) -> Value {
        self.succeed(key, Method::POST, path, body).await
    }

    /// Registers a destination for all events. Returns its path.
    async fn register(&self, key: Key, name: &str, receiver: &Receiver) -> String {
        let configuration = json!({ "endpoint": receiver.url(), "events": ["*"] });
        let body = json!({ "name": name, "protocol": "REST", "configuration": configuration });
        let registered = self.post(key, "/destinations/register", body).await;
        format!("/destinations/{}", registered["destination_id"].as_str().unwrap())
    }

    /// Publishes an event of the staff.
    async fn publish(&self, kind: &str) -> Value {
        let body = json!({ "data_type": kind, "payload": {} });
        self.post(Key::Staff, "/distribution/submit", body).await
    }

    async fn place_order(&self) {
        let id = Uuid::now_v7().to_string();
        let kv = self.distributor.kv.client();
        kv.put(&format!("delivery:{id}"), &order(&id, &["pending"])).await.unwrap();
    }
}

const LOOPBACK: &str = "--allow-nets=127.0.0.0/8";

/// A subscription to all events.
fn subscription(name: &str, address: &str) -> Value {
    json!({
        "subscription_id": name, "subscriber_id": "all", "filters": { "events": ["*"] },
        "report_types": ["GENERATED_REPORT", "COMPLIANCE_REPORT", "PERFORMANCE_REPORT"],
        "delivery_preferences": { "channels": ["API_WEBHOOK"], "notification_settings": { "API_WEBHOOK": address } },
    })
}

fn types(receiver: &Receiver) -> Vec<Value> {
    receiver.received().iter().map(|one| one.body["type"].clone()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_customer_receives_order_events_and_none_of_the_staffs() {
    let closed = Closed::start(&[LOOPBACK]).await;
    let (shop, ops) = (Receiver::start().await, Receiver::start().await);
    closed.register(Key::Customer, "shop", &shop).await;
    closed.post(Key::Customer, "/reporting/subscribe", subscription("own", &shop.url())).await;
    closed.register(Key::Staff, "staff-hook", &ops).await;
    let mut stream = closed.request(Key::Customer, Method::GET, "/reporting/stream").send().await.unwrap();

    assert_eq!(closed.publish("workflow_failed").await["destinations_count"], 1);
    closed.place_order().await;
    ops.wait_for(2).await;
    shop.wait_for(2).await;
    assert_eq!(types(&shop), ["delivery_pending"; 2]);
    let mut streamed = String::new();
    while !streamed.contains("delivery_pending") {
        streamed.push_str(std::str::from_utf8(&stream.chunk().await.unwrap().unwrap()).unwrap());
    }
    assert!(!streamed.contains("workflow_failed"), "{streamed}");

    let list = closed.get(Key::Customer, "/distribution/list").await;
    assert_eq!(list["pagination"]["total_count"], 1, "{list}");
    let id = list["distributions"][0]["distribution_id"].as_str().unwrap();
    let status = closed.get(Key::Customer, &format!("/distribution/{id}/status")).await.to_string();
    assert!(status.contains("shop") && !status.contains("staff-hook"), "{status}");

    let named = json!({ "data_type": "invoice", "payload": {}, "destinations": [{ "name": "shop" }] });
    closed.post(Key::Staff, "/distribution/submit", named).await;
    assert_eq!(shop.wait_for(3).await[2].body["type"], "invoice", "staff can address a customer");
}

#[tokio::test(flavor = "multi_thread")]
async fn no_route_shows_a_customer_what_the_staff_made() {
    let closed = Closed::start(&[LOOPBACK]).await;
    let (shop, ops) = (Receiver::start().await, Receiver::start().await);
    let destination = closed.register(Key::Staff, "staff-hook", &ops).await;
    closed.post(Key::Staff, "/reporting/subscribe", subscription("staff-reports", &ops.url())).await;
    let rule = json!({ "name": "staff-rule", "actions": { "priority": "high" } });
    closed.post(Key::Staff, "/distribution/rules", rule).await;
    let batch = json!({ "distributions": [{ "data_type": "staff-note", "payload": {} }] });
    let batch = closed.post(Key::Staff, "/distribution/bulk-submit", batch).await;
    let demand = |name: &str, kind: &str| json!({ "subscription_id": name, "report_type": kind });
    let staff_demand = demand("staff-reports", "COMPLIANCE_REPORT");
    let report = closed.post(Key::Staff, "/reporting/deliver", staff_demand.clone()).await;

    for path in [
        "/destinations/list",
        "/distribution/list",
        "/distribution/audit",
        "/distribution/rules",
        "/distribution/stats",
        "/reporting/subscriptions/all",
    ] {
        assert!(closed.get(Key::Staff, path).await.to_string().contains("staff-"), "{path}");
        let seen = closed.get(Key::Customer, path).await.to_string();
        assert!(!seen.contains("staff-"), "{path}: {seen}");
    }
    let text = |id: &Value| id.as_str().unwrap().to_owned();
    let distribution = text(&batch["distribution_ids"][0]);
    let none = Value::Null;
    for (method, path, body) in [
        (Method::GET, format!("/distribution/{distribution}/status"), &none),
        (Method::GET, format!("/distribution/{distribution}/attempts"), &none),
        (Method::GET, format!("/distribution/batch/{}/status", text(&batch["batch_id"])), &none),
        (Method::GET, format!("/reporting/delivery/{}/status", text(&report["delivery_id"])), &none),
        (Method::GET, "/reporting/stream?subscription_id=staff-reports".to_owned(), &none),
        (Method::POST, "/reporting/deliver".to_owned(), &staff_demand),
        (Method::PUT, destination.clone(), &json!({ "status": "inactive" })),
        (Method::POST, format!("{destination}/rotate-secret"), &none),
        (Method::POST, format!("{destination}/test"), &none),
        (Method::POST, format!("{destination}/replay"), &json!({ "from": "2026-01-01" })),
    ] {
        let (status, response) = closed.call(Key::Customer, method, &path, body.clone()).await;
        assert_eq!(status, 404, "{path}: {response}");
    }
    let mut promoted = subscription("own", &shop.url());
    promoted["creator"] = json!("staff");
    for (body, expected) in [
        (subscription("staff-reports", &shop.url()), 409),
        (subscription("own", "staff-hook"), 400),
        (promoted, 400),
        (subscription("own", &shop.url()), 201),
    ] {
        let (status, response) = closed.call(Key::Customer, Method::POST, "/reporting/subscribe", body).await;
        assert_eq!(status, expected, "{response}");
    }

    let drone = json!({ "id": "staff-drone", "status": "lost" });
    closed.distributor.kv.client().put("drone:staff-drone", &drone).await.unwrap();
    for kind in ["COMPLIANCE_REPORT", "PERFORMANCE_REPORT"] {
        closed.post(Key::Customer, "/reporting/deliver", demand("own", kind)).await;
    }
    let report = async |kind: &str| {
        let find = async || shop.received().into_iter().find(|one| one.body["type"] == kind);
        eventually(kind, find).await
    };
    let audit = report("COMPLIANCE_REPORT").await.text;
    assert!(audit.contains("\"own\"") && !audit.contains("staff-"), "{audit}");
    assert_eq!(report("PERFORMANCE_REPORT").await.body["data"]["drones"], json!({}));
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_without_a_creator_stay_as_they_were_until_they_are_assigned() {
    let closed = Closed::start(&[LOOPBACK]).await;
    let receiver = Receiver::start().await;
    let kept = closed.register(Key::Staff, "kept", &receiver).await;
    let moved = closed.register(Key::Staff, "moved", &receiver).await;
    closed.post(Key::Staff, "/reporting/subscribe", subscription("old", &receiver.url())).await;
    let rule = json!({ "name": "old", "actions": { "priority": "high" } });
    closed.post(Key::Staff, "/distribution/rules", rule.clone()).await;
    closed.publish("before").await;
    let tables = ["destinations", "report_subscriptions", "distribution_rules", "distribution_jobs"];
    for table in tables {
        closed.distributor.execute(&format!("UPDATE {table} SET creator = NULL"));
    }
    closed.distributor.execute("INSERT INTO list_changes SELECT id FROM distribution_jobs");

    assert_eq!(closed.publish("after").await["destinations_count"], 3);
    for (path, name) in [
        ("/destinations/list", "kept"),
        ("/distribution/rules", "old"),
        ("/reporting/subscriptions/all", "old"),
        ("/distribution/list", "before"),
        ("/distribution/stats", "before"),
    ] {
        let seen = closed.get(Key::Customer, path).await.to_string();
        assert!(seen.contains(name) && !seen.contains("after"), "{path}: {seen}");
    }
    let listed = closed.get(Key::Staff, "/distribution/without-creator").await;
    let counts = ["destinations", "subscriptions", "rules"].map(|kind| listed[kind].as_array().unwrap().len());
    assert_eq!(counts, [2, 1, 1], "{listed}");

    let change = async |key, path: &str, body| closed.succeed(key, Method::PUT, path, body).await["creator"].clone();
    assert_eq!(change(Key::Customer, &kept, json!({ "description": "ours" })).await, "unknown");
    let elsewhere = json!({ "configuration": { "endpoint": format!("{}/2", receiver.url()) } });
    assert_eq!(change(Key::Customer, &moved, elsewhere).await, "customer");
    assert_eq!(change(Key::Staff, &kept, json!({ "creator": "staff" })).await, "staff");
    let mut assigned = subscription("old", &receiver.url());
    assigned["creator"] = json!("customer");
    closed.post(Key::Staff, "/reporting/subscribe", assigned).await;
    closed.succeed(Key::Staff, Method::PUT, "/distribution/rules", rule).await;
    assert_eq!(
        closed.get(Key::Staff, "/distribution/without-creator").await,
        json!({ "destinations": [], "subscriptions": [], "rules": [] })
    );
    assert_eq!(closed.publish("assigned").await["destinations_count"], 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_customers_of_the_default_tenant_have_a_quota_and_its_staff_have_none() {
    let closed = Closed::start(&[LOOPBACK]).await;
    let address = Receiver::start().await.url();
    let destination =
        |name: &str| json!({ "name": name, "protocol": "REST", "configuration": { "endpoint": address } });
    let subscription = |name: &str| subscription(name, &address);
    let kinds =
        [("/destinations/register", &destination as &dyn Fn(&str) -> Value), ("/reporting/subscribe", &subscription)];
    for (path, body) in kinds {
        closed.post(Key::Staff, path, body("not-counted")).await;
        for number in 0..100 {
            closed.post(Key::Customer, path, body(&format!("shop-{number}"))).await;
        }
        let (status, error) = closed.call(Key::Customer, Method::POST, path, body("beyond")).await;
        assert!(status == 409 && error.to_string().contains("may have 100"), "{error}");
        let (status, response) = closed.call(Key::Staff, Method::POST, path, body("beyond")).await;
        assert_eq!(status, 201, "{response}");
    }
    closed.post(Key::Customer, "/reporting/subscribe", subscription("shop-0")).await;
}
