//! Gateways that are slow, reset connections, send wrong lengths, stall within a response, or vanish from DNS.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use crate::support::{Lb, MockResolver, TIMEOUT, raw_gateway, read_head, until};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::sync::Notify;

/// Responds to every request with these bytes and keeps the connection open.
async fn canned_gateway(wire: &'static [u8]) -> SocketAddr {
    raw_gateway(move |_, mut stream| async move {
        while !read_head(&mut stream).await.is_empty() && stream.write_all(wire).await.is_ok() {}
    })
    .await
}

/// Closes a connection with a reset.
fn reset(stream: TcpStream) {
    stream.set_zero_linger().unwrap();
    drop(stream);
}

#[tokio::test]
async fn a_response_sent_byte_by_byte_arrives_complete() {
    for wire in [
        "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\norder",
        "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nor\r\n3;x=y\r\nder\r\n0\r\nX-Sum: 5\r\n\r\n",
    ] {
        let gateway = raw_gateway(move |_, mut stream| async move {
            while !read_head(&mut stream).await.is_empty() {
                stream.set_nodelay(true).unwrap();
                for byte in wire.as_bytes() {
                    if stream.write_all(&[*byte]).await.is_err() {
                        return;
                    }
                    tokio::task::yield_now().await;
                }
            }
        })
        .await;
        let lb = Lb::start(&[gateway], &[]).await;
        for _ in 0..3 {
            assert_eq!(lb.get("/").await.text().await.unwrap(), "order");
        }
        assert_eq!(lb.metric("lb_upstream_connects_total").await, 1, "and its connection is kept");
    }
}

#[tokio::test]
async fn a_reset_before_the_response_is_a_broken_connection() {
    let requests = Arc::new(AtomicUsize::new(0));
    let seen = Arc::clone(&requests);
    let resets = raw_gateway(move |_, mut stream| {
        let seen = Arc::clone(&seen);
        async move {
            if !read_head(&mut stream).await.is_empty() {
                seen.fetch_add(1, Ordering::SeqCst);
                reset(stream);
            }
        }
    })
    .await;
    let healthy = canned_gateway(b"HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\ngood").await;
    // Gateways are not ejected for errors here, so that this one still gets requests.
    let lb = Lb::start(&[resets, healthy], &["--lb-eject-errors", "0"]).await;
    for _ in 0..6 {
        assert_eq!(lb.get("/drones").await.text().await.unwrap(), "good", "retried on the other gateway");
    }
    let retried = requests.load(Ordering::SeqCst);
    assert!(retried >= 2, "its share: {retried}");
    // Two requests without a key: one of them gets the reset and is not retried.
    let mut statuses = Vec::new();
    for _ in 0..2 {
        let response = lb.post("/deliveries", None, "{}").await;
        statuses.push(response.status().as_u16());
        if statuses.ends_with(&[502]) {
            assert!(response.text().await.unwrap().contains("\"outcome\":\"unknown\""));
        }
    }
    statuses.sort_unstable();
    assert_eq!(statuses, [200, 502]);
    assert_eq!(requests.load(Ordering::SeqCst), retried + 1);
}

#[tokio::test]
async fn a_reset_within_the_response_is_seen_by_the_client() {
    for wire in [
        "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nhalf",
        "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n4\r\nhalf\r\n",
        "HTTP/1.1 200 OK\r\n\r\nhalf",
    ] {
        let passed_on = Arc::new(Notify::new());
        let go = Arc::clone(&passed_on);
        let gateway = raw_gateway(move |_, mut stream| {
            let go = Arc::clone(&go);
            async move {
                read_head(&mut stream).await;
                let _ = stream.write_all(wire.as_bytes()).await;
                // A reset also discards data that was not read yet.
                go.notified().await;
                reset(stream);
            }
        })
        .await;
        let lb = Lb::start(&[gateway], &[]).await;
        let mut response = lb.get("/drones").await;
        assert_eq!(response.chunk().await.unwrap().unwrap(), "half");
        passed_on.notify_one();
        let rest = tokio::time::timeout(TIMEOUT, response.chunk()).await.unwrap();
        assert!(rest.is_err(), "{wire:?}: a truncated body must not look complete");
        until("no request is in flight", async || lb.metric("lb_in_flight").await == 0).await;
    }
}

#[tokio::test]
async fn a_head_that_stalls_is_504() {
    let gateway = raw_gateway(|_, mut stream| async move {
        read_head(&mut stream).await;
        let _ = stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Le").await;
        read_head(&mut stream).await;
    })
    .await;
    let lb = Lb::start(&[gateway], &["--lb-response-timeout-sec", "0.2"]).await;
    assert_eq!(lb.get("/drones").await.status(), 504);
}

