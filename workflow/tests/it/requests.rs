//! Nothing in a request is ignored in silence.

use reqwest::Method;
use serde_json::{Value, json};

use super::program::Workflows;
use super::shop::Shop;

#[tokio::test(flavor = "multi_thread")]
async fn what_has_no_effect_is_named() {
    let workflows = Workflows::start(&Shop::start().await).await;
    let steps = json!([{ "id": "ask", "type": "human_task" }, { "id": "more", "type": "human_task" }]);
    workflows.define(json!({ "id": "ask", "steps": steps })).await;
    let id = workflows.begin(steps, Value::Null).await;
    let named = json!({ "workflow_definition_id": "ask", "priority": 1 });
    for (request, body, warning) in [
        ("GET /workflows?staus=failed", Value::Null, r#"did you mean "status""#),
        ("GET /services?limit=1", Value::Null, r#""limit""#),
        ("POST /workflows", named.clone(), r#""priority""#),
        (
            "POST /events",
            json!({ "event": "paid", "kye": "A-1" }),
            r#"did you mean "key""#,
        ),
        (
            "POST /events",
            json!({ "event": "paid", "type": "other" }),
            "type is ignored",
        ),
        (
            "PUT /services/pay",
            json!({ "url": "http://127.0.0.1", "token": "x" }),
            r#"did you mean "token_env""#,
        ),
        (
            "POST /workflows/bulk/status",
            json!({ "workflow_ids": [id], "reason": "x" }),
            "reason is ignored",
        ),
        (
            &format!("POST /workflows/{id}/steps/ask/decide"),
            json!({ "decision": "approve", "date": 1 }),
            r#""date""#,
        ),
        (
            &format!("POST /workflows/{id}/cancel"),
            json!({ "raeson": "x" }),
            r#"did you mean "reason""#,
        ),
        (
            &format!("POST /workflows/{id}/retry"),
            json!({ "step": "ask" }),
            "body is ignored",
        ),
    ] {
        let (method, path) = request.split_once(' ').unwrap();
        let (status, answer) = workflows.call(method.parse().unwrap(), path, body).await;
        let first = answer["warnings"][0].as_str().unwrap_or_default();
        assert!(status < 300 && first.contains(warning), "{request}: {answer}");
    }
    let many = json!({ "workflows": [{ "workflow_definition_id": "ask" }, named] });
    let (_, answer) = workflows.call(Method::POST, "/workflows/bulk/start", many).await;
    let counts = [0, 1].map(|item| answer["results"][item]["warnings"].as_array().unwrap().len());
    assert_eq!(counts, [0, 1], "{answer}");

    let webhook = json!({ "type": "delivery_failed", "timestamp": "2026-12-01T09:30:00Z", "data": { "id": "A" } });
    let (_, answer) = workflows.call(Method::POST, "/events", webhook).await;
    assert_eq!(answer.get("warnings"), None, "{answer}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_limit_that_would_be_ignored_is_rejected() {
    let workflows = Workflows::start(&Shop::start().await).await;
    let steps = json!([{ "id": "ask", "type": "human_task" }]);
    workflows.define(json!({ "id": "ask", "steps": steps })).await;
    let (open, ended) = (
        workflows.begin(steps.clone(), Value::Null).await,
        workflows.begin(steps, Value::Null).await,
    );
    assert_eq!(workflows.post(&format!("/workflows/{ended}/cancel")).await.0, 200);
    let cleanup = "/admin/workflows/cleanup";
    for (path, body, field) in [
        (cleanup, json!({ "older_than_days": 0, "dryrun": true }), "dryrun"),
        (cleanup, json!({ "older_than_days": 0, "status": ["failed"] }), "status"),
        (
            cleanup,
            json!({ "older_than_days": 0, "definition": "other" }),
            "definition",
        ),
        (
            &format!("{cleanup}?dry_run=true"),
            json!({ "older_than_days": 0 }),
            "dry_run",
        ),
        (
            "/workflows/bulk/cancel",
            json!({ "workflow_ids": [open], "dry_run": true }),
            "dry_run",
        ),
        (
            "/webhooks",
            json!({ "url": "http://127.0.0.1/", "event": "workflow_failed" }),
            "event",
        ),
        (
            "/workflows",
            json!({ "workflow_definition_id": "ask", "verison": "2" }),
            "verison",
        ),
        (
            "/workflows",
            json!({ "workflow_definition_id": "ask", "inputs": {} }),
            "inputs",
        ),
    ] {
        let (status, answer) = workflows.call(Method::POST, path, body).await;
        assert_eq!(
            (status, &answer["details"]["field"]),
            (400, &json!(field)),
            "{path}: {answer}"
        );
    }
    assert_eq!(workflows.get("/workflows").await["count"], 2);
    assert_eq!(workflows.get("/workflows?status=running").await["count"], 1);
}
