//! A corpus of requests that two servers could interpret differently, and of unusual but legal ones. The first kind
//! never reaches a gateway. The second kind reaches it in exactly one form.

use std::sync::{Arc, Mutex};

use crate::support::{Lb, raw_gateway};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// Records everything that a gateway receives. It responds to each request once its body, by the stated length, has
/// arrived.
async fn recorder() -> (std::net::SocketAddr, Arc<Mutex<Vec<String>>>) {
    let seen: Arc<Mutex<Vec<String>>> = Arc::default();
    let record = Arc::clone(&seen);
    let addr = raw_gateway(move |_, mut stream| {
        let record = Arc::clone(&record);
        async move {
            let mut held = Vec::new();
            loop {
                let end = loop {
                    if let Some(end) = end(&held) {
                        break end;
                    }
                    if stream.read_buf(&mut held).await.unwrap_or(0) == 0 {
                        return;
                    }
                };
                let request: Vec<u8> = held.drain(..end).collect();
                record.lock().unwrap().push(String::from_utf8_lossy(&request).into_owned());
                let response = b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok";
                if stream.write_all(response).await.is_err() {
                    return;
                }
            }
        }
    })
    .await;
    (addr, seen)
}

/// The end of the first request.
fn end(held: &[u8]) -> Option<usize> {
    let find =
        |what: &[u8], from: usize| Some(from + held[from..].windows(what.len()).position(|found| found == what)?);
    let head = find(b"\r\n\r\n", 0)? + 4;
    let text = String::from_utf8_lossy(&held[..head]).to_ascii_lowercase();
    if text.contains("transfer-encoding: chunked\r\n") {
        // No chunk in this corpus looks like the end.
        return Some(find(b"0\r\n\r\n", head)? + 5);
    }
    let length = text
        .split("content-length: ")
        .nth(1)
        .map_or(0, |rest| rest.split("\r\n").next().unwrap_or_default().parse().unwrap());
    (held.len() >= head + length).then_some(head + length)
}

/// A request with these headers, followed by text that another parser might take for the next request.
fn post(headers: &str, body: &str) -> String {
    format!("POST /seen HTTP/1.1\r\nHost: x\r\n{headers}\r\n{body}GET /hidden HTTP/1.1\r\nHost: x\r\n\r\n")
}

