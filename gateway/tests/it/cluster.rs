//! The cluster view: responses of kvfront, lb and RabbitMQ, combined by the gateway.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::Router;
use axum::extract::Path;
use axum::http::Uri;
use axum::routing::{get, post};
use bus::InProcess;
use gateway::Config;
use reqwest::Client;
use serde_json::{Value, json};
use service::{Shutdown, settings};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::world::status_and_json;

/// Serves a router; its address.
async fn serve(router: Router) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addr = listener.local_addr().unwrap();
    tokio::spawn(async move { axum::serve(listener, router).await.unwrap() });
    format!("http://{addr}")
}

/// An address where nobody listens.
async fn unused_url() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    format!("http://{}", listener.local_addr().unwrap())
}

/// A gateway with these flags; its address. Ends with the test.
async fn gateway(flags: &[&str]) -> String {
    let config: Config = settings::try_parse_from(["gateway"].iter().chain(flags)).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addr = listener.local_addr().unwrap();
    tokio::spawn(gateway::run(config, listener, InProcess::new(), Shutdown::new()));
    format!("http://{addr}")
}

async fn get_json(url: &str) -> (u16, Value) {
    status_and_json(Client::new().get(url).send().await.unwrap()).await
}

/// The response to a path that is sent as it is: HTTP clients would resolve `..`.
async fn raw_get(base: &str, path: &str) -> Value {
    let mut stream = TcpStream::connect(base.trim_start_matches("http://")).await.unwrap();
    let request = format!("GET {path} HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap()
}

fn kvfront(requests: &Arc<AtomicUsize>) -> Router {
    let requests = Arc::clone(requests);
    let cluster = move || async move {
        requests.fetch_add(1, Ordering::SeqCst);
        axum::Json(json!({ "up": 3 }))
    };
    let explain = |uri: Uri| async move { axum::Json(json!({ "path": uri.path() })) };
    Router::new()
        .route("/cluster", get(cluster))
        .route("/ring", get(|| async { axum::Json(json!({ "partitions": 4096 })) }))
        .route("/explain/{*key}", get(explain))
}

#[tokio::test]
async fn concurrent_viewers_see_all_sources_and_share_the_requests_to_them() {
    test_support::idle_clock::start();
    let requests = Arc::new(AtomicUsize::new(0));
    let kv = serve(kvfront(&requests)).await;
    let metrics = "lb_in_flight 4\nlb_backend_picks_total{backend=\"10.0.0.1:8000\"} 7\n";
    let lb = serve(Router::new().route("/metrics", get(move || async move { metrics }))).await;
    let queues = json!([{ "name": "delivery_requests", "messages_ready": 2 }]);
    let rabbit = serve(Router::new().route("/api/queues", get(move || async move { axum::Json(queues) }))).await;
    // The first of two kvfronts is down.
    let kvs = format!("{},{kv}", unused_url().await);
    let flags = ["--kv-url", &kvs, "--lb-status-url", &lb, "--rabbit-management-url", &rabbit];
    let gateway = gateway(&flags).await;
    let url = format!("{gateway}/cluster");
    for (status, body) in futures_util::future::join_all((0..50).map(|_| get_json(&url))).await {
        assert_eq!(status, 200);
        assert_eq!(body["kv"], json!({ "says": { "up": 3 }, "error": null }));
        assert_eq!(body["lb"]["says"]["backends"]["10.0.0.1:8000"]["picks_total"], 7.0);
        assert_eq!(body["rabbit"]["says"][0]["ready"], 2);
        assert_eq!(body["chaos"], false);
        assert!(body["now"].as_f64().unwrap() > 1e9);
    }
    // There are more requests only if these took longer than the interval.
    assert!(requests.load(Ordering::SeqCst) < 10, "{requests:?}");
    assert_eq!(get_json(&format!("{gateway}/cluster/ring")).await.1["partitions"], 4096);
    let (status, explanation) = get_json(&format!("{gateway}/cluster/keys/drone:1%2Fa")).await;
    assert_eq!((status, &explanation["path"]), (200, &json!("/explain/drone:1%2Fa")));
    // No key leads to kvfront's other paths.
    let key = format!("{gateway}/cluster/keys/..%2Fring");
    assert_eq!(get_json(&key).await.1["path"], "/explain/..%2Fring");
    assert_eq!(raw_get(&gateway, "/cluster/keys/../ring").await["path"], "/explain/..%2Fring");
}

#[tokio::test]
async fn each_kvfront_is_probed() {
    test_support::idle_clock::start();
    let metrics = "kvfront_ops_total{outcome=\"answered\"} 5\nkvfront_ops_total{outcome=\"unknown\"} 2\n";
    let healthy = serve(Router::new().route("/metrics", get(move || async move { metrics }))).await;
    let hung = serve(Router::new().route("/metrics", get(std::future::pending::<()>))).await;
    let gateway = gateway(&["--kv-url", &format!("{hung},{healthy}")]).await;
    let (status, body) = get_json(&format!("{gateway}/cluster/probes")).await;
    let [healthy, hung] = [&healthy, &hung].map(|url| url.trim_start_matches("http://"));
    let round_trip = body["kvfronts"][1]["figures"]["round_trip_ms"].as_f64().unwrap();
    let figures = json!({ "round_trip_ms": round_trip, "failed_operations": 2, "operation_seconds": 0.0 });
    let expected = json!([
        { "address": hung, "operations": null, "error": format!("{hung} did not respond in time") },
        { "address": healthy, "operations": 7, "error": null, "figures": figures },
    ]);
    assert_eq!((status, &body["kvfronts"]), (200, &expected));
    assert_eq!(body["bus_connected"], true);
    assert!(body["bus_round_trip_ms"].is_number(), "{body}");
}

#[tokio::test]
async fn hung_kvfronts_do_not_hide_the_one_behind_them() {
    test_support::idle_clock::start();
    let hung = serve(Router::new().fallback(std::future::pending::<()>)).await;
    let healthy = serve(Router::new().route("/cluster", get(async || "{}"))).await;
    let gateway = gateway(&["--kv-url", &format!("{hung},{hung}/,{healthy}")]).await;
    let kv = async || get_json(&format!("{gateway}/cluster")).await.1["kv"].take();
    assert_eq!(kv().await["error"], "no kvfront responded in time");
    tokio::time::advance(std::time::Duration::from_secs(1)).await;
    assert_eq!(kv().await["says"], json!({}));
}

#[tokio::test]
async fn an_unreachable_source_does_not_fail_the_response() {
    let kv = unused_url().await;
    let rabbit = unused_url().await.replace("http://", "http://user:secret@");
    let gateway = gateway(&["--kv-url", &kv, "--rabbit-management-url", &rabbit]).await;
    let (status, body) = get_json(&format!("{gateway}/cluster")).await;
    assert_eq!((status, &body["kv"]["says"]), (200, &json!(null)));
    let host = kv.trim_start_matches("http://");
    assert_eq!(body["kv"]["error"], format!("{host} cannot be reached"));
    assert!(body["rabbit"]["error"].as_str().unwrap().ends_with("cannot be reached"));
    assert!(!body.to_string().contains("secret"), "{body}");
    assert_eq!(body["lb"], json!({ "says": null, "error": null }));
    assert_eq!(get_json(&format!("{gateway}/cluster/keys/x")).await.0, 503);
    assert_eq!(get_json(&format!("{gateway}/cluster/ring")).await.0, 503);
}

#[tokio::test]
async fn fault_injection_needs_chaos_url_and_its_header() {
    let kv = unused_url().await;
    let plain = gateway(&["--kv-url", &kv]).await;
    let client = Client::new();
    assert_eq!(get_json(&format!("{plain}/chaos")).await.0, 404);
    let stop = |base: &str| client.post(format!("{base}/chaos/kvstore_b/stop"));
    assert_eq!(stop(&plain).header("X-Chaos", "1").send().await.unwrap().status(), 404);
    let put = client.post(format!("{plain}/chaos/kv")).header("X-Chaos", "1");
    let put = put.body(json!({ "op": "put", "key": "seat" }).to_string());
    assert_eq!(put.send().await.unwrap().status(), 404);

    let act = |Path((service, action)): Path<(String, String)>| async move { axum::Json(json!([service, action])) };
    let control = Router::new()
        .route("/chaos", get(|| async { axum::Json(json!({ "services": [] })) }))
        .route("/chaos/{service}/{action}", post(act));
    let demo = gateway(&["--kv-url", &kv, "--chaos-url", &serve(control).await]).await;
    assert_eq!(get_json(&format!("{demo}/cluster")).await.1["chaos"], true);
    assert_eq!(get_json(&format!("{demo}/chaos")).await, (200, json!({ "services": [] })));
    // A form of another origin cannot send the header.
    assert_eq!(stop(&demo).send().await.unwrap().status(), 400);
    let stopped = status_and_json(stop(&demo).header("X-Chaos", "1").send().await.unwrap()).await;
    assert_eq!(stopped, (200, json!(["kvstore_b", "stop"])));
    let odd = client.post(format!("{demo}/chaos/a%2F..%2Fb/stop")).header("X-Chaos", "1");
    assert_eq!(odd.send().await.unwrap().status(), 400);
}
