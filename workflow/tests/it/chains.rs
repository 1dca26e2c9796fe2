//! Workflows that cause one another come to an end, and say why.

use api_common::chain::WORKFLOWS_MAX;
use reqwest::Method;
use serde_json::{Value, json};
use test_support::eventually;
use workflow_api::WorkflowId;
use workflow_api::WorkflowStatus::{Completed, Failed};
use workflow_api::workflows::Progress;

use super::program::Workflows;
use super::shop::Shop;

/// A step that fails at once, without a call.
fn failing() -> Value {
    json!({ "id": "fail", "type": "wait", "at": "${input.no_such_time}" })
}

fn call(id: &str, action: &str, parameters: &Value) -> Value {
    json!({ "id": id, "service": "workflow", "action": action, "parameters": parameters })
}

async fn with(definitions: &[Value]) -> Workflows {
    let workflows = Workflows::start(&Shop::start().await).await;
    workflows.register_itself().await;
    for document in definitions {
        workflows.define(document.clone()).await;
    }
    workflows
}

async fn start(workflows: &Workflows, definition: &str) -> WorkflowId {
    let body = json!({ "workflow_definition_id": definition, "input": {} });
    workflows.start_workflow(body).await.workflow_id
}

/// Waits until no job is left that could start anything. Returns the number of workflows, and those that a limit stopped.
async fn wait_until_idle(workflows: &Workflows) -> (usize, Vec<Progress>) {
    eventually("no job is left", async || (!workflows.has_open_jobs()).then_some(())).await;
    let items = workflows.list("limit=1000").await.items;
    let ids: Vec<_> = items.iter().map(|item| &item.workflow_id).collect();
    let body = json!({ "workflow_ids": ids });
    let (_, mut all) = workflows.call(Method::POST, "/workflows/bulk/status", body).await;
    let mut stopped: Vec<Progress> = serde_json::from_value(all["results"].take()).unwrap();
    stopped.retain(|one| one.reason.as_ref().is_some_and(|why| why.contains("the chain is too")));
    (ids.len(), stopped)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_trigger_that_starts_a_failing_child_ends() {
    let child = json!({ "workflow_definition_id": "child", "input": {} });
    let workflows = with(&[
        json!({ "id": "child", "steps": [failing()] }),
        json!({ "id": "alert", "trigger": { "event": "workflow_failed" }, "steps": [call("a", "workflows", &child)] }),
    ])
    .await;
    let first = start(&workflows, "child").await;
    let (count, stopped) = wait_until_idle(&workflows).await;
    assert_eq!((count, stopped.len()), (WORKFLOWS_MAX, 1), "{stopped:?}");
    assert!(stopped[0].reason.as_ref().unwrap().contains(&*first), "{stopped:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_workflow_that_posts_its_own_trigger_ends_and_a_person_can_go_on() {
    let step = call("a", "events", &json!({ "event": "tick" }));
    let workflows = with(&[json!({ "id": "tick", "trigger": { "event": "tick" }, "steps": [step] })]).await;
    start(&workflows, "tick").await;
    let (count, stopped) = wait_until_idle(&workflows).await;
    assert_eq!((count, stopped.len()), (WORKFLOWS_MAX + 1, 1));
    assert_eq!((stopped[0].status, stopped[0].progress), (Failed, 0.0));

    let id = &stopped[0].workflow_id;
    assert_eq!(workflows.post(&format!("/workflows/{id}/retry")).await.0, 200);
    workflows.wait(id, Completed).await;
    assert_eq!(wait_until_idle(&workflows).await.0, 2 * WORKFLOWS_MAX + 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_workflow_that_retries_whatever_fails_ends() {
    let step = call("a", "workflows/${input.key}/retry", &json!({}));
    let workflows = with(&[
        json!({ "id": "child", "steps": [failing()] }),
        json!({ "id": "again", "trigger": { "event": "workflow_failed" }, "steps": [step] }),
    ])
    .await;
    start(&workflows, "child").await;
    let (count, stopped) = wait_until_idle(&workflows).await;
    assert_eq!((count, stopped.len()), (1 + WORKFLOWS_MAX / 2, 1), "{stopped:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_loop_in_which_each_starts_two_ends_early() {
    let itself = json!({ "workflow_definition_id": "twins" });
    let step = call("a", "workflows/bulk/start", &json!({ "workflows": [itself, itself] }));
    let workflows = with(&[json!({ "id": "twins", "steps": [step] })]).await;
    start(&workflows, "twins").await;
    assert_eq!(wait_until_idle(&workflows).await.0, 201);
    let newest = workflows.list("limit=1").await;
    let status = workflows.wait(&newest.items[0].workflow_id, Completed).await;
    let rejection = &status.steps["a"].result["results"][0];
    assert_eq!(rejection["details"]["field"], "chain", "{status:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_trigger_whose_condition_fails_is_shown() {
    let trigger = json!({ "event": "paid", "condition": "input.data.amount + 1 > 5" });
    let steps = json!([{ "id": "a", "type": "human_task" }]);
    let workflows = with(&[json!({ "id": "check", "trigger": trigger, "steps": steps })]).await;
    let event = json!({ "event": "paid", "data": { "amount": {} } });
    assert_eq!(workflows.call(Method::POST, "/events", event).await.0, 202);
    let id = eventually("it is listed", async || {
        let list = workflows.list("").await;
        list.items.first().map(|item| item.workflow_id.clone())
    })
    .await;
    workflows.wait_for_failure(&id, "trigger.condition").await;
}
