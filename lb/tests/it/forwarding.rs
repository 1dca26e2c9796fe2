//! What the load balancer forwards and how: headers, bodies, streams, rejections, the access log.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::support::{Gateway, Lb, TIMEOUT, raw_gateway, read_head, until};
use axum::Router;
use axum::body::{Body, Bytes};
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::IntoResponse;
use axum::routing::{any, get, post};
use futures_util::{StreamExt, stream};
use tokio::io::AsyncWriteExt;
use tokio::sync::mpsc;

/// Responds with the request head that it received, as text.
async fn echo_head(headers: HeaderMap) -> String {
    headers.iter().map(|(name, value)| format!("{name}: {}\n", value.to_str().unwrap())).collect()
}

async fn gateway() -> Gateway {
    let cookies = || async {
        let mut response = "cookies".into_response();
        response.headers_mut().append("set-cookie", HeaderValue::from_static("a=1"));
        response.headers_mut().append("set-cookie", HeaderValue::from_static("b=2"));
        response.headers_mut().insert("connection", HeaderValue::from_static("x-private"));
        response.headers_mut().insert("x-private", HeaderValue::from_static("1"));
        response.headers_mut().insert("x-public", HeaderValue::from_static("1"));
        response
    };
    Gateway::start(
        Router::new()
            .route("/health", get(|| async { axum::Json(serde_json::json!({"status": "ok"})) }))
            .route("/zones", get(|| async { "zones" }))
            .route("/head", any(echo_head))
            .route("/cookies", get(cookies))
            .route("/teapot", get(|| async { StatusCode::IM_A_TEAPOT }))
            .route("/length", post(|body: Bytes| async move { body.len().to_string() }))
            .route("/echo", post(|body: Body| async move { body }).layer(axum::extract::DefaultBodyLimit::disable()))
            .layer(axum::extract::DefaultBodyLimit::disable()),
    )
    .await
}

#[tokio::test]
async fn lb_forwards_health_but_serves_ready_and_metrics_itself() {
    let gateway = gateway().await;
    let lb = Lb::start(&[gateway.addr], &[]).await;
    assert_eq!(lb.get("/health").await.text().await.unwrap(), "{\"status\":\"ok\"}");
    let ready: serde_json::Value = serde_json::from_str(&lb.get("/ready").await.text().await.unwrap()).unwrap();
    assert_eq!((&ready["status"], &ready["checks"]["resolve"]["ok"]), (&"ready".into(), &true.into()));
    assert_eq!(lb.metric("lb_requests_total{class=\"2xx\"}").await, 1);
    assert_eq!(lb.metric(&format!("lb_backend_picks_total{{backend=\"{}\"}}", gateway.addr)).await, 1);
    assert_eq!(lb.metric(&format!("lb_backend_answers_total{{backend=\"{}\"}}", gateway.addr)).await, 1);
    let text = lb.get("/metrics").await.text().await.unwrap();
    let seconds = format!("lb_backend_answer_seconds_total{{backend=\"{}\"}} ", gateway.addr);
    let took = text.lines().find_map(|line| line.strip_prefix(&seconds)).unwrap();
    assert!(took.parse::<f64>().unwrap() > 0.0, "{took}");
    assert_eq!(lb.metric("lb_in_flight").await, 0);
    let rejected = lb.post("/ready", None, "").await;
    assert_eq!((rejected.status().as_u16(), &rejected.headers()["allow"]), (405, &"GET, HEAD".parse().unwrap()));
    assert_eq!(lb.stop().await.len(), 1, "lb's own responses are not logged");
}

#[tokio::test]
async fn orders_and_errors_are_counted_apart_from_other_requests() {
    let router = Router::new().fallback(async |body: String| StatusCode::from_bytes(body.as_bytes()).unwrap());
    let gateway = Gateway::start(router).await;
    let lb = Lb::start(&[gateway.addr], &["--lb-health-interval-sec", "0"]).await;
    for (path, status) in [
        ("/deliveries", "201"),
        ("//deliveries/", "200"),
        ("/deliveries", "422"),
        ("/deliveries", "503"),
        ("/deliveries/a/report", "200"),
        ("/zones", "500"),
    ] {
        assert_eq!(lb.post(path, None, status).await.status().as_str(), status);
    }
    lb.lines(6).await;
    for (class, count) in [("2xx", 2), ("4xx", 1), ("5xx", 1)] {
        assert_eq!(lb.metric(&format!("lb_orders_total{{class=\"{class}\"}}")).await, count);
    }
    let errors = format!("lb_backend_errors_total{{backend=\"{}\"}}", gateway.addr);
    assert_eq!(lb.metric(&errors).await, 2);
}

