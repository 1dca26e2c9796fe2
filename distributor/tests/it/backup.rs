//! A restored distributor shows what the saved one did, and goes on from there.

use reqwest::Method;
use serde_json::{Value, json};

use super::receiver::Receiver;
use super::service::Distributor;

#[tokio::test(flavor = "multi_thread")]
async fn lists_health_secrets_and_encrypted_payloads_survive_a_restore() {
    let flags = ["--allow-nets=127.0.0.0/8", "--encrypt-payloads=1"];
    let (saved, mut restored) = tokio::join!(Distributor::start_with(&flags), Distributor::start_with(&flags));
    let shop = Receiver::start().await;
    let secret = saved.register("shop", &shop.url(), &[]).await.secret;
    shop.answer_with(&[200, 500]);
    for (reference, status) in [("A-1", "completed"), ("A-2", "failed")] {
        let (payload, options) = (json!({ "reference": reference }), json!({ "max_retries": 0 }));
        saved.status(&saved.submit("shop", payload, options).await, status).await;
    }
    super::lists::written(&saved).await;
    let failed = saved.get("/messages?status=failed").await;
    let message = format!("/messages/{}", failed["messages"][0]["webhook_id"].as_str().unwrap());
    let paths = [
        "/messages",
        "/messages?reference=A-1",
        &message,
        "/distribution/list",
        "/destinations/list",
        "/distribution/callback-secret",
    ];
    let mut before = Vec::new();
    for path in paths {
        before.push(saved.get(path).await);
    }

    restored.restore_from(&saved).await;
    for (path, before) in paths.into_iter().zip(before) {
        assert_eq!(restored.get(path).await, before, "{path}");
    }
    assert_eq!(restored.count("list_lock"), 1);
    let (status, answer) = restored.call(Method::POST, &format!("{message}/resend"), Value::Null).await;
    assert_eq!(status, 200, "{answer}");
    let resent = shop.wait_for(3).await.remove(2);
    assert!(resent.is_signed_with(&secret) && resent.body["data"]["reference"] == "A-2");
    restored.status(answer["distribution_id"].as_str().unwrap(), "completed").await;
    super::lists::written(&restored).await;
    let completed = restored.get("/distribution/list?status=completed").await;
    assert_eq!(completed["pagination"]["total_count"], 2, "{completed}");
}
