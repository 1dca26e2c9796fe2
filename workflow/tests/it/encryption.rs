//! `ENCRYPT_PAYLOADS`: what the database reveals, and which key the service needs.

use reqwest::Method;
use serde_json::json;
use test_support::eventually;
use workflow_api::WorkflowId;
use workflow_api::WorkflowStatus::Completed;

use super::program::Workflows;
use super::shop::{Reply, Shop};

/// Starts a workflow that calls the shop, waits for the event `paid`, and passes all of it on.
async fn begin(workflows: &Workflows, marker: &str) -> WorkflowId {
    let steps = json!([
        { "id": "ask", "service": "shop", "action": "ask", "parameters": { "who": "${input.who}", "fixed": marker } },
        { "id": "wait", "type": "event_wait", "event": "paid", "key": "${input.order}", "depends_on": ["ask"] },
    ]);
    workflows.begin(steps, json!({ "who": marker, "order": marker.len() })).await
}

/// Sends the event that the workflow of [`begin`] waits for, and checks that it ends with its data.
async fn finish(workflows: &Workflows, id: &WorkflowId, marker: &str) {
    let event = json!({ "event": "paid", "key": marker.len(), "data": { "card": marker } });
    assert_eq!(workflows.call(Method::POST, "/events", event).await.0, 202);
    let status = workflows.wait(id, Completed).await;
    assert_eq!(status.steps["wait"].result["card"].as_str(), Some(marker));
    assert_eq!(workflows.details(id).await.input["who"].as_str(), Some(marker));
}

#[tokio::test(flavor = "multi_thread")]
async fn no_copy_of_an_input_result_or_event_is_stored_in_plain_text() {
    const MARKER: &str = "MARKER-anna";
    let (shop, keys) = (Shop::start().await, tempfile::tempdir().unwrap());
    let key = format!("--secrets-key-file={}", keys.path().join("key").display());
    let workflows = Workflows::start_with(&shop, &["--encrypt-payloads", &key]).await;
    let triggered = json!({ "id": "thank", "trigger": { "event": "paid" },
        "steps": [{ "id": "a", "service": "shop", "action": "thank", "parameters": { "card": "${input.data.card}" } }] });
    workflows.define(triggered).await;

    // While the shop is down, the job holds the request, and its error quotes the response.
    shop.open(false);
    shop.reply("ask", [Reply::Done(json!({ "address": MARKER }))]);
    let id = begin(&workflows, MARKER).await;
    eventually("an attempt has failed", async || {
        let error = workflows.execute("SELECT error FROM jobs WHERE error IS NOT NULL");
        (!error.is_empty()).then_some(())
    })
    .await;
    assert!(!workflows.stores(MARKER) && !workflows.stores("no backend is registered"));
    shop.open(true);
    finish(&workflows, &id, MARKER).await;
    let thanks = eventually("the event has started a workflow", async || shop.requests("thank").pop()).await;
    assert_eq!(thanks.body["card"], MARKER);
    assert_eq!(shop.requests("ask").pop().unwrap().body["who"], MARKER);

    // The reason of a cancellation goes to the state, the log, a notification and an event.
    let waiting = json!([{ "id": "wait", "type": "event_wait", "event": "never" }]);
    let id = workflows.begin(waiting, json!({})).await;
    let cancel = format!("/workflows/{id}/cancel");
    let (status, response) = workflows.call(Method::POST, &cancel, json!({ "reason": MARKER })).await;
    assert_eq!(status, 200, "{response}");
    let log = workflows.details(&id).await.log;
    assert!(log.iter().any(|line| line.details.as_deref().is_some_and(|text| text.contains(MARKER))));
    assert!(workflows.stores("thank") && !workflows.stores(MARKER));
}

#[tokio::test(flavor = "multi_thread")]
async fn workflows_outlive_both_changes_of_the_setting_but_need_their_key() {
    let (shop, keys) = (Shop::start().await, tempfile::tempdir().unwrap());
    let key = |name: &str| format!("--secrets-key-file={}", keys.path().join(name).display());
    let mut workflows = Workflows::start(&shop).await;
    shop.open(false);
    let plain = begin(&workflows, "MARKER-plain").await;
    assert!(workflows.stores("MARKER-plain"));
    workflows.kill().await;
    let error = workflows.startup_error(&["--encrypt-payloads"]).await;
    assert!(error.contains("SECRETS_KEY_FILE"), "{error}");

    workflows.start_again_with(&["--encrypt-payloads", &key("key")]).await;
    let sealed = begin(&workflows, "MARKER-encrypted").await;
    workflows.kill().await;
    std::fs::write(keys.path().join("other"), "A".repeat(43) + "=").unwrap();
    for (flags, why) in [(&[][..], "is not set"), (&[&*key("lost")], "is missing"), (&[&*key("other")], "another key")]
    {
        let error = workflows.startup_error(flags).await;
        assert!(error.contains("SECRETS_KEY_FILE") && error.contains(why), "{error}");
    }
    assert!(!keys.path().join("lost").exists());

    shop.open(true);
    workflows.start_again_with(&[&key("key")]).await;
    finish(&workflows, &plain, "MARKER-plain").await;
    finish(&workflows, &sealed, "MARKER-encrypted").await;
}
