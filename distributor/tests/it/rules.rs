//! Rules, and what is known about a person.

use reqwest::Method;
use serde_json::{Value, json};
use uuid::Uuid;

use super::events::order;
use super::receiver::Receiver;
use super::service::Distributor;

#[tokio::test(flavor = "multi_thread")]
async fn rules_decide_who_gets_what() {
    let distributor = Distributor::start().await;
    let (shop, lake) = (Receiver::start().await, Receiver::start().await);
    distributor.register("shop", &shop.url(), &["order"]).await;
    distributor.register("lake", &lake.url(), &[]).await;
    let add = |rule: Value| distributor.call(Method::POST, "/distribution/rules", rule);
    for (rule, field) in [
        (json!({ "name": "a", "actions": {} }), "actions"),
        (json!({ "name": "a", "actions": { "destinations": ["sea"] } }), "actions.destinations[0]"),
        (
            json!({ "name": "a", "conditions": { "when": "weight > 5" }, "actions": { "drop": true } }),
            "conditions.when",
        ),
        (json!({ "name": "a", "actions": { "template": "${data.n" } }), "actions.template"),
    ] {
        let (status, refused) = add(rule).await;
        assert_eq!((status, &refused["details"]["field"]), (400, &json!(field)), "{refused}");
    }
    let heavy = json!({ "name": "heavy", "conditions": { "when": "payload.weight > 5" }, "actions": { "destinations": ["lake"], "priority": "high",
        "template": { "kilos": "${data.weight}", "text": "${data.weight} kg" } } });
    assert_eq!(add(heavy.clone()).await.0, 201);
    assert_eq!(add(heavy).await.0, 409);
    let tests = json!({ "name": "tests", "priority": 9, "conditions": { "events": ["order"], "when": "data.test" }, "actions": { "drop": true } });
    assert_eq!(add(tests.clone()).await.0, 201);
    let publish = async |payload: Value| {
        let body = json!({ "data_type": "order", "payload": payload });
        let (_, accepted) = distributor.call(Method::POST, "/distribution/submit", body).await;
        accepted["destinations_count"].as_i64().unwrap()
    };
    assert_eq!(publish(json!({ "weight": 7.5 })).await, 2);
    assert_eq!(publish(json!({ "weight": 2 })).await, 1);
    assert_eq!(publish(json!({ "weight": 9, "test": true })).await, 0);
    assert_eq!(lake.wait_for(1).await[0].body["data"], json!({ "kilos": 7.5, "text": "7.5 kg" }));
    assert_eq!(shop.wait_for(2).await.len(), 2);

    let mut off = tests;
    off["enabled"] = json!(false);
    assert_eq!(distributor.call(Method::PUT, "/distribution/rules", off).await.0, 200);
    assert_eq!(publish(json!({ "weight": 1, "test": true })).await, 1);
    // Orders are followed for a rule alone.
    let failed = json!({ "name": "failed", "conditions": { "events": ["delivery_failed"] }, "actions": { "destinations": ["lake"] } });
    assert_eq!(add(failed).await.0, 201);
    let id = Uuid::now_v7().to_string();
    let kv = distributor.kv.client();
    kv.put(&format!("delivery:{id}"), &order(&id, &["pending", "failed"])).await.unwrap();
    assert_eq!(lake.wait_for(2).await[1].body["data"]["id"], json!(id));
    let misspelt = json!({ "name": "b", "conditions": { "event": ["order"] }, "actions": { "drop": true } });
    assert_eq!(add(misspelt).await.0, 400);

    let rules = distributor.get("/distribution/rules").await;
    assert_eq!((&rules["rules"][0]["name"], &rules["rules"][1]["name"]), (&json!("tests"), &json!("failed")));
    let unknown = json!({ "name": "other", "actions": { "drop": true } });
    assert_eq!(distributor.call(Method::PUT, "/distribution/rules", unknown).await.0, 404);

    let stats = distributor.get("/distribution/stats?hours=1").await;
    assert_eq!((&stats["data_types"][0]["data_type"], &stats["data_types"][0]["total"]), (&json!("order"), &json!(4)));
    assert_eq!(distributor.call(Method::GET, "/distribution/stats?hours=0", Value::Null).await.0, 400);
}

#[tokio::test(flavor = "multi_thread")]
async fn what_is_known_about_a_person_is_handed_over_and_erased() {
    let distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    distributor.register("shop", &receiver.url(), &["letter"]).await;
    // It stays in the stream too.
    drop(distributor.stream("/reporting/stream", None).await);
    let secret = "Anna-lives-in-Via-Appia-7-".repeat(400);
    let letter = |person: &str, text: &str| {
        let body =
            json!({ "data_type": "letter", "payload": { "text": text }, "metadata": { "data_subject": person } });
        distributor.call(Method::POST, "/distribution/submit", body)
    };
    for (person, text) in [("anna", secret.as_str()), ("anna", &secret), ("ben", "Ben-lives-elsewhere")] {
        assert_eq!(letter(person, text).await.0, 202);
    }
    receiver.wait_for(3).await;
    let about = |call: &str, person: &str| {
        let path = format!("/distribution/{call}");
        let body = json!({ "data_subject": person });
        let distributor = &distributor;
        async move { distributor.call(Method::POST, &path, body).await }
    };
    let (_, export) = about("export", "anna").await;
    let found = export["distributions"].as_array().unwrap();
    assert_eq!((found.len(), &found[1]["payload"]["text"]), (2, &json!(secret)));
    assert!(distributor.stores("Via-Appia-7"), "it is stored");

    assert_eq!(about("erase", "anna").await, (200, json!({ "erased": 2 })));
    assert!(!distributor.stores("Via-Appia-7"), "nothing is left");
    assert!(distributor.stores("Ben-lives"));
    assert_eq!(about("export", "anna").await.1["distributions"], json!([]));
    assert_eq!(about("export", "ben").await.1["distributions"].as_array().unwrap().len(), 1);
    assert_eq!(about("erase", "").await.0, 400);
}
