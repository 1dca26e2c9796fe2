//! Reports: on a schedule, on demand, and those that programs submit.

use reqwest::Method;
use serde_json::{Value, json};
use uuid::Uuid;

use super::events::order;
use super::receiver::{Received, Receiver};
use super::service::Distributor;

fn subscription(name: &str, kind: &str, types: &[&str], to: &Receiver) -> Value {
    json!({
        "subscription_id": name, "subscriber_id": "ops", "subscription_type": kind, "report_types": types,
        "delivery_preferences": { "channels": ["API_WEBHOOK"], "notification_settings": { "API_WEBHOOK": to.url() } },
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn a_report_comes_by_schedule_and_on_demand() {
    let distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    let subscribe = |body: Value| distributor.call(Method::POST, "/reporting/subscribe", body);
    let mut often = subscription("often", "SCHEDULED", &["PERFORMANCE_REPORT"], &receiver);
    let (status, refused) = subscribe(often.clone()).await;
    assert_eq!((status, &refused["details"]["field"]), (400, &json!("delivery_preferences.schedule")), "{refused}");
    // Every second
    often["delivery_preferences"]["schedule"] = json!("* * * * * *");
    assert_eq!(subscribe(often.clone()).await.0, 201);
    let kv = distributor.kv.client();
    let id = Uuid::now_v7().to_string();
    let mut record = order(&id, &["pending", "failed"]);
    let point = json!({ "lat": 41.9, "lon": 12.5 });
    for (field, value) in [
        ("origin", &point),
        ("destination", &point),
        ("weight", &json!(1.0)),
        ("timestamp", &record["history"][0]["at"].clone()),
        ("failed_at", &record["history"][1]["at"].clone()),
        ("reason", &json!("no drone")),
    ] {
        record[field] = value.clone();
    }
    kv.put(&format!("delivery:{id}"), &record).await.unwrap();
    let failed = |one: &Received| one.body["data"]["orders"]["failed"].as_i64().unwrap();
    super::eventually("one of the reports counts the order", async || {
        (receiver.received().iter().map(failed).sum::<i64>() == 1).then_some(())
    })
    .await;
    let periods: Vec<Value> = receiver.received().iter().map(|one| one.body["data"]["period"].clone()).collect();
    assert!(periods.windows(2).all(|two| two[0]["to"] == two[1]["from"]), "{periods:?}");
    for status in ["paused", "active"] {
        often["status"] = json!(status);
        assert_eq!(subscribe(often.clone()).await.0, 200);
    }
    let before = receiver.received().len();
    receiver.wait_for(before + 2).await;
    often["status"] = json!("paused");
    assert_eq!(subscribe(often.clone()).await.0, 200);

    let other = Receiver::start().await;
    assert_eq!(subscribe(subscription("asked", "ON_DEMAND", &["RISK_REPORT"], &other)).await.0, 201);
    let list = distributor.get("/reporting/subscriptions/ops").await;
    assert_eq!((&list[0]["subscription_id"], &list[1]["status"]), (&json!("asked"), &json!("paused")));
    assert!(!list.to_string().contains("/hook"), "an address may be a secret: {list}");
    let demand = json!({ "subscription_id": "asked", "report_type": "RISK_REPORT" });
    let (status, accepted) = distributor.call(Method::POST, "/reporting/deliver", demand).await;
    assert_eq!(status, 202, "{accepted}");
    let report = other.wait_for(1).await.remove(0).body;
    assert_eq!(report["type"], "RISK_REPORT");
    let delivery = accepted["delivery_id"].as_str().unwrap();
    let status = super::eventually("it is delivered", async || {
        let status = distributor.get(&format!("/reporting/delivery/{delivery}/status")).await;
        (status["status"] == "success").then_some(status)
    })
    .await;
    assert_eq!((&status["channel"], &status["subscription_id"]), (&json!("API_WEBHOOK"), &json!("asked")));
    let unknown = json!({ "subscription_id": "other", "report_type": "RISK_REPORT" });
    assert_eq!(distributor.call(Method::POST, "/reporting/deliver", unknown).await.0, 404);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_report_counts_an_order_that_was_placed_long_before_its_time() {
    let distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    let asked = subscription("asked", "ON_DEMAND", &["PERFORMANCE_REPORT"], &receiver);
    assert_eq!(distributor.call(Method::POST, "/reporting/subscribe", asked).await.0, 201);
    let (id, due_at) = ("01900000-0000-7000-8000-000000000000", service::clock::unix_sec() - 60.0);
    let record = json!({ "id": id, "status": "delivered", "timestamp": 1.7e9, "not_before": due_at, "delivered_at": due_at + 30.0 });
    distributor.kv.set(&domain::keys::delivery(id), &record);
    distributor.kv.set(&domain::keys::due(due_at, id), &true);
    let demand = json!({ "subscription_id": "asked", "report_type": "PERFORMANCE_REPORT" });
    assert_eq!(distributor.call(Method::POST, "/reporting/deliver", demand).await.0, 202);
    let report = receiver.wait_for(1).await.remove(0).body;
    assert_eq!(report["data"]["orders"]["delivered"], 1, "{report}");
    assert!(report.to_string().contains(":0.5"), "it took half a minute: {report}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_objectives_of_real_data_allow_for_real_flights() {
    let distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    let asked = subscription("asked", "ON_DEMAND", &["PERFORMANCE_REPORT"], &receiver);
    assert_eq!(distributor.call(Method::POST, "/reporting/subscribe", asked).await.0, 201);
    distributor.kv.set(domain::keys::FLEET_KIND, "real");
    // A report lists only the objectives that have orders.
    let placed_sec = Uuid::now_v7().get_timestamp().unwrap().to_unix().0 - 60;
    let id = Uuid::new_v7(uuid::Timestamp::from_unix(uuid::NoContext, placed_sec, 0)).to_string();
    let point = json!({ "lat": 41.9, "lon": 12.5 });
    let mut record = order(&id, &["pending", "delivered"]);
    (record["origin"], record["destination"], record["weight"]) = (point.clone(), point, json!(1.0));
    (record["timestamp"], record["delivered_at"]) = (json!(placed_sec), json!(placed_sec + 1));
    distributor.kv.set(&format!("delivery:{id}"), &record);
    let demand = json!({ "subscription_id": "asked", "report_type": "PERFORMANCE_REPORT" });
    assert_eq!(distributor.call(Method::POST, "/reporting/deliver", demand).await.0, 202);
    let report = receiver.wait_for(1).await.remove(0).body;
    assert!(report.to_string().contains("in 5040 s"), "{report}");
}

#[tokio::test(flavor = "multi_thread")]
async fn what_programs_submit_reaches_who_listens() {
    let distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    let listening = subscription("all", "REAL_TIME", &["GENERATED_REPORT"], &receiver);
    assert_eq!(distributor.call(Method::POST, "/reporting/subscribe", listening).await.0, 201);
    for kind in ["GENERATED_REPORT", "another"] {
        let body = json!({ "data_type": kind, "payload": { "kind": kind } });
        assert_eq!(distributor.call(Method::POST, "/distribution/submit", body).await.0, 202);
    }
    assert_eq!(receiver.wait_for(1).await[0].body["data"]["kind"], "GENERATED_REPORT");
    let scheduled = subscription("wrong", "ON_DEMAND", &["GENERATED_REPORT"], &receiver);
    let (status, refused) = distributor.call(Method::POST, "/reporting/subscribe", scheduled).await;
    assert_eq!((status, &refused["details"]["field"]), (400, &json!("report_types")));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_event_that_meets_the_filters_asks_for_a_report() {
    let distributor = Distributor::start().await;
    let (receiver, log) = (Receiver::start().await, Receiver::start().await);
    distributor.register("log", &log.url(), &["report_distributed"]).await;
    let rule = json!({ "name": "first", "conditions": { "events": ["report_distributed"] }, "actions": { "priority": "high" } });
    assert_eq!(distributor.call(Method::POST, "/distribution/rules", rule).await.0, 201);
    let mut trouble = subscription("trouble", "TRIGGERED", &["SCHEDULED_REPORT"], &receiver);
    trouble["delivery_preferences"]["channels"] = json!(["API_WEBHOOK", "DASHBOARD_NOTIFICATION"]);
    trouble["filters"] = json!({ "events": ["delivery_failed"], "when": "data.weight >" });
    let subscribe = |body: Value| distributor.call(Method::POST, "/reporting/subscribe", body);
    let (status, refused) = subscribe(trouble.clone()).await;
    assert_eq!((status, &refused["details"]["field"]), (400, &json!("filters.when")), "{refused}");
    trouble["filters"]["when"] = json!("data.weight > 5");
    assert_eq!(subscribe(trouble).await.0, 201);
    let kv = distributor.kv.client();
    for (weight, steps) in [(1.0, ["pending", "failed"]), (9.0, ["pending", "assigned"]), (9.0, ["pending", "failed"])]
    {
        let id = Uuid::now_v7().to_string();
        let mut record = order(&id, &steps);
        (record["weight"], record["timestamp"]) = (json!(weight), record["history"][0]["at"].clone());
        kv.put(&format!("delivery:{id}"), &record).await.unwrap();
    }
    let report = receiver.wait_for(1).await.remove(0).body;
    assert_eq!(
        (&report["type"], &report["data"]["count"], &report["data"]["events"][0]["type"]),
        (&json!("SCHEDULED_REPORT"), &json!(1), &json!("delivery_failed")),
        "{report}"
    );
    let told = log.wait_for(1).await.remove(0).body;
    assert_eq!(told["data"]["report_data"]["report_type"], "SCHEDULED_REPORT", "{told}");
    assert_eq!(told["data"]["distribution"]["target_subscribers"], json!(["ops"]));
    let list = distributor.get("/distribution/list?data_type=report_distributed").await;
    let id = list["distributions"][0]["distribution_id"].as_str().unwrap();
    let status = distributor.get(&format!("/distribution/{id}/status")).await;
    assert_eq!(status["priority"], "high", "{status}");

    // The page can read it later.
    let mut stream = distributor.stream("/reporting/stream?subscription_id=trouble&after=0", None).await;
    let mut text = String::new();
    while !text.contains("data: ") {
        text.push_str(std::str::from_utf8(&stream.chunk().await.unwrap().unwrap()).unwrap());
    }
    assert!(text.contains("\"data_type\":\"SCHEDULED_REPORT\"") && text.contains("\"ops\""), "{text}");
    let unknown = distributor.call(Method::GET, "/reporting/stream?subscription_id=other", Value::Null).await;
    assert_eq!(unknown.0, 404);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_missed_objective_is_told_at_once() {
    let distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    let kv = distributor.kv.client();
    for _ in 0..25 {
        let id = Uuid::now_v7().to_string();
        let mut record = order(&id, &["pending", "failed"]);
        let placed = record["history"][0]["at"].as_f64().unwrap() - 60.0;
        (record["timestamp"], record["failed_at"]) = (json!(placed), json!(placed + 30.0));
        kv.put(&format!("delivery:{id}"), &record).await.unwrap();
    }
    let mut alert = subscription("alert", "REAL_TIME", &["ALERT_REPORT"], &receiver);
    // The address of a registered destination is its name. It gets signed messages.
    let registered = distributor.register("ops", &receiver.url(), &[]).await;
    alert["delivery_preferences"]["notification_settings"]["API_WEBHOOK"] = json!("nobody");
    let subscribe = |body: Value| distributor.call(Method::POST, "/reporting/subscribe", body);
    assert_eq!(subscribe(alert.clone()).await.0, 400);
    alert["delivery_preferences"]["notification_settings"]["API_WEBHOOK"] = json!("ops");
    assert_eq!(subscribe(alert.clone()).await.0, 201);
    // The orders are only a moment old, and a period ends a moment ago.
    let told = super::eventually("an alert", async || {
        if receiver.received().is_empty() {
            assert_eq!(subscribe(alert.clone()).await.0, 200);
        }
        receiver.received().into_iter().next()
    })
    .await;
    assert!(told.is_signed_with(&registered.secret));
    let missed = &told.body["data"]["missed"][0];
    // The period may have ended before the last orders. 20 are needed for a verdict.
    assert!(missed["verdict"] == "broken" && missed["orders"].as_u64().is_some_and(|orders| orders >= 20), "{missed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_report_counts_orders_that_waited_for_long_among_many_that_did_not() {
    let distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    let asked = subscription("asked", "ON_DEMAND", &["PERFORMANCE_REPORT"], &receiver);
    assert_eq!(distributor.call(Method::POST, "/reporting/subscribe", asked).await.0, 201);
    let store = |n: u32, delivered_at: Option<f64>| {
        let id = format!("01900000-{n:04x}-7000-8000-000000000000");
        let status = delivered_at.map_or("pending", |_| "delivered");
        let record =
            json!({ "id": id, "status": status, "timestamp": 1.7e9, "deadline": 1.71e9, "delivered_at": delivered_at });
        distributor.kv.set(&domain::keys::delivery(&id), &record);
    };
    (0..3_500).for_each(|n| store(n, (![1_500, 2_500].contains(&n)).then_some(1.7e9)));
    for (round, n) in [(1, 1_500), (2, 2_500)] {
        store(n, Some(service::clock::unix_sec() - 60.0));
        let demand = json!({ "subscription_id": "asked", "report_type": "PERFORMANCE_REPORT" });
        assert_eq!(distributor.call(Method::POST, "/reporting/deliver", demand).await.0, 202);
        let report = receiver.wait_for(round).await.remove(round - 1).body["data"].take();
        let found = json!([report["orders"]["late"], report["orders"]["open"], report["complete"]]);
        assert_eq!(found, json!([round, 2 - round, true]));
    }
}
