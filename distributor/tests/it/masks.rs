//! Masks and filters where they meet rules and reports.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use reqwest::Method;
use serde_json::{Value, json};
use uuid::Uuid;

use super::events::order;
use super::options::{assert_rejected, patch, register, shop};
use super::receiver::Receiver;
use super::reporting::{SUBSCRIBE, subscription, with_mail};
use super::service::Distributor;

const RULES: &str = "/distribution/rules";
/// Each has a mask, an expression that reads the value, and the marker in it.
const SECRETS: [(&str, &str, &str); 5] = [
    ("data.reference", "data.reference", "#1#"),
    ("data.reason", "payload['rea' ~ 'son']", "#2#"),
    ("data.to", "data.to.name", "#3#"),
    ("data.*.code", "data.lines[0].code", "#4#"),
    ("data.drone_id", "data.history[0].drone_id", "#5#"),
];

fn marked_order(id: &str) -> Value {
    let mut order = order(id, &["failed"]);
    (order["reference"], order["reason"]) = (json!("#1#"), json!("#2#"));
    (order["to"], order["lines"]) = (json!({ "name": "#3#" }), json!([{ "code": "#4#" }]));
    (order["drone_id"], order["history"][0]["drone_id"]) = (json!("#5#"), json!("#5#"));
    order["assignment_request"] = json!({ "drone_id": "#5#", "releasing": "#5#", "detail": "#5# is lost" });
    order
}

