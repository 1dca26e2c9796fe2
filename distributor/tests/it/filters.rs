//! A filter that needs too much work fails alone, and its owner sees why.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use reqwest::Method;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use serde_json::{Value, json};
use uuid::Uuid;

use super::events::order;
use super::receiver::Receiver;
use super::service::Distributor;

const SUBSCRIBE: &str = "/reporting/subscribe";
const RULES: &str = "/distribution/rules";
/// True, and within the limit of an expression.
const EXPENSIVE: &str = "range(20000)|list|length > 0";

fn subscription(subscriber: &str, number: usize, when: &str, receiver: &Receiver) -> Value {
    json!({
        "subscription_id": format!("{subscriber}-{number}"), "subscriber_id": subscriber,
        "report_types": ["GENERATED_REPORT"], "filters": { "events": ["delivery_*"], "when": when },
        "delivery_preferences": { "channels": ["API_WEBHOOK"], "notification_settings": { "API_WEBHOOK": receiver.url() } },
    })
}

async fn create(distributor: &Distributor, path: &str, body: Value) {
    let (status, response) = distributor.call(Method::POST, path, body).await;
    assert_eq!(status, 201, "{response}");
}

async fn place_order(distributor: &Distributor, steps: &[&str]) {
    let id = Uuid::now_v7().to_string();
    let kv = distributor.kv.client();
    kv.put(&format!("delivery:{id}"), &order(&id, steps)).await.unwrap();
}

/// `text` as the distributor stores it.
fn seal(distributor: &Distributor, text: &str) -> String {
    let key = std::fs::read_to_string(distributor.file("key")).unwrap();
    let key = UnboundKey::new(&AES_256_GCM, &BASE64_STANDARD.decode(key.trim()).unwrap()).unwrap();
    let (nonce, mut sealed) = ([0; NONCE_LEN], text.as_bytes().to_vec());
    LessSafeKey::new(key)
        .seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::empty(), &mut sealed)
        .unwrap();
    BASE64_STANDARD.encode([&nonce[..], &sealed].concat())
}

#[tokio::test(flavor = "multi_thread")]
async fn expensive_filters_and_templates_fail_alone() {
    let mut distributor = Distributor::start().await;
    let (greedy, shop) = (Receiver::start().await, Receiver::start().await);
    for number in 0..20 {
        create(&distributor, SUBSCRIBE, subscription("greedy", number, EXPENSIVE, &greedy)).await;
    }
    let ordinary = "data.reference == 'A-1042'";
    create(&distributor, SUBSCRIBE, subscription("shop", 0, ordinary, &shop)).await;
    let template = json!({ "reference": "${data.reference}", "is_changed": true });
    for rule in [
        json!({ "name": "a", "priority": 2, "conditions": { "when": EXPENSIVE }, "actions": { "drop": true } }),
        json!({ "name": "b", "priority": 1, "actions": { "template": format!("${{{EXPENSIVE}}}") } }),
        json!({ "name": "c", "conditions": { "when": ordinary }, "actions": { "template": template } }),
    ] {
        create(&distributor, RULES, rule).await;
    }
    // After a restart these orders are read as one page.
    distributor.kill().await;
    for _ in 0..5 {
        place_order(&distributor, &["pending", "cancelled"]).await;
    }
    distributor.start_again().await;

    for received in shop.wait_for(10).await {
        assert_eq!(received.body["data"]["is_changed"], true);
    }
    assert!(greedy.received().is_empty());
    let is_warned = |row: &Value| row["warnings"].to_string().contains("more work than is allowed");
    let warned = |rows: &Value| rows.as_array().unwrap().iter().map(is_warned).collect::<Vec<_>>();
    assert_eq!(warned(&distributor.get("/reporting/subscriptions/greedy").await), [true; 20]);
    assert_eq!(warned(&distributor.get("/reporting/subscriptions/shop").await), [false]);
    assert_eq!(warned(&distributor.get(RULES).await["rules"]), [true, true, false]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stored_subscription_beyond_the_limits_fails_alone() {
    let mut distributor = Distributor::start().await;
    let (old, shop) = (Receiver::start().await, Receiver::start().await);
    let deep = subscription("old", 0, &format!("not data{}", ".a".repeat(2_000)), &old);
    assert_eq!(distributor.call(Method::POST, SUBSCRIBE, deep.clone()).await.0, 400);
    create(&distributor, SUBSCRIBE, subscription("old", 0, "true", &old)).await;
    create(&distributor, SUBSCRIBE, subscription("shop", 0, "true", &shop)).await;
    let body = seal(&distributor, &deep.to_string());
    let replace = format!("UPDATE report_subscriptions SET body = '{body}' WHERE subscriber_id = 'old'");
    distributor.restart_after(&replace).await;

    let listed = distributor.get("/reporting/subscriptions/old").await;
    assert_eq!(listed[0]["filters"], deep["filters"]);
    assert!(listed[0]["warnings"].to_string().contains("not usable"), "{listed}");
    place_order(&distributor, &["pending"]).await;
    shop.wait_for(1).await;
    let listed = distributor.get("/reporting/subscriptions/old").await;
    assert!(listed[0]["warnings"].to_string().contains("did not match"), "{listed}");
    assert!(old.received().is_empty());
}
