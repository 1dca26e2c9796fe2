//! Messages on RabbitMQ.

use bus::testing::Broker;
use bus::{Bus, Rabbit, Topic};
use reqwest::Method;
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use super::eventually;
use super::service::Distributor;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ"]
async fn a_message_waits_until_somebody_has_a_queue_for_it() {
    let broker = tokio::task::spawn_blocking(Broker::start).await.unwrap().unwrap();
    let distributor = Distributor::start_with(&[&format!("--amqp-url={}", broker.url)]).await;
    let register = |name: &str, endpoint: &str| {
        let body = json!({ "name": name, "protocol": "AMQP", "configuration": { "endpoint": endpoint, "events": ["tick", "workflow_step_*"] } });
        distributor.call(Method::POST, "/destinations/register", body)
    };
    assert_eq!(register("wrong", "amqp://127.0.0.1/").await.0, 400);
    assert_eq!(register("warehouse", "ticks").await.0, 201);
    let body = json!({ "data_type": "tick", "payload": { "n": 7 } });
    let (_, accepted) = distributor.call(Method::POST, "/distribution/submit", body).await;
    let id = accepted["distribution_id"].as_str().unwrap();
    eventually("nobody takes it yet", async || {
        let status = distributor.get(&format!("/distribution/{id}/status")).await;
        let error = status["destinations"][0]["error_message"].as_str()?;
        error.contains("no queue took it").then_some(())
    })
    .await;
    let reader = Rabbit::connect(&broker.url, CancellationToken::new()).unwrap();
    eventually("connected", async || reader.connected().then_some(())).await;
    let mut ticks = reader.subscribe(&Topic::work("ticks"), 1).await;
    let message = ticks.next().await.unwrap();
    let body: Value = serde_json::from_slice(&message.body).unwrap();
    assert_eq!((&body["type"], &body["data"]["n"]), (&json!("tick"), &json!(7)));
    message.ack().await;
    distributor.status(id, "completed").await;

    let data = json!({ "id": "w1", "workflow": "patrol", "step": "fly", "sequence": 1 });
    let event = json!({ "type": "workflow_step_failed", "timestamp_ms": clock::Clock::system().now(), "data": data });
    let published = distributor.call(Method::POST, "/distribution/workflow-progress", json!({ "events": [event] }));
    assert_eq!(published.await.0, 200);
    let body: Value = serde_json::from_slice(&ticks.next().await.unwrap().body).unwrap();
    assert_eq!((&body["type"], &body["data"]["step"]), (&json!("workflow_step_failed"), &json!("fly")));
}
