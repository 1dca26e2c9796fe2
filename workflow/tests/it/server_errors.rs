//! A 5xx may hide an effect. Nothing undoes that, so the run warns of it.

use serde_json::{Value, json};
use test_support::eventually;
use workflow_api::WorkflowStatus::{Cancelled, Completed, Failed};

use super::program::Workflows;
use super::shop::{Reply, Shop};

const WARNING: &str = r#"the effect of step "charge" may remain"#;

fn charge() -> Value {
    json!({ "id": "charge", "service": "shop", "action": "charge", "retry": { "max_attempts": 2, "delay": "10ms" },
        "compensate": { "action": "refund" } })
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_warns_only_if_a_5xx_may_hide_an_effect_that_has_an_undo() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    let mut plain = charge();
    plain.as_object_mut().unwrap().remove("compensate");
    for (step, responses, end, warns) in [
        (charge(), [500, 500], Failed, true),
        (charge(), [500, 422], Failed, true),
        (charge(), [503, 404], Failed, true),
        (charge(), [504, 422], Failed, true),
        (charge(), [500, 200], Completed, false),
        (charge(), [521, 422], Failed, false),
        (charge(), [408, 200], Completed, false),
        (charge(), [408, 408], Failed, false),
        (plain, [500, 500], Failed, false),
    ] {
        shop.reply("charge", responses.map(Reply::Status));
        let id = workflows.begin(json!([step]), Value::Null).await;
        let (run, list) = (workflows.wait(&id, end).await, workflows.get::<Value>("/workflows").await);
        let shown = [
            run.workflow.reason.is_some_and(|reason| reason.starts_with(WARNING)),
            run.steps["charge"].warnings.concat().contains("may remain"),
            list["items"][0]["warning"] == WARNING,
        ];
        assert_eq!(shown, [warns; 3], "{responses:?}");
    }
    assert_eq!(shop.requests("refund"), []);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_warning_outlasts_a_crash_a_cancellation_and_a_retry() {
    let shop = Shop::start().await;
    let mut workflows = Workflows::start(&shop).await;
    let alert = json!({ "id": "a", "service": "shop", "action": "alert", "parameters": "${input}" });
    workflows.define(json!({ "id": "alert", "trigger": { "event": "workflow_cancelled" }, "steps": [alert] })).await;
    shop.reply("charge", [Reply::Status(500)]);
    let mut step = charge();
    step["retry"] = json!({ "delays": ["1h"] });
    let id = workflows.begin(json!([step]), Value::Null).await;
    eventually("it waits", async || workflows.details(&id).await.workflow.retries.pop_first()).await;
    workflows.kill().await;
    workflows.start_again().await;
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    let response = client.post(format!("{}/workflows/{id}/cancel", workflows.url())).send().await.unwrap();
    assert!(response.headers()["x-warning"].to_str().unwrap().ends_with(WARNING));
    workflows.wait(&id, Cancelled).await;
    let event = eventually("its end is an event", async || shop.requests("alert").pop()).await;
    assert!(event.text.contains("may remain; cancelled"), "{}", event.text);
    workflows.post(&format!("/workflows/{id}/retry")).await;
    assert_eq!(workflows.wait(&id, Completed).await.workflow.reason.unwrap(), WARNING);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_parent_warns_of_its_items_even_if_it_completes() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    shop.reply("charge", [500, 422].map(Reply::Status));
    let mut step = charge();
    (step["for_each"], step["on_failure"]) = (json!("${input}"), json!("continue"));
    let id = workflows.begin(json!([step]), json!([1])).await;
    assert_eq!(workflows.wait(&id, Completed).await.workflow.reason.unwrap(), WARNING);
    let items: Value = workflows.get(&format!("/workflows/{id}/steps/charge/items")).await;
    assert!(items["items"][0]["reason"].as_str().unwrap().starts_with(WARNING));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_platforms_own_services_cause_no_warning() {
    let shop = Shop::start().await;
    let workflows = Workflows::start_with(&shop, &[&format!("--services=gateway={}", shop.url())]).await;
    shop.reply("charge", [500, 422].map(Reply::Status));
    let mut step = charge();
    step["service"] = json!("gateway");
    let id = workflows.begin(json!([step]), Value::Null).await;
    assert!(!workflows.wait(&id, Failed).await.workflow.reason.unwrap().contains(WARNING));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rejection_after_a_lost_response_warns() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        listener.accept().await.unwrap().0.readable().await.unwrap();
        let rejecting = axum::Router::new().fallback(async || (reqwest::StatusCode::BAD_REQUEST, "already paid"));
        axum::serve(listener, rejecting).await
    });
    let workflows = Workflows::start(&Shop::start().await).await;
    workflows.call(reqwest::Method::PUT, "/services/bank", json!({ "url": url })).await;
    let mut step = charge();
    step["service"] = json!("bank");
    for warns in [true, false] {
        let id = workflows.begin(json!([step]), Value::Null).await;
        let reason = workflows.wait(&id, Failed).await.workflow.reason.unwrap();
        assert_eq!(reason.starts_with(WARNING), warns, "{reason}");
    }
}
