//! HTTP/1.1 on the wire: what clients and gateways may send, and what they may not.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use crate::support::{Lb, TIMEOUT, raw_gateway, read_head, until};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// Reads until these bytes have come.
async fn read_until(stream: &mut TcpStream, end: &str) -> String {
    let mut text = Vec::new();
    while !text.ends_with(end.as_bytes()) {
        let byte = tokio::time::timeout(TIMEOUT, stream.read_u8()).await.unwrap();
        text.push(byte.unwrap_or_else(|_| panic!("closed after {:?}", String::from_utf8_lossy(&text))));
    }
    String::from_utf8(text).unwrap()
}

/// Responds to every request with the same bytes, and counts the requests.
async fn canned_gateway(wire: &'static str, requests: Arc<AtomicUsize>) -> SocketAddr {
    raw_gateway(move |_, mut stream| {
        let requests = Arc::clone(&requests);
        async move {
            while !read_head(&mut stream).await.is_empty() {
                requests.fetch_add(1, Ordering::SeqCst);
                let _ = stream.write_all(wire.as_bytes()).await;
            }
        }
    })
    .await
}

const OK: &str = "HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok";

#[tokio::test]
async fn nothing_ambiguous_reaches_a_gateway() {
    let requests = Arc::new(AtomicUsize::new(0));
    let gateway = canned_gateway(OK, Arc::clone(&requests)).await;
    let lb = Lb::start(&[gateway], &[]).await;
    // Each contains a second request that another server might find.
    for attempt in [
        "POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 4\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\nGET /hidden HTTP/1.1\r\nHost: x\r\n\r\n",
        "POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\nContent-Length: 36\r\n\r\nGET /hidden HTTP/1.1\r\nHost: x\r\n\r\n",
        "GET / HTTP/1.1\nHost: x\n\nGET /hidden HTTP/1.1\r\nHost: x\r\n\r\n",
        "GET / HTTP/1.1\r\nHost: x\r\nX: y\r\n folded\r\n\r\n",
        "GET / HTTP/1.1\r\nHost: x\r\nHost: y\r\n\r\n",
        "GET http://u@x/ HTTP/1.1\r\nHost: x\r\n\r\n",
        "POST / HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\nfffffffffffffffff\r\nx",
        "POST / HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n0\n\nGET /hidden HTTP/1.1\r\nHost: x\r\n\r\n",
        "PUT / HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nxyGET /hidden HTTP/1.1\r\nHost: x\r\n\r\n",
    ] {
        let response = lb.raw(attempt).await;
        assert!(response.starts_with("HTTP/1.1 400 "), "{attempt:?}: {response}");
        assert_eq!(response.matches("HTTP/1.1").count(), 1, "one response, then the connection closes: {response}");
        assert!(response.contains("connection: close"), "{response}");
    }
    assert_eq!(requests.load(Ordering::SeqCst), 0);
}

#[tokio::test]
async fn own_responses_have_a_date() {
    let earliest = SystemTime::now() - Duration::from_secs(1);
    let lb = Lb::start(&[canned_gateway(OK, Arc::default()).await], &[]).await;
    for (status, line, header) in [
        (400, "GET /", "Host: second"),
        (413, "POST /", "Content-Length: 99999999999"),
        (417, "POST /", "Expect: more"),
        (200, "GET /metrics", "Accept: */*"),
    ] {
        let request = format!("{line} HTTP/1.1\r\nHost: x\r\n{header}\r\nConnection: close\r\n\r\n");
        let response = lb.raw(&request).await;
        assert!(response.starts_with(&format!("HTTP/1.1 {status} ")), "{response}");
        let date = response.lines().find_map(|line| line.strip_prefix("date: "));
        let date = httpdate::parse_http_date(date.expect(&response)).unwrap();
        assert!((earliest..=SystemTime::now()).contains(&date), "{response}");
    }
}

#[tokio::test]
async fn a_head_may_arrive_byte_by_byte_until_its_timeout() {
    let gateway = canned_gateway(OK, Arc::default()).await;
    let lb = Lb::start(&[gateway], &["--lb-request-head-sec", "3600"]).await;
    let mut stream = TcpStream::connect(lb.addr).await.unwrap();
    for byte in b"GET / HTTP/1.1\r\nHost: x\r\n\r\n" {
        stream.write_all(&[*byte]).await.unwrap();
        tokio::task::yield_now().await;
    }
    assert!(read_until(&mut stream, "\r\n\r\nok").await.starts_with("HTTP/1.1 200 "));

    let lb = Lb::start_with(&[gateway], &[], |parts| {
        parts.timeouts.request_head = Duration::from_millis(300);
    })
    .await;
    let mut stream = TcpStream::connect(lb.addr).await.unwrap();
    stream.write_all(b"GET / HTTP/1.1\r\nHost: x\r\n\r\n").await.unwrap();
    read_until(&mut stream, "\r\n\r\nok").await;
    // The next head stays incomplete, although a byte arrives from time to time.
    let (mut reads, mut writes) = stream.into_split();
    let drip = tokio::spawn(async move {
        while writes.write_all(b"G").await.is_ok() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    });
    let mut response = String::new();
    let read = tokio::time::timeout(TIMEOUT, reads.read_to_string(&mut response)).await;
    read.unwrap().ok();
    assert!(response.starts_with("HTTP/1.1 408 "), "{response}");
    drip.abort();
}

