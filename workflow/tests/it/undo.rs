//! Completed steps are undone when a later step fails.

use serde_json::{Value, json};
use test_support::eventually;
use workflow_api::StepStatus;
use workflow_api::WorkflowStatus::Failed;
use workflow_api::workflows::LogEvent;

use super::program::Workflows;
use super::shop::{Reply, Shop};

fn step(name: &str, before: &[&str]) -> Value {
    json!({ "id": name, "service": "shop", "action": name, "depends_on": before,
        "compensate": { "action": format!("DELETE {name}/${{result.id}}") } })
}

#[tokio::test(flavor = "multi_thread")]
async fn the_last_thing_is_undone_first_and_each_once() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    for (name, response) in [("a", json!({ "id": "1/2" })), ("b", json!({ "id": 7 }))] {
        shop.reply(name, [Reply::Done(response)]);
    }
    shop.reply("c", [Reply::Status(422)]);
    let id = workflows.begin(json!([step("a", &[]), step("b", &["a"]), step("c", &["b"])]), json!({})).await;
    let status = workflows.wait(&id, Failed).await;
    assert_eq!(
        ["a", "b", "c"].map(|name| status.steps[name].status),
        [StepStatus::Compensated, StepStatus::Compensated, StepStatus::Failed]
    );
    let undone: Vec<_> = ["b/7", "a/1%2F2"].iter().flat_map(|path| shop.requests(path)).collect();
    assert_eq!(undone.len(), 2);
    assert!(undone.iter().all(|request| request.method == "DELETE" && request.key.ends_with(".undo")), "{undone:?}");
    let mut log = workflows.details(&id).await.log;
    log.retain(|entry| entry.event == LogEvent::Undone);
    let order: Vec<_> = log.iter().map(|entry| entry.step.as_deref()).collect();
    assert_eq!(order, [Some("b"), Some("a")]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_effect_that_comes_after_the_timeout_is_undone_too() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    shop.reply("charge", [Reply::Held(json!({ "id": 7 }))]);
    let mut charge = step("charge", &[]);
    charge["timeout"] = json!("300ms");
    charge["retry"] = json!({ "max_attempts": 1 });
    let id = workflows.begin(json!([charge]), json!({})).await;
    eventually("it was called", async || shop.requests("charge").first().cloned()).await;
    // It may be too late to cancel it, as the workflow may be compensating already.
    workflows.post(&format!("/workflows/{id}/cancel")).await;
    eventually("it was called again", async || shop.requests("charge").get(1).cloned()).await;
    shop.release();
    eventually("it has ended", async || workflows.details(&id).await.workflow.completed_at).await;
    let (charges, refunds) = (shop.requests("charge"), shop.requests("charge/7"));
    assert!(charges.len() > 1 && charges.iter().all(|request| request.key == charges[0].key));
    assert_eq!(refunds.len(), 1);
    assert_eq!(shop.done().len(), 2, "one charge, one refund");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rejected_undo_needs_a_decision() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    for (name, id) in [("a", 1), ("b", 2)] {
        shop.reply(name, [Reply::Done(json!({ "id": id }))]);
    }
    shop.reply("b/2", [Reply::Status(403), Reply::Status(403)]);
    shop.reply("c", [Reply::Status(400)]);
    let id = workflows.begin(json!([step("a", &[]), step("b", &["a"]), step("c", &["b"])]), json!({})).await;
    workflows.wait_until_decision_needed(&id).await;
    assert!(shop.requests("a/1").is_empty(), "the steps before it wait");
    let path = |what: &str| format!("/workflows/{id}/steps/b/{what}");
    assert_eq!(workflows.post(&path("retry")).await.0, 200);
    eventually("it is tried again", async || (shop.requests("b/2").len() == 2).then_some(())).await;
    workflows.wait_until_decision_needed(&id).await;
    assert_eq!(workflows.post(&path("skip")).await.0, 200);
    let status = workflows.wait(&id, Failed).await;
    assert_eq!((status.steps["a"].status, status.steps["b"].status), (StepStatus::Compensated, StepStatus::Completed));
    assert_eq!(workflows.post(&path("skip")).await.0, 409);
}
