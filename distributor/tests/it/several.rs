//! Several distributors that share a PostgreSQL database.

use std::collections::{BTreeMap, BTreeSet};

use db::testing::Server;
use reqwest::Method;
use serde_json::json;
use uuid::Uuid;

use super::events::order;
use super::eventually;
use super::receiver::Receiver;
use super::service::Distributor;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn events_are_sent_once_and_one_takes_over_from_the_other() {
    let server = Server::shared().expect("PostgreSQL must be installed");
    let mut first = Distributor::start_on(Some(server.new_database()), &["--allow-nets=127.0.0.0/8"]).await;
    let second = first.another().await;
    let receiver = Receiver::start().await;
    first.register("shop", &receiver.url(), &["delivery_*"]).await;
    let kv = first.kv.client();
    let mut orders = Vec::new();
    for _ in 0..10 {
        let id = Uuid::now_v7().to_string();
        let key = format!("delivery:{id}");
        kv.put(&key, &order(&id, &["pending", "assigned"])).await.unwrap();
        orders.push(id);
    }
    let arrived = async || {
        let mut arrived: BTreeMap<(String, String), BTreeSet<String>> = BTreeMap::new();
        for one in receiver.received() {
            let text = |value: &serde_json::Value| value.as_str().unwrap_or_default().to_owned();
            let what = (text(&one.body["data"]["id"]), text(&one.body["type"]));
            arrived.entry(what).or_default().insert(one.header("webhook-id").to_owned());
        }
        (arrived.len() >= 20).then_some(arrived)
    };
    let arrived = eventually("two events of each order", arrived).await;
    assert!(arrived.values().all(|ids| ids.len() == 1), "an event was made twice: {arrived:?}");

    receiver.answer_with(&[500; 3]);
    for n in 0..5 {
        let distributor = if n % 2 == 0 { &first } else { &second };
        distributor.submit("shop", json!(n), json!({})).await;
    }
    first.kill().await;
    eventually("all are delivered", async || {
        let list = second.get("/distribution/list?data_type=report&status=completed").await;
        (list["pagination"]["total_count"] == 5).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn each_tick_of_a_schedule_gives_one_report() {
    let server = Server::shared().expect("PostgreSQL must be installed");
    let first = Distributor::start_on(Some(server.new_database()), &["--allow-nets=127.0.0.0/8"]).await;
    let _second = first.another().await;
    let receiver = Receiver::start().await;
    let every_second = json!({
        "subscription_id": "often", "subscriber_id": "ops", "report_types": ["RISK_REPORT"],
        "delivery_preferences": { "channels": ["API_WEBHOOK"], "notification_settings": { "API_WEBHOOK": receiver.url() },
            "schedule": "* * * * * *" },
    });
    assert_eq!(first.call(Method::POST, "/reporting/subscribe", every_second).await.0, 201);
    let reports = receiver.wait_for(6).await;
    let times: BTreeSet<&str> = reports.iter().map(|one| one.body["timestamp"].as_str().unwrap()).collect();
    assert_eq!(times.len(), reports.len(), "two reports of one second: {times:?}");
}