#[tokio::test]
async fn pipelined_requests_get_responses_in_order() {
    let gateway = raw_gateway(|_, mut stream| async move {
        loop {
            let head = read_head(&mut stream).await;
            let Some(path) = head.split(' ').nth(1) else { return };
            let response = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{path}", path.len());
            let _ = stream.write_all(response.as_bytes()).await;
        }
    })
    .await;
    let lb = Lb::start(&[gateway], &[]).await;
    let requests: String = (0..20).map(|n| format!("GET /{n} HTTP/1.1\r\nHost: x\r\n\r\n")).collect();
    let responses = lb.raw(&format!("{requests}GET /end HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")).await;
    let bodies: Vec<_> = responses.split("\r\n\r\n").skip(1).map(|rest| rest.split("HTTP").next().unwrap()).collect();
    let expected: Vec<_> = (0..20).map(|n| format!("/{n}")).chain(["/end".to_owned()]).collect();
    assert_eq!(bodies, expected);
    assert_eq!(lb.lines(21).await.len(), 21);
}

#[tokio::test]
async fn lb_sends_100_continue_itself() {
    let gateway = raw_gateway(|_, mut stream| async move {
        let head = read_head(&mut stream).await;
        assert!(!head.to_ascii_lowercase().contains("expect"), "{head}");
        let mut body = [0; 5];
        stream.read_exact(&mut body).await.unwrap();
        assert_eq!(&body, b"order");
        let _ = stream.write_all(OK.as_bytes()).await;
    })
    .await;
    let lb = Lb::start(&[gateway], &[]).await;
    let mut stream = TcpStream::connect(lb.addr).await.unwrap();
    let head = b"POST / HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\nContent-Length: 5\r\n\r\n";
    stream.write_all(head).await.unwrap();
    assert_eq!(read_until(&mut stream, "\r\n\r\n").await, "HTTP/1.1 100 Continue\r\n\r\n");
    stream.write_all(b"order").await.unwrap();
    assert!(read_until(&mut stream, "ok").await.starts_with("HTTP/1.1 200 "));
}

#[tokio::test]
async fn http_1_0_clients_get_no_chunks_and_may_use_keep_alive() {
    let chunked = "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n3\r\nabc\r\n2;x=y\r\nde\r\n0\r\n\r\n";
    let gateway = canned_gateway(chunked, Arc::default()).await;
    let lb = Lb::start(&[gateway], &[]).await;
    let response = lb.raw("GET / HTTP/1.0\r\n\r\n").await;
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    assert_eq!(body, "abcde");
    assert!(!head.contains("chunked") && head.contains("connection: close"), "{head}");
    let sized = canned_gateway(OK, Arc::default()).await;
    let lb = Lb::start(&[sized], &[]).await;
    let mut stream = TcpStream::connect(lb.addr).await.unwrap();
    for _ in 0..2 {
        stream.write_all(b"GET / HTTP/1.0\r\nConnection: keep-alive\r\n\r\n").await.unwrap();
        let response = read_until(&mut stream, "\r\n\r\nok").await;
        assert!(response.contains("connection: keep-alive"), "{response}");
    }
}

#[tokio::test]
async fn trailers_are_forwarded_in_both_directions() {
    let got = Arc::new(Mutex::new(String::new()));
    let seen = Arc::clone(&got);
    let gateway = raw_gateway(move |_, mut stream| {
        let seen = Arc::clone(&seen);
        async move {
            read_head(&mut stream).await;
            let body = read_until(&mut stream, "\r\n\r\n").await;
            *seen.lock().unwrap() = body;
            let response = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nTrailer: X-Sum\r\n\r\n2\r\nok\r\n0\r\nX-Sum: 2\r\n\r\n";
            let _ = stream.write_all(response.as_bytes()).await;
        }
    })
    .await;
    let lb = Lb::start(&[gateway], &[]).await;
    for key in ["", "Idempotency-Key: k\r\n"] {
        let request = format!(
            "POST / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n{key}Transfer-Encoding: chunked\r\n\r\n\
             3\r\nord\r\n2\r\ner\r\n0\r\nX-Sum: 5\r\nContent-Length: 9\r\n\r\n"
        );
        let response = lb.raw(&request).await;
        assert!(response.ends_with("2\r\nok\r\n0\r\nX-Sum: 2\r\n\r\n"), "{response}");
        assert_eq!(*got.lock().unwrap(), "3\r\nord\r\n2\r\ner\r\n0\r\nX-Sum: 5\r\n\r\n");
    }
}

