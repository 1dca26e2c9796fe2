//! Messages can be found, opened and sent again, and they say why they wait.

use access::{ADMIN, CUSTOMER};
use reqwest::Method;
use serde_json::{Value, json};
use test_support::ClosedPort;
use uuid::Uuid;

use super::events::order;
use super::eventually;
use super::receiver::{Receiver, serve};
use super::service::Distributor;

/// A field of each message that a query lists.
async fn listed(distributor: &Distributor, query: &str, field: &str) -> Vec<Value> {
    let list = distributor.get(&format!("/messages?{query}")).await;
    let messages = list["messages"].as_array().unwrap();
    messages.iter().map(|message| message[field].clone()).collect()
}

/// The path of a distribution's first message.
async fn message_of(distributor: &Distributor, distribution: &str) -> String {
    let status = distributor.get(&format!("/distribution/{distribution}/status")).await;
    format!("/messages/{}", status["destinations"][0]["webhook_id"].as_str().unwrap())
}

async fn resend(distributor: &Distributor, message: &str) -> (u16, Value) {
    distributor.call(Method::POST, &format!("{message}/resend"), Value::Null).await
}

async fn set_status(distributor: &Distributor, destination: &str, status: &str) {
    let path = format!("/destinations/{destination}");
    assert_eq!(distributor.call(Method::PUT, &path, json!({ "status": status })).await.0, 200);
}

/// Waits until a distribution's status and its first message both give this reason, and its detail has these words.
async fn waits_for(distributor: &Distributor, distribution: &str, reason: &str, words: &str) -> Value {
    let message = message_of(distributor, distribution).await;
    eventually(reason, async || {
        let status = distributor.get(&format!("/distribution/{distribution}/status")).await;
        let waiting = distributor.get(&message).await["waiting"].clone();
        let agree = waiting["reason"] == reason && status["destinations"][0]["waiting"]["reason"] == reason;
        (agree && waiting["detail"].as_str()?.contains(words)).then_some(waiting)
    })
    .await
}

