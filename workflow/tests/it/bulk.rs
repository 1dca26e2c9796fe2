//! Many workflows at once, several services with one database, and results that come later.

use db::testing::Server;
use reqwest::Method;
use serde_json::{Value, json};
use test_support::eventually;
use workflow_api::WorkflowStatus::{Completed, Failed};

use super::program::Workflows;
use super::shop::{Reply, Shop};

#[tokio::test(flavor = "multi_thread")]
async fn a_service_can_report_its_result_by_callback() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    let own = json!({ "url": workflows.url() });
    assert_eq!(workflows.call(Method::PUT, "/services/workflow", own).await.0, 200);
    for (result, status) in [
        (json!({ "status": "completed", "result": { "n": 5 } }), Completed),
        (json!({ "status": "failed", "error": "no paper" }), Failed),
    ] {
        shop.reply("print", [Reply::Status(202)]);
        let steps = json!([
            { "id": "a", "service": "shop", "action": "print", "callback": true },
            { "id": "b", "service": "shop", "action": "use", "depends_on": ["a"], "parameters": "${steps.a.result.n}" },
        ]);
        let id = workflows.begin(steps, Value::Null).await;
        let callback = eventually("it was called", async || {
            let requests = shop.requests("print");
            let call = requests.iter().find(|request| request.key.starts_with(&*id))?;
            call.callback.clone()
        })
        .await;
        let path = callback.strip_prefix(&workflows.url()).unwrap();
        let wrong = format!("{}{}", &path[..path.len() - 1], u8::from(path.ends_with('0')));
        assert_eq!(workflows.call(Method::POST, &wrong, result.clone()).await.0, 404);
        assert_eq!(workflows.call(Method::POST, path, result.clone()).await.0, 200);
        assert_eq!(workflows.call(Method::POST, path, result).await.0, 409, "only once");
        let response = workflows.wait(&id, status).await;
        assert!(status == Completed || response.workflow.reason.unwrap().contains("no paper"));
    }
    assert_eq!(shop.requests("use").len(), 1);
    assert_eq!(shop.requests("use")[0].body, 5);
}

#[tokio::test(flavor = "multi_thread")]
async fn workflows_are_started_shown_cancelled_and_deleted_in_bulk() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    let quick = json!({ "name": "quick", "steps": [{ "id": "a", "service": "shop", "action": "a" }] });
    let long = json!({ "name": "long", "steps": [{ "id": "a", "type": "human_task" }] });
    let body = json!({ "workflows": [quick, { "name": "none", "steps": [] }, long] });
    let mut ids = Vec::new();
    for _ in 0..2 {
        let started = workflows.call_with_key(Method::POST, "/workflows/bulk/start", body.clone(), Some("many"));
        let (status, response) = started.await;
        assert_eq!(status, 200, "{response}");
        assert_eq!(response["results"][1]["details"]["field"], "steps", "{response}");
        ids.push([&response["results"][0]["workflow_id"], &response["results"][2]["workflow_id"]].map(Value::clone));
    }
    assert_eq!(ids[0], ids[1], "the same key again starts nothing new");
    let [quick, long] = ids[0].each_ref().map(|id| id.as_str().unwrap());
    workflows.wait(quick, Completed).await;
    let both = json!({ "workflow_ids": [quick, long, "other"] });
    let (_, cancelled) = workflows.call(Method::POST, "/workflows/bulk/cancel", both.clone()).await;
    let errors = ["error", "status", "error"]
        .map(|field| cancelled["results"].as_array().unwrap().iter().filter(|one| one[field].is_string()).count());
    assert_eq!(errors, [2, 1, 2], "{cancelled}");
    let (_, shown) = workflows.call(Method::POST, "/workflows/bulk/status", both).await;
    assert_eq!([&shown["results"][0]["status"], &shown["results"][1]["status"]], ["completed", "cancelled"]);

    let performance: Value = workflows.get("/workflows/metrics/performance").await;
    assert_eq!(performance["definitions"][1]["success_rate"], 1.0, "{performance}");
    assert_eq!(workflows.get::<Value>("/workflows/slow").await["count"], 0);
    let mut clean = json!({ "older_than_days": 0, "status_filter": ["completed"], "dry_run": true });
    for deleted in [0, 1] {
        let (_, response) = workflows.call(Method::POST, "/workflows/admin/workflows/cleanup", clean.clone()).await;
        assert_eq!(response, json!({ "matched": 1, "deleted": deleted }));
        clean["dry_run"] = json!(false);
    }
    assert_eq!(workflows.list("").await.count, 1);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn several_services_share_one_postgresql_database() {
    let server = Server::shared().expect("PostgreSQL must be installed");
    let shop = Shop::start().await;
    let url = Some(server.new_database());
    let both = [Workflows::start_on(url.clone(), &shop, &[]).await, Workflows::start_on(url, &shop, &[]).await];
    let steps = json!([
        { "id": "a", "service": "shop", "action": "a", "compensate": { "action": "undo" } },
        { "id": "paid", "type": "event_wait", "event": "paid", "key": "${input}", "depends_on": ["a"] },
        { "id": "b", "service": "shop", "action": "b", "depends_on": ["paid"] },
    ]);
    let mut ids = Vec::new();
    for number in 0..40 {
        ids.push(both[number % 2].begin(steps.clone(), json!(format!("order-{number}"))).await);
    }
    // Some of the events come before their steps wait for them.
    let events = (0..40).map(|number| {
        let event = json!({ "id": format!("e{number}"), "event": "paid", "key": format!("order-{number}") });
        both[(number + 1) % 2].call(Method::POST, "/events", event)
    });
    let responses = futures_util::future::join_all(events).await;
    assert!(responses.iter().all(|(status, _)| *status == 202), "{responses:?}");
    for id in &ids {
        both[0].wait(id, Completed).await;
    }
    assert_eq!(shop.done().len(), 80, "each effect once");
}
