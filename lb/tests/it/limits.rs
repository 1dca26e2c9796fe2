//! Limits and timeouts: what is rejected, when, and with which response.

use crate::support::{Gateway, Lb, TIMEOUT, until};
use axum::Router;
use axum::body::Bytes;
use axum::extract::DefaultBodyLimit;
use axum::routing::any;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// Responds with the length of the body.
async fn gateway() -> Gateway {
    let length = any(|body: Bytes| async move { body.len().to_string() });
    Gateway::start(Router::new().fallback(length).layer(DefaultBodyLimit::disable())).await
}

fn request(headers: &str, body: &str) -> String {
    format!("POST /x HTTP/1.1\r\nHost: x\r\nConnection: close\r\n{headers}\r\n{body}")
}

#[tokio::test]
async fn an_oversized_body_is_413_with_any_framing() {
    let gateway = gateway().await;
    let lb = Lb::start(&[gateway.addr], &["--lb-max-body-bytes", "10"]).await;
    let fits = "Content-Length: 10\r\n";
    assert!(lb.raw(&request(fits, "0123456789")).await.ends_with("\r\n\r\n10"));
    let chunks = "Transfer-Encoding: chunked\r\n";
    assert!(lb.raw(&request(chunks, "a\r\n0123456789\r\n0\r\n\r\n")).await.ends_with("\r\n\r\n10"));
    for key in ["", "Idempotency-Key: k\r\n"] {
        for (headers, body) in [
            ("Content-Length: 11\r\n", "01234567890"),
            ("Content-Length: 11\r\nExpect: 100-continue\r\n", ""),
            (chunks, "b\r\n01234567890\r\n0\r\n\r\n"),
            (chunks, "6\r\n012345\r\n6\r\n012345\r\n0\r\n\r\n"),
        ] {
            let response = lb.raw(&request(&format!("{key}{headers}"), body)).await;
            assert!(response.starts_with("HTTP/1.1 413 "), "{headers:?}: {response}");
            assert!(response.contains("larger than 10 bytes"), "{response}");
        }
    }
}

#[tokio::test]
async fn a_body_that_exceeds_the_limit_while_streaming_is_413() {
    let gateway = gateway().await;
    let lb = Lb::start(&[gateway.addr], &["--lb-max-body-bytes", "10"]).await;
    let mut stream = TcpStream::connect(lb.addr).await.unwrap();
    let head = request("Transfer-Encoding: chunked\r\n", "6\r\n012345\r\n");
    stream.write_all(head.as_bytes()).await.unwrap();
    until("the request has been sent to the gateway", async || {
        lb.metric(&format!("lb_backend_picks_total{{backend=\"{}\"}}", gateway.addr)).await == 1
    })
    .await;
    stream.write_all(b"6\r\n012345\r\n0\r\n\r\n").await.unwrap();
    let mut response = String::new();
    let read = tokio::time::timeout(TIMEOUT, stream.read_to_string(&mut response)).await;
    read.unwrap().unwrap();
    assert!(response.starts_with("HTTP/1.1 413 "), "{response}");
}

#[tokio::test]
async fn header_and_uri_limits_are_configurable() {
    let gateway = gateway().await;
    let flags = ["--lb-max-head-bytes", "100", "--lb-max-uri-bytes", "50"];
    let lb = Lb::start(&[gateway.addr], &flags).await;
    let response = lb.raw(&request(&format!("X: {}\r\n", "y".repeat(100)), "")).await;
    assert!(response.starts_with("HTTP/1.1 431 ") && response.contains("at most 100"), "{response}");
    let long = format!("GET /{} HTTP/1.1\r\nHost: x\r\n\r\n", "y".repeat(50));
    let response = lb.raw(&long).await;
    assert!(response.starts_with("HTTP/1.1 414 ") && response.contains("longer than 50"), "{response}");
}

#[tokio::test]
async fn keep_alive_and_head_timeouts_are_configurable() {
    let gateway = gateway().await;
    let flags = ["--lb-keep-alive-sec", "0.1", "--lb-request-head-sec", "3600"];
    let lb = Lb::start(&[gateway.addr], &flags).await;
    assert_eq!(lb.raw("").await, "", "closed without a response");
    let flags = ["--lb-keep-alive-sec", "3600", "--lb-request-head-sec", "0.1"];
    let lb = Lb::start(&[gateway.addr], &flags).await;
    assert!(lb.raw("GET / HTTP/1.1\r\nHost:").await.starts_with("HTTP/1.1 408 "));
}

#[tokio::test]
async fn a_body_too_large_to_buffer_is_not_retried() {
    let gateway = gateway().await;
    let closing = crate::support::raw_gateway(|_, mut stream| async move {
        crate::support::read_head(&mut stream).await;
    })
    .await;
    let flags = ["--lb-replay-body-bytes", "10"];
    let lb = Lb::start(&[closing, gateway.addr], &flags).await;
    let mut seen = [false; 2];
    for _ in 0..4 {
        let small = lb.post("/x", Some("k"), "0123456789").await;
        assert_eq!(small.status(), 200, "buffered, and retried if necessary");
    }
    // One request after the other, so that each gateway gets one.
    for _ in 0..2 {
        let large = lb.post("/x", Some("k"), "0".repeat(1_000_000)).await;
        seen[usize::from(large.status() == 502)] = true;
    }
    assert_eq!(seen, [true; 2], "one gateway responds, the other closes the connection");
}

#[tokio::test]
async fn connections_over_the_per_client_limit_are_429() {
    let gateway = gateway().await;
    // One connection belongs to the test's own client.
    let lb = Lb::start(&[gateway.addr], &["--lb-max-connections-per-client", "3"]).await;
    let held = [TcpStream::connect(lb.addr).await.unwrap(), TcpStream::connect(lb.addr).await.unwrap()];
    until("the limit is reached", async || {
        let response = lb.raw("").await;
        response.starts_with("HTTP/1.1 429 ") && response.contains("more than 3 connections")
    })
    .await;
    assert!(lb.metric("lb_connections_refused_total").await >= 1);
    drop(held);
    until("a connection is accepted again", async || lb.raw(&request("", "")).await.starts_with("HTTP/1.1 200 ")).await;
}

#[tokio::test]
async fn a_client_that_sends_a_huge_body_still_receives_the_413() {
    let gateway = gateway().await;
    let lb = Lb::start(&[gateway.addr], &["--lb-max-body-bytes", "10"]).await;
    let length = 20_000_000;
    let response = lb.raw(&request(&format!("Content-Length: {length}\r\n"), &"x".repeat(length))).await;
    assert!(response.starts_with("HTTP/1.1 413 "), "{response}");
}
