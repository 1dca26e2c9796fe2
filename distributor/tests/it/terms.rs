//! The fields that the original designs give a distribution and a report, with their examples' values.

use reqwest::Method;
use serde_json::{Value, json};

use super::eventually;
use super::mail_server::{MailServer, Security};
use super::receiver::Receiver;
use super::recipients::{BULK, FILES, SUBMIT, id_of, live, report, with};
use super::reporting::{Mail, SUBSCRIBE, column, subscription, with_mail};
use super::service::Distributor;

#[tokio::test(flavor = "multi_thread")]
async fn the_example_report_reaches_its_subscribers_and_causes_the_example_event() {
    let (mail, log) = (MailServer::start(Security::StartTls).await, Receiver::start().await);
    let smtp_url = format!("--smtp-url=smtp://{}", mail.address);
    let distributor = Distributor::start_with(&["--allow-nets=127.0.0.0/8", &smtp_url, &mail.ca_flag()]).await;
    distributor.register("log", &log.url(), &["report_distributed"]).await;
    for name in ["client_001", "client_002"] {
        distributor.post_ok(SUBSCRIBE, live(name, &json!({ "EMAIL": format!("{name}@shop.example") }))).await;
    }
    distributor.post_ok(SUBSCRIBE, live("portfolio_manager_001", &json!({ "DASHBOARD_NOTIFICATION": "" }))).await;
    let routing = json!({ "topic": "reporting/performance/delivered", "routing_key": "portfolio_001.performance.monthly",
        "target_subscribers": ["client_001", "portfolio_manager_001"], "delivery_channels": ["EMAIL", "DASHBOARD_NOTIFICATION"] });
    let metadata = json!({ "source_service": "report_generation_service", "delivery_priority": 1, "encryption_required": true,
        "retention_days": 90 });
    let fields = json!({ "routing": routing, "metadata": metadata, "portfolio_id": "portfolio_001", "report_period": "2025-06" });
    assert_eq!(distributor.post_ok(FILES, report(FILES, &fields)).await["warnings"], Value::Null);

    let event = log.wait_for(1).await.remove(0).body["data"].take();
    assert_eq!(event["distribution"], routing);
    assert_eq!(event["metadata"], with(metadata, &json!({ "subscription_id": "*" })));
    assert_eq!(event["report_data"]["portfolio_id"], "portfolio_001");
    let sent = mail.commands("RCPT");
    assert!(sent.len() == 1 && sent[0].is_encrypted && sent[0].line.contains("client_001"));
    let mut stream = distributor.stream("/reporting/stream?subscription_id=of-portfolio_manager_001", Some("0")).await;
    let mut shown = String::new();
    while !shown.contains("source_service") {
        shown += str::from_utf8(&stream.chunk().await.unwrap().unwrap()).unwrap();
    }
    assert!(
        shown.contains("performance.monthly") && !shown.contains("a.pdf") && !shown.contains("client_001"),
        "{shown}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn what_requires_encryption_is_not_sent_in_clear() {
    let ((distributor, mail), shop) = (with_mail().await, Receiver::start().await);
    for (protocol, endpoint) in [
        ("REST", shop.url()),
        ("SLACK", shop.url()),
        ("EMAIL", "ops@shop.example".to_owned()),
        ("KAFKA", format!("kafka://{}/t", mail.address)),
        ("JDBC", format!("postgres://u@{}/d?table=t", mail.address)),
    ] {
        let to = json!({ "name": "to", "protocol": protocol, "endpoint": endpoint });
        let accepted = distributor
            .post_ok(SUBMIT, report(SUBMIT, &json!({ "destinations": [to], "encryption_required": true })))
            .await;
        distributor.status(id_of(&accepted), "failed").await;
        assert!(distributor.error_of(id_of(&accepted)).await.starts_with("encryption_required"), "{protocol}");
    }
    assert!(shop.received().is_empty() && mail.commands("MAIL").is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_distribution_id_is_delivered_once_also_after_its_retention() {
    let (mut distributor, shop) = (Distributor::start().await, Receiver::start().await);
    distributor.register("shop", &shop.url(), &["PERF*"]).await;
    let fields = |id: &str, days: u32| json!({ "distribution_id": id, "retention_days": days, "metadata": { "source": ["erp"] } });
    let routes = [(SUBMIT, "a"), (BULK, "b"), (FILES, "c")];
    for (path, id) in routes {
        let accepted = distributor.post_ok(path, report(path, &fields(id, 1))).await;
        let status = distributor.status(id, "completed").await;
        assert!(status["distribution_id"] == id_of(&accepted) && status["metadata"]["source"][0] == "erp", "{status}");
    }
    let mixed = ["d", "a", "d"].map(|id| report(SUBMIT, &fields(id, if id == "a" { 1 } else { 900 })));
    let first = distributor.post_ok(BULK, json!({ "distributions": mixed })).await;
    assert!(first["warnings"][0].as_str().unwrap().contains("exceeds the tenant's 90"), "{first}");
    let (status, again) = distributor.call(Method::POST, BULK, json!({ "distributions": mixed })).await;
    assert_eq!((status, &again["distribution_ids"]), (200, &first["distribution_ids"]));
    distributor.status("d", "completed").await;

    distributor.restart_after("UPDATE distribution_jobs SET completed_at = completed_at - 2 * 86400000").await;
    eventually("three are erased", async || (distributor.count("distribution_payloads") == 1).then_some(())).await;
    assert_eq!(distributor.download("c").await.0, 404);
    for (path, id) in routes {
        for (days, status) in [(1, 200), (2, 422)] {
            assert_eq!(distributor.call(Method::POST, path, report(path, &fields(id, days))).await.0, status, "{path}");
        }
    }
    assert_eq!((distributor.count("distribution_jobs"), shop.received().len()), (4, 4));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_from_a_release_that_ignored_the_terms_still_matches() {
    let distributor = Distributor::start().await;
    let keyed = |fields| with(report(SUBMIT, &fields), &json!({ "options": { "idempotency_key": "k" } }));
    distributor.post_ok(SUBMIT, keyed(json!({ "metadata": { "data_subject": "anna" } }))).await;
    let retry = keyed(
        json!({ "distribution_id": "a", "max_retries": 1, "metadata": { "data_subject": "anna", "source": "erp" } }),
    );
    assert_eq!(distributor.call(Method::POST, SUBMIT, retry.clone()).await.0, 422);
    // The migration leaves this in older rows.
    distributor.execute("UPDATE distribution_jobs SET terms_hash = '*'");
    assert_eq!(distributor.call(Method::POST, SUBMIT, retry).await.0, 200);
    assert_eq!(distributor.call(Method::POST, SUBMIT, keyed(json!({}))).await.0, 422);
}

#[tokio::test(flavor = "multi_thread")]
async fn retries_callback_and_expiry_work_outside_the_options() {
    let distributor = Distributor::start().await;
    for (path, id) in [(SUBMIT, "a"), (BULK, "b"), (FILES, "c")] {
        let (shop, sender) = (Receiver::start().await, Receiver::start().await);
        shop.answer_with(&[500]);
        let destination = distributor.register(id, &shop.url(), &[]).await.destination_id;
        let fields = json!({ "distribution_id": id, "destinations": [{ "name": id }], "max_retries": 0,
            "callback_url": sender.url(), "expires_at": "2999-01-01T00:00:00Z" });
        let expired = report(path, &with(fields.clone(), &json!({ "expires_at": "2001-01-01T00:00:00Z" })));
        assert_eq!(distributor.call(Method::POST, path, expired).await.0, 400);
        let mistake = match path {
            FILES => json!({ "expire_at": "2001-01-01T00:00:00Z" }),
            _ => json!({ "options": { "expires_at": "2001-01-01T00:00:00Z" } }),
        };
        let mistaken = with(report(path, &fields), &mistake);
        assert_eq!(distributor.call(Method::POST, path, mistaken).await.0, 400, "{path}");
        distributor.post_ok(path, report(path, &fields)).await;
        let end = sender.wait_for(1).await.remove(0).body["data"].take();
        assert!(end["status"] == "failed" && end["submitted_id"] == id, "{end}");

        distributor.execute("UPDATE distribution_payloads SET terms = replace(terms, '2999-', '2001-')");
        for (path, body) in [
            (format!("/distribution/{id}/replay"), Value::Null),
            (format!("/destinations/{destination}/replay"), json!({ "from": "2020-01-01" })),
        ] {
            assert_eq!(distributor.call(Method::POST, &path, body).await.0, 409);
        }
        assert_eq!(shop.received().len(), 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_csv_for_spreadsheets_keeps_a_reference_as_text() {
    let (distributor, mail) = with_mail().await;
    distributor.store_order("2026-12-01T10:00:00Z", "delivered", json!({ "reference": "00123" }));
    distributor.post_ok(SUBSCRIBE, subscription("s", &json!({ "EMAIL": "ops@shop.example" }), &["CSV"])).await;
    for expected in ["00123", "'00123"] {
        let id = distributor.deliver_report("s", "PERFORMANCE_REPORT", Some("2026-12")).await;
        assert_eq!(column(&distributor.download(&id).await.1, "reference"), [expected]);
        let fields = json!({ "subscription_id": "s", "payload": { "reference": "00123", "total": 7 } });
        distributor.status(id_of(&distributor.post_ok(SUBMIT, report(SUBMIT, &fields)).await), "completed").await;
        assert!(Mail::last(&mail).text_of("text/csv").contains(&format!("\n{expected},7")));
        distributor.call(Method::PATCH, "/reporting/subscription/s", json!({ "csv_for_spreadsheets": true })).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_erasure_does_not_restart_the_retention() {
    let distributor = Distributor::start().await;
    let fields = json!({ "distribution_id": "a", "metadata": { "data_subject": "anna" } });
    distributor.post_ok(SUBMIT, report(SUBMIT, &fields)).await;
    distributor.execute("UPDATE distribution_jobs SET completed_at = completed_at - 60000");
    let end = distributor.status("a", "completed").await["completed_at"].take();
    distributor.post_ok("/distribution/erase", json!({ "data_subject": "anna" })).await;
    assert!(end.is_string());
    assert_eq!(distributor.status("a", "completed").await["completed_at"], end);
}
