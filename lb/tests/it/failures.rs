//! Gateways that stop, stall, fail and return: which requests fail, which are retried, and which must not be.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use crate::support::{Gateway, Lb, MockResolver, closed_port, raw_gateway, read_head, until};
use axum::Router;
use axum::routing::any;
use futures_util::{StreamExt, stream};
use tokio::io::AsyncWriteExt;

/// Responds to every request with its name.
async fn named(name: &'static str) -> Gateway {
    Gateway::start(Router::new().fallback(any(move || async move { name }))).await
}

async fn three() -> [Gateway; 3] {
    [named("a").await, named("b").await, named("c").await]
}

fn addrs(gateways: &[Gateway]) -> Vec<SocketAddr> {
    gateways.iter().map(|gateway| gateway.addr).collect()
}

/// Reads a request on each connection, closes the connection, and counts the requests.
async fn closing_gateway(requests: Arc<AtomicUsize>) -> SocketAddr {
    raw_gateway(move |_, mut stream| {
        let requests = Arc::clone(&requests);
        async move {
            if !read_head(&mut stream).await.is_empty() {
                requests.fetch_add(1, Ordering::SeqCst);
            }
        }
    })
    .await
}

async fn shares(lb: &Lb, requests: usize) -> BTreeMap<String, usize> {
    let mut shares = BTreeMap::new();
    for _ in 0..requests {
        let response = lb.get("/deliveries").await;
        assert_eq!(response.status(), 200);
        *shares.entry(response.text().await.unwrap()).or_default() += 1;
    }
    shares
}

#[tokio::test]
async fn the_metrics_name_the_unhealthy_gateway() {
    let gateways = three().await;
    let lb = Lb::start(&addrs(&gateways), &[]).await;
    let [a, _b, c] = gateways;
    let [running, stopped] = [a.addr, c.addr].map(|addr| format!("lb_backend_healthy{{backend=\"{addr}\"}}"));
    shares(&lb, 3).await;
    assert_eq!(lb.metric(&stopped).await, 1);
    let _closed_port = c.stop().await;
    until("the stopped gateway is unhealthy", async || {
        shares(&lb, 3).await;
        lb.metric(&stopped).await == 0
    })
    .await;
    assert_eq!(lb.metric(&running).await, 1);
}

#[tokio::test]
async fn each_gateway_gets_its_share() {
    let gateways = three().await;
    let lb = Lb::start(&addrs(&gateways), &[]).await;
    let expected = ["a", "b", "c"].map(|name| (name.to_owned(), 10));
    assert_eq!(shares(&lb, 30).await, BTreeMap::from(expected));
    assert_eq!(lb.metric("lb_backends").await, 3);
    assert_eq!(lb.metric("lb_upstream_connects_total").await, 3, "connections are used again");
}

#[tokio::test]
async fn no_request_fails_when_a_gateway_stops_under_load() {
    let [a, b, c] = three().await;
    let lb = Lb::start(&[a.addr, b.addr, c.addr], &[]).await;
    // Eight clients send requests that can be retried, and one gateway stops meanwhile.
    let load = stream::iter(0..600).map(|n: u32| {
        let lb = &lb;
        async move {
            let key = n.to_string();
            match n % 3 {
                0 => lb.get("/drones").await.status(),
                1 => lb.post("/deliveries", Some(&key), "{}").await.status(),
                _ => lb.client.put(format!("{}/x", lb.base)).body("1").send().await.unwrap().status(),
            }
        }
    });
    let mut responses = load.buffer_unordered(8);
    let (half_way, is_half_way) = tokio::sync::oneshot::channel();
    let mut half_way = Some(half_way);
    let work = async {
        let mut done = 0;
        while let Some(status) = responses.next().await {
            assert_eq!(status, 200);
            done += 1;
            if done == 300 {
                half_way.take().unwrap().send(()).unwrap();
            }
        }
        assert_eq!(done, 600);
    };
    let stop = async {
        is_half_way.await.unwrap();
        c.stop().await
    };
    let ((), _closed_port) = tokio::join!(work, stop);
    // If the stopped gateway has no open connection, it is noticed only at the next connection attempt, which the load
    // may or may not have caused.
    until("it is ejected", async || {
        assert_eq!(lb.get("/drones").await.status(), 200);
        lb.metric("lb_ejections_total").await >= 1
    })
    .await;
}

