//! Messages for people: by e-mail, through a mail server that this test plays, and in Slack.

use reqwest::Method;
use serde_json::{Value, json};

use super::eventually;
use super::mail_server::{MailServer, Security};
use super::receiver::Receiver;
use super::service::Distributor;

#[tokio::test(flavor = "multi_thread")]
async fn a_message_arrives_by_mail_as_text() {
    let server = MailServer::start(Security::Plain).await;
    let smtp_url = format!("--smtp-url=smtp://{}", server.address);
    let distributor = Distributor::start_with(&[&smtp_url, "--mail-from=Fleet <fleet@shop.example>"]).await;
    let register = |name: &str, address: &str| {
        let body = json!({ "name": name, "protocol": "EMAIL", "configuration": { "endpoint": address, "events": ["report"] } });
        distributor.call(Method::POST, "/destinations/register", body)
    };
    assert_eq!(register("wrong", "https://shop.example/").await.0, 400);
    assert_eq!(register("ops", "ops@shop.example").await.0, 201);
    let id = distributor.submit("ops", json!({ "orders": 120, "zone": "<b>Centro</b>" }), json!({})).await;
    let status = distributor.status(&id, "completed").await;
    assert_eq!(status["destinations"][0]["response_status"], 250, "{status}");
    let mail = server.mails().remove(0);
    for line in [
        "From: Fleet <fleet@shop.example>",
        "To: ops@shop.example",
        "Subject: report",
        "orders: 120",
        "zone: <b>Centro</b>",
    ] {
        assert!(mail.iter().any(|one| one == line), "{line:?} is not in {mail:#?}");
    }

    assert_eq!(register("left", "nobody@shop.example").await.0, 201);
    let id = distributor.submit("left", json!(1), json!({})).await;
    let status = distributor.status(&id, "failed").await;
    let error = status["destinations"][0]["error_message"].as_str().unwrap();
    assert!(error.contains("no such user"), "{status}");
}

#[tokio::test(flavor = "multi_thread")]
async fn slack_gets_a_text() {
    let distributor = Distributor::start().await;
    let slack = Receiver::start().await;
    let body = json!({ "name": "ops", "protocol": "SLACK", "configuration": { "endpoint": slack.url(), "events": ["*_report"] } });
    assert_eq!(distributor.call(Method::POST, "/destinations/register", body).await.0, 201);
    let body = json!({ "data_type": "fleet_report", "payload": { "late": "2 < 3" } });
    assert_eq!(distributor.call(Method::POST, "/distribution/submit", body).await.0, 202);
    let message = &slack.wait_for(1).await[0];
    let text = message.body["text"].as_str().unwrap();
    assert!(text.starts_with("type: fleet_report\n") && text.contains("late: 2 &lt; 3"), "{text}");
    assert!(!message.headers.contains_key("webhook-signature"));

    let list = distributor.get("/destinations/list?protocol=SLACK").await;
    assert_eq!(list["destinations"][0]["protocol"], "SLACK");
    let mail = json!({ "name": "mail", "protocol": "EMAIL", "configuration": { "endpoint": "ops@shop.example" } });
    let (status, refused) = distributor.call(Method::POST, "/destinations/register", mail).await;
    assert!(status == 400 && refused["message"].as_str().unwrap().contains("SMTP_URL"), "{refused}");
    let none: Value = distributor.get("/destinations/list?protocol=EMAIL").await;
    assert_eq!(none["pagination"]["total_count"], 0);
    eventually("it is used once", async || {
        let list = distributor.get("/destinations/list").await;
        (list["destinations"][0]["usage_count"] == 1).then_some(())
    })
    .await;
}