#[tokio::test]
async fn ambiguous_requests_never_reach_a_gateway() {
    let (gateway, seen) = recorder().await;
    let lb = Lb::start(&[gateway], &[]).await;
    let mut corpus = Vec::new();
    // Lengths: with `Transfer-Encoding`, repeated, as lists, with signs, in other notations, too large.
    for headers in [
        "Content-Length: 5\r\nTransfer-Encoding: chunked\r\n",
        "Transfer-Encoding: chunked\r\nContent-Length: 5\r\n",
        "Transfer-Encoding: identity\r\nContent-Length: 5\r\n",
        "Content-Length: 5\r\nContent-Length: 6\r\n",
        "Content-Length: 5\r\ncontent-length: 5\r\n",
        "Content-Length: 5, 5\r\n",
        "Content-Length: 5,\r\n",
        "Content-Length: +5\r\n",
        "Content-Length: -5\r\n",
        "Content-Length: 0x5\r\n",
        "Content-Length: 5.0\r\n",
        "Content-Length: 5e0\r\n",
        "Content-Length: 5_0\r\n",
        "Content-Length: 5 0\r\n",
        "Content-Length: \"5\"\r\n",
        "Content-Length: \r\n",
        "Content-Length: five\r\n",
        "Content-Length: 18446744073709551621\r\n",
        "Content-Length: 99999999999999999999999\r\n",
        "Content-Length : 5\r\n",
        "Content-Length\t: 5\r\n",
        "Content-Length:\u{a0}5\r\n",
        "Content-Length: 5\0\r\n",
        "Content-Length: 5\x0b\r\n",
        "Content\0-Length: 5\r\n",
        " Content-Length: 5\r\n",
        "Content-Length:\r\n 5\r\n",
    ] {
        corpus.push(post(headers, "order"));
    }
    // Codings: unknown, repeated, disguised.
    for headers in [
        "Transfer-Encoding: chunked, chunked\r\n",
        "Transfer-Encoding: chunked, identity\r\n",
        "Transfer-Encoding: identity, chunked\r\n",
        "Transfer-Encoding: gzip, chunked\r\n",
        "Transfer-Encoding: gzip\r\n",
        "Transfer-Encoding: identity\r\n",
        "Transfer-Encoding: x\r\n",
        "Transfer-Encoding: xchunked\r\n",
        "Transfer-Encoding: chunkedx\r\n",
        "Transfer-Encoding: chunked;q=1\r\n",
        "Transfer-Encoding: \"chunked\"\r\n",
        "Transfer-Encoding: 'chunked'\r\n",
        "Transfer-Encoding: ,chunked\r\n",
        "Transfer-Encoding: chunked,\r\n",
        "Transfer-Encoding: \r\n",
        "Transfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n",
        "Transfer-Encoding: chunked\r\nTransfer-Encoding: identity\r\n",
        "Transfer-Encoding: x\r\nTransfer-Encoding: chunked\r\n",
        "Transfer-Encoding : chunked\r\n",
        "Transfer-Encoding\t: chunked\r\n",
        "Transfer-Encoding:\x0bchunked\r\n",
        "Transfer-Encoding:\x0cchunked\r\n",
        "Transfer-Encoding:\u{a0}chunked\r\n",
        "Transfer-Encoding: chunked\0\r\n",
        "Transfer-Encoding:\r\n chunked\r\n",
        "Transfer-Encoding: \r\n\tchunked\r\n",
        "X: y\rTransfer-Encoding: chunked\r\n",
        "X: y\nTransfer-Encoding: chunked\r\n",
        "X: y\r\n Transfer-Encoding: chunked\r\n",
        "X: y\r\n\r Transfer-Encoding: chunked\r\n",
        " Transfer-Encoding: chunked\r\n",
        "\tTransfer-Encoding: chunked\r\n",
        "Transfer Encoding: chunked\r\n",
        "Transfer-Encoding\u{ff}: chunked\r\n",
    ] {
        corpus.push(post(headers, "5\r\norder\r\n0\r\n\r\n"));
    }
    // Chunks: sizes that overflow or have signs or blanks, other line ends, more data than stated.
    for body in [
        "\r\n5\r\norder\r\n0\r\n\r\n",
        "10000000000000005\r\norder\r\n0\r\n\r\n",
        "ffffffffffffffff\r\norder\r\n0\r\n\r\n",
        "0000000000000005\r\norder\r\n0\r\n\r\n",
        "0x5\r\norder\r\n0\r\n\r\n",
        "+5\r\norder\r\n0\r\n\r\n",
        "-5\r\norder\r\n0\r\n\r\n",
        "5_\r\norder\r\n0\r\n\r\n",
        " 5\r\norder\r\n0\r\n\r\n",
        "5 \r\norder\r\n0\r\n\r\n",
        "5\t\r\norder\r\n0\r\n\r\n",
        "5\norder\r\n0\r\n\r\n",
        "5\rorder\r\n0\r\n\r\n",
        "5\r\norder\n0\r\n\r\n",
        "5\r\norder0\r\n\r\n",
        "5\r\norders\r\n0\r\n\r\n",
        "5;a\nb\r\norder\r\n0\r\n\r\n",
        "5;a=\"\n\"\r\norder\r\n0\r\n\r\n",
        "5;\0\r\norder\r\n0\r\n\r\n",
        "order\r\n0\r\n\r\n",
        ";a\r\n0\r\n\r\n",
        "0\n\n",
        "0\r\n\n",
        "0\r\nX: y\n\r\n",
        "0\r\n folded: y\r\n\r\n",
        "0\r\nX: y\r\n folded\r\n\r\n",
        "0\r\nno trailer\r\n\r\n",
        "0\r\nX : y\r\n\r\n",
    ] {
        // This request may be retried, so its body is read completely before it is sent.
        corpus.push(post("Idempotency-Key: k\r\nTransfer-Encoding: chunked\r\n", body));
    }
    // Lines, names, the request line, and `Host`.
    for request in [
        "GET /seen HTTP/1.1\nHost: x\n\n",
        "GET /seen HTTP/1.1\r\nHost: x\n\r\n",
        "GET /seen HTTP/1.1\r\nHost: x\r\r\n\r\n",
        "GET /seen HTTP/1.1\r\nHost: x\r\nX: y\r\n folded\r\n\r\n",
        "GET /seen HTTP/1.1\r\nHost: x\r\nX\r\n\r\n",
        "GET /seen HTTP/1.1\r\nHost: x\r\nX : y\r\n\r\n",
        "GET /seen HTTP/1.1\r\nHost: x\r\n: y\r\n\r\n",
        "GET /seen HTTP/1.1\r\nHost: x\r\nX: y\0z\r\n\r\n",
        "GET /seen HTTP/1.1\r\nHost: x\r\nX(: y\r\n\r\n",
        "GET /seen HTTP/1.1\r\n Host: x\r\n\r\n",
        "GET /seen HTTP/1.1\r\nHost: x\r\nHost: x\r\n\r\n",
        "GET /seen HTTP/1.1\r\nHost: x\r\nhOST: y\r\n\r\n",
        "GET /seen HTTP/1.1\r\n\r\n",
        "GET /seen HTTP/1.1\r\nHost: x y\r\n\r\n",
        "GET /seen HTTP/1.1\r\nHost: x,y\r\n\r\n",
        "GET /seen HTTP/1.1\r\nHost: x/seen\r\n\r\n",
        "GET /seen HTTP/1.1\r\nHost: u@x\r\n\r\n",
        "GET /seen HTTP/1.1\r\nHost: x:80:80\r\n\r\n",
        "GET http://x/seen HTTP/1.1\r\n\r\n",
        "GET http://x/seen HTTP/1.1\r\nHost: x\r\nHost: y\r\n\r\n",
        "GET http://x@y/seen HTTP/1.1\r\nHost: x\r\n\r\n",
        "GET http://x:y/seen HTTP/1.1\r\nHost: x\r\n\r\n",
        "GET https://x/seen HTTP/1.1\r\nHost: x\r\n\r\n",
        "GET ftp://x/seen HTTP/1.1\r\nHost: x\r\n\r\n",
        "GET seen HTTP/1.1\r\nHost: x\r\n\r\n",
        "GET \\seen HTTP/1.1\r\nHost: x\r\n\r\n",
        "GET /seen#part HTTP/1.1\r\nHost: x\r\n\r\n",
        "GET /se en HTTP/1.1\r\nHost: x\r\n\r\n",
        "GET  /seen HTTP/1.1\r\nHost: x\r\n\r\n",
        "GET\t/seen HTTP/1.1\r\nHost: x\r\n\r\n",
        "GET /seen HTTP/1.1 \r\nHost: x\r\n\r\n",
        "GET /seen  HTTP/1.1\r\nHost: x\r\n\r\n",
        " GET /seen HTTP/1.1\r\nHost: x\r\n\r\n",
        "GET /seen\0 HTTP/1.1\r\nHost: x\r\n\r\n",
        "GET /seen HTTP/1.2\r\nHost: x\r\n\r\n",
        "GET /seen HTTP/01.1\r\nHost: x\r\n\r\n",
        "GET /seen HTTP/2\r\nHost: x\r\n\r\n",
        "GET /seen http/1.1\r\nHost: x\r\n\r\n",
        "GET /seen HTTP/1.1x\r\nHost: x\r\n\r\n",
        "GET /seen\r\n\r\n",
        "GE\u{df}T /seen HTTP/1.1\r\nHost: x\r\n\r\n",
        "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
        "POST /seen HTTP/1.0\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
    ] {
        corpus.push(request.to_owned());
    }
    for attempt in &corpus {
        let response = lb.raw(attempt).await;
        // A first request that is well-formed would get a 200 before the second is rejected.
        let rejected = response.starts_with("HTTP/1.1 400 ") && response.matches("\ncontent-length: ").count() == 1;
        assert!(rejected, "{attempt:?}: {response}");
        assert!(response.contains("connection: close\r\n"), "{attempt:?}: {response}");
        assert_eq!(*seen.lock().unwrap(), Vec::<String>::new(), "{attempt:?}");
    }
    assert!(corpus.len() > 120);
}