fn assert_conflict((status, error): (u16, Value), words: &str) {
    assert!(status == 409 && error["message"].as_str().unwrap().contains(words), "{status} {error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_are_found_by_destination_status_reference_type_and_time() {
    let distributor = Distributor::start().await;
    let (receiver, broken) = (Receiver::start().await, Receiver::start().await);
    let shop = distributor.register("shop", &receiver.url(), &["delivery_*"]).await;
    distributor.register("broken", &broken.url(), &[]).await;
    let id = Uuid::now_v7().to_string();
    let record = order(&id, &["pending", "assigned"]);
    distributor.kv.client().put(&format!("delivery:{id}"), &record).await.unwrap();
    let received = receiver.wait_for(2).await;
    broken.answer_with(&[500]);
    let failed = distributor.submit("broken", json!({ "reference": 7 }), json!({ "max_retries": 0 })).await;
    distributor.status(&failed, "failed").await;
    eventually("nothing waits", async || listed(&distributor, "status=waiting", "type").await.is_empty().then_some(()))
        .await;

    let events = ["delivery_assigned", "delivery_pending"];
    let to_shop = format!("destination_id={}", shop.destination_id);
    for (query, types) in [
        (&*to_shop, &events[..]),
        ("reference=A-1042", &events),
        ("status=success&from_date=2020-01-01", &events),
        ("status=failed", &["report"]),
        ("reference=7", &["report"]),
        ("type=delivery_pending", &["delivery_pending"]),
        (&format!("{to_shop}&status=failed"), &[]),
        ("reference=A-104", &[]),
        ("to_date=2020-01-01", &[]),
    ] {
        assert_eq!(listed(&distributor, query, "type").await, types, "{query}");
    }
    for query in ["status=sent", "before=x", "limit=0", "from_date=soon"] {
        let (status, error) = distributor.call(Method::GET, &format!("/messages?{query}"), Value::Null).await;
        assert_eq!((status, error["details"]["field"].as_str()), (400, query.split('=').next()));
    }

    let opened = distributor.get(&format!("/messages/{}", received[0].header("webhook-id"))).await;
    assert_eq!((&opened["payload"], &opened["order_id"]), (&received[0].body["data"], &json!(id)));
    assert_eq!(opened["attempt_log"][0]["response_status"], 200);
    assert_eq!(distributor.call(Method::GET, "/messages/none", Value::Null).await.0, 404);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_message_is_sent_again_with_its_id_and_its_attempts_go_on() {
    let distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    let shop = distributor.register("shop", &receiver.url(), &[]).await;
    receiver.answer_with(&[500]);
    let id = distributor.submit("shop", json!(1), json!({ "max_retries": 0 })).await;
    let message = message_of(&distributor, &id).await;
    distributor.status(&id, "failed").await;
    for _ in 0..2 {
        assert_eq!(resend(&distributor, &message).await.0, 200);
        distributor.status(&id, "completed").await;
    }
    let opened = distributor.get(&message).await;
    let log = opened["attempt_log"].as_array().unwrap().iter();
    let log: Vec<_> = log.map(|each| json!([each["attempt_number"], each["error"]])).collect();
    let error = "the receiver answered 500 Internal Server Error";
    assert_eq!(json!(log), json!([[1, error], [2, null], [3, null]]));
    for received in receiver.wait_for(3).await {
        assert!(opened["webhook_id"] == received.header("webhook-id") && received.is_signed_with(&shop.secret));
    }
    assert_eq!(distributor.get("/distribution/stats").await["destinations"][0]["total"], 1);

    // The numbers also go on when the old attempts were deleted.
    distributor.execute("DELETE FROM distribution_attempts");
    assert_eq!(resend(&distributor, &message).await.0, 200);
    distributor.status(&id, "completed").await;
    assert_eq!(distributor.get(&message).await["attempt_log"][0]["attempt_number"], 4);

    let unregistered = distributor.submit_to("REST", &receiver.url(), json!(2)).await;
    distributor.status(&unregistered, "completed").await;
    let message = message_of(&distributor, &unregistered).await;
    assert_eq!(resend(&distributor, &message).await.0, 200);
    assert_eq!(receiver.wait_for(6).await[5].body["data"], 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_test_reaches_an_inactive_destination() {
    let distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    let shop = distributor.register("shop", &receiver.url(), &[]).await.destination_id;
    receiver.answer_with(&[410]);
    let id = distributor.submit("shop", json!(1), json!({})).await;
    distributor.status(&id, "failed").await;
    let message = message_of(&distributor, &id).await;
    let post = async |path: String, body| distributor.call(Method::POST, &path, body).await;
    let replay = async || post(format!("/distribution/{id}/replay"), Value::Null).await;
    let advice = "is inactive; set its status to active";
    assert_conflict(resend(&distributor, &message).await, advice);
    assert_conflict(replay().await, advice);
    let period = json!({ "from": "2020-01-01" });
    assert_conflict(post(format!("/destinations/{shop}/replay"), period).await, advice);

    let (_, test) = post(format!("/destinations/{shop}/test"), Value::Null).await;
    distributor.status(test["distribution_id"].as_str().unwrap(), "completed").await;

    distributor.execute("DELETE FROM destinations");
    assert_conflict(resend(&distributor, &message).await, "\"shop\" was deleted");
    assert_conflict(replay().await, "\"shop\" was deleted");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replay_says_which_destination_it_leaves_out() {
    let distributor = Distributor::start().await;
    let (gone, broken) = (Receiver::start().await, Receiver::start().await);
    for (name, receiver, answer) in [("gone", &gone, 410), ("broken", &broken, 500)] {
        distributor.register(name, &receiver.url(), &["letter"]).await;
        receiver.answer_with(&[answer]);
    }
    let letter = json!({ "data_type": "letter", "payload": 1, "options": { "max_retries": 0 } });
    let (_, accepted) = distributor.call(Method::POST, "/distribution/submit", letter).await;
    let id = accepted["distribution_id"].as_str().unwrap();
    distributor.status(id, "failed").await;
    let (_, replay) = distributor.call(Method::POST, &format!("/distribution/{id}/replay"), Value::Null).await;
    assert_eq!(replay["replayed"], 1);
    assert!(replay["warnings"][0].as_str().unwrap().contains("\"gone\" is inactive"), "{replay}");
    broken.wait_for(2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_erased_message_has_no_payload_and_no_reference() {
    let distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    distributor.register("shop", &receiver.url(), &["letter"]).await;
    let person = json!({ "data_subject": "anna" });
    let letter = json!({ "data_type": "letter", "payload": { "reference": "for-anna" }, "metadata": person });
    let (_, accepted) = distributor.call(Method::POST, "/distribution/submit", letter).await;
    let id = accepted["distribution_id"].as_str().unwrap();
    distributor.status(id, "completed").await;
    super::lists::written(&distributor).await;
    assert_eq!(distributor.call(Method::POST, "/distribution/erase", person).await.0, 200);
    assert!(!distributor.stores("for-anna"));
    let message = message_of(&distributor, id).await;
    assert_eq!(distributor.get(&message).await["payload"], Value::Null);
    assert_conflict(resend(&distributor, &message).await, "erased");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_message_says_why_it_waits() {
    let distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    let shop = distributor.register("shop", &receiver.url(), &[]).await.destination_id;
    set_status(&distributor, &shop, "maintenance").await;
    let id = distributor.submit("shop", json!(1), json!({ "max_retries": 10 })).await;
    waits_for(&distributor, &id, "maintenance", "set its status").await;
    // A worker takes the message for a moment to learn of the maintenance, and meanwhile it "is being sent".
    let message = message_of(&distributor, &id).await;
    eventually("the rejection names the maintenance", async || {
        let (status, error) = resend(&distributor, &message).await;
        assert_eq!(status, 409, "{error}");
        error["message"].as_str().unwrap().contains("maintenance").then_some(())
    })
    .await;
    receiver.answer_with(&[500; 10]);
    set_status(&distributor, &shop, "active").await;
    let waiting = waits_for(&distributor, &id, "backoff", "500").await;
    assert!(waiting["next_attempt_at"].is_string());

    let closed = ClosedPort::new();
    let down = format!("http://{}/", closed.addr);
    let first = distributor.submit_to("REST", &down, json!(1)).await;
    assert_eq!(distributor.error_of(&first).await, "no connection: Connection refused");
    let second = distributor.submit_to("REST", &down, json!(2)).await;
    waits_for(&distributor, &second, "receiver_paused", "Connection refused").await;

    let silent = serve(axum::Router::new().fallback(std::future::pending::<()>)).await;
    let silent = distributor.register("silent", &silent, &[]).await.destination_id;
    let one = json!({ "data_type": "report", "payload": 1, "destinations": [{ "name": "silent" }] });
    let batch = json!({ "distributions": [one, one], "options": { "parallel_execution": false } });
    assert_eq!(distributor.call(Method::POST, "/distribution/bulk-submit", batch).await.0, 202);
    let to_silent = format!("destination_id={silent}");
    let ids = listed(&distributor, &to_silent, "distribution_id").await;
    waits_for(&distributor, ids[0].as_str().unwrap(), "sequential_batch", "has not ended").await;
    waits_for(&distributor, ids[1].as_str().unwrap(), "sending", "being sent").await;
    for (status, ids) in [("pending", &ids[..1]), ("processing", &ids[1..]), ("waiting", &ids)] {
        let query = format!("{to_silent}&status={status}");
        assert_eq!(listed(&distributor, &query, "distribution_id").await, ids);
    }

    // More than one receiver gets at a time.
    let batch = json!({ "distributions": vec![one; 300] });
    assert_eq!(distributor.call(Method::POST, "/distribution/bulk-submit", batch).await.0, 202);
    let waiting = listed(&distributor, &to_silent, "waiting").await;
    assert!(waiting.iter().any(|waiting| waiting["reason"] == "queued"));
    let destination = distributor.get(&format!("/destinations/{silent}")).await;
    assert_eq!(destination["delivery_health"]["backlog"], 302);
}

#[tokio::test(flavor = "multi_thread")]
async fn customers_see_and_resend_only_their_own_messages() {
    let mut distributor = Distributor::start_closed(&["--allow-nets=127.0.0.0/8"]).await;
    let receiver = Receiver::start().await;
    let mut messages = Vec::new();
    for (key, name) in [(ADMIN, "staff"), (CUSTOMER, "shop")] {
        distributor.act_as(key);
        let id = distributor.register(name, &receiver.url(), &[]).await.destination_id;
        let (_, test) = distributor.call(Method::POST, &format!("/destinations/{id}/test"), Value::Null).await;
        let id = test["distribution_id"].as_str().unwrap();
        distributor.status(id, "completed").await;
        messages.push(message_of(&distributor, id).await);
    }
    assert_eq!(listed(&distributor, "", "destination").await, ["shop"]);
    assert_eq!(distributor.call(Method::GET, &messages[0], Value::Null).await.0, 404);
    assert_eq!(resend(&distributor, &messages[0]).await.0, 404);
    assert_eq!(resend(&distributor, &messages[1]).await.0, 200);
    receiver.wait_for(3).await;
    let audit = distributor.get("/distribution/audit").await;
    assert!(messages[1].ends_with(audit["entries"][0]["details"]["webhook_id"].as_str().unwrap()));
    distributor.act_as(ADMIN);
    assert_eq!(listed(&distributor, "", "destination").await, ["shop", "staff"]);

    distributor.execute(
        "UPDATE distribution_jobs SET owner = 'other'; INSERT INTO list_changes SELECT id FROM distribution_jobs",
    );
    assert!(listed(&distributor, "", "destination").await.is_empty());
    assert_eq!(resend(&distributor, &messages[1]).await.0, 404);
}