#[tokio::test]
async fn any_request_fails_over_if_nothing_was_sent() {
    let dead = [closed_port(), closed_port()];
    let alive = named("alive").await;
    let lb = Lb::start(&[dead[0].addr, dead[1].addr, alive.addr], &[]).await;
    for _ in 0..12 {
        let response = lb.post("/deliveries", None, "{}").await;
        assert_eq!((response.status().as_u16(), response.text().await.unwrap().as_str()), (200, "alive"));
    }
    assert_eq!(lb.metric("lb_retries_total").await, 0);
}

#[tokio::test]
async fn only_idempotent_requests_are_retried_and_only_once() {
    let requests = Arc::new(AtomicUsize::new(0));
    let bad = [closing_gateway(Arc::clone(&requests)).await, closing_gateway(Arc::clone(&requests)).await];
    let lb = Lb::start(&bad, &[]).await;
    let without_key = lb.post("/deliveries", None, "{}").await;
    assert_eq!(without_key.status(), 502);
    let body: serde_json::Value = serde_json::from_str(&without_key.text().await.unwrap()).unwrap();
    assert_eq!(body["outcome"], "unknown");
    assert!(body["detail"].as_str().unwrap().contains("the exchange with"), "{body}");
    assert_eq!(requests.swap(0, Ordering::SeqCst), 1, "never sent again");
    let with_key = lb.post("/deliveries", Some("k"), "{}").await;
    assert_eq!(with_key.status(), 502);
    assert_eq!(requests.swap(0, Ordering::SeqCst), 2, "sent again once, to the other");
    let get = lb.get("/drones").await;
    assert_eq!(get.status(), 502);
    assert!(!get.text().await.unwrap().contains("outcome"), "reading changes nothing");
    assert_eq!(requests.swap(0, Ordering::SeqCst), 2);
    let piece = vec![0_u8; 300_000];
    let big = stream::iter((0..5).map(move |_| Ok::<_, Infallible>(piece.clone())));
    let response = lb.post("/deliveries", Some("k"), reqwest::Body::wrap_stream(big)).await;
    assert_eq!(response.status(), 502);
    assert_eq!(requests.load(Ordering::SeqCst), 1, "too large to buffer for a retry");
    assert_eq!(lb.metric("lb_retries_total").await, 2);
}

#[tokio::test]
async fn a_gateway_that_returns_errors_is_ejected_unless_it_is_the_only_one() {
    let unavailable = (axum::http::StatusCode::SERVICE_UNAVAILABLE, "bad");
    let bad = Gateway::start(Router::new().fallback(any(move || async move { unavailable }))).await;
    let healthy = named("good").await;
    let lb = Lb::start(&[bad.addr, healthy.addr], &["--lb-eject-errors", "3"]).await;
    let mut responses = BTreeMap::new();
    for _ in 0..100 {
        *responses.entry(lb.get("/drones").await.text().await.unwrap()).or_insert(0) += 1;
    }
    assert!(responses["bad"] < 40 && responses["bad"] >= 3, "{responses:?}");
    assert!(lb.metric("lb_ejections_total").await >= 1);
    // The only gateway is never ejected, whatever it returns.
    let lb = Lb::start(&[bad.addr], &["--lb-eject-errors", "3"]).await;
    for _ in 0..10 {
        assert_eq!(lb.get("/drones").await.text().await.unwrap(), "bad");
    }
    assert_eq!(lb.metric("lb_ejections_total").await, 0);
}

