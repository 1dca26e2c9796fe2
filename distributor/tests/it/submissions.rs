//! What is submitted arrives, or ends as a failed delivery that can be replayed.

use std::collections::{BTreeMap, BTreeSet};

use distributor_api::audit::AuditLog;
use distributor_api::distribution::BatchDetails;
use reqwest::Method;
use serde::Deserialize;
use serde_json::{Value, json};
use test_support::ClosedPort;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use super::receiver::{Received, Receiver};
use super::service::Distributor;

#[tokio::test(flavor = "multi_thread")]
async fn failures_are_repeated_under_one_id_until_it_arrives() {
    let distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    receiver.answer_with(&[500, 500]);
    let secret = distributor.register("shop", &receiver.url(), &[]).await.secret;
    let callback = Receiver::start().await;
    let id = distributor.submit("shop", json!({ "n": 1 }), json!({ "callback_url": callback.url() })).await;
    let status = distributor.status(&id, "completed").await;
    assert_eq!(
        (&status["destinations"][0]["attempts"], &status["metrics"]["retry_count"]),
        (&json!(3), &json!(2)),
        "{status}"
    );
    let received = receiver.received();
    let ids: BTreeSet<&str> = received.iter().map(|request| request.header("webhook-id")).collect();
    assert_eq!((received.len(), ids.len()), (3, 1));
    assert!(received.iter().all(|request| request.is_signed_with(&secret)));
    assert_eq!((&received[2].body["type"], &received[2].body["data"]), (&json!("report"), &json!({ "n": 1 })));
    let told = &callback.wait_for(1).await[0].body;
    assert_eq!((&told["type"], &told["data"]["distribution_id"]), (&json!("distribution.completed"), &json!(id)));
    let attempts = distributor.get(&format!("/distribution/{id}/attempts")).await;
    let statuses: Vec<&Value> =
        attempts["attempts"].as_array().unwrap().iter().map(|one| &one["response_status"]).collect();
    assert_eq!(statuses, [500, 500, 200]);
}

