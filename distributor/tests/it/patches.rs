//! On every route, a `PATCH` of one field leaves the others alone.

use reqwest::Method;
use serde_json::{Value, json};

use super::editing::rejected_field;
use super::options::{patch, register};
use super::receiver::Receiver;
use super::service::Distributor;

/// The objects that are replaced whole.
const WHOLE: [&str; 3] = ["template", "field_mapping", "schema"];
/// What changes by itself, or repeats another field.
const DERIVED: [&str; 8] = [
    "updated_at",
    "suspended_at",
    "health_status",
    "last_health_check",
    "delivery_health",
    "endpoint",
    "events",
    "warnings",
];

/// For each field of an object: its pointer, and a body that has only this field.
fn single_fields(object: &Value) -> Vec<(String, Value)> {
    let mut found = Vec::new();
    for (name, value) in object.as_object().unwrap() {
        let inner = if value.is_object() && !WHOLE.contains(&name.as_str()) {
            single_fields(value)
        } else {
            vec![(String::new(), value.clone())]
        };
        found.extend(inner.into_iter().map(|(pointer, body)| (format!("/{name}{pointer}"), json!({ name: body }))));
    }
    found
}

async fn settings(distributor: &Distributor, path: &str) -> Value {
    let mut read = distributor.get(path).await;
    read.as_object_mut().unwrap().retain(|name, _| !DERIVED.contains(&name.as_str()));
    read
}

/// Sends each field of `changes` alone. Then it sends back each field that the response has, so that a new one is covered too.
async fn change_each(distributor: &Distributor, path: &str, changes: Value) {
    let mut expected = settings(distributor, path).await;
    for (pointer, body) in single_fields(&changes) {
        *expected.pointer_mut(&pointer).expect(&pointer) = body.pointer(&pointer).unwrap().clone();
        patch(distributor, path, body).await;
        assert_eq!(settings(distributor, path).await, expected, "{pointer}");
    }
    for (pointer, body) in single_fields(&expected) {
        patch(distributor, path, body).await;
        assert_eq!(settings(distributor, path).await, expected, "{pointer}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_field_of_a_destination_changes_alone() {
    let (distributor, receiver) = (Distributor::start().await, Receiver::start().await);
    let version = |n: usize, method: &str, status: &str| {
        let (text, url) = (format!("v{n}"), format!("{}/{n}", receiver.url()));
        json!({
            "name": text, "description": text, "tags": [text], "status": status, "ordered": n == 1, "filter": format!("data.n > {n}"),
            "configuration": { "endpoint": url, "endpoints": [format!("{url}/b")], "method": method, "events": [text] },
            "transform_config": { "template": { &text: n }, "field_mapping": { &text: "to" }, "masked_fields": [format!("data.{text}")] },
            "health_check": { "endpoint": url, "interval_seconds": 600 * n, "timeout_seconds": 20 * n },
            "rate_limit": { "requests": 10 * n, "window_seconds": 60 * n },
        })
    };
    let mut first = version(1, "PUT", "inactive");
    first["configuration"]["headers"] = json!({ "X-One": "1", "X-Two": "2" });
    let path = register(&distributor, &receiver.url(), first).await;
    change_each(&distributor, &path, version(2, "PATCH", "maintenance")).await;

    let misspelt =
        patch(&distributor, &path, json!({ "transform_config": { "field_maping": 1 }, "rate_limt": 1 })).await;
    assert_eq!(misspelt["transform_config"]["field_mapping"], json!({ "v2": "to" }));
    assert!(misspelt["warnings"].to_string().contains("rate_limit"), "{misspelt}");
    let (_, replaced) = distributor.call(Method::PUT, &path, json!({ "rate_limit": { "requests": 5 } })).await;
    assert_eq!(replaced["rate_limit"], json!({ "requests": 5, "window_seconds": 1 }));
    patch(&distributor, &path, json!({ "rate_limit": null })).await;
    for limit in [json!({ "window_seconds": 5 }), json!({ "requests": 0 }), json!({ "requests": null })] {
        let field = rejected_field(&distributor, Method::PATCH, &path, json!({ "rate_limit": limit })).await;
        assert_eq!(field, "rate_limit.requests");
    }

    let bucket = json!({ "endpoint": receiver.url(), "region": "a", "access_key": "a", "secret_key": "b", "session_token": "c" });
    let path = register(&distributor, &receiver.url(), json!({ "protocol": "S3", "configuration": bucket })).await;
    change_each(&distributor, &path, json!({ "configuration": { "region": "b" } })).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_field_of_a_rule_subscription_data_type_and_tenant_changes_alone() {
    let (distributor, receiver) = (Distributor::start().await, Receiver::start().await);
    register(&distributor, &receiver.url(), json!({})).await;
    let [first, second] = [1_usize, 2].map(|n| {
        let (text, pick) = (format!("v{n}"), |options: Value| options[n - 1].clone());
        let filters = json!({ "events": [text], "when": format!("data.n > {n}") });
        let actions = json!({ "drop": n == 2, "destinations": pick(json!([["shop"], []])),
            "priority": pick(json!(["high", "low"])), "template": { &text: n } });
        let preferences = json!({ "channels": [pick(json!(["API_WEBHOOK", "DASHBOARD_NOTIFICATION"]))],
            "schedule": format!("0 {n} 1 1 *"), "timezone": pick(json!(["Europe/Rome", "Asia/Tokyo"])),
            "format_preferences": [pick(json!(["CSV", "HTML"]))], "notification_settings": { "API_WEBHOOK": "shop", "SLACK_INTEGRATION": text } });
        [
            json!({ "name": "a", "description": text, "priority": n, "enabled": n == 2, "conditions": filters, "actions": actions }),
            json!({ "subscription_id": "a", "subscriber_id": text, "subscription_type": "SCHEDULED", "all_tenants": true,
                "report_types": [pick(json!(["RISK_REPORT", "PERFORMANCE_REPORT"]))], "status": pick(json!(["paused", "active"])),
                "filters": filters, "delivery_preferences": preferences }),
            json!({ "name": "a", "description": text, "schema": { "required": [text] } }),
            json!({ "name": text, "description": text, "status": "suspended", "suspension_reason": text, "retention_days": n,
                "rate_limit_requests": 10 * n, "rate_limit_window_seconds": n, "burst_limit": n }),
        ]
    });
    let routes = [
        (Method::POST, "/distribution/rules", "/distribution/rules/a"),
        (Method::POST, "/reporting/subscribe", "/reporting/subscription/a"),
        (Method::POST, "/data-types", "/data-types/a"),
        (Method::PATCH, "/tenants/a", "/tenants/a"),
    ];
    for (((method, add, path), first), second) in routes.into_iter().zip(first).zip(second) {
        let (status, response) = distributor.call(method, add, first).await;
        assert!(status < 300, "{response}");
        change_each(&distributor, path, second).await;
    }
}