#[tokio::test]
async fn a_gateway_that_fails_its_health_checks_gets_no_requests_until_it_passes_them() {
    let is_healthy = Arc::new(std::sync::atomic::AtomicBool::new(true));
    let flag = Arc::clone(&is_healthy);
    let health = axum::routing::get(move || {
        let is_healthy = flag.load(Ordering::SeqCst);
        async move { if is_healthy { axum::http::StatusCode::OK } else { axum::http::StatusCode::SERVICE_UNAVAILABLE } }
    });
    let failing = Gateway::start(Router::new().route("/alive", health).fallback(any(|| async { "failing" }))).await;
    // It does not know the path of the health check. Its 404 counts as healthy.
    let healthy = named("good").await;
    let flags = [
        "--lb-health-path",
        "/alive",
        "--lb-health-interval-sec",
        "0.02",
        "--lb-health-timeout-ms",
        "5000",
        "--lb-slow-start-sec",
        "0",
    ];
    let lb = Lb::start(&[failing.addr, healthy.addr], &flags).await;
    assert_eq!(shares(&lb, 20).await.len(), 2);
    is_healthy.store(false, Ordering::SeqCst);
    until("the failing gateway is ejected", async || !shares(&lb, 4).await.contains_key("failing")).await;
    assert_eq!(shares(&lb, 20).await, BTreeMap::from([("good".to_owned(), 20)]));
    is_healthy.store(true, Ordering::SeqCst);
    until("it is back", async || shares(&lb, 4).await.len() == 2).await;
    let ready: serde_json::Value = serde_json::from_str(&lb.get("/ready").await.text().await.unwrap()).unwrap();
    assert_eq!(ready["checks"]["health checks"]["ok"], true);
}

#[tokio::test]
async fn retries_have_a_budget() {
    let requests = Arc::new(AtomicUsize::new(0));
    let bad = [closing_gateway(Arc::clone(&requests)).await, closing_gateway(Arc::clone(&requests)).await];
    let flags = ["--lb-retry-budget-pct", "0", "--lb-retry-min-per-sec", "0.3"];
    let lb = Lb::start(&bad, &flags).await;
    // At the start there are three retries, and one more comes every few seconds.
    for _ in 0..20 {
        assert_eq!(lb.get("/drones").await.status(), 502);
    }
    let (retried, rejected) = (lb.metric("lb_retries_total").await, lb.metric("lb_retries_refused_total").await);
    assert!((2..=10).contains(&retried), "{retried}");
    assert_eq!(retried + rejected, 20);
    assert_eq!(requests.load(Ordering::SeqCst) as u64, 20 + retried);
}

#[tokio::test]
async fn a_retry_carries_the_whole_body() {
    let bad = closing_gateway(Arc::default()).await;
    let good = Gateway::start(Router::new().fallback(any(|body: String| async move { body }))).await;
    let lb = Lb::start(&[bad, good.addr], &[]).await;
    for n in 0..6 {
        let order = format!("order {n} {}", "x".repeat(10_000));
        let response = lb.post("/deliveries", Some("k"), order.clone()).await;
        assert_eq!(response.text().await.unwrap(), order);
    }
    assert!(lb.metric("lb_retries_total").await >= 2);
}

#[tokio::test]
async fn the_only_gateway_may_close_idle_connections() {
    // The gateway responds once without announcing a close, and closes when the next request arrives, which is the
    // worst moment.
    let gateway = raw_gateway(|_, mut stream| async move {
        read_head(&mut stream).await;
        let _ = stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok").await;
        read_head(&mut stream).await;
    })
    .await;
    let lb = Lb::start(&[gateway], &[]).await;
    for _ in 0..5 {
        assert_eq!(lb.get("/drones").await.text().await.unwrap(), "ok");
    }
}

#[tokio::test]
async fn a_response_timeout_is_504_and_not_retried() {
    let requests = Arc::new(AtomicUsize::new(0));
    let seen = Arc::clone(&requests);
    let silent = raw_gateway(move |_, mut stream| {
        seen.fetch_add(1, Ordering::SeqCst);
        async move {
            read_head(&mut stream).await;
            read_head(&mut stream).await;
        }
    })
    .await;
    let lb = Lb::start(&[silent], &["--lb-response-timeout-sec", "0.2"]).await;
    let response = lb.get("/drones").await;
    assert_eq!(response.status(), 504);
    assert!(response.text().await.unwrap().contains("within 0.2 s"));
    let order = lb.post("/deliveries", Some("k"), "{}").await;
    assert_eq!(order.status(), 504);
    assert!(order.text().await.unwrap().contains("\"outcome\":\"unknown\""));
    assert_eq!(requests.load(Ordering::SeqCst), 2);
}

