//! A destination's health follows from its attempts, and its owner and the operators are notified.

use reqwest::Method;
use serde_json::{Value, json};

use super::eventually;
use super::receiver::Receiver;
use super::service::Distributor;

async fn listed(distributor: &Distributor, name: &str) -> Value {
    let list = distributor.get("/destinations/list").await;
    let mut all = list["destinations"].as_array().unwrap().iter();
    all.find(|one| one["name"] == name).unwrap().clone()
}

async fn set_status(distributor: &Distributor, id: &str, status: &str) {
    let path = format!("/destinations/{id}");
    let (code, answer) = distributor.call(Method::PUT, &path, json!({ "status": status })).await;
    assert_eq!(code, 200, "{answer}");
}

/// The actions of the audit log that the distributor took by itself, oldest first.
async fn automatic_actions(distributor: &Distributor) -> Vec<String> {
    let log = distributor.get("/distribution/audit").await;
    let entries = log["entries"].as_array().unwrap().iter().rev();
    let automatic = entries.filter(|entry| entry["details"]["message"].is_string());
    automatic.map(|entry| entry["action"].as_str().unwrap().to_owned()).collect()
}

fn types(receiver: &Receiver) -> Vec<Value> {
    receiver.received().iter().map(|one| one.body["type"].clone()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shop_that_keeps_failing_shows_why_and_is_reported_once() {
    let distributor = Distributor::start_with(&["--allow-nets=127.0.0.0/8", "--failing-after-sec=0"]).await;
    let (shop, on_call) = (Receiver::start().await, Receiver::start().await);
    let id = distributor.register("shop", &shop.url(), &["*"]).await.destination_id;
    distributor.register("on-call", &on_call.url(), &["destination_*"]).await;
    assert_eq!(listed(&distributor, "shop").await["delivery_health"]["state"], "unknown");

    shop.answer_with(&[500; 4]);
    for _ in 0..4 {
        let sent = distributor.submit("shop", json!(1), json!({ "max_retries": 0 })).await;
        distributor.status(&sent, "failed").await;
    }
    let notice = on_call.wait_for(1).await.remove(0).body;
    assert_eq!((&notice["data"]["name"], &notice["data"]["destination_id"]), (&json!("shop"), &json!(id)));
    assert!(notice["data"]["message"].as_str().unwrap().contains("500"), "{notice}");

    set_status(&distributor, &id, "maintenance").await;
    let waiting = distributor.submit("shop", json!(2), json!({})).await;
    let shown = listed(&distributor, "shop").await;
    let health = &shown["delivery_health"];
    assert_eq!(
        json!([shown["health_status"], health["state"], health["failed_attempts"], health["backlog"]]),
        json!(["unhealthy", "failing", 4, 1])
    );
    assert!(health["failing_since"].is_string() && health["last_error"].as_str().unwrap().contains("500"));

    set_status(&distributor, &id, "active").await;
    distributor.status(&waiting, "completed").await;
    on_call.wait_for(2).await;
    let shown = listed(&distributor, "shop").await;
    let health = &shown["delivery_health"];
    assert_eq!(
        json!([shown["health_status"], health["state"], health["failing_since"], health["backlog"]]),
        json!(["healthy", "ok", null, 0])
    );
    assert_eq!(types(&on_call), ["destination_failing", "destination_recovered"]);
    assert_eq!(types(&shop), ["report"; 5], "it gets no notices about itself");
    assert_eq!(automatic_actions(&distributor).await, ["fail", "recover"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn switching_off_is_reported_but_not_to_a_wildcard_of_an_earlier_release() {
    let distributor = Distributor::start().await;
    let [shop, on_call, old] = [Receiver::start().await, Receiver::start().await, Receiver::start().await];
    let id = distributor.register("shop", &shop.url(), &[]).await.destination_id;
    distributor.register("on-call", &on_call.url(), &["*"]).await;
    distributor.register("old", &old.url(), &["*"]).await;
    distributor.execute("UPDATE destinations SET event_generation = NULL WHERE name = 'old'");

    shop.answer_with(&[410]);
    distributor.submit("shop", json!(1), json!({})).await;
    let notice = on_call.wait_for(1).await.remove(0).body;
    assert!(notice["data"]["message"].as_str().unwrap().contains("410"), "{notice}");
    for status in ["inactive", "active", "inactive"] {
        set_status(&distributor, &id, status).await;
    }
    on_call.wait_for(2).await;
    let sent = distributor.get("/distribution/list?data_type=destination_disabled").await;
    let receivers: Vec<_> =
        sent["distributions"].as_array().unwrap().iter().map(|one| &one["destinations_count"]).collect();
    assert_eq!(receivers, [1, 1]);
    assert_eq!(automatic_actions(&distributor).await, ["disable"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn operators_are_notified_of_every_tenant_and_customers_only_of_their_own() {
    let mut distributor = Distributor::start_closed(&["--allow-nets=127.0.0.0/8"]).await;
    let [shop, owner, operator, stranger] =
        [Receiver::start().await, Receiver::start().await, Receiver::start().await, Receiver::start().await];
    distributor.act_as(access::CUSTOMER);
    distributor.register("stranger", &stranger.url(), &["*"]).await;
    distributor.register("owner", &owner.url(), &["destination_*"]).await;
    distributor.register("shop", &shop.url(), &[]).await;
    distributor.act_as(access::ADMIN);
    distributor.register("operator", &operator.url(), &["destination_*"]).await;
    let rule = json!({ "name": "all", "actions": { "destinations": ["stranger"] } });
    assert_eq!(distributor.call(Method::POST, "/distribution/rules", rule).await.0, 201);
    distributor.execute(
        "UPDATE destinations SET owner = 'acme' WHERE name IN ('shop', 'owner');
         UPDATE destinations SET failing_since = 1, failed_attempts = 3, last_error = 'down' WHERE name = 'shop'",
    );
    for receiver in [&owner, &operator] {
        let notice = receiver.wait_for(1).await.remove(0).body;
        assert_eq!(json!([notice["type"], notice["data"]["tenant"]]), json!(["destination_failing", "acme"]));
    }
    let sent = eventually("the notice is listed", async || {
        let list = distributor.get("/distribution/list").await;
        list["distributions"].as_array().cloned().filter(|all| !all.is_empty())
    });
    let receivers: Vec<_> = sent.await.iter().map(|one| one["destinations_count"].clone()).collect();
    assert_eq!(receivers, [1], "only the operator's");
}

#[tokio::test(flavor = "multi_thread")]
async fn registering_an_inactive_destination_notifies_nobody() {
    let distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    distributor.register("on-call", &receiver.url(), &["*"]).await;
    let configuration = json!({ "endpoint": receiver.url() });
    let draft = json!({ "name": "draft", "protocol": "REST", "configuration": configuration, "status": "inactive" });
    let (code, draft) = distributor.call(Method::POST, "/destinations/register", draft).await;
    assert_eq!(code, 201, "{draft}");
    set_status(&distributor, draft["destination_id"].as_str().unwrap(), "inactive").await;
    assert_eq!(distributor.get("/messages").await["messages"], json!([]));
}

#[tokio::test(flavor = "multi_thread")]
async fn erasing_a_message_erases_its_error_at_the_destination() {
    let distributor = Distributor::start().await;
    let shop = Receiver::start().await;
    shop.answer_with(&[422]);
    distributor.register("shop", &shop.url(), &["letter"]).await;
    let person = json!({ "data_subject": "anna" });
    let letter = json!({ "data_type": "letter", "payload": 1, "metadata": person, "options": { "max_retries": 0 } });
    let (_, accepted) = distributor.call(Method::POST, "/distribution/submit", letter).await;
    distributor.status(accepted["distribution_id"].as_str().unwrap(), "failed").await;
    assert_eq!(distributor.call(Method::POST, "/distribution/erase", person).await.0, 200);
    let health = &listed(&distributor, "shop").await["delivery_health"];
    assert_eq!(
        json!([health["state"], health["last_error"]]),
        json!(["failing", "the error was erased with its message"])
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_template_that_cannot_be_filled_in_makes_its_destination_failing() {
    let distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    let broken = json!({ "transform_config": { "template": { "a": "${data.n // 0}" } } });
    super::options::register(&distributor, &receiver.url(), broken).await;
    let sent = distributor.submit("shop", json!({ "n": 1 }), json!({})).await;
    distributor.status(&sent, "failed").await;
    let health = listed(&distributor, "shop").await["delivery_health"].clone();
    assert_eq!(health["state"], "failing");
    assert!(health["last_error"].as_str().unwrap().contains("template"), "{health}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_test_ends_the_pause_of_a_repaired_receiver() {
    let distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    let id = distributor.register("shop", &receiver.url(), &[]).await.destination_id;
    distributor
        .execute(&format!("INSERT INTO lanes (lane, failures, paused_until) VALUES ('{id}', 9, 99999999999999)"));
    let (status, answer) = distributor.call(Method::POST, &format!("/destinations/{id}/test"), Value::Null).await;
    assert_eq!(status, 200, "{answer}");
    assert_eq!(receiver.wait_for(1).await[0].body["type"], "test");
}
