//! `for_each` and child workflows.

use reqwest::Method;
use serde_json::{Value, json};
use test_support::eventually;
use workflow_api::WorkflowStatus::{Cancelled, Completed, Failed, Running};
use workflow_api::children::{ItemList, ItemSummary};
use workflow_api::{StepStatus, WorkflowId};

use super::program::Workflows;
use super::shop::{Reply, Shop};

async fn items(workflows: &Workflows, id: &str, step: &str, query: &str) -> ItemList {
    workflows.get(&format!("/workflows/{id}/steps/{step}/items?{query}")).await
}

/// Waits until the step `step` of a workflow runs. Only for steps that cannot end by themselves.
async fn wait_for_step(workflows: &Workflows, id: &str, step: &str) {
    eventually("the step runs", async || {
        (workflows.details(id).await.steps[step].status == StepStatus::Running).then_some(())
    })
    .await;
}

async fn decide(workflows: &Workflows, id: &str, step: &str, decision: &str) {
    wait_for_step(workflows, id, step).await;
    let path = format!("/workflows/{id}/steps/{step}/decide");
    let (status, response) = workflows.call(Method::POST, &path, json!({ "decision": decision })).await;
    assert_eq!(status, 200, "{response}");
}

fn bodies(shop: &Shop, path: &str) -> Vec<Value> {
    shop.requests(path).into_iter().map(|request| request.body).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rejected_parcel_of_the_example_leaves_the_others_flying() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    let example = include_str!("../../examples/five-parcels.yaml").replace("service: gateway", "service: shop");
    workflows.call_with_text(Method::POST, "/workflow-definitions", &example).await;
    shop.reply("deliveries", [Reply::Done(json!({ "id": "book" }))]);
    // The gateway rejects the cancellation of a parcel that was picked up.
    shop.reply("deliveries/book", [Reply::Held(json!({ "status": "delivered" })), Reply::Status(409)]);
    let parcels = [9, 1].map(|weight| json!({ "name": "book", "weight": weight, "to": {} }));
    let input = json!({ "order": "A", "from": {}, "parcels": parcels });
    let start = json!({ "workflow_definition_id": "five-parcels", "input": input });
    let id = workflows.start_workflow(start).await.workflow_id;
    eventually("the light one flies", async || shop.requests("deliveries/book").pop()).await;
    let heavy = items(&workflows, &id, "parcels", "").await.items.remove(0);
    decide(&workflows, &heavy.workflow_id, "approve", "reject").await;
    eventually("the loop knows of the rejection", async || {
        workflows.details(&id).await.steps["parcels"].items.filter(|counts| counts.failed == 1)
    })
    .await;
    shop.release();
    let counts = workflows.wait(&id, Completed).await.steps["parcels"].items.unwrap();
    assert_eq!((counts.completed, counts.failed), (1, 1));
    assert!(shop.requests("deliveries/book").iter().all(|request| request.method == "GET"));
}