#[tokio::test]
async fn a_stalled_response_is_aborted() {
    let gateway = raw_gateway(|_, mut stream| async move {
        read_head(&mut stream).await;
        let _ = stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nhalf").await;
        read_head(&mut stream).await;
    })
    .await;
    let idle = Duration::from_millis(100);
    let lb = Lb::start_with(&[gateway], &[], |parts| parts.timeouts.response_idle = idle).await;
    assert!(lb.get("/drones").await.bytes().await.is_err());
    until("no request is in flight", async || lb.metric("lb_in_flight").await == 0).await;
}

#[tokio::test]
async fn a_stalled_request_body_is_408() {
    let gateway = Gateway::start(Router::new().fallback(any(|body: String| async move { body }))).await;
    let idle = Duration::from_millis(100);
    let lb = Lb::start_with(&[gateway.addr], &[], |parts| parts.timeouts.request_idle = idle).await;
    for method in ["PUT", "POST"] {
        let response = lb
            .raw(&format!("{method} /x HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: 9\r\n\r\nhalf"))
            .await;
        assert!(response.starts_with("HTTP/1.1 408"), "{method}: {response}");
    }
}

#[tokio::test]
async fn a_refused_connection_is_502_and_no_address_is_503() {
    let closed_port = closed_port();
    let lb = Lb::start(&[closed_port.addr], &[]).await;
    let response = lb.get("/drones").await;
    assert_eq!(response.status(), 502);
    assert!(response.text().await.unwrap().contains("no gateway could be reached"));

    let script = MockResolver::default();
    let resolver = Arc::new(script.clone());
    let lb =
        Lb::start_with(&[], &["--target-url", "http://gateway:8000", "--lb-resolve-ttl-sec", "0.02"], move |parts| {
            parts.resolver = resolver;
        })
        .await;
    let response = lb.get("/drones").await;
    assert_eq!(response.status(), 503);
    assert!(response.text().await.unwrap().contains("no address of http://gateway:8000"));
    assert_eq!(lb.get("/ready").await.status(), 503);

    // A name that grows and shrinks, as `--scale gateway=N` does.
    let gateways = three().await;
    for count in [1, 3, 2] {
        script.0.lock().unwrap().clone_from(&addrs(&gateways[..count]));
        until("the new addresses are known", async || lb.metric("lb_backends").await == count as u64).await;
        assert_eq!(shares(&lb, count * 4).await.len(), count);
    }
    script.0.lock().unwrap().clear();
    let [_, _, c] = gateways;
    let _closed_port = c.stop().await;
    assert_eq!(shares(&lb, 8).await.len(), 2, "the last addresses are kept");
}

/// Accepts connections and requests but never responds, like a frozen process for which the kernel still works.
async fn frozen(requests: Arc<AtomicUsize>) -> SocketAddr {
    raw_gateway(move |_, mut stream| {
        let requests = Arc::clone(&requests);
        async move {
            if !read_head(&mut stream).await.is_empty() {
                requests.fetch_add(1, Ordering::SeqCst);
            }
            std::future::pending::<()>().await;
        }
    })
    .await
}

#[tokio::test]
async fn retryable_requests_fail_over_from_a_frozen_gateway() {
    let requests = Arc::new(AtomicUsize::new(0));
    let (healthy, frozen) = (named("a").await, frozen(Arc::clone(&requests)).await);
    let lb = Lb::start_with(&[healthy.addr, frozen], &[], |parts| {
        // Without the retry, this test would end with a 504.
        parts.timeouts.response_head = crate::support::TIMEOUT;
    })
    .await;
    let responses = futures_util::future::join_all((0..6).map(|_| lb.get("/deliveries"))).await;
    assert!(responses.iter().all(|response| response.status() == 200));
    assert_eq!(requests.load(Ordering::SeqCst), 3, "its share, each sent there once");
    assert_eq!(lb.metric("lb_retries_total").await, 3);
}
