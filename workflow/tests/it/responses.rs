//! A service's response reaches the next step unchanged, and a failing call does not affect other calls.

use reqwest::Method;
use serde_json::{Value, json};
use test_support::eventually;
use workflow_api::WorkflowStatus::{Completed, Failed};
use workflow_api::workflows::Started;

use super::program::Workflows;
use super::shop::{Reply, Shop};

const EXACT: &str = r#"{"id":12345678901234567890123,"name":"Müller","price":1.10}"#;

#[tokio::test(flavor = "multi_thread")]
async fn values_keep_their_digits_on_every_way_in() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    workflows.register_itself().await;
    let utf16 = format!("\u{FEFF}{EXACT}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    shop.reply("read", [Reply::Bytes("application/json", utf16)]);
    shop.reply("print", [Reply::Status(202)]);
    let steps = json!([
        { "id": "read", "service": "shop", "action": "read" },
        { "id": "print", "service": "shop", "action": "print", "callback": true },
        { "id": "paid", "type": "event_wait", "event": "paid", "key": "${input.id}" },
        { "id": "ask", "type": "human_task" },
        { "id": "use", "service": "shop", "action": "use", "depends_on": ["read", "print", "paid", "ask"], "parameters": [
            "${input}", "${steps.read.result}", "${steps.print.result}", "${steps.paid.result}", "${steps.ask.result.data}"] },
    ]);
    let post = async |path: &str, body: String| workflows.call_with_text(Method::POST, path, &body).await;
    let started = post("/workflows", format!(r#"{{"name":"exact","steps":{steps},"input":{EXACT}}}"#)).await;
    let id = serde_json::from_str::<Started>(&started).unwrap().workflow_id;
    post("/events", format!(r#"{{"event":"paid","data":{EXACT}}}"#)).await;
    post(&format!("/workflows/{id}/steps/ask/decide"), format!(r#"{{"decision":"approve","data":{EXACT}}}"#)).await;
    let callback = eventually("it was called", async || shop.requests("print").pop()?.callback).await;
    let path = callback.strip_prefix(&workflows.url()).unwrap();
    post(path, format!(r#"{{"status":"completed","result":{EXACT}}}"#)).await;
    workflows.wait(&id, Completed).await;
    assert_eq!(shop.requests("use")[0].text, format!("[{}]", [EXACT; 5].join(",")));
    let shown = workflows.call_with_text(Method::GET, &format!("/workflows/{id}?unknown"), "").await;
    assert_eq!(shown.matches(EXACT).count(), 5, "{shown}");
}

#[tokio::test(flavor = "multi_thread")]
async fn broken_json_is_named_at_its_step() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    shop.reply("read", [Reply::Bytes("application/json", br#"{"score":NaN}"#.into())]);
    let id = workflows.begin(json!([{ "id": "a", "service": "shop", "action": "read" }]), Value::Null).await;
    let status = workflows.wait(&id, Completed).await;
    assert!(status.steps["a"].warnings[0].contains("not valid JSON"), "{status:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn failing_calls_do_not_hold_up_their_service() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    shop.reply("broken", vec![Reply::Status(500); 10_000]);
    let retry = json!({ "max_attempts": 100, "backoff": "fixed" });
    let broken = json!([{ "id": "a", "service": "shop", "action": "broken", "retry": retry }]);
    for _ in 0..8 {
        workflows.begin(broken.clone(), Value::Null).await;
    }
    // A paused lane lets one call through in a minute.
    eventually("all were retried", async || (shop.requests("broken").len() >= 24).then_some(())).await;
    let good = workflows.begin(json!([{ "id": "a", "service": "shop", "action": "good" }]), Value::Null).await;
    workflows.wait(&good, Completed).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_result_that_cannot_be_recorded_fails_its_step() {
    let shop = Shop::start().await;
    let mut workflows = Workflows::start(&shop).await;
    workflows.kill().await;
    workflows.execute(
        "CREATE INDEX poison ON workflows (abs(CASE WHEN state LIKE '%poisonous%' THEN -9223372036854775807 - 1 END))",
    );
    workflows.start_again().await;
    shop.reply("bad", [Reply::Done(json!("poisonous"))]);
    let id = workflows.begin(json!([{ "id": "a", "service": "shop", "action": "bad" }]), Value::Null).await;
    let status = workflows.wait(&id, Failed).await;
    assert!(status.steps["a"].error.as_ref().unwrap().contains("could not be stored"), "{status:?}");
}
