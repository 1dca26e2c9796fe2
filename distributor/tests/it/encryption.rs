//! `ENCRYPT_PAYLOADS`: what the database reveals, and what stays readable.

use axum::Router;
use reqwest::Method;
use serde_json::{Value, json};
use tokio::net::TcpListener;

use super::receiver::Receiver;
use super::service::Distributor;

const ENCRYPT: &str = "--encrypt-payloads=1";

/// Publishes a payload about the person `anna`. Returns the distribution's id.
async fn publish(distributor: &Distributor, payload: Value) -> String {
    let body = json!({ "data_type": "note", "payload": payload, "metadata": { "data_subject": "anna" } });
    let (status, response) = distributor.call(Method::POST, "/distribution/submit", body).await;
    assert_eq!(status, 202, "{response}");
    response["distribution_id"].as_str().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn no_copy_of_a_payload_is_stored_in_plain_text() {
    const MARKER: &str = "MARKER-anna";
    let distributor = Distributor::start_with(&["--allow-nets=127.0.0.0/8", ENCRYPT]).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    tokio::spawn(async move { axum::serve(listener, Router::new().fallback(async |body: String| body)).await });
    distributor.register("echo", &url, &["note"]).await;
    let rule =
        json!({ "name": "quoting", "conditions": { "when": "data.text > 1" }, "actions": { "priority": "high" } });
    assert_eq!(distributor.call(Method::POST, "/distribution/rules", rule).await.0, 201);
    let mut stream = distributor.stream("/reporting/stream", None).await;

    let id = publish(&distributor, json!({ "text": MARKER })).await;
    distributor.status(&id, "completed").await;
    let mut streamed = String::new();
    while !streamed.contains(MARKER) {
        streamed += &String::from_utf8_lossy(&stream.chunk().await.unwrap().unwrap());
    }
    let attempt = &distributor.get(&format!("/distribution/{id}/attempts")).await["attempts"][0];
    let message = distributor.get(&format!("/messages/{}", attempt["webhook_id"].as_str().unwrap())).await;
    let (_, export) = distributor.call(Method::POST, "/distribution/export", json!({ "data_subject": "anna" })).await;
    let rule = distributor.get("/distribution/rules/quoting").await;
    for copy in [
        &attempt["response_body"],
        &message["payload"],
        &message["attempt_log"][0]["response_body"],
        &export["distributions"][0]["payload"],
        &rule["warnings"],
    ] {
        assert!(copy.to_string().contains(MARKER), "{copy}");
    }
    assert!(distributor.stores("quoting") && !distributor.stores(MARKER));
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_outlive_both_changes_of_the_setting() {
    let (mut distributor, receiver) = (Distributor::start().await, Receiver::start().await);
    let shop = distributor.register("shop", &receiver.url(), &["note"]).await;
    let shop = format!("/destinations/{}", shop.destination_id);
    distributor.call(Method::PATCH, &shop, json!({ "status": "maintenance" })).await;
    publish(&distributor, json!("MARKER-plain")).await;
    distributor.restart_with(&["--allow-nets=127.0.0.0/8", ENCRYPT]).await;
    publish(&distributor, json!("MARKER-sealed")).await;
    assert!(distributor.stores("MARKER-plain") && !distributor.stores("MARKER-sealed"));
    let (_, export) = distributor.call(Method::POST, "/distribution/export", json!({ "data_subject": "anna" })).await;
    assert_eq!(export["distributions"][0]["payload"], "MARKER-plain");

    distributor.restart_with(&["--allow-nets=127.0.0.0/8"]).await;
    distributor.call(Method::PATCH, &shop, json!({ "status": "active" })).await;
    let mut payloads: Vec<_> = receiver.wait_for(2).await.iter().map(|each| each.body["data"].to_string()).collect();
    payloads.sort();
    assert_eq!(payloads, [r#""MARKER-plain""#, r#""MARKER-sealed""#]);
}

#[tokio::test(flavor = "multi_thread")]
async fn encrypted_payloads_alone_make_the_key_necessary() {
    let mut distributor = Distributor::start_with(&[ENCRYPT]).await;
    publish(&distributor, json!(1)).await;
    distributor.restart_with(&[]).await;
    distributor.kill().await;
    for (error, why) in [
        (distributor.refused_with("lost").await, "is missing"),
        (distributor.refused_with_a_new_key().await, "another key"),
    ] {
        let error = error.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(error.contains("SECRETS_KEY_FILE") && error.contains(why), "{error}");
    }
}