#[tokio::test(flavor = "multi_thread")]
async fn items_read_their_scope_keep_their_order_and_are_stored_encrypted() {
    let (shop, keys) = (Shop::start().await, tempfile::tempdir().unwrap());
    let key = format!("--secrets-key-file={}", keys.path().join("key").display());
    let mut workflows = Workflows::start_with(&shop, &["--encrypt-payloads", &key]).await;
    shop.reply("quote", [Reply::Done(json!({ "price": 7 }))]);
    let steps = json!([
        { "id": "quote", "service": "shop", "action": "quote" },
        { "id": "parcels", "depends_on": ["quote"], "for_each": "${input.parcels}", "max_parallel": 2, "condition": "item.kg > 0",
          "output": "${item.to} ${steps.approve.status}", "steps": [
            { "id": "approve", "type": "human_task", "condition": "item.kg > input.limit" },
            { "id": "fly", "service": "shop", "action": "fly/${index}",
              "parameters": ["${item.kg}", "${steps.quote.result.price}", "${workflow.id}"] }] },
        { "id": "none", "for_each": [], "service": "shop", "action": "never" },
    ]);
    let parcels = [9, 1, 0, 2].map(|kg| json!({ "kg": kg, "to": format!("MARKER{kg}") }));
    let input = json!({ "limit": 5, "parcels": parcels });
    let id = workflows.begin(steps, input.clone()).await;
    eventually("the others have passed the heavy one", async || {
        let counts = workflows.details(&id).await.steps["parcels"].items?;
        ((counts.total, counts.completed, counts.running) == (4, 3, 1)).then_some(())
    })
    .await;
    workflows.kill().await;
    workflows.start_again().await;

    let heavy = items(&workflows, &id, "parcels", "status=running").await.items.remove(0);
    let details = workflows.details(&heavy.workflow_id).await;
    assert_eq!((details.input.to_value(), details.item.unwrap().to_value()), (input, parcels[0].clone()));
    let parent = details.workflow.parent.unwrap();
    assert_eq!((&parent.workflow_id, parent.index), (&id, Some(0)));
    assert_eq!(details.document.to_value()["steps"][1]["id"], "fly");
    decide(&workflows, &heavy.workflow_id, "approve", "approve").await;

    let status = workflows.wait(&id, Completed).await;
    let results = json!(["MARKER9 completed", "MARKER1 skipped", null, "MARKER2 skipped"]);
    assert_eq!(status.steps["parcels"].result.to_value(), results);
    assert_eq!(status.steps["none"].result.to_value(), json!([]));
    assert_eq!((bodies(&shop, "fly/3"), bodies(&shop, "fly/2")), (vec![json!([2, 7, id])], vec![]));
    assert_eq!(shop.done().len(), 4, "each call has a key of its own");
    assert!(!workflows.stores("MARKER"));

    let page = items(&workflows, &id, "parcels", "after=0&limit=2").await;
    let indexes: Vec<usize> = page.items.iter().map(|item| item.index).collect();
    assert_eq!((indexes, page.next), (vec![1, 2], Some(2)));
    for (path, status) in [("quote/items", 404), ("parcels/items?status=stuck", 400)] {
        let path = format!("/workflows/{id}/steps/{path}");
        assert_eq!(workflows.call(Method::GET, &path, Value::Null).await.0, status);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_item_undoes_the_others_and_a_retry_repeats_only_what_was_undone() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    shop.reply("book/c", [Reply::Status(422)]);
    shop.reply("release", [Reply::Status(403)]);
    let steps = json!([{ "id": "all", "for_each": ["a", "b", "c", "d"], "max_parallel": 1, "steps": [
        { "id": "mail", "service": "shop", "action": "mail", "parameters": "${item}" },
        { "id": "book", "depends_on": ["mail"], "service": "shop", "action": "book/${item}",
          "compensate": { "action": "release", "parameters": "${item}" } }] }]);
    let id = workflows.begin(steps, json!({})).await;

    workflows.wait_until_decision_needed(&id).await;
    let needs = workflows.details(&id).await.steps["all"].needs_decision.clone().unwrap();
    assert!(needs.starts_with("item 1 (workflow ") && needs.contains("403"), "{needs}");
    assert_eq!(items(&workflows, &id, "all", "status=needs_decision").await.items[0].index, 1);
    assert_eq!(workflows.post(&format!("/workflows/{id}/steps/all/retry")).await.0, 200);
    workflows.wait_for_failure(&id, "item 2 (workflow ").await;
    assert_eq!(bodies(&shop, "release"), ["b", "b", "a"]);

    let ended = items(&workflows, &id, "all", "").await.items;
    assert_eq!(ended.iter().map(|item| item.status).collect::<Vec<_>>(), [Cancelled, Cancelled, Failed]);
    let ItemSummary { workflow_id, reason, .. } = &ended[2];
    assert!(reason.as_ref().unwrap().contains("422"), "{reason:?}");
    let (status, response) = workflows.post(&format!("/workflows/{workflow_id}/retry")).await;
    assert!(status == 409 && response.to_string().contains(id.as_str()), "{response}");

    assert_eq!(workflows.post(&format!("/workflows/{id}/retry")).await.0, 200);
    workflows.wait(&id, Completed).await;
    assert_eq!(bodies(&shop, "mail"), ["a", "b", "c", "d"]);
    assert_eq!(["a", "c", "d"].map(|item| shop.requests(&format!("book/{item}")).len()), [2, 2, 1]);
}

#[tokio::test(flavor = "multi_thread")]
async fn with_continue_the_other_items_go_on() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    shop.reply("book/1", [Reply::Status(422)]);
    shop.reply("book/2", [Reply::Done(json!("two"))]);
    let steps = json!([
        { "id": "book", "for_each": "${[1, 2]}", "max_parallel": 1, "on_failure": "continue", "service": "shop", "action": "book/${item}" },
        { "id": "tell", "depends_on": ["book"], "service": "shop", "action": "tell", "parameters": "${steps.book.result}" }]);
    let id = workflows.begin(steps, json!({})).await;
    let error = workflows.wait(&id, Completed).await.steps["book"].error.clone().unwrap();
    assert!(error.starts_with("1 of 2 items failed; first item 0 "), "{error}");
    assert_eq!(bodies(&shop, "tell"), [json!([null, "two"])]);
}