#[tokio::test]
async fn a_head_that_never_ends_is_502() {
    let gateway = raw_gateway(|_, mut stream| async move {
        read_head(&mut stream).await;
        let _ = stream.write_all(b"HTTP/1.1 200 OK\r\n").await;
        while stream.write_all(b"X: yyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyy\r\n").await.is_ok() {}
    })
    .await;
    let lb = Lb::start(&[gateway], &[]).await;
    assert_eq!(lb.get("/drones").await.status(), 502);
}

/// A body that is not allowed, or is longer than stated, must not become part of the next response.
#[tokio::test]
async fn excess_response_bytes_never_reach_another_request() {
    let poison = "HTTP/1.1 200 OK\r\ncontent-length: 6\r\n\r\npoison";
    for (method, head) in [
        ("HEAD", "HTTP/1.1 200 OK\r\nContent-Length: 61\r\n\r\n"),
        ("GET", "HTTP/1.1 204 No Content\r\n\r\n"),
        ("GET", "HTTP/1.1 204 No Content\r\nContent-Length: 46\r\n\r\n"),
        ("GET", "HTTP/1.1 304 Not Modified\r\nContent-Length: 46\r\n\r\n"),
        ("GET", "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"),
        ("GET", "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n"),
    ] {
        let wire: &'static [u8] = format!("{head}{poison}").leak().as_bytes();
        let lb = Lb::start(&[canned_gateway(wire).await], &[]).await;
        let request = format!("{method} / HTTP/1.1\r\nHost: x\r\n\r\n");
        let last = format!("{method} / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
        let responses = lb.raw(&format!("{request}{request}{last}")).await;
        assert!(!responses.contains("poison"), "{head:?}: {responses}");
        assert_eq!(responses.matches("HTTP/1.1 ").count(), 3, "{head:?}: {responses}");
        assert_eq!(lb.metric("lb_upstream_connects_total").await, 3, "{head:?}: none is used again");
    }
}

#[tokio::test]
async fn interim_responses_are_skipped() {
    let wire = b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Early Hints\r\nLink: </x>\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok";
    let lb = Lb::start(&[canned_gateway(wire).await], &[]).await;
    for _ in 0..2 {
        assert_eq!(lb.get("/").await.text().await.unwrap(), "ok");
    }
    assert_eq!(lb.metric("lb_upstream_connects_total").await, 1);
}

#[tokio::test]
async fn a_gateway_removed_from_dns_is_drained() {
    let (go, closed) = (Arc::new(Notify::new()), Arc::new(AtomicBool::new(false)));
    let (may_go, is_closed) = (Arc::clone(&go), Arc::clone(&closed));
    let vanishing = raw_gateway(move |_, mut stream| {
        let (go, closed) = (Arc::clone(&may_go), Arc::clone(&is_closed));
        async move {
            loop {
                let head = read_head(&mut stream).await;
                if head.is_empty() {
                    closed.store(true, Ordering::SeqCst);
                    return;
                }
                if head.starts_with("GET /slow") {
                    go.notified().await;
                }
                let response = b"HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\ngone";
                if stream.write_all(response).await.is_err() {
                    return;
                }
            }
        }
    })
    .await;
    let stays = canned_gateway(b"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nstays").await;
    let names = MockResolver::default();
    names.0.lock().unwrap().push(vanishing);
    let resolver = Arc::new(names.clone());
    let flags = ["--target-url", "http://gateway:8000", "--lb-resolve-ttl-sec", "0.02"];
    let lb = Lb::start_with(&[], &flags, move |parts| {
        parts.resolver = resolver;
        parts.timeouts.upstream_idle = Duration::from_secs(3600);
    })
    .await;
    until("the name is resolved", async || lb.metric("lb_backends").await == 1).await;
    assert_eq!(lb.get("/drones").await.text().await.unwrap(), "gone");
    let slow = tokio::spawn(lb.client.get(format!("{}/slow", lb.base)).send());
    until("it is in flight", async || lb.metric("lb_in_flight").await == 1).await;
    *names.0.lock().unwrap() = vec![stays];
    until("new requests go elsewhere", async || lb.get("/drones").await.text().await.unwrap() == "stays").await;
    for _ in 0..5 {
        assert_eq!(lb.get("/drones").await.text().await.unwrap(), "stays");
    }
    assert!(!slow.is_finished());
    go.notify_one();
    let response = tokio::time::timeout(TIMEOUT, slow).await.unwrap().unwrap().unwrap();
    assert_eq!(response.text().await.unwrap(), "gone", "the request in flight completes");
    until("its idle connections are closed", async || closed.load(Ordering::SeqCst)).await;
}
