//! However a message is erased, nothing of it remains in a table or a response, or is sent later.

use axum::Router;
use reqwest::Method;
use serde_json::json;
use test_support::until;

use super::gate::operations;
use super::options::patch;
use super::receiver::{Receiver, serve};
use super::recipients::{SUBMIT, id_of, live, with};
use super::reporting::SUBSCRIBE;
use super::service::Distributor;

const MARKER: &str = "m4rker";
/// Comparing text with a number causes a warning that quotes the text.
const FILTER: &str = "data.reference > 1 or true";

/// The operations whose responses have the marker. Each `GET` is tried with each of `ids`.
async fn showing(distributor: &Distributor, ids: &[String]) -> Vec<String> {
    let mut showing = Vec::new();
    for (method, path, operation) in operations() {
        let name = operation["operationId"].as_str().unwrap();
        let method = match name {
            "takeSnapshot" => Method::POST,
            _ if method == "get" && name != "stream" => Method::GET,
            _ => continue,
        };
        for id in ids.iter().take(if path.contains('{') { ids.len() } else { 1 }) {
            let parts = path.split('/').map(|part| if part.starts_with('{') { id } else { part });
            let path = Vec::from_iter(parts).join("/");
            if String::from_utf8_lossy(&distributor.bytes(method.clone(), &path).await.1).contains(MARKER) {
                showing.push(name.to_owned());
            }
        }
    }
    showing
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(not(debug_assertions), ignore = "needs TEST_CLOCK_OFFSET_FILE")]
async fn each_kind_of_erasure_leaves_no_copy() {
    for kind in ["person", "sender's retention", "tenant's retention"] {
        let mut distributor = Distributor::start_with(&["--allow-nets=127.0.0.0/8", "--failing-after-sec=1"]).await;
        let (echo, log) = (serve(Router::new().fallback(async |body: String| body)).await, Receiver::start().await);
        distributor.register("log", &log.url(), &["destination_*"]).await;
        let mut ids = vec!["rule".to_owned(), "ops".to_owned(), "of-ops".to_owned()];
        for (name, template) in [("echo", json!(null)), ("broken", json!("${data.reference|seconds}"))] {
            let id = distributor.register(name, &echo, &["PERF*"]).await.destination_id;
            let change = json!({ "filter": FILTER, "transform_config": { "template": template } });
            patch(&distributor, &format!("/destinations/{id}"), change).await;
            ids.push(id.to_string());
        }
        let rule = json!({ "name": "rule", "conditions": { "events": ["PERF*"], "when": FILTER }, "actions": { "priority": "high" } });
        distributor.post_ok("/distribution/rules", rule).await;
        let subscription = live("ops", &json!({ "DASHBOARD_NOTIFICATION": "" }));
        distributor.post_ok(SUBSCRIBE, with(subscription, &json!({ "filters": { "when": FILTER } }))).await;
        // Three failures make a destination's owner get a notice with the last error.
        for _ in 0..3 {
            let submission = json!({ "data_type": "PERFORMANCE_REPORT", "payload": { "reference": MARKER }, "callback_url": log.url(),
                "metadata": { "data_subject": "anna", "note": MARKER }, "retention_days": (kind == "sender's retention").then_some(1) });
            let id = id_of(&distributor.post_ok(SUBMIT, submission).await).to_owned();
            let status = distributor.status(&id, "failed").await;
            assert!(status["destinations"].to_string().contains(MARKER), "the template's error quotes it: {status}");
            ids.extend([0, 1].map(|index| status["destinations"][index]["webhook_id"].as_str().unwrap().to_owned()));
            ids.push(id);
        }
        let notices = log.wait_for(4).await;
        assert!(notices.iter().all(|notice| !notice.text.contains(MARKER)), "{notices:?}");
        let before = showing(&distributor, &ids).await;
        for name in ["getDestination", "getRule", "getSubscription", "listAttempts", "getMessage", "takeSnapshot"] {
            assert!(before.contains(&name.to_owned()), "{name} is not in {before:?}");
        }

        if kind == "person" {
            distributor.post_ok("/distribution/erase", json!({ "data_subject": "anna" })).await;
        } else {
            distributor.restart_hours_later(if kind == "sender's retention" { 25 } else { 91 * 24 }).await;
        }
        let is_erased = async || !distributor.get("/messages").await.to_string().contains(MARKER);
        until(kind, is_erased).await;
        assert_eq!(showing(&distributor, &ids).await, [""; 0], "{kind}");
        if kind != "tenant's retention" {
            until("no file has it", async || !distributor.stores(MARKER)).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(not(debug_assertions), ignore = "needs TEST_CLOCK_OFFSET_FILE")]
async fn warnings_that_began_after_an_erased_message_stay() {
    let (mut distributor, shop) = (Distributor::start().await, Receiver::start().await);
    let path = format!("/destinations/{}", distributor.register("shop", &shop.url(), &["t"]).await.destination_id);
    patch(&distributor, &path, json!({ "filter": FILTER })).await;
    for (hours, reference) in [(0, json!(7)), (2, json!(MARKER))] {
        distributor.set_clock_ahead(hours).await;
        let submission = json!({ "data_type": "t", "payload": { "reference": reference }, "retention_days": 1 });
        distributor.status(id_of(&distributor.post_ok(SUBMIT, submission).await), "completed").await;
    }
    distributor.restart_hours_later(25).await;
    until("the first is erased", async || distributor.count("distribution_payloads") == 1).await;
    assert!(distributor.get(&path).await["delivery_warnings"].to_string().contains(MARKER));
}