#[tokio::test(flavor = "multi_thread")]
async fn with_continue_all_items_run_although_their_results_are_too_large() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    shop.reply("book", [Reply::Status(422)]);
    let steps = json!([
        { "id": "book", "for_each": "${range(9)}", "max_parallel": 1, "on_failure": "continue", "output": "${input.text}",
          "service": "shop", "action": "book", "compensate": { "action": "release" } },
        { "id": "sign", "depends_on": ["book"], "type": "human_task" }]);
    let id = workflows.begin(steps, json!({ "text": "x".repeat(200_000) })).await;
    wait_for_step(&workflows, &id, "sign").await;
    let counts = || ["book", "release"].map(|path| shop.requests(path).len());
    assert_eq!(counts(), [9, 0]);
    let error = workflows.details(&id).await.steps["book"].error.clone().unwrap();
    assert!(error.starts_with("1 of 9 items failed") && error.ends_with("keep less with output"), "{error}");
    decide(&workflows, &id, "sign", "reject").await;
    workflows.wait(&id, Failed).await;
    assert_eq!(counts(), [9, 8]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_callback_finds_an_item_that_was_started_again() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    workflows.register_itself().await;
    shop.reply("pay", [Reply::Status(202), Reply::Status(202)]);
    let pay = json!({ "id": "pay", "for_each": [1], "service": "shop", "action": "pay", "callback": true });
    workflows.define(json!({ "id": "pay", "trigger": { "event": "due" }, "steps": [pay] })).await;
    let send_event =
        json!({ "id": "tell", "service": "workflow", "action": "events", "parameters": { "event": "due" } });
    let sender = workflows.begin(json!([send_event]), json!({})).await;
    let first = eventually("the item calls", async || shop.requests("pay").pop()).await;
    let event = workflows.wait(&sender, Completed).await.steps["tell"].result.to_value()["id"].take();
    assert_eq!(event, format!("{sender}.tell.1"), "a step's event has the same id whenever it is sent");

    // As in a backup from before the event.
    for table in ["workflows", "jobs", "events"] {
        workflows.execute(&format!("DELETE FROM {table}"));
    }
    let mut again = send_event;
    again["parameters"]["id"] = event;
    workflows.begin(json!([again]), json!({})).await;
    let second = eventually("it calls again", async || shop.requests("pay").into_iter().nth(1)).await;
    assert_eq!((&first.key, &first.callback), (&second.key, &second.callback));
    let path = first.callback.unwrap().replace(&workflows.url(), "");
    workflows.call_with_text(Method::POST, &path, r#"{"status":"completed"}"#).await;
    let root = workflows.list("definition=pay").await.items.remove(0);
    workflows.wait(&root.workflow_id, Completed).await;
}

async fn child_of(workflows: &Workflows, id: &str, step: &str) -> WorkflowId {
    eventually("the child exists", async || workflows.details(id).await.steps[step].child.clone()).await
}

#[tokio::test(flavor = "multi_thread")]
async fn children_are_cancelled_and_undone_with_their_parent() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    let billing = json!({ "id": "billing", "output": "${input.amount * 2}", "steps": [
        { "id": "charge", "service": "shop", "action": "charge", "compensate": { "action": "refund", "parameters": "${input.amount}" } },
        { "id": "sign", "depends_on": ["charge"], "type": "human_task", "condition": "input.amount > 5" }] });
    workflows.define(billing).await;
    let steps = json!([
        { "id": "small", "for_each": [1, 2], "type": "workflow", "workflow": "billing", "input": { "amount": "${item}" } },
        { "id": "large", "depends_on": ["small"], "type": "workflow", "workflow": "billing", "version": 1,
          "input": { "amount": "${steps.small.result|sum}" } }]);
    let id = workflows.begin(steps, json!({})).await;
    let child = child_of(&workflows, &id, "large").await;
    wait_for_step(&workflows, &child, "sign").await;
    workflows.wait(&id, Running).await;
    assert_eq!(workflows.post(&format!("/workflows/{id}/cancel")).await.0, 200);

    let status = workflows.wait(&id, Cancelled).await;
    let statuses = ["small", "large"].map(|step| status.steps[step].status);
    assert_eq!(statuses, [StepStatus::Compensated, StepStatus::Cancelled]);
    assert_eq!(bodies(&shop, "refund"), [6, 2, 1]);
    assert_eq!(workflows.details(&child).await.workflow.status, Cancelled);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_step_that_cannot_have_its_children_says_why() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    let child = |name: &str| json!({ "id": "a", "type": "workflow", "workflow": name, "timeout": "200ms" });
    let each = |list: &str| json!({ "id": "a", "for_each": list, "type": "wait", "for": "1d" });
    workflows.define(json!({ "id": "slow", "steps": [{ "id": "a", "type": "wait", "for": "1d" }] })).await;
    workflows.define(json!({ "id": "again", "steps": [{ "id": "a", "type": "workflow", "workflow": "again" }] })).await;
    for (step, why) in [
        (each("${input.missing}"), "its for_each: null; expected a list"),
        (each("${range(10001)}"), "10001 items; expected at most 10000"),
        (child("absent"), "no active version of a workflow \"absent\""),
        (child("slow"), "longer than its timeout"),
        (json!({ "id": "a", "type": "workflow", "workflow": "again" }), "the chain is too long"),
    ] {
        let started = workflows.start_workflow(json!({ "id": "test", "steps": [step] })).await;
        assert_eq!(started.warnings.concat().contains(why), why.contains("absent"));
        workflows.wait_for_failure(&started.workflow_id, why).await;
    }
    let many =
        (0..6).map(|number| json!({ "id": format!("s{number}"), "for_each": "${range(10000)}", "type": "human_task" }));
    let id = workflows.begin(many.collect(), json!({})).await;
    workflows.wait_for_failure(&id, "more than 50000 items and child workflows").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_loop_shows_a_warning_of_its_items_once_and_before_they_end() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    let steps = json!([{ "id": "each", "for_each": [{ "amount": 1 }, { "amount": 2 }], "steps": [
        { "id": "charge", "service": "shop", "action": "charge", "parameters": { "sum": "${item.amout}" } },
        { "id": "sign", "type": "human_task" }] }]);
    let id = workflows.begin(steps, json!({})).await;
    let warning =
        eventually("the loop warns", async || workflows.details(&id).await.steps["each"].warnings.first().cloned())
            .await;
    assert!(warning.starts_with("item ") && warning.contains("amout"), "{warning}");
    for item in items(&workflows, &id, "each", "").await.items {
        decide(&workflows, &item.workflow_id, "sign", "approve").await;
    }
    assert_eq!(workflows.wait(&id, Completed).await.steps["each"].warnings.len(), 1);
    let log = workflows.details(&id).await.log;
    assert!(log.iter().any(|line| line.details.as_ref() == Some(&warning)));
}
