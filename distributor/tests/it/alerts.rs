//! Alerts become events for the staff, once, and reach nothing that was stored before they existed.

use std::collections::BTreeMap;

use domain::alert::{Alert, AlertId, AlertKind};
use domain::keys;
use reqwest::Method;
use serde_json::{Value, json};
use uuid::Uuid;

use super::eventually;
use super::receiver::{Received, Receiver};
use super::service::Distributor;

fn now() -> f64 {
    std::time::SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs_f64()
}

fn key_of(alert: &Alert) -> String {
    keys::open_alert(alert.kind.name(), &alert.id.0)
}

fn raise(distributor: &Distributor, kind: AlertKind) -> Alert {
    let alert = Alert {
        id: AlertId(Uuid::now_v7().to_string()),
        since: Some(now()),
        ..Alert::new(kind, "Something is wrong.")
    };
    distributor.kv.set(&key_of(&alert), &alert);
    alert
}

/// Ends and moves an alert, as a gateway does.
fn end(distributor: &Distributor, alert: Alert) {
    let ended = alert.ended(now());
    distributor.kv.set(&key_of(&ended), &ended);
    distributor.kv.set(&keys::ended_alert(&ended.id.0), &ended);
    distributor.kv.with(|store| store.remove(&key_of(&ended)));
}

/// Waits for so many different messages. Returns their types, sorted.
async fn types(receiver: &Receiver, count: usize) -> Vec<String> {
    let entry = |one: &Received| (one.header("webhook-id").to_owned(), one.body["type"].as_str().unwrap().to_owned());
    let what = format!("{count} events");
    let found = eventually(&what, async || {
        let found: BTreeMap<_, _> = receiver.received().iter().map(entry).collect();
        (found.len() >= count).then_some(found)
    });
    let mut types: Vec<_> = found.await.into_values().collect();
    types.sort();
    types
}

/// The names of the receivers of all distributions, sorted.
async fn receivers(distributor: &Distributor) -> Vec<String> {
    let mut names = Vec::new();
    for listed in distributor.get("/distribution/list").await["distributions"].as_array().unwrap() {
        let id = listed["distribution_id"].as_str().unwrap();
        let status = distributor.get(&format!("/distribution/{id}/status")).await;
        let deliveries = status["destinations"].as_array().unwrap().iter();
        names.extend(deliveries.map(|delivery| delivery["name"].as_str().unwrap().to_owned()));
    }
    names.sort();
    names
}

async fn send(distributor: &Distributor, method: Method, path: &str, body: Value) -> Value {
    let (status, response) = distributor.call(method, path, body).await;
    assert!(status < 300, "{path}: {response}");
    response
}

#[tokio::test(flavor = "multi_thread")]
async fn each_start_and_end_is_one_event_although_the_distributor_crashes() {
    let (mut distributor, receiver) = (Distributor::start().await, Receiver::start().await);
    distributor.register("pager", &receiver.url(), &["alert_*"]).await;
    let parcel = raise(&distributor, AlertKind::ParcelLost);
    assert_eq!(types(&receiver, 1).await, ["alert_parcel_lost"]);
    assert_eq!(receiver.received()[0].body["data"], json!(parcel));

    distributor.kill().await;
    end(&distributor, raise(&distributor, AlertKind::FleetSilent));
    distributor.start_again().await;
    types(&receiver, 3).await;
    distributor.kill().await;
    distributor.start_again().await;
    end(&distributor, parcel);
    raise(&distributor, AlertKind::DroneLost);
    let expected = ["drone_lost", "ended", "ended", "fleet_silent", "parcel_lost"];
    assert_eq!(types(&receiver, 5).await, expected.map(|name| format!("alert_{name}")));
    assert_eq!(receivers(&distributor).await.len(), 5);
}

