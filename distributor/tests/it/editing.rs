//! Destinations, rules and subscriptions are read without their secrets, changed in parts, renamed and deleted.

use reqwest::Method;
use serde_json::{Value, json};

use super::receiver::Receiver;
use super::service::Distributor;

pub(crate) const MASK: &str = "********";
const REGISTER: &str = "/destinations/register";
const HEAVY: &str = "/distribution/rules/heavy";
const DAILY: &str = "/reporting/subscription/daily";

/// Sends a request that must succeed without a warning.
pub(crate) async fn succeed(distributor: &Distributor, method: Method, path: &str, body: Value) -> Value {
    let (status, response) = distributor.call(method, path, body).await;
    assert!(status < 300 && response.get("warnings").is_none(), "{path}: {status} {response}");
    response
}

async fn patch(distributor: &Distributor, path: &str, body: Value) -> Value {
    succeed(distributor, Method::PATCH, path, body).await
}

/// Sends a request that must be invalid. Returns the field at fault.
pub(crate) async fn rejected_field(distributor: &Distributor, method: Method, path: &str, body: Value) -> String {
    let (status, response) = distributor.call(method, path, body).await;
    assert_eq!(status, 400, "{response}");
    response["details"]["field"].as_str().unwrap().to_owned()
}

/// Returns the destination's path.
pub(crate) async fn register(distributor: &Distributor, body: Value) -> String {
    let registered = succeed(distributor, Method::POST, REGISTER, body).await;
    format!("/destinations/{}", registered["destination_id"].as_str().unwrap())
}

pub(crate) fn rest(name: &str, configuration: &Value) -> Value {
    json!({ "name": name, "protocol": "REST", "configuration": configuration })
}

pub(crate) fn rule_to(destination: &str) -> Value {
    json!({ "name": "heavy", "conditions": { "events": ["invoice"] }, "actions": { "destinations": [destination] } })
}

pub(crate) fn subscription_to(address: &str) -> Value {
    json!({
        "subscription_id": "daily", "subscriber_id": "ops", "report_types": ["COMPLIANCE_REPORT"], "subscription_type": "ON_DEMAND",
        "delivery_preferences": { "channels": ["API_WEBHOOK"], "notification_settings": { "API_WEBHOOK": address } },
    })
}

async fn deliver_report(distributor: &Distributor) {
    let report = json!({ "subscription_id": "daily", "report_type": "COMPLIANCE_REPORT" });
    succeed(distributor, Method::POST, "/reporting/deliver", report).await;
}

/// The actions of the audit log on one type of resource, in alphabetical order.
async fn audited(distributor: &Distributor, resource_type: &str) -> Vec<String> {
    let log = distributor.get("/distribution/audit").await;
    let entries = log["entries"].as_array().unwrap().iter();
    let entries = entries.filter(|entry| entry["resource_type"] == resource_type);
    let mut actions: Vec<_> = entries.map(|entry| entry["action"].as_str().unwrap().to_owned()).collect();
    actions.sort();
    actions
}

