//! Tenants: suspension, rate limits and retention.

use access::{ADMIN, CUSTOMER};
use db::testing::Server;
use reqwest::Method;
use serde_json::{Value, json};
use uuid::Uuid;

use super::events::order;
use super::eventually;
use super::receiver::Receiver;
use super::service::Distributor;

const LOCAL: [&str; 1] = ["--allow-nets=127.0.0.0/8"];
const DAY_MS: u64 = 86_400_000;

async fn status_of(distributor: &Distributor, path: &str) -> u16 {
    distributor.call(Method::GET, path, Value::Null).await.0
}

/// Changes a tenant as an admin of `default`, and stays in that role.
async fn change(distributor: &mut Distributor, tenant: &str, change: Value) -> Value {
    distributor.act_as(ADMIN);
    let (status, response) = distributor.call(Method::PATCH, &format!("/tenants/{tenant}"), change).await;
    assert_eq!(status, 200, "{response}");
    response
}

fn values<'a>(list: &'a Value, field: &str) -> Vec<&'a str> {
    let items = list.as_array().unwrap().iter();
    items.map(|item| item[field].as_str().unwrap()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_suspended_tenant_is_rejected_and_its_messages_wait_beyond_their_expiry() {
    let mut distributor = Distributor::start_closed(&LOCAL).await;
    let (receiver, other) = (Receiver::start().await, Receiver::start().await);
    distributor.act_in(ADMIN, "other");
    distributor.register("shop", &other.url(), &[]).await;
    distributor.act_in(ADMIN, "acme");
    let shop = distributor.register("shop", &receiver.url(), &["delivery_*"]).await;
    let mut stream = distributor.stream("/reporting/stream", None).await;
    let maintenance = json!({ "status": "maintenance" });
    distributor.call(Method::PATCH, &format!("/destinations/{}", shop.destination_id), maintenance).await;
    let id = distributor.submit("shop", json!("before"), json!({})).await;

    let suspended =
        change(&mut distributor, "acme", json!({ "status": "suspended", "suspension_reason": "unpaid" })).await;
    assert!(suspended["status"] == "suspended" && suspended["suspended_at"].is_string());
    distributor.act_in(CUSTOMER, "acme");
    let (status, error) = distributor.call(Method::GET, "/destinations/list", Value::Null).await;
    assert!(status == 403 && error["message"].as_str().unwrap().contains("unpaid"), "{error}");
    assert_eq!(distributor.get("/tenants/acme").await["suspension_reason"], "unpaid");

    let order_id = Uuid::now_v7().to_string();
    let mut record = order(&order_id, &["pending"]);
    record["tenant"] = json!("acme");
    distributor.kv.set(&format!("delivery:{order_id}"), &record);
    while let Ok(Some(chunk)) = stream.chunk().await {
        assert!(!String::from_utf8_lossy(&chunk).contains(&order_id), "the stream goes on");
    }
    // The suspension began a week ago, the first message expired yesterday, and the maintenance is over.
    distributor
        .restart_after(&format!(
            "UPDATE tenant_settings SET suspended_at = suspended_at - 7 * CAST({DAY_MS} AS BIGINT);
             UPDATE jobs SET expires_at = expires_at - 4 * {DAY_MS} WHERE due_at < 253402300800000 AND kind = 'deliver';
             UPDATE jobs SET due_at = 0 WHERE due_at < 253402300800000;
             UPDATE destinations SET status = 'active'; DELETE FROM lanes"
        ))
        .await;
    eventually("both are on hold", async || (distributor.count("suspended_deliveries") == 2).then_some(())).await;
    distributor.act_in(ADMIN, "other");
    distributor.submit("shop", json!(1), json!({})).await;
    other.wait_for(1).await;
    assert!(receiver.received().is_empty());

    let resumed = change(&mut distributor, "acme", json!({ "status": "active" })).await;
    assert!(resumed["suspension_reason"].is_null() && resumed["suspended_at"].is_null());
    receiver.wait_for(2).await;
    // Polling the API for this would use up the tenant's rate limit.
    eventually("the results are recorded", async || (distributor.count("jobs") == 0).then_some(())).await;
    for tenant in ["default", "acme"] {
        distributor.act_in(ADMIN, tenant);
        let audit = distributor.get("/distribution/audit?limit=2").await;
        assert_eq!(values(&audit["entries"], "action"), ["resume", "suspend"]);
        assert_eq!(audit["entries"][1]["details"]["tenant"]["suspension_reason"], "unpaid");
    }
    assert_eq!(distributor.status(&id, "completed").await["destinations"][0]["status"], "success");
}

#[tokio::test(flavor = "multi_thread")]
async fn more_messages_than_one_transaction_releases_go_on_after_a_reset() {
    const COUNT: usize = 520;
    let (distributor, receiver) = (Distributor::start().await, Receiver::start().await);
    let shop = distributor.register("shop", &receiver.url(), &[]).await;
    let shop = format!("/destinations/{}", shop.destination_id);
    distributor.call(Method::PATCH, &shop, json!({ "status": "maintenance" })).await;
    let one = json!({ "data_type": "t", "payload": 1, "destinations": [{ "name": "shop" }] });
    let batch = json!({ "distributions": vec![one; COUNT] });
    let (_, batch) = distributor.call(Method::POST, "/distribution/bulk-submit", batch).await;

    // Written directly, so that this distributor still takes the requests of the tenant.
    distributor.execute("INSERT INTO tenant_settings (tenant, suspended_at, updated_at) VALUES ('default', 1, 1)");
    distributor.call(Method::PATCH, &shop, json!({ "status": "active" })).await;
    eventually("all are on hold", async || (distributor.count("suspended_deliveries") == COUNT).then_some(())).await;
    let first = format!("/distribution/{}/status", batch["distribution_ids"][0].as_str().unwrap());
    assert_eq!(distributor.get(&first).await["destinations"][0]["waiting"]["reason"], "tenant_suspended");

    distributor.call(Method::PATCH, "/tenants/default", json!({ "name": "We" })).await;
    assert_eq!(status_of(&distributor, &first).await, 403);
    assert_eq!(distributor.call(Method::DELETE, "/tenants/default", Value::Null).await.0, 200);
    receiver.wait_for(COUNT).await;
    assert_eq!(distributor.count("suspended_deliveries"), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_admins_of_the_default_tenant_see_and_change_others() {
    let mut distributor = Distributor::start_closed(&LOCAL).await;
    distributor.act_in(CUSTOMER, "acme");
    distributor.register("shop", "http://127.0.0.1:9/", &[]).await;
    let limited = change(&mut distributor, "b", json!({ "rate_limit_requests": 10, "retention_days": 7 })).await;
    assert_eq!((&limited["burst_limit"], &limited["rate_limit_window_seconds"]), (&json!(10), &json!(60)));
    let changed = change(&mut distributor, "b", json!({ "rate_limit_requests": null })).await;
    assert_eq!((&changed["rate_limit_requests"], &changed["retention_days"]), (&json!(1000), &json!(7)));
    assert!(change(&mut distributor, "b", changed).await["warnings"].is_null(), "what was read can be sent back");
    assert_eq!(values(&distributor.get("/tenants").await["tenants"], "id"), ["acme", "b", "default"]);
    assert_eq!(values(&distributor.get("/tenants?limit=1&offset=1").await["tenants"], "id"), ["b"]);
    for (field, value) in [("retention_days", json!(0)), ("burst_limit", json!(-1)), ("name", json!("a\nb"))] {
        let (status, error) = distributor.call(Method::PATCH, "/tenants/b", json!({ field: value })).await;
        assert!(status == 400 && error["details"]["field"] == field, "{error}");
    }
    assert_eq!(status_of(&distributor, "/tenants/a%00b").await, 404);

    for (key, tenant) in [(ADMIN, "acme"), (CUSTOMER, "default")] {
        distributor.act_in(key, tenant);
        assert_eq!(values(&distributor.get("/tenants").await["tenants"], "id"), [tenant]);
        assert_eq!(status_of(&distributor, "/tenants/b").await, 404);
        for method in [Method::PATCH, Method::DELETE] {
            assert_eq!(distributor.call(method, &format!("/tenants/{tenant}"), json!({})).await.0, 403);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_has_its_own_rate_limit() {
    let mut distributor = Distributor::start_closed(&[]).await;
    change(&mut distributor, "acme", json!({ "rate_limit_requests": 3, "rate_limit_window_seconds": 86_400 })).await;
    for (tenant, expected) in [("acme", [200, 200, 200, 429]), ("other", [200; 4])] {
        distributor.act_in(CUSTOMER, tenant);
        for status in expected {
            assert_eq!(status_of(&distributor, "/destinations/list").await, status);
        }
    }
    change(&mut distributor, "acme", json!({ "rate_limit_requests": 5 })).await;
    distributor.act_in(CUSTOMER, "acme");
    assert_eq!(status_of(&distributor, "/destinations/list").await, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn each_tenant_keeps_its_distributions_for_its_own_time() {
    let mut distributor = Distributor::start_closed(&[]).await;
    change(&mut distributor, "short", json!({ "retention_days": 2 })).await;
    change(&mut distributor, "long", json!({ "retention_days": 365 })).await;
    let (mut ids, mut aging) = (Vec::new(), String::new());
    for (tenant, age_days, expected) in [
        ("long", 200, 200),
        ("long", 366, 404),
        ("usual", 89, 200),
        ("usual", 91, 404),
        ("short", 1, 200),
        ("short", 3, 404),
        ("short", 4, 404),
    ] {
        distributor.act_in(ADMIN, tenant);
        let body = json!({ "data_type": "t", "payload": 1 });
        let (_, accepted) = distributor.call(Method::POST, "/distribution/submit", body).await;
        let id = accepted["distribution_id"].as_str().unwrap().to_owned();
        aging += &format!(
            "UPDATE distribution_jobs SET completed_at = completed_at - {} WHERE id = '{id}';",
            age_days * DAY_MS
        );
        ids.push((tenant, id, expected));
    }
    distributor.restart_after(&aging).await;
    eventually("old ones are deleted", async || (distributor.count("distribution_jobs") <= 3).then_some(())).await;
    for (tenant, id, expected) in ids {
        distributor.act_in(ADMIN, tenant);
        assert_eq!(status_of(&distributor, &format!("/distribution/{id}/status")).await, expected, "{tenant}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn changes_reach_the_other_distributors_of_a_database() {
    let one =
        Distributor::start_on(Some(Server::shared().expect("PostgreSQL must be installed").new_database()), &[]).await;
    let two = one.another().await;
    let submits_with = async |status: u16| {
        let submitted =
            async || two.call(Method::POST, "/distribution/submit", json!({ "data_type": "t", "payload": 1 })).await;
        eventually(&format!("the other answers {status}"), async || (submitted().await.0 == status).then_some(()))
            .await;
    };
    for (method, path, body, status) in [
        (Method::PATCH, "/tenants/default", json!({ "status": "suspended" }), 403),
        (Method::DELETE, "/tenants/default", Value::Null, 202),
        (Method::POST, "/data-types", json!({ "name": "t", "schema": { "type": "string" } }), 400),
        (Method::PATCH, "/data-types/t", json!({ "schema": { "type": "number" } }), 202),
        (Method::PATCH, "/tenants/default", json!({ "rate_limit_requests": 1 }), 429),
    ] {
        assert!(one.call(method, path, body).await.0 < 300);
        submits_with(status).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn settings_for_an_unknown_tenant_cause_a_warning() {
    let distributor = Distributor::start().await;
    for (tenant, is_unknown) in [("defualt", true), ("default", false)] {
        let (path, change) = (format!("/tenants/{tenant}"), json!({ "retention_days": 7 }));
        let (status, answer) = distributor.call(Method::PATCH, &path, change).await;
        assert_eq!((status, answer["warnings"].is_array()), (200, is_unknown), "{answer}");
    }
}
