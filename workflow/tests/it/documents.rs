//! Documents do what they say: early events, joins, polls, exact numbers, and warnings.

use std::time::Duration;

use reqwest::Method;
use serde_json::{Value, json};
use test_support::eventually;
use workflow_api::StepStatus;
use workflow_api::WorkflowStatus::{Completed, Failed};
use workflow_api::workflows::LogEvent;

use super::program::Workflows;
use super::shop::{Reply, Shop};

async fn send_event(workflows: &Workflows, event: Value) {
    assert_eq!(workflows.call(Method::POST, "/events", event).await.0, 202);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_event_that_came_two_steps_early_is_not_missed() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    let steps = json!([
        { "id": "gate", "type": "event_wait", "event": "go" },
        // Longer than the allowance for clock skew.
        { "id": "pause", "type": "wait", "for": "1500ms", "depends_on": ["gate"] },
        { "id": "pack", "service": "shop", "action": "pack", "depends_on": ["pause"] },
        { "id": "paid", "type": "event_wait", "event": "paid", "depends_on": ["pack"], "expect": "result.amount == 100" },
    ]);
    let id = workflows.begin(steps, Value::Null).await;
    send_event(&workflows, json!({ "event": "paid", "data": { "amount": 1 } })).await;
    send_event(&workflows, json!({ "event": "go" })).await;
    workflows.wait_for_failure(&id, "not the expected one").await;
    // The rejected event is used up, and one that comes before the retry counts.
    send_event(&workflows, json!({ "event": "paid", "data": { "amount": 100 } })).await;
    assert_eq!(workflows.post(&format!("/workflows/{id}/retry")).await.0, 200);
    workflows.wait(&id, Completed).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_step_sees_the_end_of_another_workflow_whenever_it_comes() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    let child = || json!([{ "id": "ask", "type": "human_task" }]);
    let children = [workflows.begin(child(), Value::Null).await, workflows.begin(child(), Value::Null).await];
    let steps = json!([
        { "id": "first", "type": "event_wait", "event": "workflow_completed", "key": "${input[0]}" },
        { "id": "second", "type": "event_wait", "event": "workflow_cancelled", "key": "${input[1]}", "depends_on": ["first"] },
    ]);
    let parent = workflows.begin(steps, json!(children)).await;
    assert_eq!(workflows.post(&format!("/workflows/{}/cancel", children[1])).await.0, 200);
    let decide = format!("/workflows/{}/steps/ask/decide", children[0]);
    let approval = json!({ "decision": "approve" });
    assert_eq!(workflows.call(Method::POST, &decide, approval).await.0, 200);
    let status = workflows.wait(&parent, Completed).await;
    let ids = ["first", "second"].map(|step| status.steps[step].result["id"].clone());
    assert_eq!(json!(ids), json!(children));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_winner_of_a_join_ends_the_workflow() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    let steps = json!([
        { "id": "card", "service": "shop", "action": "charge", "compensate": { "action": "refund" } },
        { "id": "transfer", "type": "event_wait", "event": "paid" },
        { "id": "ship", "service": "shop", "action": "ship", "depends_on": ["card", "transfer"], "join": "any" },
    ]);
    let id = workflows.begin(steps, Value::Null).await;
    let status = workflows.wait(&id, Completed).await;
    assert_eq!(status.steps["transfer"].status, StepStatus::Cancelled);
    assert!(shop.requests("refund").is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retry_ships_with_the_id_of_the_new_charge() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    let second = Reply::Delayed(Duration::from_millis(200), json!({ "id": 2 }));
    shop.reply("charge", [Reply::Done(json!({ "id": 1 })), second]);
    shop.reply("ship", [Reply::Status(422)]);
    let step = |id: &str, before: &str| json!({ "id": id, "service": "shop", "action": id, "depends_on": [before], "parameters": "${steps.charge.result.id}" });
    let charge = json!({ "id": "charge", "service": "shop", "action": "charge", "compensate": { "action": "refund" } });
    let steps = json!([charge, step("invoice", "charge"), step("ship", "invoice")]);
    let id = workflows.begin(steps, Value::Null).await;
    workflows.wait(&id, Failed).await;
    assert_eq!(workflows.post(&format!("/workflows/{id}/retry")).await.0, 200);
    workflows.wait(&id, Completed).await;
    for path in ["invoice", "ship"] {
        let bodies: Vec<Value> = shop.requests(path).into_iter().map(|request| request.body).collect();
        assert_eq!(bodies, [1, 2], "{path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_poll_outlasts_404_and_its_warnings_reach_the_log() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    let replies = [Reply::Status(404), Reply::Done(json!({ "n": "many" })), Reply::Done(json!({ "n": "5.00" }))];
    shop.reply("stock", replies);
    let steps = json!([{ "id": "a", "service": "shop", "action": "get stock", "every": "100ms",
        "until": "result.n < 100", "expect": "result.missing is none" }]);
    let id = workflows.begin(steps, Value::Null).await;
    let step = &workflows.wait(&id, Completed).await.steps["a"];
    assert_eq!((step.result["n"].as_str(), &step.error), (Some("5.00"), &None));
    assert!(shop.requests("stock").iter().all(|request| request.method == "GET"));
    let log = workflows.details(&id).await.log;
    let warning = log.into_iter().find(|entry| entry.event == LogEvent::Warning).unwrap();
    assert_eq!((warning.step, warning.details.as_ref()), (Some("a".into()), step.warnings.first()));
    assert!(step.warnings[0].contains("many"), "{step:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_expression_beyond_a_bound_fails_its_workflow_and_no_other() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    let after_a_wait = |parameters: &str| {
        json!([{ "id": "pause", "type": "wait", "for": "10ms" },
            { "id": "a", "service": "shop", "action": "a", "depends_on": ["pause"], "parameters": parameters }])
    };
    let large = workflows.begin(after_a_wait("${['a'*input]*100000}"), json!(60_000)).await;
    let small = workflows.begin(after_a_wait("${['a'*input]*2}"), json!(2)).await;
    let status = workflows.wait(&large, Failed).await;
    assert!(status.steps["a"].error.as_ref().unwrap().starts_with("its parameters"), "{status:?}");
    workflows.wait(&small, Completed).await;
    assert_eq!(shop.requests("a")[0].body, json!(["aa", "aa"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn numbers_keep_their_digits_in_documents_and_events() {
    const LONG: &str = "12345678901234567890123";
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    let post = async |path: &str, body: String| {
        let request = client.post(workflows.url() + path).header("content-type", "application/json");
        assert!(request.body(body).send().await.unwrap().status().is_success(), "{path}");
    };
    let get = async |path: &str| client.get(workflows.url() + path).send().await.unwrap().text().await.unwrap();
    let document = r#"{"id":"exact","version":1.10,"steps":[{"id":"paid","type":"event_wait","event":"paid","key":LONG},
        {"id":"a","service":"shop","action":"GET a","depends_on":["paid"],"parameters":{"fixed":LONG,"price":"${steps.paid.result.price}"}}]}"#;
    post("/workflow-definitions", document.replace("LONG", LONG)).await;
    let stored = get("/workflow-definitions/exact").await;
    assert!(stored.contains(LONG) && stored.contains(r#""version":"1.10""#), "{stored}");
    let start = json!({ "workflow_definition_id": "exact" });
    let started = workflows.start_workflow(start).await;
    post("/events", format!(r#"{{"event":"paid","key":"{LONG}","data":{{"price":1.10}}}}"#)).await;
    let request = eventually("it was called", async || shop.requests("a").pop()).await;
    assert_eq!(request.target, format!("/api/a?fixed={LONG}&price=1.10"));
    let details = get(&format!("/workflows/{}", started.workflow_id)).await;
    assert!(details.contains(r#""result":{"price":1.10}"#) && details.contains(LONG), "{details}");
}

#[tokio::test(flavor = "multi_thread")]
async fn mistakes_are_named_wherever_a_document_is_used() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    let document =
        |field: &str| json!({ "id": "x", "steps": [{ "id": "a", "service": "shop", "action": "a", field: "false" }] });
    let warning = json!(["steps[0].timout is unknown and ignored; did you mean \"timeout\"? (step \"a\")"]);
    for path in ["/workflow-definitions", "/workflows"] {
        let (status, rejected) = workflows.call(Method::POST, path, document("conditon")).await;
        assert_eq!((status, &rejected["details"]["field"]), (400, &json!("steps[0].conditon")));
        let (status, accepted) = workflows.call(Method::POST, path, document("timout")).await;
        assert_eq!((status, &accepted["warnings"]), (201, &warning));
    }
    let stored: Value = workflows.get("/workflow-definitions/x").await;
    assert_eq!(stored["versions"][0]["warnings"], warning);
    let archived = json!({ "status": "archived" });
    assert_eq!(workflows.call(Method::PUT, "/workflow-definitions/x/1", archived).await.0, 200);
    let start = json!({ "workflow_definition_id": "x", "version": "1" });
    let started = workflows.start_workflow(start).await;
    assert!(started.warnings[1].contains("archived"), "{started:?}");
    let details = workflows.details(&started.workflow_id).await;
    assert_eq!(json!(details.warnings), warning);
}
