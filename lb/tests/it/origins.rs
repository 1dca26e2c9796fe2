//! Origin checks and CORS: pages of other sites may only read, and pages of this machine may do everything.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::support::{Gateway, Lb};
use axum::Router;
use http::StatusCode;

const FOREIGN: &str = "Origin: https://evil.example\r\nSec-Fetch-Site: cross-site\r\n";

/// Accepts orders, and counts the requests that reach it.
async fn gateway() -> (Gateway, Arc<AtomicUsize>) {
    let seen = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&seen);
    let order = move || async move {
        counted.fetch_add(1, Ordering::Relaxed);
        (StatusCode::CREATED, [("location", "/deliveries/1")], "done")
    };
    (Gateway::start(Router::new().fallback(order)).await, seen)
}

/// A request with these headers on a connection of its own.
async fn send(lb: &Lb, line: &str, headers: &str) -> String {
    let host = if headers.contains("Host: ") { String::new() } else { format!("Host: {}\r\n", lb.addr) };
    lb.raw(&format!("{line} HTTP/1.1\r\n{host}{headers}Connection: close\r\n\r\n")).await
}

#[tokio::test]
async fn cross_site_writes_and_dns_rebinding_are_rejected() {
    let (gateway, seen) = gateway().await;
    let lb = Lb::start(&[gateway.addr], &[]).await;
    for change in ["POST /deliveries", "PUT /x", "DELETE /x", "PATCH /x"] {
        let rejected = send(&lb, change, FOREIGN).await;
        assert!(rejected.starts_with("HTTP/1.1 403 "), "{change}: {rejected}");
        assert!(rejected.contains("{\"detail\":") && rejected.contains("HOSTS"), "{rejected}");
        assert!(!rejected.contains("access-control"), "{rejected}");
    }
    let socket = "GET /ws HTTP/1.1\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nOrigin: http://evil.example\r\n";
    let rejected = lb.raw(&format!("{socket}Host: {}\r\n\r\n", lb.addr)).await;
    assert!(rejected.starts_with("HTTP/1.1 403 "), "{rejected}");
    let rebound = format!("Host: evil.example:{}\r\n", lb.addr.port());
    for path in ["/deliveries", "/ready", "/metrics"] {
        let rejected = send(&lb, &format!("GET {path}"), &rebound).await;
        assert!(rejected.starts_with("HTTP/1.1 421 ") && rejected.contains("HOSTS"), "{rejected}");
    }
    assert_eq!(seen.load(Ordering::Relaxed), 0, "a request has reached the gateway");
    let logged = lb.lines(8).await;
    assert!(logged[0].contains("POST /deliveries 403") && !logged.join("").contains("evil"), "{logged:?}");
}

#[tokio::test]
async fn allowed_origins_get_each_cors_header_once() {
    let (gateway, seen) = gateway().await;
    let lb = Lb::start(
        &[gateway.addr],
        &["--hosts", "https://app.example", "--rl-client-rate", "0.001", "--rl-client-burst", "2"],
    )
    .await;
    for origin in ["http://localhost:3000", "https://app.example"] {
        let own = format!("Origin: {origin}\r\nSec-Fetch-Site: cross-site\r\n");
        let preflight = send(
            &lb,
            "OPTIONS /deliveries",
            &format!("{own}Access-Control-Request-Method: POST\r\nAccess-Control-Request-Headers: idempotency-key\r\n"),
        )
        .await;
        assert!(
            preflight.starts_with("HTTP/1.1 204 ")
                && preflight.contains("access-control-allow-headers: idempotency-key\r\n"),
            "{preflight}"
        );
        assert!(preflight.contains("\r\ndate: "), "{preflight}");
        let response = send(&lb, "POST /deliveries", &own).await;
        assert!(
            response.starts_with("HTTP/1.1 201 ") && response.contains("location: /deliveries/1\r\n"),
            "{response}"
        );
        for once in [
            format!("access-control-allow-origin: {origin}\r\n"),
            "access-control-expose-headers: Location, ".into(),
            "vary: Origin\r\n".into(),
        ] {
            assert_eq!(response.matches(&once).count(), 1, "{once}: {response}");
        }
        assert_eq!(response.matches("access-control-").count(), 2, "{response}");
    }
    assert_eq!(seen.load(Ordering::Relaxed), 2, "lb responds to preflight requests itself");
    let limited = send(&lb, "POST /deliveries", "Origin: http://localhost:3000\r\n").await;
    assert!(limited.starts_with("HTTP/1.1 429 "), "{limited}");
    assert!(limited.contains("access-control-allow-origin: http://localhost:3000\r\n"), "{limited}");
}

#[tokio::test]
async fn proxies_in_front_need_no_setting() {
    let (gateway, _) = gateway().await;
    let lb = Lb::start(&[gateway.addr], &[]).await;
    let own = format!("Host: {}\r\nOrigin: http://fleet.example\r\n", lb.addr);
    for (line, headers) in [
        // Over TLS, with the original name.
        (
            "POST /x HTTP/1.1",
            "Host: fleet.example\r\nOrigin: https://fleet.example\r\nSec-Fetch-Site: same-origin\r\n".to_owned(),
        ),
        // Without TLS, browsers send fewer headers. By default, nginx uses HTTP/1.0 and sends the address of its
        // upstream as `Host`.
        ("POST /x HTTP/1.0", own.clone()),
        ("POST /x HTTP/1.1", format!("{own}X-Forwarded-For: 192.0.2.1\r\n")),
        ("POST /x HTTP/1.1", format!("{own}Via: 1.1 Caddy\r\n")),
        ("GET /x HTTP/1.1", "Host: fleet.example:8443\r\n".to_owned()),
    ] {
        let response = lb.raw(&format!("{line}\r\n{headers}Connection: close\r\n\r\n")).await;
        assert!(response.starts_with("HTTP/1.1 201 "), "{line} {headers}: {response}");
    }
    // A trusted proxy on this machine may listen on the same port of another address.
    let lb = Lb::start(&[gateway.addr], &["--trusted-proxies", "127.0.0.1"]).await;
    let response = send(&lb, "GET /x", &format!("Host: fleet.example:{}\r\n", lb.addr.port())).await;
    assert!(response.starts_with("HTTP/1.1 201 "), "{response}");
}

#[tokio::test]
async fn an_error_response_to_head_has_no_body() {
    let closed_port = crate::support::closed_port();
    let lb = Lb::start(&[closed_port.addr], &[]).await;
    let host = format!("Host: {}\r\n", lb.addr);
    let responses =
        lb.raw(&format!("HEAD /x HTTP/1.1\r\n{host}\r\nGET /ready HTTP/1.1\r\n{host}Connection: close\r\n\r\n")).await;
    let (rejected, next) = responses.split_once("\r\n\r\n").unwrap();
    assert!(rejected.starts_with("HTTP/1.1 502 "), "{responses}");
    assert!(next.starts_with("HTTP/1.1 200 "), "{responses}");
}
