//! Checks that change nothing, YAML bodies, drafts, declared inputs, and documents of an earlier release.

use api_common::checks::hash_of;
use reqwest::Method;
use serde_json::{Value, json};
use test_support::eventually;
use workflow_api::WorkflowStatus::{Completed, Failed};
use workflow_api::checks::Report;
use workflow_api::workflows::Started;

use super::program::Workflows;
use super::shop::Shop;

const DEFINITIONS: &str = "/workflow-definitions";

fn fields(findings: &Value) -> Vec<&str> {
    let findings = findings.as_array().unwrap().iter();
    findings.map(|finding| finding["field"].as_str().unwrap()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn checks_and_dry_runs_change_nothing() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    let validate = async |text: &str| -> Report {
        serde_json::from_str(&workflows.call_with_text(Method::POST, "/workflows/validate", text).await).unwrap()
    };
    let yaml = "id: x\ninputs: {weight: number}\nsteps:\n- id: a\n  service: shpo\n  action: a/${input.wieght}\ninput: {weight: a}\n";
    let report = validate(yaml).await;
    let findings = report.errors.iter().chain(&report.warnings);
    let places: Vec<_> = findings.map(|it| (it.field.as_str(), it.line.unwrap(), it.column.unwrap())).collect();
    assert_eq!(places, [("steps[0].action", 6, 21), ("input.weight", 7, 17), ("steps[0].service", 5, 12)]);
    let joined = validate(&yaml.replace('\n', "")).await;
    assert!(joined.errors[0].message.contains("--data-binary"), "{joined:?}");

    let document = json!({ "id": "x", "inputs": { "n": { "default": 2 } }, "steps": [
        { "id": "a", "service": "shop", "action": "a/${input.n}", "parameters": { "n": "${input.n}" } },
        { "id": "b", "service": "shop", "action": "b", "condition": "input.n > 5" },
        { "id": "c", "service": "shop", "action": "c", "depends_on": ["a"] },
    ] });
    let with = |name: &str, value: Value| {
        let mut body = document.clone();
        body[name] = value;
        body
    };
    let planned = json!([
        { "id": "a", "outcome": "starts", "request": { "service": "shop", "method": "POST", "path": "a/2", "body": { "n": 2 } } },
        { "id": "b", "outcome": "skipped" },
        { "id": "c", "outcome": "later" },
    ]);
    for route in ["/workflows", DEFINITIONS] {
        for (query, body) in [("?dry_run=true", document.clone()), ("", with("dry_run", json!(true)))] {
            let (status, response) = workflows.call(Method::POST, &format!("{route}{query}"), body).await;
            assert_eq!((status, &response["dry_run"]), (200, &json!(true)), "{response}");
            assert!(route == DEFINITIONS || response["steps"] == planned, "{response}");
        }
        for (query, body) in [
            ("?dryrun=true", document.clone()),
            ("?dry_run=yes", document.clone()),
            ("", with("dryRun", json!(true))),
            ("", with("dry_run", json!("true"))),
            ("", json!({ "workflow": with("dry_run", json!(true)) })),
        ] {
            let (status, response) = workflows.call(Method::POST, &format!("{route}{query}"), body).await;
            assert_eq!(status, 400, "{response}");
        }
    }
    let bulk = json!({ "workflows": [document, with("dry_run", json!(true))] });
    assert_eq!(workflows.call(Method::POST, "/workflows/bulk/start", bulk).await.0, 400);
    assert_eq!(workflows.execute("SELECT hash FROM workflow_documents"), "");
    assert!(workflows.list("").await.items.is_empty() && shop.done().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_draft_stays_one_and_inputs_are_checked_at_each_start() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    let mut document = json!({ "id": "ship", "version": 2, "status": "draft", "trigger": { "event": "paid" },
        "inputs": { "data": { "properties": { "weight": "number" } }, "limit": { "type": "integer", "default": 5 } },
        "steps": [{ "id": "a", "service": "shop", "action": "a" }] });
    workflows.define(document.clone()).await;
    document.as_object_mut().unwrap().remove("status");
    let (status, replaced) = workflows.call(Method::POST, DEFINITIONS, document.clone()).await;
    assert_eq!((status, &replaced["status"]), (200, &json!("draft")));
    let send = async |data: Value| {
        let event = json!({ "event": "paid", "data": data });
        assert_eq!(workflows.call(Method::POST, "/events", event).await.0, 202);
    };
    send(json!({ "weight": 1 })).await;
    let by_default = json!({ "workflow_definition_id": "ship" });
    assert_eq!(workflows.call(Method::POST, "/workflows", by_default).await.0, 404);
    assert!(!workflows.has_open_jobs() && workflows.list("").await.items.is_empty());

    let wrong = json!({ "workflow_definition_id": "ship", "version": 2, "input": { "limt": 1, "data": {} } });
    let (status, response) = workflows.call(Method::POST, "/workflows", wrong.clone()).await;
    let expected = vec!["input.limt", "input.data.weight"];
    assert_eq!((status, fields(&response["details"]["errors"])), (400, expected.clone()));
    let (_, report) = workflows.call(Method::POST, "/workflows/validate", wrong).await;
    assert_eq!(fields(&report["errors"]), expected);

    document["status"] = json!("active");
    assert_eq!(workflows.call(Method::POST, DEFINITIONS, document.clone()).await.0, 200);
    document["description"] = json!("changed");
    assert_eq!(workflows.call(Method::POST, DEFINITIONS, document).await.0, 409);
    for (weight, status) in [(json!(1), Completed), (json!("heavy"), Failed)] {
        send(json!({ "weight": weight })).await;
        let run = eventually("the triggered workflow has ended", async || {
            workflows.list(&format!("status={status}")).await.items.pop()
        });
        let details = workflows.details(&run.await.workflow_id).await;
        match details.workflow.reason {
            Some(reason) => assert!(reason.contains("input.data.weight"), "{reason}"),
            None => assert_eq!(details.input["limit"], json!(5)),
        }
    }
    for status in [200, 404] {
        let deleted = workflows.call(Method::DELETE, "/workflow-definitions/ship/2", Value::Null);
        assert_eq!(deleted.await.0, status);
    }
    let run = workflows.list("").await.items.pop().unwrap();
    assert_eq!(workflows.details(&run.workflow_id).await.document["id"], "ship");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_document_of_an_earlier_release_keeps_its_meaning() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    let steps = json!([{ "id": "a", "service": "shop", "action": "a" }]);
    for (id, inputs) in [("valid", json!({ "n": "number" })), ("invalid", json!(["n"]))] {
        let document = json!({ "id": id, "inputs": inputs, "steps": steps });
        let hash = hash_of(&expr::Json::from(&document));
        workflows.execute(&format!("INSERT INTO workflow_documents VALUES ('{hash}', '{document}', 0)"));
        workflows.execute(&format!(
            "INSERT INTO workflow_definitions (owner, id, version, status, document_hash, created_at)
             VALUES ('default', '{id}', '1', 'active', '{hash}', 0)"
        ));
        // The same text is new in a request to start, and old as a definition.
        assert_eq!(workflows.call(Method::POST, "/workflows", document.clone()).await.0, 400);
        let (status, again) = workflows.call(Method::POST, DEFINITIONS, document).await;
        assert_eq!(status, 200, "{again}");
        let Started { workflow_id, warnings, .. } =
            workflows.start_workflow(json!({ "workflow_definition_id": id })).await;
        assert!(warnings[0].starts_with("inputs is unknown and ignored"), "{warnings:?}");
        assert_eq!(again["warnings"], json!(warnings));
        workflows.wait(&workflow_id, Completed).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_misspelt_service_and_a_child_that_is_a_draft_get_hints() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    let call = json!({ "id": "a", "service": "shopp", "action": "a" });
    workflows.define(json!({ "id": "kid", "status": "draft", "steps": [call] })).await;
    let document = json!({ "id": "x", "steps": [call, { "id": "b", "type": "workflow", "workflow": "kid" }] });
    let (_, report) = workflows.call(Method::POST, "/workflows/validate", document).await;
    for (number, words) in ["did you mean \"shop\"?", "only drafts"].into_iter().enumerate() {
        assert!(report["warnings"][number]["message"].as_str().unwrap().contains(words), "{report}");
    }
}
