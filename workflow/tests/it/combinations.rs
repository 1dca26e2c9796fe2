//! Features that meet in one run: a schedule, a loop and children, with encryption, tenants, cancel, retry and erasure.

use access::{ADMIN, Secret, new_secret};
use kv_client::testing::FakeKv;
use reqwest::Method;
use serde_json::{Value, json};
use test_support::eventually;

use super::program::Workflows;
use super::shop::Shop;

struct Tenant {
    name: &'static str,
    api: String,
    secret: Secret,
    client: reqwest::Client,
}

impl Tenant {
    async fn send(&self, method: Method, path: &str, body: Value) -> reqwest::Response {
        let request = self.client.request(method, format!("{}{path}", self.api)).json(&body);
        request.bearer_auth(self.secret.key(ADMIN, self.name)).send().await.unwrap()
    }

    async fn call(&self, method: Method, path: &str, body: Value) -> Value {
        let response = self.send(method, path, body).await;
        assert!(response.status().is_success(), "{path}: {:?}", response.text().await);
        response.json().await.unwrap()
    }

    /// Waits until a list has `count` entries, and returns the workflow of the first.
    async fn wait_for(&self, count: usize, path: &str) -> String {
        eventually(&format!("{path} lists {count}"), async || {
            let items = self.call(Method::GET, path, json!({})).await["items"].take();
            (items.as_array()?.len() == count).then(|| items[0]["workflow_id"].as_str().unwrap().to_owned())
        })
        .await
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_scheduled_loop_of_children_is_cancelled_retried_and_erased_within_its_tenant() {
    let (shop, kv, secret, keys) =
        (Shop::start().await, FakeKv::start().await, new_secret(), tempfile::tempdir().unwrap());
    let key_file = format!("--secrets-key-file={}", keys.path().join("key").display());
    let flags =
        ["--secure", &format!("--secret={secret}"), &format!("--kv-url={}", kv.url), "--encrypt-payloads", &key_file];
    let workflows = Workflows::start_with(&shop, &flags).await;
    let [ours, theirs] = ["default", "other"].map(|name| Tenant {
        name,
        api: workflows.url(),
        secret: Secret::new(&secret),
        client: reqwest::Client::builder().no_proxy().build().unwrap(),
    });
    let bill = json!({ "id": "bill", "data_subject": "${input.person}", "steps": [
        { "id": "charge", "service": "shop", "action": "charge", "parameters": "${input}", "compensate": { "action": "refund" } },
        { "id": "sign", "depends_on": ["charge"], "type": "human_task", "question": "${input.note}" }] });
    let all = json!({ "id": "all", "schedule": { "cron": "* * * * * *", "overlap": "skip", "input": { "note": "MARKER" } }, "steps": [
        { "id": "each", "for_each": [7, 8], "type": "workflow", "workflow": "bill", "input": { "person": "${item}", "note": "${input.note}" } }] });
    for document in [bill, all] {
        for tenant in [&ours, &theirs] {
            tenant.call(Method::POST, "/workflow-definitions", document.clone()).await;
        }
    }
    let child = ours.wait_for(2, "/workflows/approvals").await;
    theirs.wait_for(2, "/workflows/approvals").await;
    assert_eq!(shop.done().len(), 4, "tenants share no key");
    ours.call(Method::PUT, "/workflow-definitions/all/1", json!({ "status": "archived" })).await;
    let root = ours.wait_for(1, "/workflows?definition=all").await;
    for id in [&root, &child] {
        let response = theirs.send(Method::POST, &format!("/workflows/{id}/cancel"), json!({})).await;
        assert_eq!(response.status(), 404);
    }

    let post = async |path: &str, body| ours.call(Method::POST, &format!("/workflows/{path}"), body).await;
    post(&format!("{root}/cancel"), json!({ "reason": "MARKER" })).await;
    ours.wait_for(3, "/workflows?status=cancelled").await;
    post(&format!("{root}/retry"), json!({})).await;
    ours.wait_for(2, "/workflows/approvals").await;
    assert_eq!(shop.done().len(), 8, "two refunds, and two charges under new keys");
    assert_eq!(post("erase", json!({ "data_subject": 7 })).await["running_ids"], json!([root]));
    post(&format!("{child}/cancel"), json!({ "reason": "MARKER" })).await;
    ours.wait_for(1, "/workflows?definition=all&status=failed").await;
    assert_eq!((shop.done().len(), shop.requests("refund").len()), (10, 4));
    assert!(!workflows.stores("MARKER"));

    assert_eq!(post("erase", json!({ "data_subject": 7 })).await["erased"], 1);
    for table in ["workflows", "events", "approvals"] {
        let sql = format!("SELECT 'a row' FROM {table} WHERE owner = 'default' LIMIT 1");
        assert_eq!(workflows.execute(&sql), "", "{table}");
    }
    theirs.wait_for(3, "/workflows?status=running").await;
}
