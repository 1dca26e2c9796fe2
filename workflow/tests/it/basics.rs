//! Basic runs: documents, parallel steps, retries and unavailable services.

use reqwest::Method;
use serde_json::{Value, json};
use test_support::eventually;
use workflow_api::StepStatus;
use workflow_api::WorkflowStatus::Completed;
use workflow_api::workflows::LogEvent;

use super::program::Workflows;
use super::shop::{Reply, Shop};

/// The example documents of the workflow manager whose API this service implements, unchanged.
const CLASSIFY: &str = r#"{"workflow":{"id":"document-processing-workflow","version":"1.0","description":"Workflow completo elaborazione documenti",
    "steps":[
      {"id":"classify","service":"ms01-classifier","action":"classify","timeout":"300s","retry":{"max_attempts":3,"backoff":"exponential"}},
      {"id":"analyze","service":"ms02-analyzer","action":"analyze","depends_on":["classify"],"condition":"steps.classify.result.confidence > 0.8"}]}}"#;
const TRANSFORM: &str = r#"{"name":"simple-document-process","description":"Workflow semplice elaborazione documento","steps":[
      {"id":"validate","service":"ms04-validator","action":"validate_document","parameters":{"document_id":"${input.document_id}"}},
      {"id":"transform","service":"ms05-transformer","action":"transform_document","depends_on":["validate"],
       "parameters":{"input_format":"${steps.validate.output.format}","target_format":"pdf"}}]}"#;

#[tokio::test(flavor = "multi_thread")]
async fn documents_of_the_original_manager_run_unchanged() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    let definition: Value = serde_json::from_str(CLASSIFY).unwrap();
    let (status, response) = workflows.call(Method::POST, "/workflow-definitions", definition.clone()).await;
    assert_eq!((status, response["warnings"].as_array().unwrap().len()), (201, 2), "{response}");
    assert_eq!(workflows.call(Method::POST, "/workflow-definitions", definition.clone()).await.0, 200);
    let mut other = definition;
    other["workflow"]["description"] = json!("another one");
    assert_eq!(workflows.call(Method::POST, "/workflow-definitions", other).await.0, 409);
    for name in ["ms01-classifier", "ms02-analyzer", "ms04-validator", "ms05-transformer"] {
        let body = json!({ "url": shop.url() });
        assert_eq!(workflows.call(Method::PUT, &format!("/services/{name}"), body).await.0, 200);
    }
    for (confidence, analyze) in [(0.8, StepStatus::Skipped), (0.81, StepStatus::Completed)] {
        shop.reply("classify", [Reply::Done(json!({ "confidence": confidence }))]);
        let body = json!({ "workflow_definition_id": "document-processing-workflow", "input": {} });
        let id = workflows.start_workflow(body).await.workflow_id;
        let status = workflows.wait(&id, Completed).await;
        assert_eq!((status.steps["analyze"].status, status.workflow.progress), (analyze, 1.0));
    }

    let mut document: Value = serde_json::from_str(TRANSFORM).unwrap();
    document["input"] = json!({ "document_id": 5 });
    shop.reply("validate_document", [Reply::Done(json!({ "format": "docx" }))]);
    let started = workflows.start_workflow(document).await;
    assert_eq!(started.warnings, [""; 0]);
    let id = started.workflow_id;
    workflows.wait(&id, Completed).await;
    assert_eq!(shop.requests("validate_document")[0].body, json!({ "document_id": 5 }), "a number stays one");
    let body = &shop.requests("transform_document")[0].body;
    assert_eq!(body, &json!({ "input_format": "docx", "target_format": "pdf" }));
    let details = workflows.details(&id).await;
    assert_eq!((details.input["document_id"].as_i64(), details.log[0].event), (Some(5), LogEvent::Begun));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invalid_document_is_rejected_and_not_stored() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    let step = |id: &str, before: &str| json!({ "id": id, "service": "shop", "action": "a", "depends_on": [before] });
    for steps in [json!([step("a", "b"), step("b", "a")]), json!([step("a", "nobody")])] {
        let document = json!({ "name": "x", "steps": steps });
        for path in ["/workflow-definitions", "/workflows"] {
            let (status, rejected) = workflows.call(Method::POST, path, document.clone()).await;
            assert_eq!((status, &rejected["details"]["field"]), (400, &json!("steps[0].depends_on")), "{rejected}");
        }
    }
    assert_eq!(workflows.list("").await.count, 0);
    assert_eq!(workflows.get::<Value>("/workflow-definitions").await["definitions"], json!([]));
    let body = json!({ "workflow_definition_id": "x" });
    assert_eq!(workflows.call(Method::POST, "/workflows", body).await.0, 404);
}

