//! The distributor returns after days.

use reqwest::Method;
use serde_json::json;
use test_support::until;

use super::options::patch;
use super::receiver::Receiver;
use super::service::Distributor;

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(not(debug_assertions), ignore = "needs TEST_CLOCK_OFFSET_FILE")]
async fn only_a_default_expiry_allows_a_last_attempt() {
    let mut distributor = Distributor::start().await;
    let mut cases = Vec::new();
    for (name, options, answer, status, attempts) in [
        ("healthy", json!({}), 200, "completed", 1),
        ("starting", json!({}), 503, "completed", 2),
        ("broken", json!({}), 500, "failed", 1),
        ("strict", json!({ "timeout_seconds": 72 * 3_600 }), 200, "failed", 0),
    ] {
        let receiver = Receiver::start().await;
        receiver.answer_with(&[answer]);
        distributor.register(name, &receiver.url(), &[]).await;
        distributor.execute("UPDATE destinations SET status = 'maintenance'");
        let id = distributor.submit(name, json!(1), options).await;
        distributor.error_of(&id).await;
        cases.push((id, receiver, status, attempts));
    }
    distributor.kill().await;
    distributor.execute("UPDATE destinations SET status = 'active'");
    std::fs::write(distributor.file("clock"), (9 * 86_400_000).to_string()).unwrap();
    distributor.start_again().await;
    for (id, receiver, status, attempts) in cases {
        let shown = distributor.status(&id, status).await;
        assert_eq!(receiver.received().len(), attempts, "{shown}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(not(debug_assertions), ignore = "needs TEST_CLOCK_OFFSET_FILE")]
async fn a_last_attempt_waits_while_its_receiver_throttles() {
    let (mut distributor, receiver) = (Distributor::start().await, Receiver::start().await);
    let path = format!("/destinations/{}", distributor.register("shop", &receiver.url(), &[]).await.destination_id);
    patch(&distributor, &path, json!({ "status": "maintenance" })).await;
    let id = distributor.submit("shop", json!(1), json!({})).await;
    distributor.error_of(&id).await;
    distributor.restart_hours_later(100).await;
    let is_extended = async || distributor.count("distribution_deliveries WHERE extended_at > 0") == 1;
    until("it is granted a last attempt", is_extended).await;
    distributor.set_clock_ahead(101).await;
    receiver.answer_with(&[429]);
    patch(&distributor, &path, json!({ "status": "active" })).await;
    distributor.status(&id, "completed").await;
    assert_eq!(receiver.received().len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn gateways_are_told_to_keep_orders_only_while_somebody_subscribes() {
    let distributor = Distributor::start_on(None, &["--allow-nets=127.0.0.0/8"]).await;
    let is_marked = || distributor.kv.value("distributor:orders_read").is_some();
    distributor.register("shop", &Receiver::start().await.url(), &["delivery_*"]).await;
    until("the bookmark is stored", async || is_marked()).await;
    let list = distributor.get("/destinations/list").await;
    let path = format!("/destinations/{}", list["destinations"][0]["destination_id"].as_str().unwrap());
    assert_eq!(distributor.call(Method::DELETE, &path, json!(null)).await.0, 200);
    until("the bookmark is removed", async || !is_marked()).await;
}
