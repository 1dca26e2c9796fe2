//! Why a step hangs, and what it has sent and received.

use reqwest::Method;
use serde_json::{Value, json};
use test_support::eventually;
use workflow_api::WorkflowStatus::{Completed, Failed};

use super::program::Workflows;
use super::shop::{Reply, Shop};

/// Waits until a step shows that it will be tried again after an error that contains `why`.
async fn retry_of(workflows: &Workflows, id: &str, step: &str, why: &str) -> Value {
    eventually(&format!("{step} is retried after {why}"), async || {
        let status: Value = workflows.get(&format!("/workflows/{id}/status")).await;
        let retry = &status["steps"][step]["retry"];
        let is_meant = retry["last_error"].as_str()?.contains(why) && retry["next_attempt_at"].is_string();
        is_meant.then(|| retry.clone())
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_step_shows_its_requests_and_responses() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    shop.reply("pay", [Reply::Status(500), Reply::Done(json!({ "id": "a/7" }))]);
    shop.reply("ship", [Reply::Status(400)]);
    let steps = json!([
        { "id": "pay", "service": "shop", "action": "pay", "parameters": { "sum": 5 }, "retry": { "delays": ["1ms"] },
          "headers": { "X-Order": "${input.order}", "X-Api-Key": "${input.key}", "X-None": "${input.absent}" },
          "compensate": { "action": "DELETE pay/${result.id|urlencode}", "headers": { "X-Undo": 1 } } },
        { "id": "ship", "depends_on": ["pay"], "service": "shop", "action": "ship", "parameters": "${'é' * 9000}" },
    ]);
    let id = workflows.begin(steps, json!({ "order": "Zoë 1", "key": "k-1" })).await;
    workflows.wait(&id, Failed).await;

    let (sent, undo) = (&shop.requests("pay")[1].headers, &shop.requests("pay/a%2F7")[0].headers);
    assert!(sent["x-order"] == "Zoë 1" && sent["x-api-key"] == "k-1" && !sent.contains_key("x-none"));
    assert!(undo["x-undo"] == "1" && !undo.contains_key("x-order"));

    let pay: Value = workflows.get(&format!("/workflows/{id}/steps/pay")).await;
    let attempts = pay["attempts"].as_array().unwrap();
    let outline = |one: &Value| {
        json!([one["number"], one["purpose"], one["response"]["status"], one["response"]["body"], one["error"]])
    };
    assert_eq!(
        attempts.iter().map(outline).collect::<Value>(),
        json!([[1, "call", 500, null, "500 Internal Server Error: "], [2, "call", 200, { "id": "a/7" }, null], [3, "undo", 200, {}, null]])
    );
    let headers = json!({ "Idempotency-Key": format!("{id}.pay.1"), "X-Api-Key": "********", "X-Order": "Zoë 1" });
    assert_eq!(
        attempts[0]["request"],
        json!({ "service": "shop", "method": "POST", "path": "pay", "headers": headers, "body": { "sum": 5 }, "is_truncated": false })
    );
    assert!(pay["request"]["path"] == "pay/a%2F7" && pay["status"] == "compensated" && pay["retry"].is_null());

    let ship: Value = workflows.get(&format!("/workflows/{id}/steps/ship")).await;
    assert!(ship["request"]["is_truncated"] == true && ship["request"]["body"].as_str().unwrap().len() <= 8 * 1024);
    let unknown = format!("/workflows/{id}/steps/fly");
    assert_eq!(workflows.call(Method::GET, &unknown, Value::Null).await.0, 404);
    let deleted = workflows.call(Method::DELETE, &format!("/workflows/{id}"), Value::Null).await;
    assert_eq!(deleted.0, 200);
    assert_eq!(workflows.execute("SELECT attempt FROM step_attempts"), "");
}

#[tokio::test(flavor = "multi_thread")]
async fn calls_polls_and_undos_show_why_they_hang() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    for (path, status) in [("call", 500), ("poll", 404), ("undo", 501), ("fail", 400)] {
        shop.reply(path, [Reply::Status(status)]);
    }
    let retry = json!({ "delays": ["1h"] });
    let steps = json!([
        { "id": "call", "service": "shop", "action": "call", "retry": retry },
        { "id": "poll", "service": "shop", "action": "GET poll", "parameters": { "q": "a b" }, "until": "result.ok", "every": "1h" },
    ]);
    let id = workflows.begin(steps, Value::Null).await;
    let call = retry_of(&workflows, &id, "call", "500").await;
    let poll = retry_of(&workflows, &id, "poll", "404").await;
    assert!(call["attempts"] == 1 && poll["attempts"] == 1);
    let selection = json!({ "workflow_ids": [id] });
    let (_, bulk) = workflows.call(Method::POST, "/workflows/bulk/status", selection).await;
    assert_eq!(bulk["results"][0]["retries"], json!({ "call": call, "poll": poll }));
    let shown: Value = workflows.get(&format!("/workflows/{id}/steps/poll")).await;
    assert!(shown["retry"] == poll && shown["request"]["path"] == "poll?q=a+b", "{shown}");

    let steps = json!([
        { "id": "done", "service": "shop", "action": "done", "retry": retry, "compensate": { "action": "undo" } },
        { "id": "fail", "depends_on": ["done"], "service": "shop", "action": "fail" },
    ]);
    let id = workflows.begin(steps, Value::Null).await;
    assert_eq!(retry_of(&workflows, &id, "done", "501").await["attempts"], 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_step_shows_that_it_waits_for_its_service() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    let steps = json!([{ "id": "a", "service": "late", "action": "go", "retry": { "delays": ["1h"] } }]);
    let first = workflows.begin(steps.clone(), Value::Null).await;
    let why = r#"no service "late" is registered"#;
    assert_eq!(retry_of(&workflows, &first, "a", why).await["attempts"], 1);

    workflows.execute("UPDATE lanes SET paused_until = paused_until + 3600000");
    let second = workflows.begin(steps, Value::Null).await;
    assert_eq!(retry_of(&workflows, &second, "a", why).await["attempts"], 0);
    let shown: Value = workflows.get(&format!("/workflows/{second}/steps/a")).await;
    assert!(shown["request"]["path"] == "go" && shown["attempts"] == json!([]), "{shown}");

    workflows.call(Method::PUT, "/services/late", json!({ "url": shop.url() })).await;
    for id in [first, second] {
        assert_eq!(workflows.wait(&id, Completed).await.steps["a"].retry, None);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_latest_attempts_are_kept_and_a_token_cannot_be_replaced() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    shop.reply("a", vec![Reply::Status(500); 24]);
    let steps =
        json!([{ "id": "a", "service": "shop", "action": "a", "retry": { "delays": ["1ms"], "max_attempts": 25 } }]);
    let id = workflows.begin(steps, Value::Null).await;
    workflows.wait(&id, Completed).await;
    let shown: Value = workflows.get(&format!("/workflows/{id}/steps/a")).await;
    let numbers = shown["attempts"].as_array().unwrap().iter().map(|one| one["number"].clone());
    assert_eq!(numbers.collect::<Value>(), (6..=25).collect::<Value>());
    assert_eq!(workflows.execute("SELECT CAST(count(*) AS TEXT) FROM step_attempts"), "20");

    let service = json!({ "url": shop.url(), "token_env": "BANK_TOKEN" });
    workflows.call(Method::PUT, "/services/bank", service).await;
    let steps = json!([{ "id": "b", "service": "bank", "action": "b", "headers": { "Authorization": "Bearer x" } }]);
    let id = workflows.begin(steps, Value::Null).await;
    workflows.wait_for_failure(&id, "a token of its own").await;
    assert_eq!(shop.requests("b"), []);
}