#[tokio::test]
async fn only_end_to_end_headers_are_forwarded() {
    let gateway = gateway().await;
    let lb = Lb::start(&[gateway.addr], &[]).await;
    let response = lb
        .raw(
            "GET /head?x=1 HTTP/1.1\r\nHost: drones.example\r\nConnection: close, X-Secret\r\nX-Secret: 1\r\nX-Kept: 1\r\n\
             X-Forwarded-For: 203.0.113.9\r\nTE: trailers\r\nKeep-Alive: timeout=5\r\n\r\n",
        )
        .await;
    for expected in [
        "host: drones.example\n",
        "x-kept: 1\n",
        "x-forwarded-for: 203.0.113.9, 127.0.0.1\n",
        "x-forwarded-proto: http\n",
        "x-forwarded-host: drones.example\n",
    ] {
        assert!(response.contains(expected), "{expected:?} is missing in {response}");
    }
    for gone in ["x-secret", "trailers", "keep-alive"] {
        assert!(!response.contains(gone), "{gone:?} should not be forwarded: {response}");
    }
    let cookies = lb.get("/cookies").await;
    let all: Vec<_> = cookies.headers().get_all("set-cookie").iter().collect();
    assert_eq!(all, ["a=1", "b=2"]);
    assert!(cookies.headers().contains_key("x-public") && !cookies.headers().contains_key("x-private"));
    assert_eq!(lb.get("/teapot").await.status(), 418, "a gateway's status is passed on");
}

#[tokio::test]
async fn unsupported_requests_are_rejected_with_a_reason() {
    let gateway = gateway().await;
    let lb = Lb::start(&[gateway.addr], &[]).await;
    let rejected = async |text: &str| {
        let response = lb.raw(text).await;
        let (head, body) = response.split_once("\r\n\r\n").unwrap();
        let body: serde_json::Value = serde_json::from_str(body).unwrap();
        (head.split(' ').nth(1).unwrap().to_owned(), body["detail"].as_str().unwrap().to_owned())
    };
    let (status, detail) =
        rejected("GET /events HTTP/1.1\r\nHost: x\r\nConnection: upgrade, close\r\nUpgrade: websocket\r\n\r\n").await;
    assert_eq!(status, "501");
    assert!(detail.contains("Upgrade"), "{detail}");
    assert_eq!(rejected("CONNECT example:443 HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n").await.0, "501");
    assert_eq!(rejected("GET / HTTP/1.1\r\nConnection: close\r\n\r\n").await.0, "400");
    let huge = format!("GET / HTTP/1.1\r\nHost: x\r\nConnection: close\r\nX: {}\r\n\r\n", "y".repeat(40_000));
    assert_eq!(rejected(&huge).await.0, "431");
    let offer = "GET /zones HTTP/1.1\r\nHost: x\r\nConnection: upgrade, close\r\nUpgrade: h2c\r\n\r\n";
    assert!(lb.raw(offer).await.starts_with("HTTP/1.1 200"), "an offer of HTTP/2 may be ignored");
}

#[tokio::test]
async fn big_bodies_stream_both_ways() {
    let gateway = gateway().await;
    let lb = Lb::start(&[gateway.addr], &[]).await;
    let piece = Bytes::from(vec![7_u8; 64 * 1024]);
    let pieces = 160;
    let sent = stream::iter((0..pieces).map({
        let piece = piece.clone();
        move |_| Ok::<_, Infallible>(piece.clone())
    }));
    let response = lb.post("/echo", Some("big"), reqwest::Body::wrap_stream(sent)).await;
    assert_eq!(response.bytes().await.unwrap().len(), pieces * piece.len());
    // Small bodies are buffered, whether or not their length is known.
    assert_eq!(lb.post("/length", Some("k"), "order").await.text().await.unwrap(), "5");
    let chunked = stream::iter(["or", "der"].map(Ok::<_, Infallible>));
    let response = lb.post("/length", Some("k"), reqwest::Body::wrap_stream(chunked)).await;
    assert_eq!(response.text().await.unwrap(), "5");
}

/// An event stream that sends what the test says.
fn events(receiver: mpsc::Receiver<&'static str>) -> impl IntoResponse {
    let body = stream::unfold(receiver, |mut receiver| async {
        let event = receiver.recv().await?;
        Some((Ok::<_, Infallible>(event), receiver))
    });
    ([(header::CONTENT_TYPE, "text/event-stream")], Body::from_stream(body))
}

