//! One HTTP call, and what its answer means according to docs/reference/api.md.
//!
//! The test does not use the client library, because it checks what kvfront sends.

use std::time::Duration;

use reqwest::{Client, Method, RequestBuilder};
use serde_json::Value;

use crate::system::client_builder;

/// After this time a client considers the outcome unknown. It is longer than kvfront's own deadline (2 s and a margin of 1 s).
const CALL_TIMEOUT: Duration = Duration::from_secs(4);
/// A kvfront that accepts no connection within this time counts as down.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);

/// The result of a call, as far as the client can know it.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum CallResult {
    /// It was answered.
    Answer { status: u16, body: Value },
    /// Nothing was changed, for this reason.
    NotDone(String),
    /// The change may or may not take effect, for this reason.
    Unknown(String),
    /// An answer that a well-formed call must not get.
    Wrong(String),
}

/// A client with its own connections.
pub(crate) fn client() -> Client {
    patient_client(CALL_TIMEOUT)
}

/// Like [`client`], for calls that may take longer than an operation's deadline.
pub(crate) fn patient_client(call_timeout: Duration) -> Client {
    client_builder()
        .timeout(call_timeout)
        .connect_timeout(CONNECT_TIMEOUT)
        // An automatic retry would send calls that are missing in the history.
        .retry(reqwest::retry::never())
        .build()
        .expect("no TLS, nothing to fail")
}

/// Makes one call.
pub(crate) async fn call(http: &Client, method: Method, url: String, body: Option<&Value>) -> CallResult {
    send(http.request(method, url), body).await
}

/// Makes one attempt at a named change. `number` counts from 1.
pub(crate) async fn attempt(
    http: &Client,
    (method, url, body): (Method, String, Option<&Value>),
    name: &str,
    attempt: u32,
) -> CallResult {
    let request = http
        .request(method, url)
        .header("Request-Id", name)
        .header("Request-Attempt", attempt);
    send(request, body).await
}

async fn send(mut request: RequestBuilder, body: Option<&Value>) -> CallResult {
    if let Some(body) = body {
        request = request.json(body);
    }
    let answer = match request.send().await {
        Ok(answer) => answer,
        // Without a connection, nothing was sent.
        Err(error) if error.is_connect() => return CallResult::NotDone(error.to_string()),
        Err(error) => return CallResult::Unknown(error.to_string()),
    };
    let status = answer.status().as_u16();
    match answer.bytes().await {
        Ok(bytes) => match serde_json::from_slice(&bytes) {
            Ok(body) => call_result(status, body),
            Err(error) => CallResult::Wrong(format!("{status} without JSON ({error})")),
        },
        Err(error) => CallResult::Unknown(error.to_string()),
    }
}

/// The meaning of an answer, or of one result of a batch.
pub(crate) fn call_result(status: u16, body: Value) -> CallResult {
    match status {
        200 | 404 => CallResult::Answer { status, body },
        503 if body["outcome"] == "unknown" => CallResult::Unknown(body.to_string()),
        503 => CallResult::NotDone(body.to_string()),
        _ => CallResult::Wrong(format!("{status} {body}")),
    }
}
