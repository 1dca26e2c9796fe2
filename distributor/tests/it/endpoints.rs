//! A destination with several endpoints.

use reqwest::Method;
use serde_json::json;
use test_support::ClosedPort;

use super::lanes::paused_lanes;
use super::options::{assert_rejected, patch, register, shop};
use super::receiver::Receiver;
use super::service::Distributor;

/// Sends messages that must each arrive in their first attempt.
async fn deliver(distributor: &Distributor, count: usize) {
    for n in 0..count {
        let id = distributor.submit("shop", json!(n), json!({ "max_retries": 0 })).await;
        assert_eq!(distributor.status(&id, "completed").await["destinations"][0]["attempts"], 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn endpoints_share_the_load_and_that_of_a_dead_one() {
    let distributor = Distributor::start().await;
    let (first, second) = (Receiver::start().await, Receiver::start().await);
    let dead = ClosedPort::new();
    let endpoints = [format!("http://{}/", dead.addr), second.url(), first.url()];
    let path = register(&distributor, &first.url(), json!({ "configuration": { "endpoints": endpoints } })).await;
    deliver(&distributor, 10).await;
    let counts = [&first, &second].map(|receiver| receiver.received().len());
    assert!(counts[0] + counts[1] == 10 && counts.iter().all(|count| *count >= 4), "{counts:?}");
    assert_eq!(paused_lanes(&distributor).await, 0);
    let warnings = distributor.get(&path).await["delivery_warnings"].to_string();
    assert!(warnings.contains("configuration.endpoints[0] failed: no connection"), "{warnings}");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_all_endpoints_together_switch_a_destination_off() {
    let distributor = Distributor::start().await;
    let (first, second) = (Receiver::start().await, Receiver::start().await);
    let path = register(&distributor, &first.url(), json!({ "configuration": { "endpoints": [second.url()] } })).await;
    first.answer_with(&[410; 10]);
    deliver(&distributor, 1).await;
    assert_eq!(first.received()[0].header("webhook-id"), second.received()[0].header("webhook-id"));
    for (answer, status) in [(400, "active"), (500, "active"), (410, "inactive")] {
        second.answer_with(&[answer]);
        let id = distributor.submit("shop", json!(1), json!({ "max_retries": 0 })).await;
        distributor.status(&id, "failed").await;
        assert!(distributor.error_of(&id).await.contains(&answer.to_string()));
        assert_eq!(distributor.get(&path).await["status"], status);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_further_endpoint_passes_the_address_policy_and_inherits_no_credentials() {
    let (allowed, also, internal) = (Receiver::start().await, Receiver::start().await, Receiver::start().await);
    let host = |receiver: &Receiver| receiver.url().replace("http://", "").replace("/hook", "");
    let hosts = format!("--allow-hosts={},{}", host(&allowed), host(&also));
    let mut distributor = Distributor::start_closed(&[&hosts]).await;
    distributor.act_as(access::CUSTOMER);
    let both = |url: String| json!({ "configuration": { "endpoints": [url] } });
    let forbidden = shop(&allowed.url(), both(internal.url()));
    assert_rejected(&distributor, Method::POST, "/destinations/register", forbidden, "configuration.endpoints[0]")
        .await;

    let headers = json!({ "Authorization": "Bearer token" });
    let path = register(&distributor, &allowed.url(), json!({ "configuration": { "headers": headers } })).await;
    assert_rejected(&distributor, Method::PATCH, &path, both(also.url()), "configuration.headers").await;
    distributor.restart_after("UPDATE destinations SET creator = NULL").await;
    patch(&distributor, &path, json!({ "configuration": { "endpoints": [also.url()], "headers": headers } })).await;
    assert_eq!(distributor.get(&path).await["creator"], "customer");
    patch(&distributor, &path, json!({ "configuration": { "endpoints": [] } })).await;
}
