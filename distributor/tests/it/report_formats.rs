//! Reports as people get them: subjects, CSV, several recipients, and files in folders by date.

use reqwest::Method;
use serde_json::{Value, json};

use super::eventually;
use super::mail_server::MailServer;
use super::receiver::Receiver;
use super::reporting::{Mail, SUBSCRIBE, column, subscription, with_mail};
use super::service::Distributor;
use super::sshd::Sshd;

/// The day of 25 hours in Rome.
const DAY: Option<&str> = Some("2025-10-26");

fn store_orders(distributor: &Distributor) {
    for (placed, status, reference) in [
        ("2025-10-25T21:30:00Z", "delivered", "the day before"),
        ("2025-10-25T22:00:00Z", "delivered", "Forlì, \"1\""),
        ("2025-10-26T00:30:00Z", "failed", "=HYPERLINK(\"x\")"),
        ("2025-10-26T01:30:00Z", "cancelled", "<script>"),
        ("2025-10-26T22:30:00Z", "delivered", "last"),
        ("2025-10-26T23:00:00Z", "delivered", "the day after"),
    ] {
        distributor.store_order(placed, status, json!({ "reference": reference }));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mail_names_its_period_and_has_a_row_for_each_order() {
    let (distributor, server) = with_mail().await;
    store_orders(&distributor);
    let daily = subscription("daily", &json!({ "EMAIL": "ops@shop.example" }), &["HTML", "CSV"]);
    distributor.post_ok(SUBSCRIBE, daily).await;
    let id = distributor.deliver_report("daily", "PERFORMANCE_REPORT", DAY).await;
    let mail = Mail::last(&server);
    assert_eq!(mail.header("Subject"), "Performance report, 2025-10-26 (Europe/Rome)");
    assert!(mail.text_of("text/plain").contains("- Delivered: 2"), "{}", mail.0);
    let (head, csv) = mail.part("text/csv");
    assert!(head.contains("PERFORMANCE_REPORT-2025-10-26.csv"), "{head}");
    assert_eq!(column(&csv, "reference"), ["Forlì, \"1\"", "'=HYPERLINK(\"x\")", "<script>", "last"]);
    assert_eq!(column(&csv, "placed_at")[1..3], ["2025-10-26T02:30:00+02:00", "2025-10-26T02:30:00+01:00"]);
    assert_eq!(distributor.download(&id).await, (200, csv));

    distributor.deliver_report("daily", "RISK_REPORT", Some("2025-10")).await;
    let mail = Mail::last(&server);
    assert_eq!(mail.header("Subject"), "Risk report, 2025-10 (Europe/Rome)");
    assert_eq!(column(&mail.part("text/csv").1, "status"), ["failed", "cancelled"]);
    let html = mail.text_of("text/html");
    assert!(html.contains("&lt;script&gt;") && !html.contains("<script>"), "{html}");

    distributor.deliver_report("daily", "SCHEDULED_REPORT", DAY).await;
    assert_eq!(column(&Mail::last(&server).part("text/csv").1, "order_id").len(), 4, "of 8 events");
    distributor.deliver_report("daily", "COMPLIANCE_REPORT", None).await;
    assert_eq!(column(&Mail::last(&server).part("text/csv").1, "action"), ["subscribe"]);
}

fn times_addressed(server: &MailServer, mailbox: &str) -> usize {
    server.commands(&format!("RCPT TO:<{mailbox}@")).len()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rejected_recipient_neither_stops_nor_repeats_the_mail_of_the_others() {
    let (distributor, server) = with_mail().await;
    let team = |addresses: &str| subscription("team", &json!({ "EMAIL": addresses }), &[]);
    for wrong in ["a@shop.example, b", "a@shop.example\r\nBcc: b@shop.example", "a@shop.example,"] {
        assert_eq!(distributor.call(Method::POST, SUBSCRIBE, team(wrong)).await.0, 400, "{wrong}");
    }
    distributor.post_ok(SUBSCRIBE, team("a@shop.example, nobody@shop.example; b@shop.example,A@shop.example")).await;
    let id = distributor.request_report("team", "RISK_REPORT", DAY).await;
    distributor.status(&id, "failed").await;
    assert!(distributor.error_of(&id).await.starts_with("not sent to nobody@shop.example"));
    assert_eq!(Mail::last(&server).header("To"), "a@shop.example, nobody@shop.example, b@shop.example");
    distributor.post_ok(&format!("/distribution/{id}/replay"), Value::Null).await;
    distributor.status(&id, "failed").await;
    assert_eq!(["a", "nobody", "b"].map(|name| times_addressed(&server, name)), [1, 2, 1]);

    // A full mailbox is retried alone, until the destination names another one.
    let to = |endpoint: &str| json!({ "name": "desk", "protocol": "EMAIL", "configuration": { "endpoint": endpoint } });
    let desk = distributor.post_ok("/destinations/register", to("full@shop.example, c@shop.example")).await;
    let id = distributor.submit("desk", json!(1), json!({})).await;
    eventually("a retry", async || (times_addressed(&server, "full") > 1).then_some(())).await;
    let path = format!("/destinations/{}", desk["destination_id"].as_str().unwrap());
    assert_eq!(distributor.call(Method::PUT, &path, to("d@shop.example, c@shop.example")).await.0, 200);
    distributor.status(&id, "completed").await;
    assert_eq!(["c", "d"].map(|name| times_addressed(&server, name)), [1, 1]);
    assert_eq!(server.mails().len(), 3);
}

async fn register_bucket(distributor: &Distributor) -> Receiver {
    let store = Receiver::start().await;
    let endpoint = store.url().replace("/hook", "/lake/reports");
    let configuration = json!({ "endpoint": endpoint, "access_key": "AKIA", "secret_key": "secret" });
    let body = json!({ "name": "lake", "protocol": "S3", "configuration": configuration });
    distributor.post_ok("/destinations/register", body).await;
    store
}

/// The folder of the day on which a distribution was made in Rome.
async fn folder_of(distributor: &Distributor, id: &str) -> String {
    let status = distributor.status(id, "completed").await;
    let at: jiff::Timestamp = status["submitted_at"].as_str().unwrap().parse().unwrap();
    at.in_tz("Europe/Rome").unwrap().strftime("%Y/%m/%d").to_string()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs OpenSSH"]
async fn servers_and_buckets_get_the_preferred_format_in_folders_by_date() {
    let server = Sshd::start().await;
    let distributor = Distributor::start().await;
    store_orders(&distributor);
    let store = register_bucket(&distributor).await;
    let key = server.user_key(&["-t", "ed25519"]).await;
    let archive = server.destination("archive", "/~/reports", &server.scan(&[]).await, &key);
    distributor.post_ok("/destinations/register", archive).await;
    for (formats, extension, content_type, beginning) in [
        (&["CSV", "HTML"][..], ".csv", "text/csv", "\u{feff}order_id,"),
        (&["HTML"], ".html", "text/html", "<!DOCTYPE html>"),
        (&["TEXT"], ".txt", "text/plain", "Risk report, 2025-10-26"),
        (&[], ".json", "application/json", "{\"type\":\"RISK_REPORT\""),
    ] {
        let files = subscription("files", &json!({ "SFTP": "archive", "S3": "lake" }), formats);
        distributor.post_ok(SUBSCRIBE, files).await;
        let id = distributor.request_report("files", "RISK_REPORT", DAY).await;
        let start = format!("reports/{}/RISK_REPORT-2025-10-26-", folder_of(&distributor, &id).await);
        let put = store.received().pop().unwrap();
        let object = put.target.split('?').next().unwrap();
        assert!(object.starts_with(&format!("/lake/{start}")) && object.ends_with(extension), "{object}");
        assert!(put.header("content-type").starts_with(content_type) && put.text.starts_with(beginning), "{put:?}");
        let (name, bytes) = server.files().into_iter().find(|(name, _)| name.ends_with(extension)).unwrap();
        assert!(name.starts_with(&start) && bytes.starts_with(beginning.as_bytes()), "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_subscription_of_an_earlier_release_keeps_its_csv_and_paths_until_it_is_changed() {
    let (mut distributor, server) = with_mail().await;
    store_orders(&distributor);
    let store = register_bucket(&distributor).await;
    let old = subscription("old", &json!({ "EMAIL": "ops@shop.example", "SFTP": "lake" }), &["CSV"]);
    distributor.post_ok(SUBSCRIBE, old).await;
    // The columns that the migrations add are null in a row of bbf04cd.
    let released = "UPDATE report_subscriptions SET layout = NULL, creator = NULL, event_generation = NULL";
    distributor.restart_after(released).await;
    distributor.deliver_report("old", "RISK_REPORT", DAY).await;
    let mail = Mail::last(&server);
    assert_eq!(mail.header("Subject"), "Risk report, 2025-10-26 (Europe/Rome)");
    let csv = mail.text_of("filename=\"RISK_REPORT.csv\"");
    assert!(csv.starts_with("type,RISK_REPORT\n") && csv.contains("\norders.2.status,cancelled\n"), "{csv}");
    let put = store.received().pop().unwrap();
    assert!(put.target.starts_with("/lake/reports/RISK_REPORT-") && put.target.contains(".json?"), "{put:?}");
    assert_eq!(put.body["data"]["at_risk"], 2);

    let change = json!({ "subscriber_id": "desk" });
    assert_eq!(distributor.call(Method::PATCH, "/reporting/subscription/old", change).await.0, 200);
    let id = distributor.request_report("old", "RISK_REPORT", DAY).await;
    let folder = folder_of(&distributor, &id).await;
    assert_eq!(column(&Mail::last(&server).part("text/csv").1, "order_id").len(), 2);
    assert!(store.received().pop().unwrap().target.starts_with(&format!("/lake/reports/{folder}/")));
}