#[tokio::test]
async fn unusual_but_legal_requests_are_normalized() {
    let (gateway, seen) = recorder().await;
    let lb = Lb::start(&[gateway], &[]).await;
    // The request, and the beginning, middle and end of what the gateway receives.
    for (request, begin, middle, end) in [
        // Empty lines before a request are ignored.
        ("\r\n\r\nGET /seen HTTP/1.1\r\nHost: x\r\n", "GET /seen HTTP/1.1\r\n", "host: x\r\n", "\r\n\r\n"),
        // Blanks around a value do not belong to it, and names are case-insensitive.
        ("POST /seen HTTP/1.1\r\nhOsT:x\r\nX: \t y \t\r\ncOnTeNt-LeNgTh:\t5 \r\n", "POST", "X: y\r\n", "\r\n\r\norder"),
        (
            "POST /seen HTTP/1.1\r\nHost: x\r\nTransfer-Encoding:\tCHUNKED \r\n",
            "POST",
            "transfer-encoding: chunked\r\n",
            "5\r\norder\r\n0\r\n\r\n",
        ),
        // Leading zeros in a length are allowed.
        ("POST /seen HTTP/1.1\r\nHost: x\r\nContent-Length: 005\r\n", "POST", "content-length: 5\r\n", "\r\n\r\norder"),
        // Headers named by `Connection` are not forwarded, but the message stays the same.
        (
            "POST /seen HTTP/1.1\r\nHost: x\r\nConnection: content-length, host, close, transfer-encoding\r\nContent-Length: 5\r\n",
            "POST",
            "content-length: 5\r\n",
            "\r\n\r\norder",
        ),
        // A request may have a body with any method.
        ("GET /seen HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\n", "GET", "content-length: 5\r\n", "\r\n\r\norder"),
        ("DELETE /seen HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\n", "DELETE", "content-length: 5\r\n", "order"),
        // The authority of an absolute target takes precedence over `Host`.
        (
            "GET HTTP://y:81/seen?a HTTP/1.1\r\nHost: x\r\n",
            "GET /seen?a HTTP/1.1\r\n",
            "\r\nhost: y:81\r\n",
            "\r\n\r\n",
        ),
        ("GET http://y HTTP/1.1\r\nHost: x\r\n", "GET / HTTP/1.1\r\n", "\r\nhost: y\r\n", "\r\n\r\n"),
        ("OPTIONS * HTTP/1.1\r\nHost: x\r\n", "OPTIONS * HTTP/1.1\r\n", "host: x\r\n", "\r\n\r\n"),
        // Paths with `..`, `//` and escapes are forwarded unchanged.
        (
            "GET //a/../b/%2e%2E/%00?q=/../ HTTP/1.1\r\nHost: x\r\n",
            "GET //a/../b/%2e%2E/%00?q=/../ HTTP/1.1\r\n",
            "host: x\r\n",
            "\r\n\r\n",
        ),
        // Names that some servers confuse with others are forwarded unchanged.
        (
            "POST /seen HTTP/1.1\r\nHost: x\r\nContent_Length: 9\r\nContent-Length: 5\r\n",
            "POST",
            "Content_Length: 9\r\n",
            "\r\n\r\norder",
        ),
        // The gateway decides about unknown methods.
        ("BREW /seen HTTP/1.1\r\nHost: x\r\n", "BREW /seen HTTP/1.1\r\n", "host: x\r\n", "\r\n\r\n"),
        ("GET /seen HTTP/1.0\r\n", "GET /seen HTTP/1.1\r\n", "host: localhost\r\n", "\r\n\r\n"),
    ] {
        let body = match end {
            "\r\n\r\norder" | "order" => "order",
            "5\r\norder\r\n0\r\n\r\n" => "2;x=y\r\nor\r\n03\r\nder\r\n000\r\n\r\n",
            _ => "",
        };
        let response = lb.raw(&format!("{request}Connection: close\r\n\r\n{body}")).await;
        assert!(response.starts_with("HTTP/1.1 200 ") && response.ends_with("\r\n\r\nok"), "{request:?}: {response}");
        let got = std::mem::take(&mut *seen.lock().unwrap());
        let [got] = got.as_slice() else { panic!("{request:?}: {got:?}") };
        assert!(got.starts_with(begin) && got.contains(middle), "{request:?}: {got}");
        let data: String =
            got.split("\r\n\r\n").nth(1).unwrap_or_default().chars().filter(|c| c.is_alphabetic()).collect();
        assert_eq!(data, if body.is_empty() { "" } else { "order" }, "{request:?}: {got}");
        assert_eq!(got.to_ascii_lowercase().matches("\r\nhost: ").count(), 1, "{request:?}: {got}");
    }
}

