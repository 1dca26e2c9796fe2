//! Nothing in a request is silently ignored.

use std::time::Duration;

use clock::Clock;
use reqwest::Method;
use serde_json::{Value, json};
use workflow_api::WorkflowStatus::Completed;

use super::program::Workflows;
use super::shop::Shop;

#[tokio::test(flavor = "multi_thread")]
async fn ignored_fields_get_warnings() {
    let workflows = Workflows::start(&Shop::start().await).await;
    let steps = json!([{ "id": "ask", "type": "human_task" }, { "id": "more", "type": "human_task" }]);
    workflows.define(json!({ "id": "ask", "steps": steps })).await;
    let id = workflows.begin(steps, Value::Null).await;
    let named = json!({ "workflow_definition_id": "ask", "priority": 1 });
    for (request, body, warning) in [
        ("GET /workflows?staus=failed", Value::Null, r#"did you mean "status""#),
        ("GET /workflows?after=zzz", Value::Null, r#""zzz", which is not a workflow id"#),
        ("GET /services?limit=1", Value::Null, r#""limit""#),
        ("POST /workflows", named.clone(), r#""priority""#),
        ("POST /events", json!({ "event": "paid", "kye": "A-1" }), r#"did you mean "key""#),
        ("POST /events", json!({ "event": "paid", "type": "other" }), "type is ignored"),
        ("PUT /services/pay", json!({ "url": "http://127.0.0.1", "token": "x" }), r#"did you mean "token_env""#),
        ("POST /workflows/bulk/status", json!({ "workflow_ids": [id], "reason": "x" }), "reason is ignored"),
        (&format!("POST /workflows/{id}/steps/ask/decide"), json!({ "decision": "approve", "date": 1 }), r#""date""#),
        (&format!("POST /workflows/{id}/cancel"), json!({ "raeson": "x" }), r#"did you mean "reason""#),
        (&format!("POST /workflows/{id}/retry"), json!({ "step": "ask" }), "body is ignored"),
    ] {
        let (method, path) = request.split_once(' ').unwrap();
        let (status, response) = workflows.call(method.parse().unwrap(), path, body).await;
        let first = response["warnings"][0].as_str().unwrap_or_default();
        assert!(status < 300 && first.contains(warning), "{request}: {response}");
    }
    let many = json!({ "workflows": [{ "workflow_definition_id": "ask" }, named] });
    let (_, response) = workflows.call(Method::POST, "/workflows/bulk/start", many).await;
    let counts = [0, 1].map(|item| response["results"][item]["warnings"].as_array().unwrap().len());
    assert_eq!(counts, [0, 1], "{response}");

    let webhook = json!({ "type": "delivery_failed", "timestamp": "2026-12-01T09:30:00Z", "data": { "id": "A" } });
    let (_, response) = workflows.call(Method::POST, "/events", webhook).await;
    assert_eq!(response.get("warnings"), None, "{response}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_limit_that_would_be_ignored_is_rejected() {
    let workflows = Workflows::start(&Shop::start().await).await;
    let steps = json!([{ "id": "ask", "type": "human_task" }]);
    workflows.define(json!({ "id": "ask", "steps": steps })).await;
    let (open, ended) = (workflows.begin(steps.clone(), Value::Null).await, workflows.begin(steps, Value::Null).await);
    assert_eq!(workflows.post(&format!("/workflows/{ended}/cancel")).await.0, 200);
    let cleanup = "/admin/workflows/cleanup";
    for (path, body, field) in [
        (cleanup, json!({ "older_than_days": 0, "dryrun": true }), "dryrun"),
        (cleanup, json!({ "older_than_days": 0, "status": ["failed"] }), "status"),
        (cleanup, json!({ "older_than_days": 0, "definition": "other" }), "definition"),
        (&format!("{cleanup}?dry_run=true"), json!({ "older_than_days": 0 }), "dry_run"),
        ("/workflows/bulk/cancel", json!({ "workflow_ids": [open], "dry_run": true }), "dry_run"),
        ("/webhooks", json!({ "url": "http://127.0.0.1/", "event": "workflow_failed" }), "event"),
        ("/workflows", json!({ "workflow_definition_id": "ask", "verison": "2" }), "verison"),
        ("/workflows", json!({ "workflow_definition_id": "ask", "inputs": {} }), "inputs"),
    ] {
        let (status, response) = workflows.call(Method::POST, path, body).await;
        assert_eq!((status, &response["details"]["field"]), (400, &json!(field)), "{path}: {response}");
    }
    assert_eq!(workflows.list("").await.count, 2);
    assert_eq!(workflows.list("status=running").await.count, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reused_event_id_is_named_if_the_event_differs() {
    let workflows = Workflows::start(&Shop::start().await).await;
    for (name, key, amount, is_named) in [
        ("paid", "A", 1, false),
        ("paid", "A", 1, false),
        ("paid", "B", 1, true),
        ("paid", "A", 2, true),
        ("refunded", "B", 2, false),
    ] {
        let event = json!({ "id": "7", "event": name, "key": key, "data": { "amount": amount } });
        let (status, response) = workflows.call(Method::POST, "/events", event).await;
        let warning = response["warnings"][0].as_str().unwrap_or_default();
        assert_eq!((status, warning.contains("duplicate")), (202, is_named), "{name} {key} {amount}: {response}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_step_shows_the_first_warnings_of_its_service() {
    let workflows = Workflows::start(&Shop::start().await).await;
    workflows.register_itself().await;
    let mut many = json!({ "event": "paid" });
    for number in 0..8 {
        many[format!("extra_{number}")] = json!(1);
    }
    let step =
        |id: &str, body: Value| json!({ "id": id, "service": "workflow", "action": "events", "parameters": body });
    let steps = json!([
        step("one", json!({ "event": "paid", "kye": "A" })),
        step("many", many),
        step("none", json!({ "event": "paid" }))
    ]);
    let id = workflows.begin(steps, Value::Null).await;
    let status = workflows.wait(&id, Completed).await;
    let counts = ["one", "many", "none"].map(|id| status.steps[id].warnings.len());
    assert_eq!(counts, [1, 5, 0], "{status:?}");
    let warning = &status.steps["one"].warnings[0];
    assert!(warning.starts_with(r#"the service "workflow" warns"#) && warning.contains("kye"), "{warning}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_start_names_inputs_times_and_statuses_that_cannot_be_meant() {
    let workflows = Workflows::start(&Shop::start().await).await;
    let check = async |path: &str, body: Value, expected: Option<&str>| {
        let (status, response) = workflows.call(Method::POST, path, body).await;
        let warnings = response["warnings"].as_array().unwrap();
        assert_eq!((status, warnings.len()), (201, usize::from(expected.is_some())), "{response}");
        assert!(expected.is_none_or(|text| warnings[0].as_str().unwrap().contains(text)), "{response}");
    };
    let ask = json!({ "id": "a", "type": "human_task" });
    for (input, expected) in [
        (json!(r#"{"weight":9}"#), Some("encoded twice")),
        (json!([9]), Some("input is a list")),
        (json!({ "weight": 9 }), None),
    ] {
        check("/workflows", json!({ "id": "x", "steps": [ask], "input": input }), expected).await;
    }
    let tomorrow = (Clock::system().timestamp() + Duration::from_hours(24)).to_string();
    for (id, at, expected) in [
        ("past", "2001-01-01T00:00:00Z", Some("steps[0].at is in the past")),
        ("far", "2200-01-01T00:00:00Z", Some("beyond the timeout")),
        ("near", tomorrow.as_str(), None),
    ] {
        let document = json!({ "id": id, "steps": [{ "id": "a", "type": "wait", "at": at }] });
        check("/workflows", document.clone(), expected).await;
        check("/workflow-definitions", document, expected).await;
        check("/workflows", json!({ "workflow_definition_id": id }), expected).await;
    }
    for (condition, expected) in [
        ("steps.a.status == 'complete'", Some(r#"did you mean "completed""#)),
        (r#"true and steps.a.status!="done""#, Some("never the status")),
        ("steps.a.status == 'completed' and steps.a.result.data.status == 'done'", None),
        ("input.steps.a.status == 'done'", None),
    ] {
        let next = json!({ "id": "b", "type": "human_task", "depends_on": ["a"], "condition": condition });
        check("/workflows", json!({ "id": "x", "steps": [ask, next] }), expected).await;
    }
}