#[tokio::test(flavor = "multi_thread")]
async fn what_is_read_has_no_secrets_and_can_be_sent_back() {
    let (distributor, shop, probe) = (Distributor::start().await, Receiver::start().await, Receiver::start().await);
    let endpoint = format!("{}?token=hush1", shop.url());
    let mut body =
        rest("shop", &json!({ "endpoint": endpoint, "headers": { "X-Key": "hush2" }, "events": ["invoice"] }));
    body["health_check"] = json!({ "endpoint": format!("{}?key=hush3", probe.url()) });
    let path = register(&distributor, body).await;
    let slack = json!({ "endpoint": format!("{}/hush4", shop.url()) });
    let s3 = json!({ "endpoint": shop.url(), "access_key": "hush5", "secret_key": "hush6" });
    let mut paths = vec![path.clone()];
    for (protocol, configuration) in [("SLACK", slack), ("S3", s3)] {
        let body = json!({ "name": protocol, "protocol": protocol, "configuration": configuration });
        paths.push(register(&distributor, body).await);
    }
    for path in &paths {
        let read = distributor.get(path).await;
        assert!(!read.to_string().contains("hush"), "{read}");
        for method in [Method::PATCH, Method::PUT] {
            let changed = succeed(&distributor, method, path, read.clone()).await;
            assert_eq!(changed["configuration"], read["configuration"]);
            assert_eq!(changed["health_check"], read["health_check"]);
        }
    }
    for list in ["/destinations/list", "/distribution/audit"] {
        assert!(!distributor.get(list).await.to_string().contains("hush"));
    }
    let read = distributor.get(&path).await;
    assert_eq!(read["endpoint"], format!("{}?token={MASK}", shop.url()));
    assert_eq!((&read["events"], &read["configuration"]["headers"]), (&json!(["invoice"]), &json!({ "X-Key": MASK })));
    distributor.submit("shop", json!(1), json!({})).await;
    let sent = &shop.wait_for(1).await[0];
    assert_eq!((sent.target.as_str(), sent.header("x-key")), ("/hook?token=hush1", "hush2"));
    assert!(probe.wait_for(1).await.iter().all(|check| check.target == "/hook?key=hush3"));

    let expected =
        json!({ "endpoint": format!("{}/v2?key={MASK}", probe.url()), "interval_seconds": 600, "timeout_seconds": 10 });
    patch(&distributor, &path, json!({ "health_check": { "interval_seconds": 600 } })).await;
    let corrected = patch(&distributor, &path, json!({ "health_check": { "endpoint": expected["endpoint"] } })).await;
    assert_eq!(corrected["health_check"], expected);
    let without_url = json!({ "health_check": { "interval_seconds": 600 } });
    for (method, path) in [(Method::PUT, &path), (Method::PATCH, &paths[1])] {
        let field = rejected_field(&distributor, method, path, without_url.clone()).await;
        assert_eq!(field, "health_check.endpoint");
    }

    let as_rest = json!({ "protocol": "REST" });
    let field = rejected_field(&distributor, Method::PATCH, &paths[1], as_rest).await;
    assert_eq!(field, "configuration.endpoint", "REST would show Slack's path");
    let (_, response) = distributor.call(Method::PATCH, &path, json!({ "endpoint": probe.url() })).await;
    assert!(response["warnings"].to_string().contains("configuration.endpoint"), "{response}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mask_with_nothing_behind_it_is_rejected() {
    let (distributor, shop) = (Distributor::start().await, Receiver::start().await);
    let path = register(&distributor, rest("shop", &json!({ "endpoint": shop.url() }))).await;
    let masked_url = format!("{}?token={MASK}", shop.url());
    for (field, value) in
        [("endpoint", json!(masked_url)), ("headers", json!({ "X-Key": MASK })), ("password", json!(MASK))]
    {
        let mut body = rest("other", &json!({ "endpoint": shop.url() }));
        body["configuration"][field] = value;
        for (method, path) in [(Method::POST, REGISTER), (Method::PUT, &path), (Method::PATCH, &path)] {
            let rejected = rejected_field(&distributor, method, path, body.clone()).await;
            assert_eq!(rejected, format!("configuration.{field}"));
        }
    }
    let check = json!({ "health_check": { "endpoint": masked_url } });
    assert_eq!(rejected_field(&distributor, Method::PATCH, &path, check).await, "health_check.endpoint");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stored_header_may_have_letters_outside_ascii() {
    let (distributor, shop) = (Distributor::start().await, Receiver::start().await);
    let configuration = json!({ "endpoint": shop.url(), "headers": { "X-Shop": "Café 🚁" } });
    register(&distributor, rest("shop", &configuration)).await;
    distributor.submit("shop", json!(1), json!({})).await;
    assert_eq!(shop.wait_for(1).await[0].headers["x-shop"].as_bytes(), "Café 🚁".as_bytes());
}

#[tokio::test(flavor = "multi_thread")]
async fn patch_merges_headers_and_keeps_them_on_their_server() {
    let (distributor, shop, other) = (Distributor::start().await, Receiver::start().await, Receiver::start().await);
    let headers = json!({ "X-A": "1", "X-B": "2", "X-C": "3" });
    let configuration = json!({ "endpoint": format!("{}?token=t", shop.url()), "headers": headers });
    let path = register(&distributor, rest("shop", &configuration)).await;
    let configure = |configuration: Value| json!({ "configuration": configuration });

    let corrected = format!("{}/v2?token={MASK}", shop.url());
    let change = json!({ "endpoint": corrected, "headers": { "x-a": null, "x-b": "new", "X-D": "4" } });
    patch(&distributor, &path, configure(change)).await;
    distributor.submit("shop", json!(1), json!({})).await;
    let sent = &shop.wait_for(1).await[0];
    assert_eq!(sent.target, "/hook/v2?token=t");
    assert_eq!(["x-b", "x-c", "x-d"].map(|name| sent.header(name)), ["new", "3", "4"]);
    assert!(!sent.headers.contains_key("x-a"));

    for (method, change, field) in [
        (Method::PATCH, json!({ "endpoint": other.url() }), "headers"),
        (Method::PUT, json!({ "endpoint": other.url(), "headers": { "X-C": MASK } }), "headers"),
        (Method::PUT, json!({ "endpoint": format!("{}?token={MASK}", other.url()), "headers": {} }), "endpoint"),
    ] {
        let rejected = rejected_field(&distributor, method, &path, configure(change)).await;
        assert_eq!(rejected, format!("configuration.{field}"));
    }
    let replaced = succeed(&distributor, Method::PUT, &path, configure(json!({ "headers": { "x-c": MASK } }))).await;
    assert_eq!(replaced["configuration"]["headers"], json!({ "x-c": MASK }));
    patch(&distributor, &path, configure(json!({ "endpoint": other.url(), "headers": { "x-c": "5" } }))).await;
    distributor.submit("shop", json!(2), json!({})).await;
    assert_eq!(other.wait_for(1).await[0].header("x-c"), "5");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rename_is_followed_and_a_named_destination_is_not_deleted() {
    let (distributor, shop) = (Distributor::start().await, Receiver::start().await);
    let path = register(&distributor, rest("shop", &json!({ "endpoint": shop.url() }))).await;
    succeed(&distributor, Method::POST, "/distribution/rules", rule_to("shop")).await;
    succeed(&distributor, Method::POST, "/reporting/subscribe", subscription_to("shop")).await;

    patch(&distributor, &path, json!({ "name": "store" })).await;
    assert_eq!(distributor.get(HEAVY).await["actions"]["destinations"], json!(["store"]));
    let invoice = json!({ "data_type": "invoice", "payload": 1 });
    succeed(&distributor, Method::POST, "/distribution/submit", invoice).await;
    deliver_report(&distributor).await;
    shop.wait_for(2).await;

    for (user, named) in [(HEAVY, "the rule \"heavy\""), (DAILY, "the subscription \"daily\"")] {
        let (status, response) = distributor.call(Method::DELETE, &path, Value::Null).await;
        assert!(status == 409 && response["message"].as_str().unwrap().contains(named), "{response}");
        succeed(&distributor, Method::DELETE, user, Value::Null).await;
    }
    succeed(&distributor, Method::DELETE, &path, Value::Null).await;
    for path in [&path, HEAVY, DAILY] {
        for (method, body) in [(Method::GET, Value::Null), (Method::PATCH, json!({})), (Method::DELETE, Value::Null)] {
            assert_eq!(distributor.call(method, path, body).await.0, 404, "{path}");
        }
    }
    assert_eq!(audited(&distributor, "destination").await, ["delete", "register", "rename", "update"]);
    assert_eq!(audited(&distributor, "rule").await, ["add", "delete", "update"]);
    assert_eq!(audited(&distributor, "subscription").await, ["delete", "subscribe", "update"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rule_that_races_with_a_rename_never_names_nothing() {
    let (distributor, shop) = (Distributor::start().await, Receiver::start().await);
    let path = register(&distributor, rest("shop-0", &json!({ "endpoint": shop.url() }))).await;
    for round in 0..15 {
        let new_name = format!("shop-{}", round + 1);
        let add = distributor.call(Method::POST, "/distribution/rules", rule_to(&format!("shop-{round}")));
        let ((status, response), _) = tokio::join!(add, patch(&distributor, &path, json!({ "name": new_name })));
        if status != 400 {
            assert_eq!(status, 201, "{response}");
            let deleted = succeed(&distributor, Method::DELETE, HEAVY, Value::Null).await;
            assert_eq!(deleted["actions"]["destinations"], json!([new_name]));
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn deleting_fails_the_waiting_messages_and_keeps_the_history() {
    let (distributor, shop, probe) = (Distributor::start().await, Receiver::start().await, Receiver::start().await);
    let mut body = rest("shop", &json!({ "endpoint": shop.url() }));
    body["health_check"] = json!({ "endpoint": probe.url(), "interval_seconds": 3600 });
    let path = register(&distributor, body.clone()).await;
    let delivered = distributor.submit("shop", json!(1), json!({})).await;
    distributor.status(&delivered, "completed").await;
    patch(&distributor, &path, json!({ "status": "maintenance" })).await;
    let first = distributor.submit("shop", json!(2), json!({})).await;
    distributor.error_of(&first).await;
    let second = distributor.submit("shop", json!(3), json!({})).await;

    let deleted = succeed(&distributor, Method::DELETE, &path, Value::Null).await;
    assert_eq!(deleted["failed_messages"], 2);
    for id in [first, second] {
        let status = distributor.status(&id, "failed").await;
        assert_eq!(status["destinations"][0]["error_message"], "the destination was deleted");
    }
    assert_eq!(distributor.get("/health/detailed").await["waiting_jobs"], 0, "no health check is left");
    let attempts = distributor.get(&format!("/distribution/{delivered}/attempts")).await;
    assert_eq!((attempts["attempts"].as_array().unwrap().len(), shop.received().len()), (1, 1));
    assert_ne!(register(&distributor, body).await, path, "the name is free again");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rule_is_changed_in_parts() {
    let (distributor, shop) = (Distributor::start().await, Receiver::start().await);
    let destination = register(&distributor, rest("shop", &json!({ "endpoint": shop.url() }))).await;
    let mut rule = rule_to("shop");
    rule["conditions"]["when"] = json!("data.weight > 5");
    rule["actions"]["template"] = json!({ "a": 1, "b": null });
    succeed(&distributor, Method::POST, "/distribution/rules", rule.clone()).await;
    rule["name"] = json!("other");
    succeed(&distributor, Method::POST, "/distribution/rules", rule).await;
    let mut expected = distributor.get(HEAVY).await;
    succeed(&distributor, Method::PUT, "/distribution/rules", expected.clone()).await;
    assert_eq!(patch(&distributor, HEAVY, expected.clone()).await, expected);

    patch(&distributor, &destination, json!({ "status": "deprecated" })).await;
    let change = json!({ "enabled": false, "conditions": { "when": null }, "actions": { "template": { "c": null } } });
    expected["enabled"] = json!(false);
    expected["conditions"] = json!({ "events": ["invoice"] });
    expected["actions"]["template"] = json!({ "c": null });
    assert_eq!(patch(&distributor, HEAVY, change).await, expected);

    for (change, field) in [
        (json!({ "disabled": true }), "disabled"),
        (json!({ "conditions": { "when": "data." } }), "conditions.when"),
        (json!({ "actions": { "destinations": ["nobody"] } }), "actions.destinations[0]"),
        (json!({ "actions": { "destinations": [], "template": null } }), "actions"),
    ] {
        assert_eq!(rejected_field(&distributor, Method::PATCH, HEAVY, change).await, field);
    }
    assert_eq!(distributor.call(Method::PATCH, HEAVY, json!({ "name": "other" })).await.0, 409);
    expected["name"] = json!("status");
    patch(&distributor, HEAVY, json!({ "name": "status" })).await;
    assert_eq!(distributor.get("/distribution/rules/status").await, expected);
    assert_eq!(distributor.get("/distribution/rules").await["pagination"]["total_count"], 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_subscription_is_changed_without_its_addresses() {
    let (distributor, shop, other) = (Distributor::start().await, Receiver::start().await, Receiver::start().await);
    let subscription = subscription_to(&format!("{}/hush?token=hush", shop.url()));
    succeed(&distributor, Method::POST, "/reporting/subscribe", subscription).await;
    let read = distributor.get(DAILY).await;
    assert!(!read.to_string().contains("hush"), "{read}");
    assert_eq!(distributor.get("/reporting/subscriptions").await["subscriptions"], json!([read]));
    assert_eq!(patch(&distributor, DAILY, read.clone()).await, read);
    let shortened = distributor.get("/reporting/subscriptions/ops").await[0].take();
    assert_eq!(patch(&distributor, DAILY, shortened).await, read);

    let schedule = json!({ "subscription_type": null, "delivery_preferences": { "schedule": "0 7 1 1 *" } });
    for (change, jobs) in [(schedule, 1), (json!({ "status": "paused" }), 0), (json!({ "status": "active" }), 1)] {
        patch(&distributor, DAILY, change).await;
        assert_eq!(distributor.get("/health/detailed").await["waiting_jobs"], jobs);
    }
    let address = |url: Value| json!({ "delivery_preferences": { "notification_settings": { "API_WEBHOOK": url } } });
    patch(&distributor, DAILY, address(json!(format!("{}/v2?token={MASK}", shop.url())))).await;
    let field = "delivery_preferences.notification_settings.API_WEBHOOK";
    for (change, field) in [
        (address(json!(format!("{}?token={MASK}", other.url()))), field),
        (address(Value::Null), field),
        (json!({ "subscription_id": "weekly" }), "subscription_id"),
        (json!({ "paused": true }), "paused"),
    ] {
        assert_eq!(rejected_field(&distributor, Method::PATCH, DAILY, change).await, field);
    }
    deliver_report(&distributor).await;
    assert_eq!(shop.wait_for(1).await[0].target, "/hook/v2?token=hush");
    succeed(&distributor, Method::DELETE, DAILY, Value::Null).await;
    assert_eq!(distributor.get("/health/detailed").await["waiting_jobs"], 0);
}
