//! Streams: nothing is missed, however often the connection breaks.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use futures_util::StreamExt;
use reqwest::Method;
use ring::digest;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::Role;
use uuid::Uuid;

use super::events::order;
use super::service::Distributor;

/// A client of Server-Sent Events, as browsers have one.
struct EventSource {
    path: String,
    /// The last `id` that it has seen.
    last: Option<String>,
    answer: Option<reqwest::Response>,
    unread: String,
}

impl EventSource {
    fn new(path: &str) -> Self {
        Self { path: path.to_owned(), last: None, answer: None, unread: String::new() }
    }

    async fn connect(&mut self, distributor: &Distributor) {
        let answer = distributor.stream(&self.path, self.last.as_deref()).await;
        assert_eq!(answer.headers()["content-type"], "text/event-stream");
        self.answer = Some(answer);
    }

    /// Breaks the connection. What has arrived but was not read is lost.
    fn cut(&mut self) {
        self.answer = None;
        self.unread.clear();
    }

    /// The next event. Connects if need be.
    async fn next(&mut self, distributor: &Distributor) -> Value {
        loop {
            if let Some((event, rest)) = self.unread.split_once("\n\n") {
                let (event, rest) = (event.to_owned(), rest.to_owned());
                self.unread = rest;
                let field = |name: &str| event.lines().find_map(|line| line.strip_prefix(name));
                self.last = field("id: ").map(str::to_owned).or(self.last.take());
                if let Some(data) = field("data: ") {
                    return serde_json::from_str(data).unwrap();
                }
                continue;
            }
            if self.answer.is_none() {
                self.connect(distributor).await;
            }
            match self.answer.as_mut().unwrap().chunk().await {
                Ok(Some(piece)) => self.unread.push_str(std::str::from_utf8(&piece).unwrap()),
                _ => self.cut(),
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_that_is_cut_twenty_times_misses_nothing() {
    const EVENTS: usize = 1_000;
    let mut distributor = Distributor::start().await;
    let mut source = EventSource::new("/reporting/stream?report_types=tick*");
    let publish = async |distributor: &Distributor, numbers: std::ops::Range<usize>| {
        let tick = |n| json!({ "data_type": if n % 10 == 9 { "other" } else { "tick" }, "payload": { "n": n } });
        let batch = json!({ "distributions": numbers.map(tick).collect::<Vec<_>>() });
        let (status, answer) = distributor.call(Method::POST, "/distribution/bulk-submit", batch).await;
        assert_eq!(status, 202, "{answer}");
    };
    // Nobody reads yet, so this is not collected.
    publish(&distributor, 5_000..5_001).await;
    source.connect(&distributor).await;
    for first in (0..EVENTS).step_by(50) {
        publish(&distributor, first..first + 50).await;
        for n in (first..first + 50).filter(|n| n % 10 != 9) {
            let event = source.next(&distributor).await;
            assert_eq!((&event["data_type"], &event["report_data"]["n"]), (&json!("tick"), &json!(n)));
            if n == first + 25 {
                source.cut();
            }
        }
        if first == EVENTS / 2 {
            distributor.kill().await;
            distributor.start_again().await;
        }
    }
    let (status, refused) = distributor.call(Method::GET, "/reporting/stream?after=x", Value::Null).await;
    assert_eq!((status, &refused["details"]["field"]), (400, &json!("after")));
}

#[tokio::test(flavor = "multi_thread")]
async fn steps_of_orders_come_over_a_web_socket() {
    let distributor = Distributor::start().await;
    let mut socket = TcpStream::connect(distributor.address()).await.unwrap();
    let key = BASE64_STANDARD.encode([7; 16]);
    let request = format!(
        "GET /api/v1/reporting/stream?report_types=delivery_* HTTP/1.1\r\nhost: localhost\r\nconnection: keep-alive, Upgrade\r\n\
         upgrade: websocket\r\nsec-websocket-version: 13\r\nsec-websocket-key: {key}\r\n\r\n"
    );
    socket.write_all(request.as_bytes()).await.unwrap();
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(socket.read_u8().await.unwrap());
    }
    let head = String::from_utf8(head).unwrap();
    let text = format!("{key}258EAFA5-E914-47DA-95CA-C5AB0DC85B11");
    let accept = BASE64_STANDARD.encode(digest::digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, text.as_bytes()));
    assert!(head.starts_with("HTTP/1.1 101 ") && head.contains(&accept), "{head}");
    let mut socket = WebSocketStream::from_raw_socket(socket, Role::Client, None).await;
    let id = Uuid::now_v7().to_string();
    let kv = distributor.kv.client();
    kv.put(&format!("delivery:{id}"), &order(&id, &["pending", "assigned"])).await.unwrap();
    for expected in ["delivery_pending", "delivery_assigned"] {
        let message = socket.next().await.unwrap().unwrap();
        let event: Value = serde_json::from_str(message.to_text().unwrap()).unwrap();
        assert_eq!((&event["data_type"], &event["report_data"]["id"]), (&json!(expected), &json!(id)), "{event}");
    }
    futures_util::SinkExt::send(&mut socket, Message::Ping(Bytes::from_static(b"x"))).await.unwrap();
    assert_eq!(socket.next().await.unwrap().unwrap(), Message::Pong(Bytes::from_static(b"x")));
    socket.close(None).await.unwrap();
    assert!(matches!(socket.next().await, Some(Ok(Message::Close(_))) | None));
}
