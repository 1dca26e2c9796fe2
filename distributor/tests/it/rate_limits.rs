//! A destination's rate limit.

use std::time::{Duration, Instant};

use reqwest::Method;
use serde_json::{Value, json};

use super::lanes::paused_lanes;
use super::options::{patch, register};
use super::receiver::Receiver;
use super::service::Distributor;

#[tokio::test(flavor = "multi_thread")]
async fn all_distributors_together_keep_the_limit() {
    let first = Distributor::start().await;
    let second = match first.postgres {
        Some(_) => Some(first.another().await),
        None => None,
    };
    let receiver = Receiver::start().await;
    register(&first, &receiver.url(), json!({ "rate_limit": { "requests": 5 } })).await;
    let begun = Instant::now();
    for n in 0..11 {
        let distributor = second.as_ref().filter(|_| n % 2 == 1).unwrap_or(&first);
        distributor.submit("shop", json!(n), json!({})).await;
    }
    receiver.wait_for(11).await;
    // The clock that is stored has whole milliseconds.
    assert!(begun.elapsed() >= Duration::from_millis(1_999), "{:?}", begun.elapsed());
}

#[tokio::test(flavor = "multi_thread")]
async fn waiting_survives_a_restart_and_is_no_attempt() {
    let mut distributor = Distributor::start().await;
    let (receiver, other) = (Receiver::start().await, Receiver::start().await);
    let hourly = json!({ "rate_limit": { "requests": 1, "window_seconds": 3_600 } });
    let path = register(&distributor, &receiver.url(), hourly.clone()).await;
    let submit =
        async |distributor: &Distributor| distributor.submit("shop", json!(1), json!({ "max_retries": 0 })).await;
    distributor.status(&submit(&distributor).await, "completed").await;
    let waiting = submit(&distributor).await;
    distributor.kill().await;
    distributor.start_again().await;
    patch(&distributor, &path, hourly.clone()).await;
    distributor.status(&distributor.submit_to("REST", &other.url(), json!(1)).await, "completed").await;
    assert_eq!((receiver.received().len(), paused_lanes(&distributor).await), (1, 0));
    let pending = distributor.get("/messages?status=pending").await;
    assert_eq!(pending["messages"][0]["waiting"]["reason"], "rate_limit", "{pending}");

    patch(&distributor, &path, json!({ "rate_limit": null })).await;
    let status = distributor.status(&waiting, "completed").await;
    assert_eq!(status["destinations"][0]["attempts"], 1);

    // The backlog of a destination that is switched off or deleted fails at once.
    for method in [Method::PATCH, Method::DELETE] {
        patch(&distributor, &path, json!({ "status": "active", "rate_limit": hourly["rate_limit"] })).await;
        distributor.status(&submit(&distributor).await, "completed").await;
        let waiting = submit(&distributor).await;
        let body = if method == Method::PATCH { json!({ "status": "inactive" }) } else { Value::Null };
        assert_eq!(distributor.call(method, &path, body).await.0, 200);
        distributor.status(&waiting, "failed").await;
    }
}
