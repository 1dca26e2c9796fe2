//! Deleting one workflow, and exporting and erasing what is stored about a person.

use reqwest::Method;
use serde_json::{Value, json};
use test_support::eventually;
use workflow_api::WorkflowStatus::Completed;
use workflow_api::approvals::ApprovalList;
use workflow_api::privacy::Export;

use super::program::Workflows;
use super::shop::{Reply, Shop};

const MARKER: &str = "MARKER-address";

async fn send(workflows: &Workflows, path: &str, body: Value) -> Value {
    let (status, response) = workflows.call(Method::POST, path, body).await;
    assert!(status < 300, "{response}");
    response
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_workflow_leaves_no_row_and_frees_its_key() {
    let shop = Shop::start().await;
    // The shop is closed, so the notifications stay in the queue.
    shop.open(false);
    let workflows = Workflows::start(&shop).await;
    workflows.call(Method::PUT, "/services/distributor", json!({ "url": shop.url() })).await;
    let document = json!({ "id": "ask", "steps": [{ "id": "a", "type": "human_task" }] });
    let start = || workflows.call_with_key(Method::POST, "/workflows", document.clone(), Some("once"));
    let id = start().await.1["workflow_id"].as_str().unwrap().to_owned();
    let path = format!("/workflows/{id}");
    let delete = async |path: &str| workflows.call(Method::DELETE, path, Value::Null).await.0;
    assert_eq!(delete(&path).await, 409);
    workflows.post(&format!("{path}/cancel")).await;
    eventually("a batch waits for the distributor", async || {
        let packed = workflows.execute("SELECT batch FROM progress_outbox WHERE batch IS NOT NULL LIMIT 1");
        (!packed.is_empty()).then_some(())
    })
    .await;
    // More items than one transaction deletes.
    workflows.execute(
        "WITH RECURSIVE numbers (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM numbers WHERE n < 600)
         INSERT INTO workflows (id, owner, body_hash, definition_id, version, document_hash, status, needs_decision, is_waiting,
             started_at, progressed_at, ended_at, log_length, state, parent_id, root_id, item)
         SELECT 'item' || n, owner, '', 'ask', '1', '', status, 0, 0, 0, 0, 0, 0, '', id, id, n FROM numbers, workflows",
    );
    assert_eq!(delete("/workflows/item7").await, 409);
    assert_eq!(delete(&format!("{path}?dry_run=true")).await, 400);
    assert_eq!([delete(&path).await, delete(&path).await], [200, 404]);
    for table in [
        "workflows",
        "workflow_log",
        "workflow_documents",
        "progress_outbox",
        // A batch of starts and steps holds nothing but its owner.
        "jobs WHERE body <> 'default'",
        "events",
        "deleted_roots",
    ] {
        assert_eq!(workflows.execute(&format!("SELECT 'a row' FROM {table} LIMIT 1")), "", "{table}");
    }
    assert_eq!(start().await.0, 201);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_person_is_exported_and_erased() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    let ask = json!([{ "id": "a", "type": "human_task", "question": "${input.data.address}" }]);
    let triggered =
        json!({ "id": "moved", "trigger": { "event": "moved" }, "data_subject": "${input.key}", "steps": ask });
    workflows.define(triggered).await;
    send(&workflows, "/events", json!({ "event": "moved", "key": 7, "data": { "address": MARKER } })).await;
    let waiting =
        eventually("the event has started a workflow", async || workflows.list("definition=moved").await.items.pop())
            .await
            .workflow_id;
    for number in 0..70 {
        let event = json!({ "event": "seen", "id": format!("e{number}"), "data_subject": 7, "data": MARKER });
        send(&workflows, "/events", event).await;
    }
    shop.reply("look", [Reply::Done(json!(MARKER))]);
    let steps = json!([
        { "id": "look", "service": "shop", "action": "look", "parameters": { "fixed": MARKER } },
        { "id": "paid", "type": "event_wait", "event": "paid", "key": "A-1" },
    ]);
    let document = json!({ "id": "order", "data_subject": "7", "steps": steps, "input": [MARKER.repeat(500)] });
    let ended = workflows.start_workflow(document).await.workflow_id;
    send(&workflows, "/events", json!({ "event": "paid", "key": "A-1", "data": MARKER })).await;
    workflows.wait(&ended, Completed).await;
    let other = json!({ "id": "other", "data_subject": "8", "steps": [{ "id": "a", "type": "human_task" }] });
    let other = workflows.start_workflow(other).await.workflow_id;

    let (mut ids, mut events, mut next) = (Vec::new(), 0, Some(String::new()));
    while let Some(after) = next {
        let page = send(&workflows, "/workflows/export", json!({ "data_subject": 7, "after": after })).await;
        let page: Export = serde_json::from_value(page).unwrap();
        ids.extend(page.workflows.into_iter().map(|details| details.workflow.workflow_id));
        (events, next) = (events + page.events.len(), page.next);
    }
    // With the trigger, and the end of the order.
    assert_eq!((ids, events), (vec![waiting.clone(), ended], 72));

    let misspelt = json!({ "data_subject": 7, "dryrun": true });
    assert_eq!(workflows.call(Method::POST, "/workflows/erase", misspelt).await.0, 400);
    let erase = async |dry_run| {
        let response = send(&workflows, "/workflows/erase", json!({ "data_subject": 7, "dry_run": dry_run })).await;
        json!(["matched", "erased", "running_ids"].map(|field| &response[field]))
    };
    assert_eq!(erase(true).await, json!([2, 0, [waiting]]));
    assert_eq!(erase(false).await, json!([2, 1, [waiting]]));
    assert!(workflows.stores(MARKER));
    send(&workflows, &format!("/workflows/{waiting}/cancel"), json!({ "reason": MARKER })).await;
    assert_eq!(erase(false).await, json!([1, 1, []]));
    assert!(!workflows.stores(MARKER));
    assert_eq!(workflows.details(&other).await.data_subject.unwrap(), "8");
}

#[tokio::test(flavor = "multi_thread")]
async fn items_and_child_workflows_are_approved_exported_and_erased_with_their_root() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    let send_bill = json!({ "id": "send", "service": "shop", "action": "bill", "parameters": "${input}" });
    workflows.define(json!({ "id": "bill", "steps": [send_bill] })).await;
    let ask = json!({ "id": "ask", "type": "human_task", "question": "Fly ${item} kg?" });
    let document = json!({ "id": "order", "business_key": "A-1", "data_subject": "person-seven", "input": { "to": MARKER, "kg": [9] },
        "steps": [
            { "id": "parcels", "for_each": "${input.kg}", "steps": [ask] },
            { "id": "bill", "type": "workflow", "workflow": "bill", "input": { "to": "${input.to}" }, "depends_on": ["parcels"] },
        ] });
    let root = workflows.start_workflow(document).await.workflow_id;
    let task = eventually("the item waits", async || {
        let mut list: ApprovalList = workflows.get("/workflows/approvals").await;
        list.items.pop()
    })
    .await;
    assert_eq!(
        json!([task.task.question, task.business_key, task.item, task.input["to"], task.parent]),
        json!(["Fly 9 kg?", "A-1", 9, MARKER, { "workflow_id": root, "step": "parcels", "index": 0 }])
    );
    let decide = format!("/workflows/{}/steps/ask/decide", task.workflow_id);
    send(&workflows, &decide, json!({ "decision": "approve" })).await;
    workflows.wait(&root, Completed).await;
    for query in ["business_key=A-1".to_owned(), format!("parent={root}")] {
        assert_eq!(workflows.list(&query).await.count, 2, "{query}");
    }

    let person = json!({ "data_subject": "person-seven" });
    let export = send(&workflows, "/workflows/export", person.clone()).await;
    assert_eq!(export["workflows"].as_array().unwrap().len(), 3);
    assert!(export["attempts"].to_string().contains(MARKER), "{export}");
    assert_eq!(send(&workflows, "/workflows/erase", person).await["erased"], 1);
    assert!(!workflows.stores(MARKER) && !workflows.stores("person-seven"));
}
