//! Restore, replay, cancel, erase, encryption and tenants, where they meet ordered delivery and reports.

use access::{ADMIN, CUSTOMER};
use reqwest::Method;
use serde_json::{Value, json};
use uuid::Uuid;

use super::events::order;
use super::options::{patch, register};
use super::receiver::Receiver;
use super::reporting::{SUBSCRIBE, subscription};
use super::service::Distributor;

const FLAGS: [&str; 2] = ["--allow-nets=127.0.0.0/8", "--encrypt-payloads=1"];

/// Registers an ordered destination whose messages wait. Returns its path.
async fn closed_shop(distributor: &Distributor, receiver: &Receiver) -> String {
    let fields = json!({ "ordered": true, "status": "maintenance", "configuration": { "events": ["delivery_*"] } });
    register(distributor, &receiver.url(), fields).await
}

async fn store(distributor: &Distributor, order: &Value) {
    let key = format!("delivery:{}", order["id"].as_str().unwrap());
    distributor.kv.client().put(&key, order).await.unwrap();
}

fn delivered_order() -> Value {
    order(&Uuid::now_v7().to_string(), &["pending", "assigned", "delivered"])
}

async fn sequences(receiver: &Receiver, count: usize) -> Vec<u64> {
    let received = receiver.wait_for(count).await;
    received.iter().filter_map(|each| each.body["sequence"].as_u64()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_restore_events_and_a_waiting_report_keep_their_ids_and_order() {
    let (saved, mut restored, receiver) =
        tokio::join!(Distributor::start_with(&FLAGS), Distributor::start_with(&FLAGS), Receiver::start());
    let shop = closed_shop(&saved, &receiver).await;
    saved.post_ok(SUBSCRIBE, subscription("daily", &json!({ "API_WEBHOOK": "shop" }), &["CSV"])).await;
    saved.store_order("2020-01-01T12:00:00Z", "failed", json!({ "reason": "marker-wind" }));
    let report = saved.request_report("daily", "RISK_REPORT", Some("2020-01-01")).await;
    let complete = delivered_order();
    let mut begun = complete.clone();
    begun["history"].as_array_mut().unwrap().pop();
    store(&saved, &begun).await;
    saved.messages("status=waiting", 3).await;
    restored.restore_from(&saved).await;
    assert!(!restored.stores("marker-wind"));
    assert!(String::from_utf8(restored.download(&report).await.1).unwrap().contains("marker-wind"));

    for distributor in [&saved, &restored] {
        store(distributor, &complete).await;
        patch(distributor, &shop, json!({ "status": "active" })).await;
        distributor.messages("status=success", 4).await;
    }
    assert_eq!(sequences(&receiver, 8).await, [1, 2, 3, 1, 2, 3]);
    let received = receiver.received();
    let ids: std::collections::BTreeSet<_> = received.iter().map(|each| each.header("webhook-id")).collect();
    assert_eq!(ids.len(), 4);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_customer_cancels_a_blocking_message_for_its_own_receiver_alone() {
    let (mut distributor, first, second) =
        tokio::join!(Distributor::start_closed(&FLAGS), Receiver::start(), Receiver::start());
    distributor.act_as(CUSTOMER);
    let other = closed_shop(&distributor, &second).await;
    patch(&distributor, &other, json!({ "name": "other" })).await;
    let shop = closed_shop(&distributor, &first).await;
    store(&distributor, &delivered_order()).await;
    let mut blocking = distributor.messages("type=delivery_pending", 2).await;
    blocking.sort_by_key(|message| message["destination"] != "shop");
    distributor.cancel_message(&blocking[0]).await;
    let entry = &distributor.get("/distribution/audit").await["entries"][0];
    assert!(entry["action"] == "cancel" && entry["details"]["webhook_id"] == blocking[0]["webhook_id"]);

    distributor.act_as(ADMIN);
    patch(&distributor, &other, json!({ "creator": "staff" })).await;
    for (key, tenant, message, why) in [
        (CUSTOMER, "default", 0, "has ended"),
        (CUSTOMER, "default", 1, "belongs to the staff"),
        (ADMIN, "milan", 1, "no message"),
    ] {
        distributor.act_in(key, tenant);
        let path = format!("/messages/{}/cancel", blocking[message]["webhook_id"].as_str().unwrap());
        let (_, error) = distributor.call(Method::POST, &path, Value::Null).await;
        assert!(error.to_string().contains(why), "{error}");
    }
    distributor.act_as(ADMIN);
    for path in [shop, other] {
        patch(&distributor, &path, json!({ "status": "active" })).await;
    }
    assert_eq!(sequences(&first, 2).await, [2, 3]);
    assert_eq!(sequences(&second, 3).await, [1, 2, 3]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_or_cancelled_report_is_announced_once_when_it_arrives() {
    let (distributor, receiver) = (Distributor::start().await, Receiver::start().await);
    let shop = register(&distributor, &receiver.url(), json!({ "status": "inactive" })).await;
    distributor.register("archive", &receiver.url(), &["report_distributed"]).await;
    distributor.post_ok(SUBSCRIBE, subscription("daily", &json!({ "API_WEBHOOK": "shop" }), &[])).await;
    distributor.request_report("daily", "RISK_REPORT", None).await;
    distributor.messages("status=failed", 1).await;
    patch(&distributor, &shop, json!({ "status": "maintenance" })).await;
    distributor.request_report("daily", "RISK_REPORT", None).await;
    let reports = distributor.messages("type=RISK_REPORT", 2).await;
    distributor.cancel_message(&reports[1]).await;
    patch(&distributor, &shop, json!({ "status": "active" })).await;
    for (report, announced) in [(&reports[0], 1), (&reports[0], 1), (&reports[1], 2)] {
        distributor.post_ok(&format!("/messages/{}/resend", report["webhook_id"].as_str().unwrap()), Value::Null).await;
        distributor.status(report["distribution_id"].as_str().unwrap(), "completed").await;
        distributor.messages("type=report_distributed", announced).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_erased_report_is_not_replayed() {
    let (distributor, receiver) = (Distributor::start().await, Receiver::start().await);
    let shop = register(&distributor, &receiver.url(), json!({ "status": "inactive" })).await;
    let anna = json!({ "data_subject": "anna" });
    let file = json!({ "file_name": "a.txt", "content_base64": "YQ==", "destinations": [{ "name": "shop" }], "metadata": anna });
    let report = distributor.post_ok("/reporting/files", file).await;
    distributor.messages("status=failed", 1).await;
    distributor.post_ok("/distribution/erase", anna).await;
    patch(&distributor, &shop, json!({ "status": "active" })).await;
    let replay = format!("/distribution/{}/replay", report["report_id"].as_str().unwrap());
    let (status, error) = distributor.call(Method::POST, &replay, Value::Null).await;
    assert!(status == 409 && error.to_string().contains("erased"), "{error}");
    distributor.post_ok(&format!("{shop}/replay"), json!({ "from": "2020-01-01" })).await;
    assert!(!distributor.get("/distribution/audit").await.to_string().contains("replay"));
}
