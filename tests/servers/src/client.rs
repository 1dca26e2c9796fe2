//! HTTP requests and watch streams, sent from the test's machine.

use std::cell::RefCell;
use std::fmt;
use std::time::Duration;

use http_client::{Client, Credentials, Error, Options};
use serde_json::{Value, json};
use virtual_time::{now, secs};

/// Longer than any limit of a server, except a lock's wait, and than the pause between a watch's heartbeats.
pub const TIMEOUT: Duration = secs(15);
/// The status of a request that found no server.
pub const NOT_SENT: u16 = 0;
/// The status of a request that may have arrived.
pub const NO_RESPONSE: u16 = 1;

/// A client of one server.
#[derive(Clone)]
pub struct Api {
    pub url: String,
    client: RefCell<Client>,
}

#[derive(Debug)]
pub struct Response {
    pub status: u16,
    /// A string if it is not JSON.
    pub body: Value,
    pub sent: Duration,
    pub received: Duration,
}

impl Response {
    pub fn took(&self) -> Duration {
        self.received - self.sent
    }

    /// Whether a change may or may not take effect.
    pub fn is_unknown(&self) -> bool {
        self.status == NO_RESPONSE || self.body["outcome"] == "unknown"
    }

    /// The latest time at which a change can take effect.
    pub fn latest_effect(&self) -> Duration {
        if self.is_unknown() { Duration::MAX } else { self.received }
    }

    /// The body of a 2xx, or else a description.
    pub fn ok(self) -> Result<Value, String> {
        if self.status / 100 == 2 { Ok(self.body) } else { Err(self.to_string()) }
    }
}

impl fmt::Display for Response {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} after {:.3?}: {:.1000}", self.status, self.took(), self.body.to_string())
    }
}

impl Api {
    pub fn new(url: String) -> Self {
        let options = Options { is_streaming: true, ..Options::new(secs(1), TIMEOUT) };
        Self { url, client: Client::new(&Credentials::default(), options).into() }
    }

    /// Drops the idle connections, which are dead after a restart of the server.
    pub fn reconnect(&self) {
        self.client.swap(&Self::new(String::new()).client);
    }

    pub async fn get(&self, path: &str) -> Response {
        self.request(&format!("GET {path}"), Value::Null).await
    }

    pub async fn put(&self, key: &str, value: impl Into<Value>) -> Response {
        self.request(&format!("PUT /kv/{key}"), json!({"value": value.into()})).await
    }

    pub async fn delete(&self, key: &str) -> Response {
        self.request(&format!("DELETE /kv/{key}"), Value::Null).await
    }

    /// Sends a request such as `POST /kv/cas`. A null body is left out.
    pub async fn request(&self, line: &str, body: Value) -> Response {
        self.request_with_id(line, &body, None).await
    }

    /// `id` is a `Request-Id` and the number of its attempt.
    pub async fn request_with_id(&self, line: &str, body: &Value, id: Option<(&str, u32)>) -> Response {
        let (method, path) = line.split_once(' ').expect("a method and a path");
        let client = self.client.borrow().clone();
        let mut request = client.request(method.parse().unwrap(), format!("{}{path}", self.url));
        if !body.is_null() {
            request = request.json(body);
        }
        if let Some((id, attempt)) = id {
            request = request.header("request-id", id).header("request-attempt", attempt);
        }
        let response = read(now(), request.send().await).await;
        tracing::debug!("{} {line} {:.200}: {response}", self.url, body.to_string());
        response
    }

    /// Opens a stream such as `/watch?prefix=a&after=ID`.
    pub async fn watch(&self, path: &str) -> Result<Stream, Response> {
        let (sent, client) = (now(), self.client.borrow().clone());
        match client.get(format!("{}{path}", self.url)).send().await {
            Ok(response) if response.status() == 200 => Ok(Stream { response, unread: String::new() }),
            other => Err(read(sent, other).await),
        }
    }
}

async fn read(sent: Duration, head: Result<http_client::Response, Error>) -> Response {
    let whole = async {
        let head = head?;
        Ok((head.status().as_u16(), head.bytes().await?))
    };
    let (status, body) = match whole.await {
        Ok((status, bytes)) => {
            (status, serde_json::from_slice(&bytes).unwrap_or_else(|_| String::from_utf8_lossy(&bytes).into()))
        }
        Err(Error::Connect(reason)) => (NOT_SENT, reason.to_string().into()),
        Err(error @ (Error::Timeout | Error::Broken(_))) => (NO_RESPONSE, error.to_string().into()),
        Err(error) => panic!("{error}"),
    };
    Response { status, body, sent, received: now() }
}

/// Server-Sent Events, in ASCII.
pub struct Stream {
    response: http_client::Response,
    unread: String,
}

#[derive(Debug)]
pub struct Event {
    /// `change`, `position` or `gap`.
    pub kind: String,
    pub id: Option<String>,
    pub data: Value,
}

impl Stream {
    /// `None` once the stream has ended, or was silent for [`TIMEOUT`]. Cancel safe.
    pub async fn next(&mut self) -> Option<Event> {
        loop {
            let Some(end) = self.unread.find("\n\n") else {
                self.unread += &String::from_utf8_lossy(&self.response.chunk().await.ok()??);
                continue;
            };
            let text = self.unread.drain(..end + 2);
            let field = |name: &str| text.as_str().lines().find_map(|line| line.strip_prefix(name));
            if let Some(kind) = field("event: ") {
                return Some(Event {
                    kind: kind.to_owned(),
                    id: field("id: ").map(str::to_owned),
                    data: field("data: ").map_or(Value::Null, |data| serde_json::from_str(data).unwrap()),
                });
            }
        }
    }
}
