//! The rights of a customer's key in a closed installation.

use access::{ADMIN, CUSTOMER, Secret, new_secret};
use kv_client::testing::FakeKv;
use reqwest::Method;
use serde_json::{Value, json};

use super::program::Workflows;
use super::shop::Shop;

#[tokio::test(flavor = "multi_thread")]
async fn a_customer_decides_its_own_tasks_and_learns_nothing_else() {
    let secret = new_secret();
    let kv = FakeKv::start().await;
    let kv_url = format!("--kv-url={}", kv.url);
    let flags = ["--secure", &format!("--secret={secret}"), &kv_url];
    let workflows = Workflows::start_with(&Shop::start().await, &flags).await;
    let api = workflows.url();
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    let call = async |(name, tenant): (&str, &str), method: Method, path: &str, body: Value| {
        let request = client.request(method, format!("{api}{path}")).json(&body);
        let response = request.bearer_auth(Secret::new(&secret).key(name, tenant)).send().await.unwrap();
        (response.status().as_u16(), response.json::<Value>().await.unwrap())
    };
    let (admin, customer) = ((ADMIN, "default"), (CUSTOMER, "default"));
    let document = json!({ "name": "ask", "steps": [
        { "id": "staff", "type": "human_task" },
        { "id": "pause", "type": "wait", "for": "1h" },
        { "id": "sign", "type": "human_task", "role": "customer" },
    ] });
    let (_, started) = call(admin, Method::POST, "/workflows", document.clone()).await;
    let id = started["workflow_id"].as_str().unwrap();
    let decide = async |key, step: &str| {
        let path = format!("/workflows/{id}/steps/{step}/decide");
        let (status, response) = call(key, Method::POST, &path, json!({ "decision": "approve" })).await;
        (status, response["detail"].clone())
    };

    let for_another_tenant = decide((CUSTOMER, "other"), "sign").await;
    assert_eq!(for_another_tenant.0, 404);
    for step in ["staff", "pause", "no_such_step"] {
        assert_eq!(decide(customer, step).await, for_another_tenant, "{step}");
    }
    for (method, path) in [
        (Method::GET, "/workflows"),
        (Method::GET, "/workflows/approvals"),
        (Method::POST, "/workflows/export"),
        (Method::GET, &format!("/workflows/{id}")),
        (Method::POST, &format!("/workflows/{id}/cancel")),
        (Method::POST, "/workflows"),
        (Method::POST, "/events"),
        (Method::POST, "/workflows/webhooks"),
        (Method::PUT, "/services/internal"),
    ] {
        assert_eq!(call(customer, method, path, document.clone()).await.0, 403, "{path}");
    }
    for (tenant, total) in [("default", 2), ("other", 0)] {
        let (_, tasks) = call((ADMIN, tenant), Method::GET, "/workflows/approvals", Value::Null).await;
        assert_eq!(tasks["total"], total, "{tasks}");
    }
    assert_eq!(decide(customer, "sign").await.0, 200);
    assert_eq!(decide(admin, "staff").await.0, 200);

    let path = format!("/workflows/{id}");
    call(admin, Method::POST, &format!("{path}/cancel"), json!({})).await;
    assert_eq!(call((ADMIN, "other"), Method::DELETE, &path, Value::Null).await.0, 404);
    let (_, details) = call(admin, Method::GET, &path, Value::Null).await;
    let log = details["log"].as_array().unwrap().iter();
    let actors: Vec<_> = log.map(|entry| entry["actor"].as_str().unwrap()).collect();
    assert_eq!(actors, [ADMIN, CUSTOMER, ADMIN, ADMIN]);
}