#[tokio::test(flavor = "multi_thread")]
async fn steps_without_dependencies_run_at_the_same_time() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    for name in ["a", "b", "c"] {
        shop.reply(name, [Reply::Held(json!({}))]);
    }
    let step =
        |name: &str, before: Value| json!({ "id": name, "service": "shop", "action": name, "depends_on": before });
    let steps =
        json!([step("a", json!([])), step("b", json!([])), step("c", json!([])), step("d", json!(["a", "b", "c"]))]);
    let id = workflows.begin(steps, json!({})).await;
    eventually("all three were called", async || {
        let is_called = |name: &&str| !shop.requests(name).is_empty();
        ["a", "b", "c"].iter().all(is_called).then_some(())
    })
    .await;
    assert!(shop.done().is_empty(), "none waited for another");
    shop.release();
    workflows.wait(&id, Completed).await;
    assert_eq!(shop.requests("d").len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_call_is_repeated_under_one_key() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    let step = |name: &str| json!([{ "id": name, "service": "shop", "action": name }]);
    shop.reply("again", [Reply::Status(500), Reply::Status(500), Reply::Done(json!({ "n": 1 }))]);
    let id = workflows.begin(step("again"), json!({})).await;
    let status = workflows.wait(&id, Completed).await;
    assert_eq!(status.steps["again"].result["n"].as_i64(), Some(1));
    let requests = shop.requests("again");
    assert!(requests.len() == 3 && requests.iter().all(|request| *request == requests[0]), "{requests:?}");

    shop.reply("never", [Reply::Status(422)]);
    let id = workflows.begin(step("never"), json!({})).await;
    workflows.wait_for_failure(&id, "422").await;
    assert_eq!(shop.requests("never").len(), 1);
    // A person can let it run again. It gets another key, as the service remembers the first response.
    assert_eq!(workflows.post(&format!("/workflows/{id}/retry")).await.0, 200);
    workflows.wait(&id, Completed).await;
    let requests = shop.requests("never");
    assert_ne!(requests[0].key, requests[1].key);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_call_waits_for_an_unavailable_service() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    shop.open(false);
    let steps = json!([{ "id": "a", "service": "shop", "action": "a" }, { "id": "b", "service": "shop", "action": "b", "depends_on": ["a"] }]);
    let mut ids = Vec::new();
    for _ in 0..100 {
        ids.push(workflows.begin(steps.clone(), json!({})).await);
    }
    eventually("it was called several times", async || (shop.requests("a").len() > 3).then_some(())).await;
    shop.open(true);
    for id in &ids {
        workflows.wait(id, Completed).await;
    }
    assert_eq!(shop.done().len(), 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unavailable_distributor_is_notified_later() {
    let (shop, distributor) = (Shop::start().await, Shop::start().await);
    distributor.open(false);
    let workflows = Workflows::start(&shop).await;
    let service = json!({ "url": distributor.url() });
    let (status, response) = workflows.call(Method::PUT, "/services/distributor", service).await;
    assert!(status < 300, "{response}");
    workflows.begin(json!([{ "id": "a", "service": "shop", "action": "a" }]), json!({})).await;
    eventually("it was called", async || distributor.requests("distribution/submit").pop()).await;
    distributor.open(true);
    eventually("it has taken the message", async || distributor.done().pop()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn many_clients_with_one_key_start_one_workflow() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    let body = json!({ "name": "x", "steps": [{ "id": "a", "service": "shop", "action": "a" }] });
    let start = |body: Value| workflows.call_with_key(Method::POST, "/workflows", body, Some("once"));
    let responses = futures_util::future::join_all((0..20).map(|_| start(body.clone()))).await;
    assert_eq!(responses.iter().filter(|(status, _)| *status == 201).count(), 1);
    assert!(responses.iter().all(|(_, response)| response["workflow_id"] == responses[0].1["workflow_id"]));
    assert_eq!(workflows.list("").await.count, 1);
    let mut other = body;
    other["input"] = json!(1);
    assert_eq!(start(other).await.0, 422);
}
