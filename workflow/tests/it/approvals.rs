//! The list of human tasks that wait for a decision.

use reqwest::Method;
use serde_json::{Value, json};
use test_support::eventually;
use workflow_api::WorkflowStatus::Failed;
use workflow_api::approvals::ApprovalList;

use super::program::Workflows;
use super::shop::Shop;

/// The questions of all pages of this size, and the number of pages.
async fn questions(workflows: &Workflows, limit: usize) -> (Vec<String>, usize) {
    let (mut questions, mut pages, mut next) = (Vec::new(), 0, Some(String::new()));
    while let Some(after) = next {
        let path = format!("/workflows/approvals?limit={limit}&after={after}");
        let page: ApprovalList = workflows.get(&path).await;
        questions.extend(page.items.into_iter().map(|item| item.task.question.unwrap()));
        (pages, next) = (pages + 1, page.next);
    }
    (questions, pages)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_task_is_listed_exactly_while_it_waits() {
    let workflows = Workflows::start(&Shop::start().await).await;
    let mut ids = Vec::new();
    for weight in [6, 7, 8] {
        let document = json!({ "id": "heavy", "business_key": "A-${input.weight}", "input": { "weight": weight },
            "steps": [{ "id": "ask", "type": "human_task", "question": "Fly ${input.weight} kg?" }] });
        ids.push(workflows.start_workflow(document).await.workflow_id);
    }
    let late = json!([{ "id": "ask", "type": "human_task", "timeout": "1ms" }]);
    workflows.wait(&workflows.begin(late, json!({})).await, Failed).await;
    let all = ["Fly 6 kg?", "Fly 7 kg?", "Fly 8 kg?"].map(String::from).to_vec();
    assert_eq!(questions(&workflows, 2).await, (all, 2));
    let page: Value = workflows.get("/workflows/approvals?limit=1").await;
    let first = &page["items"][0];
    assert_eq!(
        json!([page["total"], first["business_key"], first["input"], first["options"], first["may_decide"]]),
        json!([3, "A-6", { "weight": 6 }, ["approve", "reject"], true])
    );

    // As the migration leaves workflows that were waiting.
    workflows.execute("DELETE FROM approvals");
    workflows.execute("INSERT INTO approvals_backlog SELECT id FROM workflows WHERE ended_at IS NULL");
    assert_eq!(workflows.get::<Value>("/workflows/approvals?limit=1").await, page);

    let decide = format!("/workflows/{}/steps/ask/decide", ids[0]);
    workflows.call(Method::POST, &decide, json!({ "decision": "reject" })).await;
    workflows.post(&format!("/workflows/{}/cancel", ids[1])).await;
    assert_eq!(questions(&workflows, 100).await.0, ["Fly 8 kg?"]);
    let question = workflows.details(&ids[0]).await.steps.remove("ask").unwrap().question;
    assert_eq!(question.unwrap(), "Fly 6 kg?");
    workflows.post(&format!("/workflows/{}/retry", ids[0])).await;
    assert_eq!(workflows.get::<ApprovalList>("/workflows/approvals").await.total, 2);
    for query in ["limit=0", "limit=101", "after=x", "after=1.%00.a"] {
        let path = format!("/workflows/approvals?{query}");
        assert_eq!(workflows.call(Method::GET, &path, Value::Null).await.0, 400, "{query}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn large_inputs_shorten_questions_and_pages() {
    let workflows = Workflows::start(&Shop::start().await).await;
    let steps = json!([{ "id": "ask", "type": "human_task", "question": "${input.note}" }]);
    for _ in 0..10 {
        workflows.begin(steps.clone(), json!({ "note": "é".repeat(130_000) })).await;
    }
    let question = "é".repeat(1_999) + "…";
    assert_eq!(questions(&workflows, 100).await, (vec![question; 10], 2));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_notification_has_the_question_and_the_person_but_no_input() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    workflows.call(Method::PUT, "/services/distributor", json!({ "url": shop.url() })).await;
    let document = json!({ "id": "heavy", "business_key": "A-1", "data_subject": "c-7", "input": { "street": "Via Roma" },
        "steps": [{ "id": "ask", "type": "human_task", "role": "admin", "question": "Fly?" }] });
    let id = workflows.start_workflow(document).await.workflow_id;
    let sent = eventually("the distributor is notified", async || {
        let mut requests = shop.requests("distribution/submit").into_iter();
        requests.find(|request| request.body["data_type"] == "workflow_approval")
    })
    .await;
    let payload = json!({ "id": id, "workflow": "heavy", "status": "running", "step": "ask", "reason": null,
        "business_key": "A-1", "question": "Fly?", "options": ["approve", "reject"], "role": "admin" });
    assert_eq!(sent.body["payload"], payload);
    assert_eq!(sent.body["metadata"]["data_subject"], "c-7");
}
