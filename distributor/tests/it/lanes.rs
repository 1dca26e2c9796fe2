//! A message that fails, fails alone and says why.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use axum::Router;
use axum::http::StatusCode;
use axum::routing::post;
use jiff::fmt::rfc2822::DateTimePrinter;
use jiff::{SignedDuration, Timestamp};
use reqwest::Method;
use serde_json::json;
use tokio::time::timeout;

use super::receiver::{Receiver, serve};
use super::service::Distributor;

/// Far less than the minute for which a lane can pause, and enough for a busy machine.
const SOON: Duration = Duration::from_secs(20);

pub(crate) async fn paused_lanes(distributor: &Distributor) -> u64 {
    let health = distributor.get("/health/detailed").await;
    health["paused_receivers"].as_u64().unwrap_or_else(|| panic!("{health}"))
}

async fn arrives_soon(distributor: &Distributor, id: &str) {
    let begun = Instant::now();
    let arrival = timeout(SOON, distributor.status(id, "completed")).await;
    arrival.expect("the good message waits behind others");
    println!("it arrived after {:?}", begun.elapsed());
}

#[tokio::test(flavor = "multi_thread")]
async fn rejected_messages_do_not_delay_a_good_one() {
    let distributor = Distributor::start().await;
    let shop = post(async |body: String| match body.contains("good") {
        true => StatusCode::OK,
        false => StatusCode::BAD_REQUEST,
    });
    let url = serve(Router::new().route("/", shop)).await;
    distributor.register("shop", &url, &[]).await;
    for _ in 0..40 {
        let id = distributor.submit("shop", json!("bad"), json!({ "max_retries": 100 })).await;
        assert!(distributor.error_of(&id).await.contains("400"));
        assert_eq!(paused_lanes(&distributor).await, 0);
    }
    arrives_soon(&distributor, &distributor.submit("shop", json!("good"), json!({})).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_address_of_a_server_has_its_own_lane() {
    let distributor = Distributor::start().await;
    let limited = async || (StatusCode::TOO_MANY_REQUESTS, [("retry-after", "600")]);
    let router = Router::new()
        .route("/limited", post(limited))
        .route("/revoked", post(async || StatusCode::NOT_FOUND))
        .route("/good", post(async || "ok"));
    let url = serve(router).await;
    for protocol in ["SLACK", "REST"] {
        let submit = async |path: &str| distributor.submit_to(protocol, &format!("{url}{path}"), json!(1)).await;
        for _ in 0..6 {
            assert!(distributor.error_of(&submit("/revoked").await).await.contains("404"));
        }
        assert!(distributor.error_of(&submit("/limited").await).await.contains("429"));
        arrives_soon(&distributor, &submit("/good").await).await;
    }
    assert_eq!(paused_lanes(&distributor).await, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn retry_after_may_be_a_date_and_a_response_may_be_utf16() {
    let distributor = Distributor::start().await;
    let back_at = Arc::new(Mutex::new(None));
    let shop = move || {
        let now = Timestamp::now();
        let in_a_while = Timestamp::from_second(now.as_second()).unwrap() + SignedDuration::from_secs(4);
        let back_at = *back_at.lock().unwrap().get_or_insert(in_a_while);
        let date = DateTimePrinter::new().timestamp_to_rfc9110_string(&back_at).unwrap();
        let status = if now < back_at { StatusCode::SERVICE_UNAVAILABLE } else { StatusCode::OK };
        let body: Vec<u8> = "\u{feff}più tardi".encode_utf16().flat_map(u16::to_le_bytes).collect();
        std::future::ready((status, [("retry-after", date)], body))
    };
    let url = serve(Router::new().route("/", post(shop))).await;
    let id = distributor.submit_to("REST", &url, json!(1)).await;
    distributor.status(&id, "completed").await;
    let attempts = distributor.get(&format!("/distribution/{id}/attempts")).await;
    let attempts = attempts["attempts"].as_array().unwrap();
    assert_eq!(attempts.len(), 2, "{attempts:#?}");
    assert_eq!(attempts[0]["response_body"], "più tardi");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_webhook_that_leads_back_to_the_distributor_ends() {
    let distributor = Distributor::start().await;
    let endpoint = format!("http://{}/api/v1/distribution/submit", distributor.address());
    let echo = json!({
        "name": "echo", "protocol": "REST", "configuration": { "endpoint": endpoint, "events": ["ping"] },
        "transform_config": { "field_mapping": { "type": "data_type", "data": "payload" } },
    });
    assert_eq!(distributor.call(Method::POST, "/destinations/register", echo).await.0, 201);
    let ping = json!({ "data_type": "ping", "payload": 1 });
    assert_eq!(distributor.call(Method::POST, "/distribution/submit", ping).await.0, 202);
    let last = super::eventually("the chain ends", async || {
        let failed = distributor.get("/distribution/list?status=failed").await;
        failed["distributions"][0]["distribution_id"].as_str().map(str::to_owned)
    })
    .await;
    assert!(distributor.error_of(&last).await.contains("chain is too long"));
    let all = distributor.get("/distribution/list").await;
    assert_eq!(all["pagination"]["total_count"], api_common::chain::WEBHOOKS_MAX + 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_delivery_whose_result_cannot_be_recorded_fails_and_can_be_replayed() {
    let mut distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    let rename = |from: &str, to: &str| format!("ALTER TABLE distribution_attempts RENAME COLUMN {from} TO {to}");
    distributor.restart_after(&rename("response_body", "damaged")).await;
    let id = distributor.submit_to("REST", &receiver.url(), json!(1)).await;
    distributor.status(&id, "failed").await;
    let error = distributor.error_of(&id).await;
    assert!(error.contains("could not be stored") && !error.contains("response_body"), "{error}");

    distributor.restart_after(&rename("damaged", "response_body")).await;
    let replay = format!("/distribution/{id}/replay");
    assert_eq!(distributor.call(Method::POST, &replay, json!(null)).await.0, 200);
    distributor.status(&id, "completed").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_delivery_that_cannot_be_read_says_so() {
    let mut distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    distributor.register("shop", &receiver.url(), &[]).await;
    distributor.restart_after("UPDATE destinations SET configuration = 'damaged'").await;
    let id = distributor.submit("shop", json!(1), json!({})).await;
    assert!(distributor.error_of(&id).await.contains("cannot be read"));
}
