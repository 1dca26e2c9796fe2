//! A field that limits the recipients is honoured or rejected, on every route that sends or routes.

use std::collections::BTreeSet;

use reqwest::Method;
use serde_json::{Value, json};

use super::receiver::Receiver;
use super::reporting::SUBSCRIBE;
use super::service::Distributor;

pub(crate) const SUBMIT: &str = "/distribution/submit";
pub(crate) const BULK: &str = "/distribution/bulk-submit";
pub(crate) const FILES: &str = "/reporting/files";
const RULES: &str = "/distribution/rules";

pub(crate) fn with(mut body: Value, fields: &Value) -> Value {
    body.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    body
}

/// A performance report with these fields, for one of the three routes that take submissions.
pub(crate) fn report(path: &str, fields: &Value) -> Value {
    match path {
        SUBMIT => with(json!({ "data_type": "PERFORMANCE_REPORT", "payload": "figures" }), fields),
        BULK => json!({ "distributions": [report(SUBMIT, fields)] }),
        _ => {
            with(json!({ "report_type": "PERFORMANCE_REPORT", "file_name": "a.pdf", "content_base64": "YQ==" }), fields)
        }
    }
}

pub(crate) fn id_of(accepted: &Value) -> &str {
    let ids = [&accepted["distribution_id"], &accepted["distribution_ids"][0], &accepted["report_id"]];
    ids.into_iter().find_map(Value::as_str).unwrap()
}

pub(crate) fn live(subscriber: &str, addresses: &Value) -> Value {
    let channels: Vec<_> = addresses.as_object().unwrap().keys().collect();
    json!({ "subscription_id": format!("of-{subscriber}"), "subscriber_id": subscriber, "report_types": ["PERFORMANCE_REPORT"],
        "delivery_preferences": { "channels": channels, "notification_settings": addresses } })
}

