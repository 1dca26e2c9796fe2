//! Steps that wait: for a time, an event, or a person.

use std::time::{Duration, SystemTime};

use reqwest::Method;
use serde_json::{Value, json};
use test_support::eventually;
use workflow_api::WorkflowStatus::{Completed, Failed};

use super::program::Workflows;
use super::shop::Shop;

#[tokio::test(flavor = "multi_thread")]
async fn an_event_is_consumed_once_whenever_it_arrives() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    let event = |id: &str, n: i64| {
        let body = json!({ "id": id, "event": "paid", "key": "A-1", "data": { "n": n } });
        workflows.call(Method::POST, "/events", body)
    };
    let wait = |id: &str, before: &[&str]| json!({ "id": id, "type": "event_wait", "event": "paid", "key": "${input.order}", "depends_on": before });
    // Events from before the workflow are not meant, but clocks may differ by a second.
    assert_eq!(event("old", 0).await.0, 202);
    let stored = SystemTime::now();
    eventually("times differ", async || (stored.elapsed().unwrap() > Duration::from_millis(1_010)).then_some(())).await;
    let id = workflows.begin(json!([wait("first", &[]), wait("second", &["first"])]), json!({ "order": "A-1" })).await;
    for (event_id, n) in [("one", 1), ("one", 1), ("two", 2)] {
        assert_eq!(event(event_id, n).await.0, 202);
    }
    let status = workflows.wait(&id, Completed).await;
    assert_eq!(["first", "second"].map(|step| status.steps[step].result["n"].as_i64()), [Some(1), Some(2)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_event_starts_each_workflow_that_it_triggers_once() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    for (name, condition) in
        [("refund", "true"), ("call", "input.data.weight > 5"), ("never", "input.data.weight > 50")]
    {
        let document = json!({ "id": name, "trigger": { "event": "delivery_failed", "condition": condition },
            "steps": [{ "id": "a", "service": "shop", "action": name, "parameters": { "order": "${input.key}" } }] });
        workflows.define(document).await;
    }
    // As the distributor sends it.
    let webhook =
        json!({ "type": "delivery_failed", "timestamp": "2026-12-01T09:30:00Z", "data": { "id": "A-7", "weight": 9 } });
    let mut with_id = webhook;
    with_id["id"] = json!("e1");
    for _ in 0..2 {
        assert_eq!(workflows.call(Method::POST, "/events", with_id.clone()).await.0, 202);
    }
    eventually("both have ended", async || {
        let list = workflows.list("status=completed").await;
        (list.count == 2).then_some(())
    })
    .await;
    assert_eq!(workflows.list("").await.count, 2);
    assert_eq!(shop.requests("refund")[0].body["order"], "A-7");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_end_can_start_another_workflow_but_no_endless_chain() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    let document = json!({ "id": "after", "trigger": { "event": "workflow_completed" },
        "steps": [{ "id": "a", "service": "shop", "action": "after", "parameters": "${input.data.workflow}" }] });
    workflows.define(document).await;
    let steps = json!([{ "id": "a", "service": "shop", "action": "a" }]);
    let id = workflows.begin(steps, Value::Null).await;
    workflows.wait(&id, Completed).await;
    let follower = eventually("another one has ended", async || {
        let list = workflows.list("definition=after&status=completed").await;
        list.items.first().map(|item| item.workflow_id.clone())
    })
    .await;
    assert_eq!(shop.requests("after")[0].body, "test");
    // If the follower's end triggered a workflow, that would exist before the follower of this later workflow completes.
    let last = workflows.begin(json!([{ "id": "a", "type": "wait", "for": "1s" }]), Value::Null).await;
    workflows.wait(&last, Completed).await;
    eventually("the third one has ended", async || {
        let list = workflows.list("definition=after&status=completed").await;
        (list.count == 2).then_some(())
    })
    .await;
    assert_eq!(workflows.list("").await.count, 4, "{follower} started nothing");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wait_ends_although_the_program_was_killed() {
    let shop = Shop::start().await;
    let mut workflows = Workflows::start(&shop).await;
    let steps = json!([{ "id": "pause", "type": "wait", "for": "2s" }, { "id": "a", "service": "shop", "action": "a", "depends_on": ["pause"] }]);
    let begun = SystemTime::now();
    let id = workflows.begin(steps, json!({})).await;
    workflows.kill().await;
    assert!(shop.requests("a").is_empty() || begun.elapsed().unwrap() >= Duration::from_secs(2));
    workflows.start_again().await;
    workflows.wait(&id, Completed).await;
    assert_eq!(shop.done().len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_person_decides_once() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    let steps = json!([
        { "id": "look", "service": "shop", "action": "look" },
        { "id": "ask", "type": "human_task" },
        // `look` completes in any case, but a rejection of `ask` must still stop this step.
        { "id": "a", "service": "shop", "action": "a", "depends_on": ["look", "ask"] },
    ]);
    for (decision, status) in [("approve", Completed), ("reject", Failed)] {
        let id = workflows.begin(steps.clone(), Value::Null).await;
        let decide = |decision: &str| {
            let path = format!("/workflows/{id}/steps/ask/decide");
            let body = json!({ "decision": decision, "data": { "note": "fine" } });
            let workflows = &workflows;
            async move { workflows.call(Method::POST, &path, body).await }
        };
        assert_eq!(decide("perhaps").await.0, 400);
        assert_eq!(decide(decision).await.0, 200);
        assert_eq!(decide(decision).await.0, 409);
        let response = workflows.wait(&id, status).await;
        assert_eq!(response.steps["ask"].result["decision"], decision, "{response:?}");
    }
    assert_eq!(shop.requests("a").len(), 1);
}
