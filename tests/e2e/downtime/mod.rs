//! The whole system stops with every kind of work under way, and returns much later.

use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::http::{HeaderMap, StatusCode, Uri};
use serde_json::{Value, json};
use tokio::net::TcpListener;

use crate::installation::Installation;
use crate::process::wait_until;
use crate::system::{FAST_FLIGHTS, all_delivered, body, client, order, send, turn};

const WITHIN: Duration = Duration::from_secs(90);

/// A receiver and payment service. Until it opens, it accepts only charges.
#[derive(Default)]
struct Shop {
    is_open: bool,
    rejected_ids: Vec<String>,
    /// Path, `webhook-id` and body.
    accepted: Vec<(String, String, Value)>,
}

async fn serve(shop: Arc<Mutex<Shop>>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    let router = axum::Router::new().fallback(async move |uri: Uri, headers: HeaderMap, text: String| {
        let mut shop = shop.lock().expect("no panic");
        let id = format!("{:?}", headers.get("webhook-id"));
        if !shop.is_open && uri.path() != "/charge" {
            shop.rejected_ids.extend((uri.path() == "/hook").then_some(id));
            return StatusCode::SERVICE_UNAVAILABLE;
        }
        shop.accepted.push((uri.path().to_owned(), id, serde_json::from_str(&text).unwrap_or_default()));
        StatusCode::OK
    });
    tokio::spawn(async move { axum::serve(listener, router).await });
    url
}

async fn post(up: &Installation, path: &str, json: Value) -> Value {
    let response = send(client().post(format!("{}{path}", up.lb())).json(&json)).await;
    assert!(response.status().is_success(), "{path}: {}", body(response).await);
    body(response).await
}