/// Two requests on one connection: the second begins where the first ends, with any framing of the first.
#[tokio::test]
async fn the_next_request_begins_where_the_body_ends() {
    let (gateway, seen) = recorder().await;
    let lb = Lb::start(&[gateway], &[]).await;
    let inner = "GET /hidden HTTP/1.1\r\nHost: x\r\n\r\n";
    for key in ["", "Idempotency-Key: k\r\n"] {
        let sized = format!("POST /1 HTTP/1.1\r\nHost: x\r\n{key}Content-Length: {}\r\n\r\n{inner}", inner.len());
        let chunked = format!(
            "POST /2 HTTP/1.1\r\nHost: x\r\n{key}Transfer-Encoding: chunked\r\n\r\n{:x}\r\n{inner}\r\n0\r\n\r\n",
            inner.len()
        );
        let last = "GET /3 HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n";
        let responses = lb.raw(&format!("{sized}{chunked}{last}")).await;
        assert_eq!(responses.matches("HTTP/1.1 200 OK").count(), 3, "{responses}");
        let got = std::mem::take(&mut *seen.lock().unwrap());
        let lines: Vec<_> = got.iter().map(|request| request.lines().next().unwrap()).collect();
        assert_eq!(lines, ["POST /1 HTTP/1.1", "POST /2 HTTP/1.1", "GET /3 HTTP/1.1"]);
    }
}