async fn receivers(distributor: &Distributor, path: &str, body: Value) -> String {
    let accepted = distributor.post_ok(path, body).await;
    let status = distributor.status(id_of(&accepted), "completed").await;
    let names = status["destinations"].as_array().unwrap().iter().map(|to| to["name"].as_str().unwrap());
    Vec::from_iter(BTreeSet::from_iter(names)).join(" ")
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_addressees_get_a_report() {
    let (distributor, receiver) = (Distributor::start().await, Receiver::start().await);
    distributor.register("all", &receiver.url(), &["PERF*"]).await;
    for name in ["hook1", "push1", "hook2", "ruled"] {
        distributor.register(name, &receiver.url(), &[]).await;
    }
    distributor.post_ok(SUBSCRIBE, live("one", &json!({ "API_WEBHOOK": "hook1", "MOBILE_PUSH": "push1" }))).await;
    distributor.post_ok(SUBSCRIBE, live("two", &json!({ "API_WEBHOOK": "hook2" }))).await;
    let rule = json!({ "name": "r", "tenant_id": "acme", "actions": { "destinations": ["ruled"] } });
    distributor.post_ok(RULES, rule).await;
    let only_push = json!({ "subscription_id": "of-one", "routing": { "delivery_channels": ["MOBILE_PUSH"] } });
    for path in [SUBMIT, BULK, FILES] {
        for (fields, expected) in [
            (json!({}), "all hook1 hook2 push1"),
            (json!({ "tenant_id": "acme" }), "all hook1 hook2 push1 ruled"),
            (json!({ "tenant_id": "acme", "routing": { "target_subscribers": ["one"] } }), "hook1 push1"),
            (json!({ "routing": { "delivery_channels": ["API_WEBHOOK"] } }), "hook1 hook2"),
            (json!({ "routing": { "target_subscribers": ["nobody"] } }), ""),
            (json!({ "subscription_id": "of-two" }), "hook2"),
            (json!({ "destinations": [{ "name": "ruled" }] }), "ruled"),
            (only_push.clone(), "push1"),
        ] {
            assert_eq!(receivers(&distributor, path, report(path, &fields)).await, expected, "{path} {fields}");
        }
        for fields in [
            json!({ "routing": { "target_subscribers": [] } }),
            json!({ "routing": { "subscribers": ["one"] } }),
            json!({ "routnig": { "target_subscribers": ["one"] } }),
            json!({ "metadata": { "target_subscribers": ["one"] } }),
            json!({ "metadata": { "routing": { "target_subscribers": ["one"] } } }),
            json!({ "metadata": { "encryption_requried": true } }),
            json!({ "subscription_id": "of-two", "routing": { "target_subscribers": ["one"] } }),
            json!({ "destinations": [{ "name": "all" }], "routing": { "target_subscribers": ["one"] } }),
        ] {
            assert_eq!(distributor.call(Method::POST, path, report(path, &fields)).await.0, 400, "{path} {fields}");
        }
        let typo = report(path, &json!({ "routing": { "target_subscribers": ["one", "tow"] } }));
        assert!(
            distributor.post_ok(path, typo).await["warnings"][0].as_str().unwrap().contains(r#""tow" gets nothing"#)
        );
    }
    let on_demand = with(only_push, &json!({ "report_type": "PERFORMANCE_REPORT" }));
    assert_eq!(receivers(&distributor, "/reporting/deliver", on_demand).await, "push1");
    for (change, label) in [(json!({ "priority": 1 }), json!("acme")), (json!({ "tenant_id": null }), Value::Null)] {
        assert_eq!(distributor.call(Method::PATCH, &format!("{RULES}/r"), change).await.1["tenant_id"], label);
    }
}

/// The changes that neither send nor route. A new route has to be named here, or to pass the test below.
const OTHER_CHANGES: [&str; 7] = ["/data-types", "/backup/", "rotate", "/erase", "/export", "/cancel", "/tenants/"];

#[tokio::test(flavor = "multi_thread")]
async fn a_limit_that_a_route_does_not_declare_is_rejected() {
    let distributor = Distributor::start().await;
    let document = distributor.get("/openapi.json").await;
    let fields_of = |schema: &Value| -> Vec<String> {
        let named = schema["$ref"].as_str().and_then(|name| document.pointer(&name[1..]));
        named.unwrap_or(schema)["properties"]
            .as_object()
            .into_iter()
            .flat_map(|fields| fields.keys().cloned())
            .collect()
    };
    let is_limit = |name: &String| {
        ["subscribers", "subscriber_id", "subscription_id", "channels", "tenant_id"]
            .iter()
            .any(|end| name.ends_with(end))
            || name == "destinations"
    };
    let schemas = document["components"]["schemas"].as_object().unwrap().values();
    let limits: BTreeSet<_> = schemas.flat_map(fields_of).filter(is_limit).collect();
    assert!(limits.contains("target_subscribers") && limits.contains("delivery_channels"));
    let mut routes = 0;
    for (path, operations) in document["paths"].as_object().unwrap() {
        for method in [Method::POST, Method::PUT, Method::PATCH] {
            let operation = &operations[method.as_str().to_lowercase()];
            if operation.is_null() || OTHER_CHANGES.iter().any(|part| path.contains(part)) {
                continue;
            }
            routes += 1;
            let path = path.trim_start_matches("/api/v1").replace(['{', '}'], "");
            let declared = fields_of(&operation["requestBody"]["content"]["application/json"]["schema"]);
            for limit in &limits {
                let mut requests =
                    vec![(format!("{path}?{limit}=x"), json!({})), (path.clone(), json!({ "extra": { limit: "x" } }))];
                requests.extend((!declared.contains(limit)).then(|| (path.clone(), json!({ limit: "x" }))));
                for (path, body) in requests {
                    let (status, response) = distributor.call(method.clone(), &path, body.clone()).await;
                    let is_rejected = status == 400 && response.to_string().contains("othing was done");
                    assert!(is_rejected, "{method} {path} {body}: {status} {response}");
                }
            }
        }
    }
    assert!(routes >= 17, "{routes}");
}
