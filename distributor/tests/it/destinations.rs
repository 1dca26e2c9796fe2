//! Registration: what is refused, and secrets.

use reqwest::Method;
use serde_json::{Value, json};
use test_support::ClosedPort;

use super::receiver::Receiver;
use super::service::Distributor;

#[tokio::test(flavor = "multi_thread")]
async fn another_key_than_that_of_the_stored_secrets_is_refused() {
    let mut distributor = Distributor::start().await;
    distributor.register("shop", "http://127.0.0.1:9/hook", &[]).await;
    distributor.kill().await;
    let error = distributor.refused_with_a_new_key().await;
    assert!(error.contains("SECRETS_KEY_FILE") && error.contains("another key"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn it_tells_how_it_is() {
    let distributor = Distributor::start().await;
    assert_eq!(distributor.get("/health/live").await["status"], "ok");
    assert_eq!(distributor.get("/health/ready").await["status"], "ready");
    let away = ClosedPort::new();
    let endpoint = format!("http://{}/hook", away.addr);
    distributor.register("away", &endpoint, &[]).await;
    distributor.submit("away", json!(1), json!({})).await;
    super::eventually("the message waits and its receiver pauses", async || {
        let details = distributor.get("/health/detailed").await;
        let load = (&details["waiting_jobs"], &details["paused_receivers"]);
        (load == (&json!(1), &json!(1)) && details["checks"]["deliveries"]["ok"] == true).then_some(())
    })
    .await;
    let list = distributor.call(Method::GET, "/destinations/list?status=activ", Value::Null).await;
    assert_eq!(list.0, 400, "{}", list.1);
}

#[tokio::test(flavor = "multi_thread")]
async fn refusals_name_the_field() {
    let distributor = Distributor::start_with(&[]).await;
    let destination = |name: &str, endpoint: &str| json!({ "name": name, "protocol": "REST", "configuration": { "endpoint": endpoint } });
    let submission = |change: Value| {
        let mut body = json!({ "data_type": "report", "payload": {}, "destinations": [] });
        body.as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
        body
    };
    let (register, submit) = ("/destinations/register", "/distribution/submit");
    for (path, body, field) in [
        (register, destination("a b", "https://shop.example"), "name"),
        (register, destination("a", "http://127.0.0.1/"), "configuration.endpoint"),
        (register, destination("a", "https://[::1]/"), "configuration.endpoint"),
        (register, json!({ "name": "a", "protocol": "FAX" }), "protocol"),
        (register, json!({ "name": "a", "protocol": "REST" }), "configuration"),
        (submit, submission(json!({ "data_type": "" })), "data_type"),
        (submit, submission(json!({ "priority": "urgent" })), "priority"),
        (submit, submission(json!({ "destinations": [{ "name": "nobody" }] })), "destinations[0].name"),
        (
            submit,
            submission(json!({ "destinations": [{ "name": "x", "endpoint": "ftp://x" }] })),
            "destinations[0].endpoint",
        ),
        (submit, submission(json!({ "options": { "timeout_seconds": 0 } })), "options.timeout_seconds"),
        (submit, submission(json!({ "options": { "callback_url": "http://10.0.0.1" } })), "options.callback_url"),
    ] {
        let (status, answer) = distributor.call(Method::POST, path, body).await;
        assert_eq!((status, &answer["error"]), (400, &json!("VALIDATION_ERROR")), "{answer}");
        assert_eq!(answer["details"]["field"], field, "{answer}");
        assert!(answer["message"] == answer["detail"] && answer["timestamp"].is_string());
    }
    for (method, path, expected) in [
        (Method::GET, "/distribution/none/status", (404, "NOT_FOUND")),
        (Method::GET, "/nowhere", (404, "NOT_FOUND")),
        (Method::PUT, "/distribution/list", (405, "METHOD_NOT_ALLOWED")),
        (Method::GET, "/distribution/list?limit=0", (400, "VALIDATION_ERROR")),
        (Method::GET, "/distribution/list?from_date=yesterday", (400, "VALIDATION_ERROR")),
    ] {
        let (status, answer) = distributor.call(method, path, Value::Null).await;
        assert_eq!((status, answer["error"].as_str().unwrap()), expected, "{path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn old_secrets_sign_for_a_day_too() {
    let distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    let registered = distributor.register("shop", &receiver.url(), &[]).await;
    let path = |what: &str| format!("/destinations/{}/{what}", registered.destination_id);
    // A caller who got no answer asks again.
    distributor.call(Method::POST, &path("rotate-secret"), Value::Null).await;
    let (status, rotated) = distributor.call(Method::POST, &path("rotate-secret"), Value::Null).await;
    assert_eq!(status, 200);
    assert_ne!(rotated["secret"], registered.secret);
    assert_eq!(distributor.call(Method::POST, &path("test"), Value::Null).await.0, 200);
    let test = &receiver.wait_for(1).await[0];
    assert_eq!(test.body["type"], "test");
    assert!(test.is_signed_with(&registered.secret) && test.is_signed_with(rotated["secret"].as_str().unwrap()));
    let list = distributor.get("/destinations/list").await;
    assert!(!list.to_string().contains("whsec_"), "only who registers or rotates sees a secret");
    let twice = json!({ "name": "shop", "protocol": "REST", "configuration": { "endpoint": receiver.url() } });
    assert_eq!(distributor.call(Method::POST, "/destinations/register", twice).await.0, 409);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_receiver_that_is_gone_gets_nothing_more() {
    let distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    receiver.answer_with(&[410]);
    distributor.register("shop", &receiver.url(), &[]).await;
    let id = distributor.submit("shop", json!(1), json!({})).await;
    distributor.status(&id, "failed").await;
    let list = distributor.get("/destinations/list?status=inactive").await;
    assert_eq!(list["destinations"][0]["name"], "shop");
    let id = distributor.submit("shop", json!(2), json!({})).await;
    distributor.status(&id, "failed").await;
    assert_eq!(receiver.received().len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_health_check_sees_a_receiver_go_and_come() {
    let distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    let check =
        |url: &str| json!({ "health_check": { "endpoint": url, "interval_seconds": 10, "timeout_seconds": 5 } });
    let id = distributor.register("shop", &receiver.url(), &[]).await.destination_id;
    let path = format!("/destinations/{id}");
    let change = |body: Value| distributor.call(Method::PUT, &path, body);
    let health = async |expected: &str| {
        super::eventually(expected, async || {
            let list = distributor.get("/destinations/list").await;
            (list["destinations"][0]["health_status"] == expected).then_some(())
        })
        .await;
    };
    health("unknown").await;
    let (status, refused) = change(check("ftp://127.0.0.1/")).await;
    assert_eq!((status, &refused["details"]["field"]), (400, &json!("health_check.endpoint")));
    receiver.answer_with(&[503]);
    assert_eq!(change(check(&receiver.url())).await.0, 200);
    health("unhealthy").await;
    // A change asks anew.
    assert_eq!(change(check(&receiver.url())).await.0, 200);
    health("healthy").await;
    assert_eq!(change(json!({ "health_check": null })).await.0, 200);
    health("unknown").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_destination_that_tests_itself_comes_to_an_end() {
    let distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    let registered = distributor.register("mirror", &receiver.url(), &[]).await;
    let path = format!("/destinations/{}", registered.destination_id);
    let endpoint = format!("http://{}/api/v1{path}/test", distributor.address());
    let change = json!({ "configuration": { "endpoint": endpoint } });
    assert_eq!(distributor.call(Method::PUT, &path, change).await.0, 200);
    let tested = distributor.call(Method::POST, &format!("{path}/test"), json!(null)).await;
    assert_eq!(tested.0, 200);
    let list = super::eventually("the last one fails", async || {
        let list = distributor.get("/distribution/list").await;
        (list["summary"]["failed_distributions"] == 1).then_some(list)
    })
    .await;
    assert_eq!(list["pagination"]["total_count"], api_common::chain::WEBHOOKS_MAX + 1);
}