#[tokio::test]
async fn a_tunnel_passes_bytes_at_once_in_both_directions() {
    let gateway = raw_gateway(|_, mut stream| async move {
        let head = read_head(&mut stream).await.to_ascii_lowercase();
        assert!(head.contains("connection: upgrade\r\n") && head.contains("upgrade: websocket\r\n"), "{head}");
        let switched = "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\nhello";
        stream.write_all(switched.as_bytes()).await.unwrap();
        let mut piece = [0; 64];
        while let Ok(read @ 1..) = stream.read(&mut piece).await {
            let _ = stream.write_all(&piece[..read].to_ascii_uppercase()).await;
        }
    })
    .await;
    let lb = Lb::start(&[gateway], &[]).await;
    let mut stream = TcpStream::connect(lb.addr).await.unwrap();
    // The client does not wait: its first bytes come together with the request.
    let request = b"GET /ws HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\nearly";
    stream.write_all(request).await.unwrap();
    let head = read_until(&mut stream, "\r\n\r\n").await;
    assert!(head.starts_with("HTTP/1.1 101 ") && head.contains("connection: upgrade\r\n"), "{head}");
    assert_eq!(read_until(&mut stream, "EARLY").await, "helloEARLY");
    for word in ["one", "two"] {
        stream.write_all(word.as_bytes()).await.unwrap();
        assert_eq!(read_until(&mut stream, &word.to_uppercase()).await, word.to_uppercase());
    }
    drop(stream);
    let lines = lb.lines(1).await;
    assert!(lines[0].starts_with("[access] GET /ws 101 ") && lines[0].ends_with(" stream"), "{lines:?}");
}

#[tokio::test]
async fn a_malformed_response_is_502() {
    for wire in [
        "nonsense\r\n\r\n",
        "HTTP/1.1 200 OK\r\ncontent-length: 2\r\ntransfer-encoding: chunked\r\n\r\nok",
        "HTTP/1.1 200 OK\r\ncontent-length: 2\r\ncontent-length: 3\r\n\r\nok",
        "HTTP/1.1 200 OK\ncontent-length: 2\n\nok",
        "HTTP/1.1 101 Switching Protocols\r\n\r\n",
    ] {
        let gateway = canned_gateway(wire, Arc::default()).await;
        let lb = Lb::start(&[gateway], &[]).await;
        let response = lb.post("/", None, "x").await;
        assert_eq!(response.status(), 502, "{wire:?}");
        assert!(response.text().await.unwrap().contains("\"outcome\":\"unknown\""));
    }
}

#[tokio::test]
async fn the_client_detects_a_truncated_response() {
    for wire in [
        "HTTP/1.1 200 OK\r\ncontent-length: 5\r\n\r\nok",
        "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n5\r\nok",
        "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n2\r\nokx\r\n0\r\n\r\n",
    ] {
        let gateway = raw_gateway(move |_, mut stream| async move {
            read_head(&mut stream).await;
            let _ = stream.write_all(wire.as_bytes()).await;
        })
        .await;
        let lb = Lb::start(&[gateway], &[]).await;
        let response = lb.get("/").await;
        assert_eq!(response.status(), 200);
        assert!(response.bytes().await.is_err(), "{wire:?}");
        until("no request is in flight", async || lb.metric("lb_in_flight").await == 0).await;
    }
}

#[tokio::test]
async fn a_connection_with_excess_bytes_is_not_reused() {
    let poison = "HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nokHTTP/1.1 200 OK\r\ncontent-length: 6\r\n\r\npoison";
    let gateway = canned_gateway(poison, Arc::default()).await;
    let lb = Lb::start(&[gateway], &[]).await;
    for _ in 0..3 {
        assert_eq!(lb.get("/").await.text().await.unwrap(), "ok");
    }
    assert_eq!(lb.metric("lb_upstream_connects_total").await, 3);
}

#[tokio::test]
async fn an_early_response_to_an_upload_arrives() {
    let gateway = raw_gateway(|_, mut stream| async move {
        read_head(&mut stream).await;
        let rejected = "HTTP/1.1 413 Too Large\r\ncontent-length: 3\r\nconnection: close\r\n\r\nbig";
        let _ = stream.write_all(rejected.as_bytes()).await;
        let mut rest = Vec::new();
        let _ = stream.read_to_end(&mut rest).await;
    })
    .await;
    let lb = Lb::start(&[gateway], &[]).await;
    let response = lb.raw("POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 1000000\r\n\r\nonly the beginning").await;
    assert!(response.starts_with("HTTP/1.1 413 ") && response.ends_with("big"), "{response}");
    assert!(response.contains("connection: close"), "{response}");
}

#[tokio::test]
async fn a_response_without_a_length_ends_with_its_connection() {
    let gateway = raw_gateway(|_, mut stream| async move {
        read_head(&mut stream).await;
        let _ = stream.write_all(b"HTTP/1.0 200 OK\r\n\r\nas long as it is").await;
    })
    .await;
    let lb = Lb::start(&[gateway], &[]).await;
    assert_eq!(lb.get("/").await.text().await.unwrap(), "as long as it is");
}