#[tokio::test(flavor = "multi_thread")]
async fn what_is_given_up_can_be_replayed_under_the_same_id() {
    let distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    receiver.answer_with(&[400, 400]);
    distributor.register("shop", &receiver.url(), &[]).await;
    let id = distributor.submit("shop", json!(1), json!({ "max_retries": 1 })).await;
    let status = distributor.status(&id, "failed").await;
    assert!(status["destinations"][0]["error_message"].as_str().unwrap().contains("400"), "{status}");
    let path = |what: &str| format!("/distribution/{id}/{what}");
    assert_eq!(distributor.call(Method::POST, &path("cancel"), Value::Null).await.0, 409, "it has ended");
    let (status, answer) = distributor.call(Method::POST, &path("replay"), Value::Null).await;
    assert_eq!((status, &answer["replayed"]), (200, &json!(1)));
    distributor.status(&id, "completed").await;
    let received = receiver.received();
    assert_eq!((received.len(), received[0].header("webhook-id")), (3, received[2].header("webhook-id")));
    assert_eq!(distributor.call(Method::POST, &path("replay"), Value::Null).await.0, 409);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_outage_is_waited_out_and_does_not_count() {
    let distributor = Distributor::start().await;
    let away = ClosedPort::new();
    let address = away.addr;
    distributor.register("away", &format!("http://{address}/hook"), &[]).await;
    let other = Receiver::start().await;
    distributor.register("here", &other.url(), &[]).await;
    let mut ids = Vec::new();
    for n in 0..5 {
        ids.push(distributor.submit("away", json!(n), json!({ "max_retries": 0 })).await);
        distributor.submit("here", json!(n), json!({})).await;
    }
    other.wait_for(5).await;
    let receiver = Receiver::start_on(TcpListener::bind(address).await.unwrap());
    receiver.wait_for(5).await;
    for id in ids {
        distributor.status(&id, "completed").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_submission_is_the_first_one() {
    let distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    distributor.register("shop", &receiver.url(), &[]).await;
    let submit = |payload: i64| {
        let body = json!({ "data_type": "report", "payload": payload, "destinations": [{ "name": "shop" }], "options": { "idempotency_key": "k" } });
        distributor.call(Method::POST, "/distribution/submit", body)
    };
    let ((first, mine), (second, again), (other, refused)) = (submit(1).await, submit(1).await, submit(2).await);
    assert_eq!((first, second, other), (202, 200, 422));
    assert_eq!(mine["distribution_id"], again["distribution_id"]);
    assert_eq!(refused["error"], "IDEMPOTENCY_KEY_REUSED");
    distributor.status(mine["distribution_id"].as_str().unwrap(), "completed").await;
    assert_eq!(receiver.received().len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn what_was_accepted_arrives_once_although_the_distributor_dies() {
    const ROUNDS: usize = 5;
    const EACH: usize = 200;
    let mut distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    distributor.register("shop", &receiver.url(), &[]).await;
    let mut accepted: BTreeMap<usize, String> = BTreeMap::new();
    for round in 0..ROUNDS {
        let numbers = round * EACH..(round + 1) * EACH;
        // It dies while they arrive, at another moment each time.
        let mut submissions: JoinSet<_> = numbers.clone().map(|n| distributor.try_to_submit(n)).collect();
        for _ in 0..round * EACH / ROUNDS {
            accepted.extend(submissions.join_next().await.unwrap().unwrap());
        }
        distributor.kill().await;
        accepted.extend(submissions.join_all().await.into_iter().flatten());
        distributor.start_again().await;
        // The senders do not know what became of them, and send each a second time.
        let again: JoinSet<_> = numbers.map(|n| distributor.try_to_submit(n)).collect();
        for (n, id) in again.join_all().await.into_iter().map(Option::unwrap) {
            assert_eq!(*accepted.entry(n).or_insert_with(|| id.clone()), id);
        }
    }
    let arrived = || {
        let number = |one: &Received| one.body["data"].as_u64().unwrap();
        let all = receiver.received();
        let pairs = all.iter().map(|one| (number(one), one.header("webhook-id").to_owned()));
        pairs.collect::<BTreeSet<(u64, String)>>()
    };
    super::eventually("all arrive", async || (arrived().len() >= ROUNDS * EACH).then_some(())).await;
    for id in accepted.values() {
        distributor.status(id, "completed").await;
    }
    let numbers: BTreeSet<u64> = arrived().into_iter().map(|(n, _)| n).collect();
    assert_eq!(
        (numbers.len(), arrived().len()),
        (ROUNDS * EACH, ROUNDS * EACH),
        "a repetition has the id of the first"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn urgent_ones_overtake_and_lists_count() {
    let distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    let registered = distributor.register("shop", &receiver.url(), &[]).await;
    let path = format!("/destinations/{}", registered.destination_id);
    let pause = |status: &str| distributor.call(Method::PUT, &path, json!({ "status": status }));
    assert_eq!(pause("maintenance").await.0, 200);
    let one = |n: i64, priority: &str| json!({ "data_type": "report", "priority": priority, "payload": n, "destinations": [{ "name": "shop" }] });
    let low: Vec<Value> = (0..1_000).map(|n| one(n, "low")).collect();
    let batch = json!({ "distributions": low });
    assert_eq!(distributor.call(Method::POST, "/distribution/bulk-submit", batch).await.0, 202);
    let critical = one(-1, "critical");
    assert_eq!(distributor.call(Method::POST, "/distribution/submit", critical).await.0, 202);
    pause("active").await;
    let received = receiver.wait_for(1_001).await;
    let place = received.iter().position(|one| one.body["data"] == -1).unwrap();
    assert!(place < 20, "it came as number {place}");
    super::eventually("all have ended", async || {
        let list = distributor.get("/distribution/list?limit=5&status=completed&from_date=2026-01-01").await;
        (list["pagination"]["total_count"] == 1_001 && list["distributions"].as_array().unwrap().len() == 5)
            .then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn all_that_failed_in_a_period_can_be_replayed() {
    let distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    receiver.answer_with(&[400, 400, 400]);
    let registered = distributor.register("shop", &receiver.url(), &[]).await;
    for n in 0..3 {
        let id = distributor.submit("shop", json!(n), json!({ "max_retries": 0 })).await;
        distributor.status(&id, "failed").await;
    }
    let path = format!("/destinations/{}/replay", registered.destination_id);
    let replay = |from: &str| distributor.call(Method::POST, &path, json!({ "from": from }));
    assert_eq!(replay("2999-01-01").await, (200, json!({ "replayed": 0 })));
    assert_eq!(replay("soon").await.0, 400);
    assert_eq!(replay("2026-01-01").await, (200, json!({ "replayed": 3 })));
    receiver.wait_for(6).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_is_accepted_as_a_whole_and_once() {
    let distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    distributor.register("shop", &receiver.url(), &[]).await;
    let one = |n: i64, to: &str| json!({ "data_type": "report", "payload": n, "destinations": [{ "name": to }] });
    let submit = |distributions: Vec<Value>| {
        let body = json!({ "tenant_id": "t1", "distributions": distributions, "options": { "idempotency_key": "k" } });
        distributor.call(Method::POST, "/distribution/bulk-submit", body)
    };
    let (status, refused) = submit(vec![one(1, "shop"), one(2, "unknown")]).await;
    assert_eq!(
        (status, &refused["details"]["field"]),
        (400, &json!("distributions[1].destinations[0].name")),
        "{refused}"
    );
    let list = distributor.get("/distribution/list").await;
    assert_eq!(list["pagination"]["total_count"], 0, "nothing of it is kept");

    let all: Vec<Value> = (0..30).map(|n| one(n, "shop")).collect();
    let (first, accepted) = submit(all.clone()).await;
    let (second, again) = submit(all).await;
    assert_eq!((first, second, submit(vec![one(1, "shop")]).await.0), (202, 200, 422));
    assert_eq!(accepted["distribution_ids"], again["distribution_ids"]);
    assert_eq!(accepted["accepted_distributions"], 30);
    let path = format!("/distribution/batch/{}/status", accepted["batch_id"].as_str().unwrap());
    let ended = super::eventually("the batch ends", async || {
        let answer = distributor.get(&path).await;
        (answer["status"] == "completed").then_some(answer)
    })
    .await;
    assert_eq!(
        (&ended["summary"]["successful_destinations"], &ended["distributions"][0]["tenant_id"]),
        (&json!(30), &json!("t1")),
        "{ended}"
    );
    assert_eq!(receiver.received().len(), 30);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_database_refuses_and_says_so() {
    // Only on SQLite, because the limit is that of its file.
    let distributor = Distributor::start_on(None, &["--keep-max-gb=0.000001"]).await;
    let body = json!({ "data_type": "report", "payload": 1 });
    super::eventually("it is full", async || {
        let (status, answer) = distributor.call(Method::POST, "/distribution/submit", body.clone()).await;
        (status == 503 && answer["message"].as_str().unwrap().contains("KEEP_MAX_GB")).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_audit_log_tells_who_did_what() {
    let distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    distributor.register("shop", &receiver.url(), &[]).await;
    let id = distributor.submit("shop", json!(1), json!({})).await;
    distributor.status(&id, "completed").await;
    let log: AuditLog = distributor.get_as("/distribution/audit?from_date=2026-01-01&limit=3").await;
    let actions: Vec<_> = log.entries.iter().map(|one| one.action.as_str()).collect();
    assert_eq!(actions, ["submit", "register"], "{log:?}");
    assert_eq!(log.entries[0].resource_id, id);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_is_sent_one_after_the_other_and_stops_at_a_failure() {
    let distributor = Distributor::start().await;
    let (receiver, caller) = (Receiver::start().await, Receiver::start().await);
    distributor.register("shop", &receiver.url(), &[]).await;
    receiver.answer_with(&[200, 200, 410]);
    let one = |n: usize| json!({ "data_type": "tick", "payload": n, "destinations": [{ "name": "shop" }] });
    let body = json!({
        "distributions": (0..5).map(one).collect::<Vec<_>>(),
        "options": { "parallel_execution": false, "fail_fast": true, "callback_url": caller.url() },
    });
    let (status, accepted) = distributor.call(Method::POST, "/distribution/bulk-submit", body).await;
    assert_eq!(status, 202, "{accepted}");
    let told = caller.wait_for(1).await.remove(0).body;
    assert_eq!((&told["type"], &told["data"]["status"]), (&json!("batch.completed"), &json!("failed")));
    let batch = BatchDetails::deserialize(&told["data"]).unwrap();
    let statuses: Vec<_> = batch.distributions.iter().map(|one| one.status.name()).collect();
    assert_eq!(statuses, ["completed", "completed", "failed", "cancelled", "cancelled"]);
    let numbers: Vec<Value> = receiver.received().iter().map(|one| one.body["data"].clone()).collect();
    assert_eq!(numbers, [json!(0), json!(1), json!(2)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replay_or_a_change_does_not_disturb_the_order_of_a_batch() {
    let distributor = Distributor::start().await;
    let (receiver, caller) = (Receiver::start().await, Receiver::start().await);
    let shop = distributor.register("shop", &receiver.url(), &[]).await;
    let shop = format!("/destinations/{}", shop.destination_id);
    // The first one fails, and the second one has to wait.
    receiver.answer_with(&[400, 503]);
    let one = |n: usize| json!({ "data_type": "tick", "payload": n, "destinations": [{ "name": "shop" }], "options": { "max_retries": 0 } });
    let body = json!({
        "distributions": (0..4).map(one).collect::<Vec<_>>(),
        "options": { "parallel_execution": false, "callback_url": caller.url() },
    });
    let (_, accepted) = distributor.call(Method::POST, "/distribution/bulk-submit", body).await;
    receiver.wait_for(2).await;
    let first = accepted["distribution_ids"][0].as_str().unwrap();
    let (status, answer) = distributor.call(Method::POST, &format!("/distribution/{first}/replay"), json!({})).await;
    assert_eq!(status, 200, "{answer}");
    assert_eq!(distributor.call(Method::PUT, &shop, json!({ "tags": ["new"] })).await.0, 200);
    let told = caller.wait_for(1).await.remove(0).body;
    assert_eq!(told["type"], "batch.completed");
    distributor.status(first, "completed").await;
    let numbers: Vec<i64> = receiver.received().iter().filter_map(|one| one.body["data"].as_i64()).collect();
    let place = |n| numbers.iter().rposition(|sent| *sent == n);
    assert!(place(1) < place(2) && place(2) < place(3), "{numbers:?}");
}