#[tokio::test]
async fn events_pass_at_once_and_end_with_the_stop_signal() {
    let (sender, receiver) = mpsc::channel(1);
    let receiver = Arc::new(std::sync::Mutex::new(Some(receiver)));
    let route = get(move || async move { events(receiver.lock().unwrap().take().unwrap()) });
    let gateway = Gateway::start(Router::new().route("/events", route)).await;
    let grace = TIMEOUT * 2;
    let lb = Lb::start_with(&[gateway.addr], &[], |parts| parts.timeouts.grace = grace).await;
    let response = lb.get("/events?last=1").await;
    assert_eq!(response.headers()["content-type"], "text/event-stream");
    let mut body = response.bytes_stream();
    for event in ["data: 1\n\n", "data: 2\n\n", "data: 3\n\n"] {
        // The next event is sent only after this one has arrived, so nothing may be held back.
        sender.send(event).await.unwrap();
        let got = tokio::time::timeout(TIMEOUT, body.next()).await.unwrap().unwrap().unwrap();
        assert_eq!(got, event);
    }
    // Streams do not delay the stop: the test waits for less time than the grace period.
    let lines = lb.stop().await;
    assert!(body.next().await.is_none(), "a proper end");
    assert_eq!(lines.len(), 1);
    assert!(lines[0].starts_with("[access] GET /events 200 ") && lines[0].ends_with("ms stream"), "{lines:?}");
}

#[tokio::test]
async fn a_viewer_that_leaves_ends_its_stream_at_the_gateway_too() {
    let (sender, receiver) = mpsc::channel(1);
    let receiver = Arc::new(std::sync::Mutex::new(Some(receiver)));
    let route = get(move || async move { events(receiver.lock().unwrap().take().unwrap()) });
    let gateway = Gateway::start(Router::new().route("/events", route)).await;
    let lb = Lb::start(&[gateway.addr], &[]).await;
    let mut body = lb.get("/events").await.bytes_stream();
    sender.send("data: 1\n\n").await.unwrap();
    body.next().await.unwrap().unwrap();
    drop(body);
    // The gateway notices this without another event.
    tokio::time::timeout(TIMEOUT, sender.closed()).await.unwrap();
    let lines = lb.lines(1).await;
    assert!(lines[0].ends_with("ms stream"), "{lines:?}");
}

#[tokio::test]
async fn connections_are_reused_after_uploads() {
    let gateway = gateway().await;
    let lb = Lb::start(&[gateway.addr], &[]).await;
    for key in [None, Some("k"), None, None] {
        assert_eq!(lb.post("/length", key, "order").await.text().await.unwrap(), "5");
        let pieces = stream::iter(["or", "der"].map(Ok::<_, Infallible>));
        let response = lb.post("/length", key, reqwest::Body::wrap_stream(pieces)).await;
        assert_eq!(response.text().await.unwrap(), "5");
    }
    assert_eq!(lb.metric("lb_upstream_connects_total").await, 1);
}

#[tokio::test]
async fn a_client_that_hangs_up_stops_the_gateways_work() {
    let stopped = Arc::new(AtomicBool::new(false));
    let seen = Arc::clone(&stopped);
    let gateway = raw_gateway(move |_, mut stream| {
        let seen = Arc::clone(&seen);
        async move {
            read_head(&mut stream).await;
            // Never responds; the read ends when the load balancer closes.
            read_head(&mut stream).await;
            seen.store(true, Ordering::SeqCst);
        }
    })
    .await;
    let lb = Lb::start(&[gateway], &[]).await;
    let hanging = tokio::spawn(lb.client.get(format!("{}/slow", lb.base)).send());
    until("the request is in flight", async || lb.metric("lb_in_flight").await == 1).await;
    hanging.abort();
    until("the connection to the gateway is closed", async || stopped.load(Ordering::SeqCst)).await;
    let lines = lb.lines(1).await;
    assert!(lines[0].starts_with("[access] GET /slow 499 "), "{lines:?}");
}