async fn reaches(up: &Installation, kind: &str, id: &Value, status: &str) {
    let url = format!("{}/api/v1/{kind}/{}/status", up.lb(), id.as_str().expect("an id"));
    wait_until(WITHIN, &format!("{url} is {status}"), async || {
        body(send(client().get(&url)).await).await["status"] == status
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_downtime_of_nine_days_loses_no_work() {
    stop_for(9).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_downtime_of_a_hundred_days_loses_no_work() {
    stop_for(100).await;
}

/// The ids of what is under way.
struct Work {
    /// One is delivered, and one is due in an hour.
    orders: [String; 2],
    runs: [Value; 2],
    message: Value,
    strict_message: Value,
}

async fn begin_work(up: &Installation, shop: &str) -> Work {
    let hook = json!({ "endpoint": format!("{shop}/hook"), "events": ["delivery_*", "workflow_approval"] });
    post(
        up,
        "/api/v1/destinations/register",
        json!({ "name": "shop", "protocol": "REST", "ordered": true, "configuration": hook }),
    )
    .await;
    let report = json!({ "subscription_id": "weekly", "subscriber_id": "ops", "report_types": ["PERFORMANCE_REPORT"],
        "delivery_preferences": { "schedule": "0 7 * * MON", "channels": ["API_WEBHOOK"],
            "notification_settings": { "API_WEBHOOK": format!("{shop}/report") } } });
    post(up, "/api/v1/reporting/subscribe", report).await;
    send(client().put(format!("{}/api/v1/services/shop", up.lb())).json(&json!({ "url": shop }))).await;
    let call = |id: &str| json!({ "id": id, "service": "shop", "action": id });
    let nightly = json!({ "id": "nightly", "schedule": { "cron": "0 3 * * *" }, "steps": [call("nightly")] });
    post(up, "/api/v1/workflow-definitions", nightly).await;

    let place = async |order| post(up, "/deliveries", order).await["id"].as_str().expect("an id").to_owned();
    let mut later = order(1);
    later["not_before"] = json!(clock::unix_sec() + 3_600.0);
    let orders = [place(order(0)).await, place(later).await];
    let start = async |document| post(up, "/api/v1/workflows", document).await["workflow_id"].take();
    let paid = json!({ "id": "paid", "steps": [
        { "id": "charge", "service": "shop", "action": "charge", "compensate": { "action": "refund" } },
        { "id": "arrived", "depends_on": ["charge"], "service": "gateway", "action": format!("GET deliveries/{}", orders[0]),
            "until": "result.status == 'delivered'", "every": "1h" },
    ] });
    let patient = json!({ "id": "patient", "timeout": "200d", "steps": [
        { "id": "pause", "type": "wait", "for": "2d" },
        { "id": "ask", "type": "human_task", "timeout": "200d" },
        { "id": "signed", "type": "event_wait", "event": "signed", "depends_on": ["pause", "ask"] },
    ] });
    let runs = [start(paid).await, start(patient).await];
    post(up, "/api/v1/events", json!({ "event": "signed" })).await;
    let submit = async |path: &str, options| {
        let to = json!({ "name": path, "protocol": "REST", "endpoint": format!("{shop}/{path}") });
        let message = json!({ "data_type": "note", "payload": {}, "destinations": [to], "options": options });
        post(up, "/api/v1/distribution/submit", message).await["distribution_id"].take()
    };
    all_delivered(&client(), &up.lb(), &orders[..1], WITHIN).await;
    Work {
        orders,
        runs,
        message: submit("note", json!({})).await,
        strict_message: submit("strict", json!({ "timeout_seconds": 3_600 })).await,
    }
}

async fn stop_for(days: u32) {
    let _turn = turn().await;
    let dir = tempfile::tempdir().expect("a temporary folder");
    let (data, library) = (dir.path().join("data"), dir.path().join("later.so"));
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/e2e/downtime/later.c");
    let compiled =
        Command::new("cc").args(["-shared", "-fPIC", &format!("-DDAYS={days}"), source, "-o"]).arg(&library).status();
    assert!(compiled.expect("cc runs").success());
    let shared = Arc::<Mutex<Shop>>::default();
    let shop = || shared.lock().expect("no panic");
    let mut settings = [&FAST_FLIGHTS[..], &[("KEEP_DELIVERED_HOURS", "26")]].concat();
    let up = Installation::start(&data, &[], &settings);
    let work = begin_work(&up, &serve(Arc::clone(&shared)).await).await;
    wait_until(WITHIN, "a webhook waits", async || !shop().rejected_ids.is_empty()).await;
    up.stop_promptly();

    shop().is_open = true;
    settings.push(("LD_PRELOAD", library.to_str().expect("UTF-8")));
    let up = Installation::start(&data, &[], &settings);
    let bodies =
        |path: &str| Vec::from_iter(shop().accepted.iter().filter(|one| one.0 == path).map(|one| one.2.clone()));
    reaches(&up, "workflows", &work.runs[0], "completed").await;
    wait_until(WITHIN, "approval is requested", async || {
        bodies("/hook").iter().any(|one| one["type"] == "workflow_approval")
    })
    .await;
    let decision = format!("/api/v1/workflows/{}/steps/ask/decide", work.runs[1].as_str().expect("an id"));
    post(&up, &decision, json!({ "decision": "approve" })).await;
    reaches(&up, "workflows", &work.runs[1], "completed").await;
    reaches(&up, "distribution", &work.message, "completed").await;
    reaches(&up, "distribution", &work.strict_message, "failed").await;
    for id in &work.orders {
        let events = || Vec::from_iter(bodies("/hook").into_iter().filter(|one| one["data"]["id"] == *id));
        wait_until(WITHIN, "the delivery is reported", async || {
            events().iter().any(|one| one["type"] == "delivery_completed")
        })
        .await;
        assert!(events().iter().zip(1..).all(|(one, n)| one["sequence"] == n), "{:?}", events());
    }
    for path in ["/report", "/nightly"] {
        wait_until(WITHIN, path, async || !bodies(path).is_empty()).await;
    }
    let report = &bodies("/report")[0]["data"];
    assert!(report["complete"] == true && report["orders"]["placed"] == 2, "{report}");
    assert_eq!(["/charge", "/refund", "/strict"].map(|path| bodies(path).len()), [1, 0, 0]);
    up.stop_promptly();
    let shop = shop();
    assert!(shop.rejected_ids.iter().all(|id| shop.accepted.iter().any(|one| one.1 == *id)));
}