/// A random template that reveals the value of an expression.
fn revealing(read: &str, rng: &mut StdRng) -> Value {
    match rng.random_range(0..7) {
        0 => json!({ "text": revealing(read, rng), "other": format!("${{{}}}", SECRETS.choose(rng).unwrap().1) }),
        1 => json!([revealing(read, rng)]),
        2 => json!({ "text": format!("New order ${{{read}}}") }),
        3 => json!(format!("${{{read}|upper}}")),
        4 => json!(format!("${{ {{{read} or 'none': 1}} }}")),
        5 => json!({ "all": "${data}" }),
        _ => json!("all: ${payload|string}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_rule_template_replay_or_report_reveals_a_masked_value() {
    let seed = std::env::var("PROPTEST_RNG_SEED").map_or_else(|_| rand::random(), |seed| seed.parse().unwrap());
    println!("PROPTEST_RNG_SEED={seed}");
    let rng = &mut StdRng::seed_from_u64(seed);
    let (distributor, masked, plain) = tokio::join!(Distributor::start(), Receiver::start(), Receiver::start());
    let path = register(&distributor, &masked.url(), json!({ "configuration": { "events": ["delivery_*"] } })).await;
    distributor.register("plain", &plain.url(), &["delivery_*"]).await;
    distributor.post_ok(RULES, json!({ "name": "text", "actions": { "priority": "high" } })).await;
    let mut reports = subscription("daily", &json!({ "API_WEBHOOK": "shop" }), &[]);
    // Its warning quotes the reference.
    reports["filters"] = json!({ "when": "data.reference > 1 or true" });
    distributor.post_ok(SUBSCRIBE, reports).await;
    distributor.store_order("2020-01-01T12:00:00Z", "failed", marked_order(""));

    for (case, (mask, read, marker)) in SECRETS.iter().cycle().take(20).enumerate() {
        let template = (case >= SECRETS.len()).then(|| revealing(read, rng));
        let rule = json!({ "name": "text", "actions": { "priority": "high", "template": template } });
        assert_eq!(distributor.call(Method::PUT, RULES, rule.clone()).await.0, 200);
        let masking = json!({ "status": "active", "transform_config": {
            "masked_fields": [mask, SECRETS.choose(rng).unwrap().0],
            "template": rng.random_bool(0.5).then_some("got ${data}"),
        } });
        // The masks are set only after a replayed message was stored.
        let is_replayed = rng.random_bool(0.4);
        let failing = json!({ "status": "inactive", "transform_config": { "masked_fields": null } });
        patch(&distributor, &path, if is_replayed { failing } else { masking.clone() }).await;
        let id = Uuid::now_v7().to_string();
        if rng.random_bool(0.5) {
            distributor.kv.client().put(&format!("delivery:{id}"), &marked_order(&id)).await.unwrap();
        } else {
            distributor
                .post_ok(
                    "/distribution/submit",
                    json!({ "data_type": "delivery_failed", "payload": marked_order(&id) }),
                )
                .await;
        }
        if is_replayed {
            distributor.messages("status=failed", 1).await;
            patch(&distributor, &path, masking.clone()).await;
            distributor.post_ok(&format!("{path}/replay"), json!({ "from": "2020-01-01" })).await;
        }
        distributor.request_report("daily", ["RISK_REPORT", "SCHEDULED_REPORT"][case % 2], Some("2020-01-01")).await;
        for received in &masked.wait_for(2 * case + 2).await[2 * case..] {
            assert!(!received.text.contains(marker), "{rule} {masking}: {}", received.text);
        }
        assert!(plain.wait_for(case + 1).await[case].text.contains(marker), "{rule}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn filters_and_masks_on_a_rules_result_work_and_those_that_miss_are_warned_of() {
    let (distributor, receiver) = (Distributor::start().await, Receiver::start().await);
    let fields = json!({ "filter": "data.weight > 5", "configuration": { "events": ["delivery_*"] } });
    let path = register(&distributor, &receiver.url(), fields).await;
    let template = json!({ "text": "New order ${data.reference}", "kilos": "${data.weight}" });
    let rule = distributor.post_ok(RULES, json!({ "name": "short", "actions": { "template": template } })).await;
    let changed = patch(&distributor, &path, json!({})).await;
    let event = json!({ "data_type": "delivery_pending", "payload": { "reference": "A-1", "weight": 7 } });
    distributor.post_ok("/distribution/submit", event.clone()).await;
    for warnings in [&rule["warnings"], &changed["warnings"], &distributor.get(&path).await["delivery_warnings"]] {
        assert!(warnings.to_string().contains("reads data.weight"), "{warnings}");
    }

    let useless = ["data.customer", "data.origin.street", "data.text.first"];
    let useful = ["data.reference", "data.kilos", "data.history.at", "data.orders.reason"];
    let masks = [&useless[..], &useful].concat();
    let change = json!({ "filter": "data.kilos > 5", "transform_config": { "masked_fields": masks } });
    let warnings = &patch(&distributor, &path, change).await["warnings"];
    assert_eq!(warnings.as_array().unwrap().len(), useless.len(), "{warnings}");
    assert!(useless.iter().all(|mask| warnings.to_string().contains(mask)), "{warnings}");
    distributor.post_ok("/distribution/submit", event).await;
    let expected = json!({ "text": "New order ********", "kilos": "********" });
    assert_eq!(receiver.wait_for(1).await[0].body["data"], expected);
    assert!(distributor.get(&path).await["delivery_warnings"].is_null());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_input_of_a_template_is_exported_encrypted_and_erased() {
    let (mut distributor, receiver) = (Distributor::start().await, Receiver::start().await);
    let fields =
        json!({ "configuration": { "events": ["note"] }, "transform_config": { "masked_fields": ["data.name"] } });
    register(&distributor, &receiver.url(), fields).await;
    distributor.post_ok(RULES, json!({ "name": "loud", "actions": { "template": "${data.name|upper}" } })).await;
    let anna = json!({ "data_subject": "anna" });
    let note = json!({ "data_type": "note", "payload": { "name": "marker-anna" }, "metadata": anna });
    distributor.post_ok("/distribution/submit", note.clone()).await;
    distributor.messages("status=success", 1).await;
    assert!(distributor.stores("marker-anna"));
    distributor.post_ok("/distribution/erase", anna.clone()).await;
    distributor.restart_with(&["--allow-nets=127.0.0.0/8", "--encrypt-payloads=1"]).await;
    distributor.post_ok("/distribution/submit", note).await;
    assert_eq!(receiver.wait_for(2).await[1].body["data"], "********");
    assert!(!distributor.stores("marker-anna"));
    let export = distributor.post_ok("/distribution/export", anna).await;
    assert_eq!(export["distributions"][0]["rule_input"], json!({ "name": "marker-anna" }));
}

fn masks() -> Value {
    json!({ "masked_fields": ["data.reference"] })
}

#[track_caller]
fn assert_warns(response: &Value, text: &str, is_expected: bool) {
    assert_eq!(response["warnings"].to_string().contains(text), is_expected, "{response}");
}

#[tokio::test(flavor = "multi_thread")]
async fn misplaced_masks_templates_and_filters_are_rejected() {
    let (distributor, receiver) = (Distributor::start().await, Receiver::start().await);
    let path = register(&distributor, &receiver.url(), json!({ "retry": { "when": "always" } })).await;
    for fields in [
        json!({ "transform_confg": masks() }),
        json!({ "transformConfig": masks() }),
        json!({ "transform": { "template": "x" } }),
        json!({ "transform_config": { "templte": "x" } }),
        json!({ "transform_config": {}, "privacy": [masks()] }),
        json!({ "configuration": { "options": { "filter": "false" } } }),
        json!({ "event_filter": "false" }),
    ] {
        let body = shop(&receiver.url(), fields);
        for (method, path) in [(Method::POST, "/destinations/register"), (Method::PUT, &path), (Method::PATCH, &path)] {
            assert_rejected(&distributor, method, path, body.clone(), "Nothing was done").await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_address_that_bypasses_masks_is_warned_of() {
    let (distributor, receiver) = (Distributor::start().await, Receiver::start().await);
    let (url, other) = (receiver.url(), format!("{}/other", receiver.url()));
    register(&distributor, &url, json!({ "transform_config": masks() })).await;
    for (target, bypasses) in [
        (json!({ "name": "shop", "endpoint": other }), true),
        (json!({ "name": "other", "endpoint": format!("{url}?a=1") }), true),
        (json!({ "name": "other", "endpoint": other }), false),
        (json!({ "name": "shop" }), false),
    ] {
        let note = json!({ "data_type": "note", "payload": {}, "destinations": [target] });
        let file = json!({ "file_name": "a.txt", "content_base64": "YQ==", "destinations": [target] });
        for (path, body) in [
            ("/distribution/bulk-submit", json!({ "distributions": [note] })),
            ("/distribution/submit", note),
            ("/reporting/files", file),
        ] {
            assert_warns(&distributor.post_ok(path, body).await, "unmasked", bypasses);
        }
    }
    let direct = subscription("daily", &json!({ "API_WEBHOOK": url }), &[]);
    assert_warns(&distributor.post_ok(SUBSCRIBE, direct).await, "unmasked", true);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_subscription_that_does_not_suit_its_destination_is_warned_of() {
    let (distributor, _server) = with_mail().await;
    let fields = json!({ "protocol": "EMAIL", "transform_config": masks() });
    let path = register(&distributor, "ops@shop.example", fields).await;
    for (channel, format) in [("EMAIL", "CSV"), ("EMAIL", "JSON"), ("S3", "JSON")] {
        let daily = subscription("daily", &json!({ channel: "shop" }), &["HTML", format]);
        for response in [
            distributor.post_ok(SUBSCRIBE, daily).await,
            patch(&distributor, "/reporting/subscription/daily", json!({})).await,
            patch(&distributor, &path, json!({})).await,
        ] {
            assert_warns(&response, "remove CSV", format == "CSV");
            assert_warns(&response, "sends by EMAIL", channel == "S3");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rule_that_blanks_a_destinations_template_is_warned_of() {
    let (distributor, receiver) = (Distributor::start().await, Receiver::start().await);
    let fields = json!({ "transform_config": { "template": "${data.reference} ${data.kilos}" } });
    let path = register(&distributor, &receiver.url(), fields).await;
    let actions = json!({ "destinations": ["shop"], "template": { "kilos": "${data.weight}" } });
    for response in [
        distributor.post_ok(RULES, json!({ "name": "short", "actions": actions })).await,
        patch(&distributor, &path, json!({})).await,
    ] {
        assert_warns(&response, "reads data.reference", true);
        assert_warns(&response, "reads data.kilos", false);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn two_paths_in_one_string_cause_a_warning() {
    let (distributor, receiver) = tokio::join!(Distributor::start(), Receiver::start());
    let masks = json!({ "transform_config": { "masked_fields": ["data.email, data.phone"] } });
    let body = shop(&receiver.url(), masks.clone());
    let (_, registered) = distributor.call(Method::POST, "/destinations/register", body).await;
    let path = format!("/destinations/{}", registered["destination_id"].as_str().unwrap());
    for response in [registered, patch(&distributor, &path, masks).await] {
        assert!(response["warnings"].to_string().contains("is read as one path"), "{response}");
    }
}