#[tokio::test]
async fn the_client_detects_a_response_aborted_at_shutdown() {
    let gateway = raw_gateway(|_, mut stream| async move {
        read_head(&mut stream).await;
        let _ = stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 100\r\n\r\nonly this").await;
        read_head(&mut stream).await;
    })
    .await;
    let lb = Lb::start_with(&[gateway], &[], |parts| parts.timeouts.grace = Duration::from_millis(100)).await;
    let response = lb.get("/half").await;
    assert_eq!(response.status(), 200);
    let body = tokio::spawn(response.bytes());
    let lines = lb.stop().await;
    assert!(body.await.unwrap().is_err(), "a truncated body must not look complete");
    assert!(lines[0].starts_with("[access] GET /half 200 "), "{lines:?}");
}

#[tokio::test]
async fn over_the_limit_is_429_but_never_for_health_and_zones() {
    let gateway = gateway().await;
    let limits =
        ["--rl-global-rate", "0.01", "--rl-global-burst", "3", "--rl-client-rate", "0.01", "--rl-client-burst", "2"];
    let lb = Lb::start(&[gateway.addr], &limits).await;
    assert_eq!(lb.get("/head").await.status(), 200);
    assert_eq!(lb.get("/head").await.status(), 200);
    let rejected = lb.get("/head").await;
    assert_eq!(rejected.status(), 429);
    assert_eq!(rejected.headers()["retry-after"], "100");
    assert_eq!(rejected.headers()["ratelimit-limit"], "2");
    assert_eq!(rejected.headers()["ratelimit-remaining"], "0");
    assert_eq!(rejected.headers()["ratelimit-reset"], "200");
    assert_eq!(rejected.text().await.unwrap(), "{\"detail\":\"rate limit (client)\"}");
    for path in ["/health", "/zones", "/health"] {
        assert_eq!(lb.get(path).await.status(), 200);
    }
    assert_eq!(lb.metric("lb_rate_limited_total{scope=\"client\"}").await, 1);
    let global = Lb::start(&[gateway.addr], &["--rl-global-rate", "0.02"]).await;
    assert_eq!(global.get("/head").await.status(), 200);
    let rejected = global.get("/head").await;
    assert_eq!(rejected.headers()["retry-after"], "50");
    assert_eq!(rejected.text().await.unwrap(), "{\"detail\":\"rate limit (global)\"}");
}

#[tokio::test]
async fn behind_a_trusted_proxy_the_limit_and_the_log_are_about_its_clients() {
    let gateway = gateway().await;
    let flags = [
        "--trusted-proxies",
        "127.0.0.0/8",
        "--rl-client-rate",
        "0.01",
        "--rl-client-burst",
        "1",
        "--access-log",
        "json",
    ];
    let lb = Lb::start(&[gateway.addr], &flags).await;
    let status_for = async |client: &str| {
        let request = lb.client.get(format!("{}/head", lb.base));
        request.header("x-forwarded-for", client).send().await.unwrap().status()
    };
    for (client, status) in [
        ("203.0.113.1", 200),
        ("203.0.113.2", 200),
        ("203.0.113.1", 429),
        // An address that the client has forged comes before its real one.
        ("203.0.113.9, 203.0.113.2", 429),
    ] {
        assert_eq!(status_for(client).await, status, "{client}");
    }
    let clients: Vec<_> = lb
        .lines(4)
        .await
        .iter()
        .map(|line| {
            let line: serde_json::Value = serde_json::from_str(line).unwrap();
            line["client"].as_str().unwrap().to_owned()
        })
        .collect();
    assert_eq!(clients, ["203.0.113.1", "203.0.113.2", "203.0.113.1", "203.0.113.2"]);
    // No proxy is trusted, so all requests on this connection are from one client.
    let lb = Lb::start(&[gateway.addr], &["--trusted-proxies", "192.0.2.1", "--rl-client-rate", "0.01"]).await;
    let text =
        lb.raw("GET /head HTTP/1.1\r\nHost: x\r\nConnection: close\r\nX-Forwarded-For: 203.0.113.1\r\n\r\n").await;
    assert!(text.contains("x-forwarded-for: 127.0.0.1\n"), "{text}");
    assert_eq!(lb.get("/head").await.status(), 429);
}