#[tokio::test(flavor = "multi_thread")]
async fn what_was_stored_before_gets_no_alerts_until_its_patterns_change() {
    let mut distributor = Distributor::start().await;
    let (old, new) = (Receiver::start().await, Receiver::start().await);
    let id = distributor.register("old", &old.url(), &["*"]).await.destination_id;
    distributor.register("by-rule", &old.url(), &[]).await;
    let mut rule = json!({"name": "all", "actions": {"destinations": ["by-rule"]}});
    send(&distributor, Method::POST, "/distribution/rules", rule.clone()).await;
    let mut subscription = json!({
        "subscription_id": "all", "subscriber_id": "ops", "report_types": ["GENERATED_REPORT"], "filters": {"events": ["*"]},
        "delivery_preferences": {"channels": ["API_WEBHOOK"], "notification_settings": {"API_WEBHOOK": old.url()}},
    });
    send(&distributor, Method::POST, "/reporting/subscribe", subscription.clone()).await;
    let tables = ["destinations", "distribution_rules", "report_subscriptions"];
    let as_released = tables.map(|table| format!("UPDATE {table} SET event_generation = NULL, creator = NULL;"));
    distributor.restart_after(&as_released.concat()).await;

    let path = format!("/destinations/{id}");
    let store_all = async |events: Value, rule: &Value, subscription: &Value| {
        send(&distributor, Method::PUT, "/distribution/rules", rule.clone()).await;
        send(&distributor, Method::POST, "/reporting/subscribe", subscription.clone()).await;
        send(&distributor, Method::PUT, &path, json!({"configuration": {"events": events}})).await
    };
    let unchanged = store_all(json!(["*"]), &rule, &subscription).await;
    assert_eq!(unchanged["excluded_events"][0], "alert_fleet_silent");
    distributor.register("new", &new.url(), &["*"]).await;
    raise(&distributor, AlertKind::DroneLost);
    types(&new, 1).await;
    assert_eq!(receivers(&distributor).await, ["new"]);

    let events = json!(["*", "alert_*"]);
    (rule["conditions"], subscription["filters"]) = (json!({"events": events}), json!({"events": events}));
    let changed = store_all(events, &rule, &subscription).await;
    assert_eq!(changed.get("excluded_events"), None);
    raise(&distributor, AlertKind::DroneStranded);
    assert_eq!(types(&old, 3).await, ["alert_drone_stranded"; 3]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_earlier_receiver_gets_neither_start_nor_end_of_a_later_kind() {
    let (mut distributor, receiver) = (Distributor::start().await, Receiver::start().await);
    distributor.register("old", &receiver.url(), &["alert_*"]).await;
    distributor.restart_after("UPDATE destinations SET event_generation = 3").await;
    distributor.register("new", &receiver.url(), &["alert_*"]).await;
    end(&distributor, raise(&distributor, AlertKind::MissionInterrupted));
    assert_eq!(types(&receiver, 2).await, ["alert_ended", "alert_mission_interrupted"]);
    assert_eq!(receivers(&distributor).await, ["new", "new"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_late_order_is_an_event_for_receivers_that_know_the_type() {
    let (mut distributor, receiver) = (Distributor::start().await, Receiver::start().await);
    distributor.register("old", &receiver.url(), &["alert_*"]).await;
    distributor.restart_after("UPDATE destinations SET event_generation = 4").await;
    distributor.register("new", &receiver.url(), &["alert_*"]).await;
    end(&distributor, raise(&distributor, AlertKind::OrderLate));
    assert_eq!(types(&receiver, 2).await, ["alert_ended", "alert_order_late"]);
    assert_eq!(receivers(&distributor).await, ["new", "new"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn customers_get_no_alerts_by_pattern_rule_or_a_row_without_creator() {
    let mut distributor = Distributor::start_closed(&["--allow-nets=127.0.0.0/8,::1/128"]).await;
    let (shop, staff) = (Receiver::start().await, Receiver::start().await);
    distributor.act_as(access::CUSTOMER);
    let id = distributor.register("old", &shop.url(), &["*"]).await.destination_id;
    distributor.execute("UPDATE destinations SET event_generation = NULL, creator = NULL");
    let change = json!({"configuration": {"events": ["alert_parcel_lost"]}});
    send(&distributor, Method::PUT, &format!("/destinations/{id}"), change).await;
    distributor.register("shop", &shop.url(), &["*", "alert_*"]).await;

    distributor.act_as(access::ADMIN);
    let rule = json!({"name": "all", "actions": {"destinations": ["shop"]}});
    send(&distributor, Method::POST, "/distribution/rules", rule).await;
    distributor.register("staff", &staff.url(), &["*"]).await;
    raise(&distributor, AlertKind::ParcelLost);
    types(&staff, 1).await;
    assert_eq!(receivers(&distributor).await, ["staff"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_has_alerts_only_if_it_names_them() {
    let distributor = Distributor::start().await;
    let all = distributor.stream("/reporting/stream?report_types=*", None).await;
    let named = distributor.stream("/reporting/stream?report_types=*,alert_*", None).await;
    let read_until = async |mut stream: reqwest::Response, word: &str| {
        let mut text = String::new();
        while !text.contains(word) {
            text.push_str(std::str::from_utf8(&stream.chunk().await.unwrap().unwrap()).unwrap());
        }
        text
    };
    raise(&distributor, AlertKind::FleetSilent);
    let both = async {
        read_until(named, "alert_fleet_silent").await;
        let later = json!({"data_type": "later", "payload": 1});
        send(&distributor, Method::POST, "/distribution/submit", later).await;
        read_until(all, "later").await
    };
    let text = tokio::time::timeout(std::time::Duration::from_secs(30), both).await.unwrap();
    assert!(!text.contains("alert_"), "{text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn wildcards_in_a_released_database_get_order_events_but_no_alerts() {
    let mut distributor = Distributor::start_on(None, &["--allow-nets=127.0.0.0/8,::1/128"]).await;
    distributor.kill().await;
    let archive = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/e2e/released/services-1.tar.gz");
    let mut tar = std::process::Command::new("tar");
    assert!(tar.args(["-xzf", archive, "-C"]).arg(distributor.file("")).status().unwrap().success());
    for name in ["distributor.db", "distributor.db-wal", "distributor.db-shm"] {
        std::fs::rename(distributor.file("data").join(name), distributor.file(name)).unwrap();
    }
    std::fs::rename(distributor.file("data/distributor.key"), distributor.file("key")).unwrap();
    // The stored address has a fixed port, so its messages are held back.
    distributor.execute(
        r#"DELETE FROM jobs; UPDATE destinations SET events = '["*"]', status = 'maintenance';
           UPDATE distribution_rules SET body = '{"name":"heavy","actions":{"destinations":["lake"]}}'"#,
    );
    distributor.start_again().await;
    let to_lake = async || receivers(&distributor).await.iter().filter(|name| *name == "lake").count();
    let (before, new) = (to_lake().await, Receiver::start().await);
    distributor.register("new", &new.url(), &["*"]).await;

    raise(&distributor, AlertKind::FleetSilent);
    let id = Uuid::now_v7().to_string();
    distributor.kv.set(&keys::delivery(&id), &super::events::order(&id, &["pending"]));
    assert_eq!(types(&new, 2).await, ["alert_fleet_silent", "delivery_pending"]);
    assert_eq!(to_lake().await, before + 1);
}
