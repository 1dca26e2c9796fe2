//! How the mail server is used: encryption, the greeting, and mailboxes that fail.

use serde_json::json;

use super::lanes::paused_lanes;
use super::mail_server::{MailServer, Security};
use super::service::Distributor;

/// Starts a distributor and submits one mail. `HOST` in the URL stands for the server.
async fn send(server: &MailServer, url: &str, flags: &[&str]) -> (Distributor, String) {
    let url = format!("--smtp-url={}", url.replace("HOST", &server.address.to_string()));
    let flags = [&[url.as_str(), "--mail-from=fleet@shop.example"], flags].concat();
    let distributor = Distributor::start_with(&flags).await;
    let payload = json!({ "note": "late\nstatus: delivered" });
    let id = distributor.submit_to("EMAIL", "ops@shop.example", payload).await;
    (distributor, id)
}

/// For each command with this verb, whether it was encrypted.
fn encrypted(server: &MailServer, verb: &str) -> Vec<bool> {
    let commands = server.commands(verb);
    commands.iter().map(|command| command.is_encrypted).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_password_is_encrypted_for_a_server_of_the_companys_authority() {
    for (security, url) in [
        (Security::StartTls, "smtp://user:pw@HOST"),
        (Security::StartTls, "smtp://user:pw@HOST?tls=required"),
        (Security::Implicit, "smtps://user:pw@HOST"),
    ] {
        let server = MailServer::start(security).await;
        let (distributor, id) = send(&server, url, &[&server.ca_flag()]).await;
        distributor.status(&id, "completed").await;
        assert_eq!(encrypted(&server, "AUTH"), [true], "{url}");
        assert_eq!(encrypted(&server, "DATA"), [true], "{url}");
        let greeting = server.commands("EHLO").remove(0).line;
        assert!(greeting.contains('.') && !greeting.contains('['), "{greeting}");
        let mail = server.mails().remove(0);
        assert!(mail.contains(&r"note: late\nstatus: delivered".to_owned()), "{mail:#?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_domains_of_sender_and_recipients_may_have_underscores() {
    let server = MailServer::start(Security::Plain).await;
    let url = format!("--smtp-url=smtp://{}", server.address);
    let distributor = Distributor::start_with(&[&url, "--mail-from=Fleet <dd@mail_relay>"]).await;
    let id = distributor.submit_to("EMAIL", "ops@mail_relay, ops@shop.example", json!({})).await;
    distributor.status(&id, "completed").await;
    assert!(server.commands("MAIL")[0].line.starts_with("MAIL FROM:<dd@mail_relay>"));
    let recipients: Vec<_> = server.commands("RCPT").into_iter().map(|command| command.line).collect();
    assert_eq!(recipients, ["RCPT TO:<ops@mail_relay>", "RCPT TO:<ops@shop.example>"]);
    let mail = server.mails().remove(0);
    let addresses: Vec<_> = mail.iter().filter(|line| line.starts_with("From:") || line.starts_with("To:")).collect();
    assert_eq!(addresses, ["From: Fleet <dd@mail_relay>", "To: ops@mail_relay, ops@shop.example"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn without_the_encryption_that_is_needed_mail_waits_and_says_why() {
    for (security, url, hint) in [
        (Security::StartTls, "smtp://user:pw@HOST", "CA_FILE"),
        (Security::Plain, "smtp://user:pw@HOST?tls=required", "?tls=none"),
    ] {
        let server = MailServer::start(security).await;
        let (distributor, id) = send(&server, url, &[]).await;
        let error = distributor.error_of(&id).await;
        assert!(error.contains(hint), "{error}");
        distributor.status(&id, "processing").await;
        assert!(server.commands("AUTH").is_empty() && server.mails().is_empty());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mail_waits_while_the_server_is_out_of_step() {
    for (to, hint) in [
        ("early@shop.example", "it replied 250 to DATA; expected 3xx"),
        ("late@shop.example", "it replied 354 to the content; expected 2xx"),
    ] {
        let server = MailServer::start(Security::Plain).await;
        let url = format!("--smtp-url=smtp://{}", server.address);
        let distributor = Distributor::start_with(&[&url, "--mail-from=fleet@shop.example"]).await;
        let id = distributor.submit_to("EMAIL", to, json!({ "note": "late" })).await;
        let error = distributor.error_of(&id).await;
        assert!(error.contains(hint), "{error}");
        distributor.status(&id, "processing").await;
        assert!(server.commands("Subject:").is_empty(), "the mail's lines were taken for commands");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn plain_smtp_is_used_on_request_and_for_a_relay_without_login_whose_certificate_is_unknown() {
    for url in ["smtp://user:pw@HOST?tls=none", "smtp://HOST"] {
        let server = MailServer::start(Security::StartTls).await;
        let (distributor, id) = send(&server, url, &[]).await;
        distributor.status(&id, "completed").await;
        assert_eq!(encrypted(&server, "DATA"), [false], "{url}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_mailbox_waits_alone() {
    let server = MailServer::start(Security::Plain).await;
    let (distributor, _) = send(&server, "smtp://HOST", &[]).await;
    for n in 0..6 {
        let id = distributor.submit_to("EMAIL", "full@shop.example", json!(n)).await;
        assert!(distributor.error_of(&id).await.contains("mailbox is full"));
        distributor.status(&id, "processing").await;
        assert_eq!(paused_lanes(&distributor).await, 0);
    }
    let id = distributor.submit_to("EMAIL", "ops@shop.example", json!(1)).await;
    distributor.status(&id, "completed").await;
}