#[tokio::test]
async fn the_access_log_has_one_line_per_request() {
    let gateway = gateway().await;
    let lb = Lb::start(&[gateway.addr], &[]).await;
    lb.get("/zones?token=secret").await.text().await.unwrap();
    let line = lb.lines(1).await.remove(0);
    let (start, time) = line.rsplit_once(' ').unwrap();
    assert_eq!(start, "[access] GET /zones 200");
    let (whole, tenth) = time.strip_suffix("ms").unwrap().split_once('.').unwrap();
    assert!(whole.parse::<u64>().is_ok() && tenth.len() == 1, "{line}");
    lb.get("/head/%0A[access]\u{85}x").await.text().await.unwrap();
    let line = lb.lines(2).await.remove(1);
    assert!(line.starts_with("[access] GET /head/%0A[access]%C2%85x 404 "), "{line}");
    let json = Lb::start(&[gateway.addr], &["--access-log", "json"]).await;
    json.get("/zones").await.text().await.unwrap();
    let line: serde_json::Value = serde_json::from_str(&json.lines(1).await[0]).unwrap();
    assert_eq!((&line["path"], &line["bytes"]), (&"/zones".into(), &5.into()));
    let off = Lb::start(&[gateway.addr], &["--access-log", "off"]).await;
    off.get("/zones").await.text().await.unwrap();
    assert!(off.stop().await.is_empty());
}

#[tokio::test]
async fn an_overloaded_gateway_is_not_ejected() {
    let headers = [("retry-after", "1"), (service::memory::OVERLOADED_HEADER, "1")];
    let reject = move || async move { (http::StatusCode::SERVICE_UNAVAILABLE, headers) };
    let busy = Gateway::start(Router::new().fallback(reject)).await;
    let idle = Gateway::start(Router::new().fallback(async || "ok")).await;
    let lb = Lb::start(&[busy.addr, idle.addr], &[]).await;
    let mut rejected = 0;
    for _ in 0..20 {
        let response = lb.get("/drones").await;
        rejected += usize::from(response.status() == 503 && response.headers()["retry-after"] == "1");
    }
    assert_eq!((rejected, lb.metric("lb_ejections_total").await), (10, 0));
}

#[tokio::test]
async fn requests_over_the_concurrency_limit_are_503() {
    let gateway = raw_gateway(|_, mut stream| async move {
        read_head(&mut stream).await;
        read_head(&mut stream).await;
    })
    .await;
    let lb = Lb::start(&[gateway], &["--lb-max-requests", "1"]).await;
    let hanging = tokio::spawn(lb.client.get(format!("{}/slow", lb.base)).send());
    until("the request is in flight", async || lb.metric("lb_in_flight").await == 1).await;
    let rejected = lb.get("/other").await;
    assert_eq!(rejected.status(), 503);
    assert_eq!(rejected.headers()["retry-after"], "1");
    assert!(rejected.text().await.unwrap().contains("more than 1 requests"));
    hanging.abort();
    until("the permit is released", async || lb.metric("lb_in_flight").await == 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn paths_are_routed_by_the_longest_prefix() {
    let named = |name: &'static str| Gateway::start(Router::new().fallback(move || async move { name }));
    let (gateways, api, events) = (named("gateways").await, named("api").await, named("events").await);
    let closed_port = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let routes =
        format!("/api/v1=http://{},/api/v1/events/=http://{},/away=http://{closed_port}", api.addr, events.addr);
    let lb = Lb::start(&[gateways.addr], &["--routes", &routes]).await;
    for (path, expected) in [
        ("/", "gateways"),
        ("/api", "gateways"),
        ("/api/v10", "gateways"),
        ("/api/v1", "api"),
        ("/api/v1/distribution?x=/api/v1/events", "api"),
        ("/api/v1/events", "events"),
        ("/api/v1/events/7", "events"),
    ] {
        assert_eq!(lb.get(path).await.text().await.unwrap(), expected, "{path}");
    }
    let away = lb.get("/away").await;
    assert_eq!(away.status(), 502);
    let (detail, expected) = (away.text().await.unwrap(), format!("the service for /away (http://{closed_port})"));
    assert!(detail.contains(&expected) && !detail.contains("gateway"), "{detail}");
    assert_eq!(lb.get("/ready").await.status(), 200, "it does not depend on other services");
}

#[tokio::test]
async fn other_requests_use_up_neither_stops_nor_reports() {
    for limit in ["--rl-global-rate", "--rl-client-rate"] {
        let gateway = gateway().await;
        let lb = Lb::start(&[gateway.addr], &[limit, "0.01"]).await;
        for (method, path) in [
            (reqwest::Method::POST, "/deliveries"),
            (reqwest::Method::POST, "/drones/a/report"),
            (reqwest::Method::PUT, "/fleet/out-of-service"),
        ] {
            for is_limited in [false, true] {
                let response = lb.client.request(method.clone(), format!("{}{path}", lb.base)).send().await.unwrap();
                assert_eq!(response.status() == 429, is_limited, "{limit} {path}");
            }
        }
    }
}
