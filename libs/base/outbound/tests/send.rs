//! The client against servers of this test.

#![allow(clippy::unwrap_used, reason = "a panic here is the report")]

use std::net::SocketAddr;
use std::time::Duration;

use axum::Router;
use axum::http::HeaderMap;
use axum::response::Redirect;
use axum::routing::{get, post};
use http::Method;
use outbound::{Outbound, Reply, Request, Rules, SHORT_REPLY_BYTES, SendError};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

async fn serve() -> SocketAddr {
    let router = Router::new()
        .route(
            "/echo",
            post(|headers: HeaderMap, body: String| async move { format!("{:?} {body}", headers["x-test"]) }),
        )
        .route("/away", get(|| async { Redirect::temporary("/echo") }))
        .route("/long", get(|| async { "x".repeat(10_000_000) }))
        .route("/never", get(std::future::pending::<()>));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move { axum::serve(listener, router).await });
    address
}

fn client(nets: &[&str]) -> Outbound {
    let rules = Rules { allow_nets: nets.iter().map(|net| net.parse().unwrap()).collect(), allow_hosts: Vec::new() };
    Outbound::new(rules, None).unwrap()
}

async fn send(client: &Outbound, method: Method, url: &str) -> Result<Reply, SendError> {
    let request = Request {
        method,
        url,
        headers: HeaderMap::from_iter([(http::HeaderName::from_static("x-test"), http::HeaderValue::from_static("1"))]),
        body: "{}".into(),
        // Only the request that gets no response may reach its limit.
        timeout: Duration::from_millis(if url.ends_with("/never") { 500 } else { 60_000 }),
        reply_max_bytes: SHORT_REPLY_BYTES,
    };
    client.send(request).await
}

#[tokio::test]
async fn answers_come_whole_or_with_a_reason() {
    let server = serve().await;
    let client = client(&["127.0.0.0/8", "::1/128"]);
    let reply = send(&client, Method::POST, &format!("http://localhost:{}/echo", server.port())).await.unwrap();
    assert_eq!((reply.status.as_u16(), reply.body.as_ref()), (200, &b"\"1\" {}"[..]));
    let url = |path: &str| format!("http://{server}/{path}");
    let reply = send(&client, Method::GET, &url("away")).await.unwrap();
    assert_eq!(reply.status.as_u16(), 307, "a redirect is an answer");
    assert_eq!(send(&client, Method::GET, &url("long")).await.unwrap().body.len(), 4096);
    let silent = send(&client, Method::GET, &url("never")).await;
    assert_eq!(silent, Err(SendError::NoAnswer("no answer within 0.5 s".to_owned())));
    let free = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let nobody = send(&client, Method::GET, &format!("http://{free}/")).await;
    assert!(matches!(nobody, Err(SendError::NoConnection(_))), "{nobody:?}");
}

#[tokio::test]
async fn names_of_internal_addresses_are_refused() {
    let server = serve().await;
    for scheme in ["http", "https"] {
        let refused = send(&client(&[]), Method::GET, &format!("{scheme}://localhost:{}/away", server.port())).await;
        let Err(SendError::Unusable(why)) = refused else { panic!("{refused:?}") };
        assert!(why.contains("localhost") && why.contains("ALLOW_NETS"), "{why}");
    }
}

/// Users read these texts in the status of their deliveries and steps.
#[tokio::test]
async fn failures_say_whether_the_request_may_have_arrived() {
    let client = client(&["127.0.0.0/8"]);
    let (unsent, unanswered) = (SendError::NoConnection, SendError::NoAnswer);
    for (scheme, response, error, text) in [
        ("http", &b""[..], unanswered as fn(_) -> _, "connection closed before message completed"),
        ("http", b"\x15\x03\x03\0\x02\x02\x32", unanswered, "invalid HTTP version parsed"),
        (
            "http",
            b"HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nhalf",
            unanswered,
            "the response was interrupted: error reading a body from connection",
        ),
        ("https", b"", unsent, "tls handshake eof"),
        ("https", b"\x15\x03\x03\0\x02\x02\x28", unsent, "received fatal alert: HandshakeFailure"),
    ] {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("{scheme}://{}/", listener.local_addr().unwrap());
        tokio::spawn(async move {
            let (mut socket, _) = listener.accept().await?;
            socket.read_u8().await?;
            socket.write_all(response).await?;
            socket.shutdown().await?;
            socket.read_to_end(&mut Vec::new()).await
        });
        assert_eq!(send(&client, Method::GET, &url).await, Err(error(text.to_owned())));
    }
    let deaf = test_support::ClosedPort::new();
    let url = format!("http://{}/", deaf.addr);
    let text = send(&client, Method::GET, &url).await.unwrap_err().to_string();
    assert!(text.starts_with("no connection: tcp connect error: Connection refused"), "{text}");
    let too_long = send(&client, Method::GET, &(url + &"x".repeat(70_000))).await;
    assert_eq!(too_long, Err(SendError::Unusable("invalid request: uri too long".to_owned())));
}

#[tokio::test]
async fn other_protocols_connect_under_the_same_rules() {
    let port = serve().await.port();
    for host in ["localhost", "127.0.0.1"] {
        client(&["127.0.0.0/8"]).connect(host, port).await.unwrap();
        let why = format!("{host} is an internal address; ALLOW_NETS and ALLOW_HOSTS make exceptions");
        assert_eq!(client(&[]).connect(host, port).await.unwrap_err(), SendError::Unusable(why));
    }
}
