//! Finished files that programs submit as reports.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use distributor_api::report_file::FILE_MAX_BYTES;
use reqwest::Method;
use serde_json::{Value, json};

use super::receiver::Receiver;
use super::reporting::{Mail, SUBSCRIBE, subscription, with_mail};
use super::service::Distributor;
use super::sshd::Sshd;

const FILES: &str = "/reporting/files";

fn file(bytes: &[u8]) -> Value {
    json!({ "file_name": "sales 12.pdf", "content_base64": BASE64_STANDARD.encode(bytes) })
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs OpenSSH"]
async fn a_file_arrives_byte_for_byte() {
    let sshd = Sshd::start().await;
    let (distributor, mail_server) = with_mail().await;
    let (shop, log) = (Receiver::start().await, Receiver::start().await);
    let secret = distributor.register("shop", &shop.url(), &["GENERATED_REPORT"]).await.secret;
    distributor.register("log", &log.url(), &["report_distributed"]).await;
    let archive = sshd.destination("archive", "/~", &sshd.scan(&[]).await, &sshd.user_key(&["-t", "ed25519"]).await);
    distributor.post_ok("/destinations/register", archive).await;
    let mut live = subscription("live", &json!({ "EMAIL": "ops@shop.example", "SFTP": "archive" }), &["HTML", "CSV"]);
    (live["subscription_type"], live["report_types"]) = (json!("REAL_TIME"), json!(["GENERATED_REPORT"]));
    distributor.post_ok(SUBSCRIBE, live).await;

    // More than a submission may have, and text that mail would change.
    for bytes in [(0..=255).cycle().take(1_100_000).collect(), b"a\n.\r\nb \r".to_vec()] {
        let mut request = file(&bytes);
        (request["title"], request["report_period"]) = (json!("Sales <b>"), json!("2026-12"));
        let accepted = distributor.post_ok(FILES, request).await;
        let id = accepted["report_id"].as_str().unwrap();
        distributor.status(id, "completed").await;
        let mail = Mail::last(&mail_server);
        assert_eq!(mail.header("Subject"), "Sales <b>, 2026-12");
        let (head, attached) = mail.part("filename=\"sales 12.pdf\"");
        assert!(head.contains("application/pdf") && attached == bytes, "{head}");
        assert!(mail.text_of("text/html").contains("Sales &lt;b&gt;"));
        let webhook = shop.received().pop().unwrap();
        let sent = BASE64_STANDARD.decode(webhook.body["data"]["content_base64"].as_str().unwrap());
        assert!(webhook.is_signed_with(&secret) && sent.unwrap() == bytes);
        let is_it = |(name, content): &(String, Vec<u8>)| name.ends_with("-sales 12.pdf") && *content == bytes;
        assert!(sshd.files().iter().any(is_it));
        assert!(distributor.download(id).await == (200, bytes));
    }
    let announced = log.wait_for(1).await.remove(0).body;
    let metadata = &announced["data"]["metadata"];
    assert!(metadata["delivery_priority"] == 3 && metadata["retention_days"] == 90, "{metadata}");
    assert_eq!(announced["data"]["report_data"]["file_size_bytes"], 1_100_000, "{announced}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_for_one_subscription_is_tracked_and_erased() {
    let distributor = Distributor::start().await;
    let (one, other) = (Receiver::start().await, Receiver::start().await);
    distributor.register("other", &other.url(), &["GENERATED_REPORT"]).await;
    distributor.post_ok(SUBSCRIBE, subscription("one", &json!({ "API_WEBHOOK": one.url() }), &[])).await;
    let mut request = file(b"the invoice of Anna");
    (request["subscription_id"], request["metadata"]) = (json!("one"), json!({ "data_subject": "anna" }));
    let accepted = distributor.post_ok(FILES, request.clone()).await;
    let (id, delivery) = (accepted["report_id"].as_str().unwrap(), accepted["delivery_ids"][0].as_str().unwrap());
    distributor.status(id, "completed").await;
    let status = distributor.get(&format!("/reporting/delivery/{delivery}/status")).await;
    assert_eq!(status["subscription_id"], "one");
    assert_eq!((one.received().len(), other.received().len()), (1, 0));

    let content = request["content_base64"].as_str().unwrap();
    assert!(distributor.stores(content));
    distributor.post_ok("/distribution/erase", json!({ "data_subject": "anna" })).await;
    assert_eq!((distributor.download(id).await.0, distributor.stores(content)), (404, false));
}

#[tokio::test(flavor = "multi_thread")]
async fn names_types_and_sizes_are_checked() {
    let distributor = Distributor::start().await;
    for (field, value) in [
        ("file_name", json!("../sales.pdf")),
        ("file_name", json!("..")),
        ("file_name", json!("a\\b.pdf")),
        ("file_name", json!("a.pdf\r\nBcc: x@shop.example")),
        ("file_name", json!("ü".repeat(101))),
        ("title", json!("Sales\nBcc: x@shop.example")),
        ("content_type", json!("application/pdf\r\nX: y")),
        ("content_type", json!("multipart/mixed; boundary=x")),
        ("content_type", json!("pdf")),
        ("content_base64", json!("%PDF-1.7")),
        ("content_base64", json!("")),
        ("report_period", json!("December")),
        ("destinations", json!([])),
        ("subscription", json!("one")),
    ] {
        let mut request = file(b"x");
        request[field] = value;
        let (status, response) = distributor.call(Method::POST, FILES, request).await;
        assert_eq!((status, &response["details"]["field"]), (400, &json!(field)), "{response}");
    }
    let (status, response) = distributor.call(Method::POST, FILES, file(&vec![0; FILE_MAX_BYTES + 1])).await;
    assert!(status == 413 && response["message"].as_str().unwrap().contains("10 MiB"), "{response}");
    let accepted = distributor.post_ok(FILES, file(&vec![0; FILE_MAX_BYTES])).await;
    assert!(accepted["warnings"].to_string().contains("sent to nobody"), "{accepted}");
}
