//! The catalogue describes what is really sent, and submissions must meet the schemas of registered data types.

use std::collections::BTreeSet;

use access::{ADMIN, CUSTOMER};
use domain::alert::{Alert, AlertKind};
use domain::keys;
use reqwest::Method;
use serde_json::{Value, json};
use uuid::Uuid;

use super::events::order;
use super::eventually;
use super::receiver::Receiver;
use super::service::Distributor;

const SUBMIT: &str = "/distribution/submit";

async fn post(distributor: &Distributor, path: &str, body: Value) -> Value {
    let (status, response) = distributor.call(Method::POST, path, body).await;
    assert!(status < 300, "{path}: {response}");
    response
}

async fn names(distributor: &Distributor) -> BTreeSet<String> {
    let catalogue = distributor.get("/event-types").await;
    let types = catalogue["event_types"].as_array().unwrap().iter();
    types.map(|each| each["name"].as_str().unwrap().to_owned()).collect()
}

fn invoice() -> Value {
    let line =
        json!({ "type": "object", "required": ["sku"], "properties": { "price": { "type": "number", "minimum": 0 } } });
    json!({ "name": "invoice.paid", "description": "Paid", "schema": {
        "type": "object", "additionalProperties": false, "$defs": { "line": line },
        "properties": { "mail": { "format": "email" }, "lines": { "items": { "$ref": "#/$defs/line" } } } } })
}

