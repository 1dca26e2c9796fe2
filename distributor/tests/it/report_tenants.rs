//! Reports over all tenants are for the staff of `default`, and reach no customer.

use access::{ADMIN, CUSTOMER};
use reqwest::Method;
use serde_json::{Value, json};

use super::receiver::Receiver;
use super::reporting::{SUBSCRIBE, subscription};
use super::service::Distributor;

const MONTH: Option<&str> = Some("2025-10");

async fn start() -> Distributor {
    let mut distributor = Distributor::start_closed(&["--allow-nets=127.0.0.0/8"]).await;
    distributor.act_as(ADMIN);
    distributor.store_order("2025-10-02T10:00:00Z", "delivered", json!({}));
    distributor.store_order("2025-10-03T10:00:00Z", "failed", json!({ "tenant": "acme" }));
    distributor
}

fn over_all(address: &str) -> Value {
    let mut body = subscription("all", &json!({ "API_WEBHOOK": address }), &[]);
    body["all_tenants"] = json!(true);
    body
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_staff_of_the_default_tenant_count_all_orders() {
    let (mut distributor, receiver) = (start().await, Receiver::start().await);
    for (key, tenant) in [(CUSTOMER, "default"), (ADMIN, "acme")] {
        distributor.act_in(key, tenant);
        assert_eq!(distributor.call(Method::POST, SUBSCRIBE, over_all(&receiver.url())).await.0, 403);
    }
    let mut own = over_all(&receiver.url());
    own["all_tenants"] = json!(false);
    distributor.post_ok(SUBSCRIBE, own.clone()).await;

    distributor.act_as(ADMIN);
    distributor.post_ok(SUBSCRIBE, over_all(&receiver.url())).await;
    let report = async |distributor: &Distributor, kind, period| {
        distributor.deliver_report("all", kind, period).await;
        receiver.received().pop().unwrap().body["data"].take()
    };
    let all = report(&distributor, "PERFORMANCE_REPORT", MONTH).await;
    assert!(all["orders"]["placed"] == 2 && all["tenants"]["acme"]["failed"] == 1, "{all}");
    assert_eq!(report(&distributor, "RISK_REPORT", MONTH).await["orders"][0]["tenant"], "acme");
    assert_eq!(report(&distributor, "COMPLIANCE_REPORT", None).await["entries"][1]["tenant"], "acme");

    distributor.act_as(CUSTOMER);
    assert_eq!(distributor.call(Method::POST, SUBSCRIBE, own.clone()).await.0, 409);
    distributor.act_as(ADMIN);
    let path = "/reporting/subscription/all";
    let (status, response) = distributor.call(Method::PATCH, path, json!({ "creator": "customer" })).await;
    assert_eq!((status, &response["details"]["field"]), (400, &json!("all_tenants")));
    own["creator"] = json!("customer");
    distributor.post_ok(SUBSCRIBE, own).await;
    distributor.act_as(CUSTOMER);
    assert_eq!(distributor.call(Method::PATCH, path, json!({ "all_tenants": true })).await.0, 403);
    let one = report(&distributor, "PERFORMANCE_REPORT", MONTH).await;
    assert!(one["orders"]["placed"] == 1 && !one.to_string().contains("acme"), "{one}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_destination_that_becomes_a_customers_gets_nothing() {
    let (mut distributor, receiver) = (start().await, Receiver::start().await);
    let path = format!("/destinations/{}", distributor.register("desk", &receiver.url(), &[]).await.destination_id);
    distributor.post_ok(SUBSCRIBE, over_all("desk")).await;
    assert_eq!(distributor.call(Method::PUT, &path, json!({ "status": "maintenance" })).await.0, 200);
    let waiting = distributor.request_report("all", "RISK_REPORT", MONTH).await;
    let change = json!({ "status": "active", "creator": "customer" });
    assert_eq!(distributor.call(Method::PUT, &path, change).await.0, 200);
    distributor.status(&waiting, "failed").await;
    assert!(distributor.error_of(&waiting).await.contains("open to customers"));

    distributor.deliver_report("all", "RISK_REPORT", MONTH).await;
    let listed = distributor.get("/reporting/subscriptions/ops").await;
    assert!(listed[0]["warnings"].to_string().contains("open to customers"), "{listed}");
    assert_eq!(distributor.call(Method::POST, SUBSCRIBE, over_all("desk")).await.0, 400);
    assert!(receiver.received().is_empty());

    let file = json!({ "file_name": "a.txt", "content_base64": "YQ==" });
    let accepted = distributor.post_ok("/reporting/files", file).await;
    let download = format!("/reporting/files/{}", accepted["report_id"].as_str().unwrap());
    for (key, tenant) in [(CUSTOMER, "default"), (ADMIN, "acme")] {
        distributor.act_in(key, tenant);
        assert_eq!(distributor.call(Method::GET, &download, Value::Null).await.0, 404);
    }
}
