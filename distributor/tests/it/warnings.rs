//! Nothing in a request is ignored in silence.

use reqwest::Method;
use serde_json::{Value, json};

use super::receiver::Receiver;
use super::service::Distributor;

const SUBMIT: &str = "/distribution/submit";
const BULK_SUBMIT: &str = "/distribution/bulk-submit";
const RULES: &str = "/distribution/rules";
const REGISTER: &str = "/destinations/register";
const SUBSCRIBE: &str = "/reporting/subscribe";

/// `body` with `value` at a dotted path.
fn with(body: &Value, path: &str, value: Value) -> Value {
    let mut body = body.clone();
    *path.split('.').fold(&mut body, |part, name| &mut part[name]) = value;
    body
}

fn invoice() -> Value {
    json!({ "data_type": "invoice", "payload": {} })
}

fn subscription(receiver: &Receiver) -> Value {
    json!({
        "subscription_id": "s", "subscriber_id": "ops", "report_types": ["GENERATED_REPORT"],
        "delivery_preferences": { "channels": ["API_WEBHOOK"], "notification_settings": { "API_WEBHOOK": receiver.url() } },
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn a_misspelling_that_would_widen_the_effect_is_rejected() {
    let distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    let registered = distributor.register("shop", &receiver.url(), &["*"]).await;
    let replay = format!("/destinations/{}/replay", registered.destination_id);
    let (shop, events) = (json!([{ "name": "shop" }]), json!({ "events": ["test"] }));
    let (invoice, subscription) = (invoice(), subscription(&receiver));
    let batch = json!({ "distributions": [invoice] });
    let rule = json!({ "name": "r", "actions": { "drop": true } });
    let period = json!({ "from": "2026-01-01" });
    for (path, body, field, value) in [
        (SUBMIT, &invoice, "destination", &shop),
        (SUBMIT, &invoice, "recipients", &shop),
        (SUBMIT, &invoice, "options.destinations", &shop),
        (BULK_SUBMIT, &batch, "destinations", &shop),
        (RULES, &rule, "condition", &events),
        (RULES, &rule, "filter", &events),
        (RULES, &rule, "when", &json!("data.test")),
        (RULES, &rule, "enable", &json!(false)),
        (SUBSCRIBE, &subscription, "filter", &events),
        (SUBSCRIBE, &subscription, "event_types", &json!(["test"])),
        (SUBSCRIBE, &subscription, "schedule", &json!("0 7 * * *")),
        (SUBSCRIBE, &subscription, "state", &json!("paused")),
        (replay.as_str(), &period, "until", &json!("2026-01-02")),
    ] {
        let (status, error) = distributor.call(Method::POST, path, with(body, field, value.clone())).await;
        assert_eq!((status, &error["details"]["field"]), (400, &json!(field)), "{error}");
    }
    // Items with another unknown field come first, and must not hide it.
    let mut items = vec![with(&invoice, "metadata.source", json!("erp")); 150];
    items.push(with(&invoice, "destination", shop));
    let (status, error) = distributor.call(Method::POST, BULK_SUBMIT, json!({ "distributions": items })).await;
    assert_eq!((status, &error["details"]["field"]), (400, &json!("distributions[150].destination")), "{error}");
    for parameter in ["event_types", "report_type", "subscription"] {
        let path = format!("/reporting/stream?{parameter}=x");
        assert_eq!(distributor.call(Method::GET, &path, Value::Null).await.0, 400, "{path}");
    }
    let audit = distributor.get("/distribution/audit").await;
    assert_eq!(audit["entries"].as_array().unwrap().len(), 1, "only the registration: {audit}");
}

#[tokio::test(flavor = "multi_thread")]
async fn what_has_no_effect_is_accepted_with_a_warning() {
    let distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    let configuration = json!({ "endpoint": receiver.url(), "events": ["delivery_*", "invoice"] });
    let shop = json!({ "name": "shop", "protocol": "REST", "configuration": configuration });
    let (status, registered) = distributor.call(Method::POST, "/destinations/register", shop).await;
    assert_eq!((status, registered.get("warnings")), (201, None));
    let (invoice, live) = (invoice(), subscription(&receiver));
    for (path, body) in [(SUBMIT, &invoice), (SUBSCRIBE, &live)] {
        let (_, response) = distributor.call(Method::POST, path, body.clone()).await;
        assert_eq!(response.get("warnings"), None, "{response}");
    }
    let named = with(&invoice, "destinations", json!([{ "name": "shop" }]));
    let daily = with(&live, "delivery_preferences.schedule", json!("0 7 * * *"));
    let daily = with(&daily, "report_types", json!(["RISK_REPORT"]));
    let hook =
        |name: &str| json!({ "name": name, "protocol": "REST", "configuration": { "endpoint": receiver.url() } });
    let rule = |name: &str| json!({ "name": name, "conditions": { "events": ["never"] }, "actions": { "drop": true } });
    for (path, body, field, value, warning) in [
        (SUBMIT, &invoice, "destinations", json!([]), "destinations is empty"),
        (SUBMIT, &invoice, "destinations", json!([{ "name": "shop", "method": "PUT" }]), "destinations[0].method"),
        (SUBMIT, &invoice, "metadata.data_subjet", json!("Rome"), "metadata.data_subjet"),
        (SUBMIT, &invoice, "options.max_retry", json!(1), "max_retries"),
        (SUBMIT, &named, "destination", json!("Rome"), "destination"),
        (REGISTER, &hook("a"), "configuration.header", json!({}), "headers"),
        (REGISTER, &hook("b"), "configuration.password", json!("x"), "it is for SFTP"),
        (REGISTER, &hook("c"), "configuration.events", json!(["delivery.completed"]), "delivery_completed"),
        (REGISTER, &hook("d"), "health_check_config", json!({}), "health_check_config"),
        (RULES, &rule("a"), "rule_type", json!("filtering"), "rule_type"),
        (RULES, &rule("b"), "actions.priority", json!("high"), "the other actions"),
        (SUBSCRIBE, &live, "subscriber_type", json!("team"), "subscriber_type"),
        (SUBSCRIBE, &live, "report_types", json!(["RISK_REPORT"]), "makes no RISK_REPORT"),
        (SUBSCRIBE, &live, "delivery_preferences.format_preferences", json!(["CSV"]), "format_preferences"),
        (SUBSCRIBE, &live, "delivery_preferences.notification_settings.EMAIL", json!("a@shop.example"), "EMAIL"),
        (SUBSCRIBE, &daily, "delivery_preferences.schedule", json!("0 7 * * * *"), "means seconds"),
        (SUBSCRIBE, &daily, "filters.events", json!(["delivery_failed"]), "filters.events"),
    ] {
        let (status, response) = distributor.call(Method::POST, path, with(body, field, value)).await;
        let is_warned = response["warnings"].to_string().contains(warning);
        assert!(status < 300 && is_warned, "{field}: {status} {response}");
    }
    let nowhere = with(&live, "delivery_preferences.timezone", json!("Rome"));
    assert_eq!(distributor.call(Method::POST, SUBSCRIBE, nowhere).await.0, 400);
}

#[tokio::test(flavor = "multi_thread")]
async fn what_would_be_lost_or_misread_is_accepted_with_a_warning() {
    let distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    distributor.register("shop", &receiver.url(), &["invoice"]).await;
    let hook = |name: &str, mapping: Value| {
        json!({
            "name": name, "protocol": "REST", "configuration": { "endpoint": receiver.url() },
            "transform_config": { "field_mapping": mapping },
        })
    };
    let rule = |name: &str, template: Value| json!({ "name": name, "actions": { "template": template } });
    let batch = |items: Value| json!({ "distributions": items, "options": { "parallel_execution": false } });
    let unwanted = with(&invoice(), "data_type", json!("unwanted"));
    let mixed = with(&batch(json!([invoice(), unwanted, invoice()])), "options.idempotency_key", json!("k"));
    let scheduled = with(&subscription(&receiver), "delivery_preferences.schedule", json!("*/90 * * * *"));
    let scheduled = with(&scheduled, "report_types", json!(["RISK_REPORT"]));
    for (path, body, warning) in [
        (REGISTER, hook("a", json!({ "data.a": "x", "data.b": "x" })), Some("share the target")),
        (REGISTER, hook("b", json!({ "data.a": "data.b", "data.b": "data.a" })), Some("overwrites")),
        (REGISTER, hook("c", json!({ "data.a": "x", "data.b": "data.a" })), None),
        (SUBMIT, unwanted, Some("sent to nobody")),
        (BULK_SUBMIT, mixed.clone(), Some("1 of 3")),
        (BULK_SUBMIT, mixed, Some("1 of 3")),
        (BULK_SUBMIT, batch(json!([invoice(), invoice()])), None),
        (RULES, rule("a", json!({ "a": ["{{data.a}}"] })), Some("${data.weight}")),
        (RULES, rule("b", json!({ "a": { "b": "${data.a}" } })), None),
        (SUBSCRIBE, scheduled, Some("step 90")),
    ] {
        let (status, response) = distributor.call(Method::POST, path, body).await;
        let is_expected = match warning {
            Some(warning) => response["warnings"].to_string().contains(warning),
            None => response.get("warnings").is_none(),
        };
        assert!(status < 300 && is_expected, "{warning:?}: {status} {response}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_offset_that_lost_its_plus_is_rejected_with_the_spelling_that_works() {
    let distributor = Distributor::start().await;
    let list = |day: &str| format!("/distribution/list?from_date={day}");
    let (status, error) = distributor.call(Method::GET, &list("2026-12-01+01:00"), Value::Null).await;
    let encoded = "2026-12-01%2B01:00";
    assert!(status == 400 && error.to_string().contains(encoded), "{status} {error}");
    assert_eq!(distributor.call(Method::GET, &list(encoded), Value::Null).await.0, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_owner_of_a_filter_sees_its_warnings_and_errors() {
    let distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    let filters = json!({ "events": ["invoice"], "when": "data.total > 100" });
    let subscription = with(&subscription(&receiver), "filters", filters);
    assert_eq!(distributor.call(Method::POST, SUBSCRIBE, subscription).await.0, 201);
    let rule = json!({ "name": "r", "conditions": { "when": "data.total - 1 > 0" }, "actions": { "drop": true } });
    assert_eq!(distributor.call(Method::POST, RULES, rule).await.0, 201);
    let invoice =
        json!({ "data_type": "invoice", "payload": { "total": "plenty" }, "metadata": { "data_subject": "anna" } });
    assert_eq!(distributor.call(Method::POST, SUBMIT, invoice).await.0, 202);

    let listed = distributor.get("/reporting/subscriptions/ops").await;
    assert!(listed[0]["warnings"].to_string().contains("plenty") && listed[0]["warned_at"].is_string(), "{listed}");
    let rules = distributor.get(RULES).await;
    assert!(rules["rules"][0]["warnings"].to_string().contains("cannot be evaluated"), "{rules}");

    let erased = distributor.call(Method::POST, "/distribution/erase", json!({ "data_subject": "anna" })).await;
    assert_eq!(erased.0, 200);
    let listed = distributor.get("/reporting/subscriptions/ops").await;
    assert_eq!(listed[0].get("warnings"), None, "they quote the payload");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stored_rule_beyond_the_limits_fails_alone() {
    let distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    distributor.register("shop", &receiver.url(), &["invoice"]).await;
    let deep = format!("data{}", ".a".repeat(2_000));
    let rule = |when: &str| json!({ "name": "deep", "conditions": { "when": when }, "actions": { "drop": true } });
    assert_eq!(distributor.call(Method::POST, RULES, rule(&deep)).await.0, 400);
    assert_eq!(distributor.call(Method::POST, RULES, rule("true")).await.0, 201);
    distributor.execute(&format!("UPDATE distribution_rules SET body = '{}'", rule(&deep)));

    let rules = distributor.get(RULES).await;
    assert!(rules["rules"][0]["warnings"].to_string().contains("not usable"), "{rules}");
    let good = json!({ "name": "good", "actions": { "template": "changed" } });
    assert_eq!(distributor.call(Method::POST, RULES, good).await.0, 201);
    assert_eq!(distributor.call(Method::POST, SUBMIT, invoice()).await.0, 202);
    assert_eq!(receiver.wait_for(1).await[0].body["data"], "changed");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_erase_that_fails_halfway_says_that_its_outcome_is_unknown() {
    let distributor = Distributor::start().await;
    // One row more than a transaction erases, and that row cannot be changed.
    let rows = "WITH RECURSIVE numbers (n) AS (SELECT 1000 UNION ALL SELECT n + 1 FROM numbers WHERE n < 2000)
        INSERT INTO distribution_jobs
            (id, owner, tenant_id, status, priority, data_type, callback_told, created_at, expires_at, data_subject)
        SELECT CAST(n AS TEXT), 'default', 'default', 'pending', 'normal', 'letter', 0, 0, 0, 'anna' FROM numbers";
    let overflow = "CREATE INDEX obstacle ON distribution_jobs
        (abs(CASE WHEN id = '2000' AND data_subject IS NULL THEN -9223372036854775807 - 1 END))";
    distributor.execute(&format!("{rows}; {overflow}"));
    let (status, error) =
        distributor.call(Method::POST, "/distribution/erase", json!({ "data_subject": "anna" })).await;
    assert_eq!((status, &error["outcome"]), (503, &json!("unknown")), "{error}");
    assert!(error["message"].as_str().unwrap().starts_with("1000 "), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_audit_log_warns_of_the_filters_that_only_the_list_has() {
    let distributor = Distributor::start().await;
    let audit = distributor.get("/distribution/audit?data_type=invoice").await;
    assert!(audit["warnings"].to_string().contains("data_type"), "{audit}");
}