/// Makes the distributor send each type that it makes itself, except those that need a failure of minutes.
async fn cause_events(distributor: &Distributor, url: &str) {
    let shop = distributor.register("shop", url, &["*"]).await;
    post(distributor, &format!("/destinations/{}/test", shop.destination_id), Value::Null).await;
    let gone = Receiver::start().await;
    gone.answer_with(&[410]);
    distributor.register("gone", &gone.url(), &[]).await;
    let one = json!({ "data_type": "t", "payload": 1, "destinations": [{ "name": "gone" }], "options": { "callback_url": url } });
    post(
        distributor,
        "/distribution/bulk-submit",
        json!({ "distributions": [one], "options": { "callback_url": url } }),
    )
    .await;

    let reports = ["PERFORMANCE_REPORT", "RISK_REPORT", "COMPLIANCE_REPORT", "ALERT_REPORT", "SCHEDULED_REPORT"];
    let subscription = json!({ "subscription_id": "all", "subscriber_id": "ops", "subscription_type": "ON_DEMAND", "report_types": reports,
        "delivery_preferences": { "channels": ["API_WEBHOOK"], "notification_settings": { "API_WEBHOOK": url } } });
    post(distributor, "/reporting/subscribe", subscription).await;
    for end in ["delivered", "failed", "cancelled"] {
        let (id, point) = (Uuid::now_v7().to_string(), json!({ "lat": 41.9, "lon": 12.5 }));
        let mut record = order(&id, &["pending", "assigned", "in_flight", "in_flight", end]);
        (record["origin"], record["destination"]) = (point.clone(), point);
        (record["weight"], record["timestamp"]) = (json!(1.5), record["history"][0]["at"].clone());
        record["history"][3]["leg"] = json!("to_destination");
        let record: domain::delivery::Delivery = serde_json::from_value(record).unwrap();
        distributor.kv.set(&keys::delivery(&id), &record);
    }
    let now = std::time::SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs_f64();
    let alert = Alert { since: Some(now), ..Alert::new(AlertKind::FleetSilent, "Nobody reports.") }.ended(now);
    distributor.kv.set(&keys::ended_alert(&alert.id.0), &alert);
    for kind in reports {
        post(distributor, "/reporting/deliver", json!({ "subscription_id": "all", "report_type": kind })).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn real_messages_meet_the_schemas_of_the_catalogue() {
    let (distributor, receiver) = (Distributor::start().await, Receiver::start().await);
    let mut expected = names(&distributor).await;
    // These share a Rust type, and so a schema, with one that is sent here or by the workflow service.
    let shared = [
        "workflow_",
        "alert_drone",
        "alert_mission",
        "alert_order",
        "alert_parcel",
        "destination_failing",
        "destination_recovered",
        "GENERATED",
    ];
    expected.retain(|name| !shared.iter().any(|prefix| name.starts_with(prefix)));
    cause_events(&distributor, &receiver.url()).await;
    eventually("each type has arrived", async || {
        let arrived: BTreeSet<_> =
            receiver.received().iter().map(|each| each.body["type"].as_str().unwrap().to_owned()).collect();
        assert!(arrived.is_subset(&expected), "{arrived:?}");
        (arrived == expected).then_some(())
    })
    .await;

    let mut envelope = distributor.get("/event-types").await["envelope_schema"].take();
    envelope["additionalProperties"] = json!(false);
    for message in receiver.received() {
        let kind = message.body["type"].as_str().unwrap();
        let described = distributor.get(&format!("/event-types/{kind}")).await;
        assert!(described["source"] == "built_in" && described["description"] != "");
        for (schema, value) in [(&envelope, &message.body), (&described["schema"], &message.body["data"])] {
            let validator = jsonschema::options().should_validate_formats(true).build(schema).unwrap();
            validator.validate(value).unwrap_or_else(|error| panic!("{kind}: {error}"));
            assert!(!validator.is_valid(&json!({})), "the schema of {kind} says nothing");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn submissions_and_batches_must_meet_a_registered_schema() {
    let distributor = Distributor::start().await;
    let submission = |payload: Value| json!({ "data_type": "invoice.paid", "payload": payload });
    let mut early = submission(json!("anything"));
    early["options"] = json!({ "idempotency_key": "early" });
    let accepted = post(&distributor, SUBMIT, early.clone()).await;
    assert!(post(&distributor, "/data-types", invoice()).await["warnings"].is_null());
    let repeated = post(&distributor, SUBMIT, early).await;
    assert_eq!(repeated["distribution_id"], accepted["distribution_id"], "it was accepted before");

    let good = submission(json!({ "lines": [{ "sku": "A", "price": 1 }] }));
    post(&distributor, SUBMIT, good.clone()).await;
    for (payload, field, issue) in [
        (
            json!({ "lines": [{ "sku": "A" }, { "sku": "B", "price": -2 }] }),
            "payload.lines[1].price",
            "-2 is less than the minimum of 0",
        ),
        (json!({ "lines": [{}] }), "payload.lines[0]", r#""sku" is a required property"#),
        (json!({ "mail": "anna" }), "payload.mail", r#""anna" is not a "email""#),
        (json!({ "totl": 1 }), "payload", "'totl' was unexpected"),
        (json!("x".repeat(100_000)), "payload", r#"xx… is not of type "object""#),
    ] {
        let (status, error) = distributor.call(Method::POST, SUBMIT, submission(payload.clone())).await;
        assert!(status == 400 && error["details"]["field"] == field, "{error}");
        assert!(error["message"].as_str().unwrap().contains(issue), "{error}");
        let batch = json!({ "distributions": [good, submission(payload)] });
        let (status, error) = distributor.call(Method::POST, "/distribution/bulk-submit", batch).await;
        assert!(status == 400 && error["details"]["field"] == format!("distributions[1].{field}"), "{error}");
    }
    assert_eq!(distributor.count("distribution_jobs"), 2);
    let misspelt = post(&distributor, SUBMIT, json!({ "data_type": "invoice.piad", "payload": 1 })).await;
    assert!(misspelt["warnings"].to_string().contains("invoice.paid"), "{misspelt}");

    const PATH: &str = "/data-types/invoice.paid";
    let (_, changed) =
        distributor.call(Method::PATCH, PATH, json!({ "schema": { "type": "number", "minimun": 1 } })).await;
    assert_eq!(changed["description"], "Paid");
    assert!(changed["warnings"][0].as_str().unwrap().contains(r#"did you mean "minimum""#), "{changed}");
    assert_eq!(distributor.call(Method::POST, SUBMIT, good.clone()).await.0, 400);
    assert_eq!(distributor.call(Method::DELETE, PATH, Value::Null).await.0, 200);
    post(&distributor, SUBMIT, good).await;
    assert_eq!(distributor.call(Method::GET, PATH, Value::Null).await.0, 404);
}

#[tokio::test(flavor = "multi_thread")]
async fn unusable_names_and_schemas_are_rejected() {
    let distributor = Distributor::start().await;
    post(&distributor, "/data-types", invoice()).await;
    // Both would be valid schemas, if they were fetched.
    let server = Receiver::start().await;
    std::fs::write(distributor.file("schema.json"), "{}").unwrap();
    let file = format!("file://{}", distributor.file("schema.json").display());
    for (name, schema, expected) in [
        ("invoice.paid", json!({}), 409),
        ("delivery_failed", json!({}), 409),
        ("workflow_failed", json!({}), 409),
        ("", json!({}), 400),
        ("a", json!([]), 400),
        ("a", json!({ "type": "text" }), 400),
        ("a", json!({ "$ref": "#" }), 400),
        ("a", json!({ "$ref": server.url() }), 400),
        ("a", json!({ "$schema": server.url() }), 400),
        ("a", json!({ "$ref": file }), 400),
    ] {
        let (status, error) =
            distributor.call(Method::POST, "/data-types", json!({ "name": name, "schema": schema })).await;
        assert_eq!(status, expected, "{error}");
    }
    assert!(server.received().is_empty());
    assert_eq!(distributor.get("/data-types").await["data_types"].as_array().unwrap().len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_data_type_is_known_to_the_staff_of_its_tenant_only() {
    let mut distributor = Distributor::start_closed(&["--allow-nets=127.0.0.0/8"]).await;
    let receiver = Receiver::start().await;
    let warnings_of = async |distributor: &Distributor, name: &str, pattern: &str| {
        let body = json!({ "name": name, "protocol": "REST", "configuration": { "endpoint": receiver.url(), "events": [pattern] } });
        post(distributor, "/destinations/register", body).await["warnings"].take()
    };
    distributor.act_in(ADMIN, "acme");
    post(&distributor, "/data-types", json!({ "name": "delivery_note", "schema": { "type": "string" } })).await;
    assert_eq!(distributor.get("/event-types/delivery_note").await["schema"], json!({ "type": "string" }));
    let all = names(&distributor).await;
    assert!(all.contains("delivery_note") && all.contains("alert_ended") && all.contains("workflow_failed"));
    assert!(warnings_of(&distributor, "a", "delivery_note").await.is_null());
    assert!(warnings_of(&distributor, "b", "delivery_nota").await.to_string().contains("delivery_note"));

    distributor.act_in(CUSTOMER, "acme");
    let visible = names(&distributor).await;
    assert!(visible.contains("delivery_failed") && visible.contains("destination_failing"));
    for hidden in ["delivery_note", "alert_ended", "workflow_failed"] {
        let (status, _) = distributor.call(Method::GET, &format!("/event-types/{hidden}"), Value::Null).await;
        assert!(status == 404 && !visible.contains(hidden), "{hidden}");
    }
    assert!(!warnings_of(&distributor, "c", "delivery_nota").await.to_string().contains("delivery_note"));

    distributor.act_in(ADMIN, "other");
    assert!(!names(&distributor).await.contains("delivery_note"));
    assert!(warnings_of(&distributor, "a", "delivery_note").await.is_array());
    assert_eq!(distributor.call(Method::DELETE, "/data-types/delivery_note", Value::Null).await.0, 404);
    post(&distributor, SUBMIT, json!({ "data_type": "delivery_note", "payload": 1 })).await;
}
