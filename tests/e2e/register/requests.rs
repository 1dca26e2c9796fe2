//! One HTTP call, and what its response means according to docs/reference/api.md.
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
    /// A response with status 200 or 404.
    Response { status: u16, body: Value },
    /// Nothing was changed, for this reason.
    NotDone(String),
    /// The change may or may not take effect, for this reason.
    Unknown(String),
    /// A response that a well-formed call must not get.
    Invalid(String),
}

/// A client with its own connections.
pub(crate) fn client() -> Client {
    client_with_timeout(CALL_TIMEOUT)
}

/// Like [`client`], for calls that may take longer than an operation's deadline.
pub(crate) fn client_with_timeout(call_timeout: Duration) -> Client {
    client_builder()
        .timeout(call_timeout)
        .connect_timeout(CONNECT_TIMEOUT)
        // An automatic retry would send calls that are missing in the history.
        .retry(reqwest::retry::never())
        .build()
        .expect("a client without TLS cannot fail")
}

/// Makes one call.
pub(crate) async fn call(http: &Client, method: Method, url: String, body: Option<&Value>) -> CallResult {
    send(http.request(method, url), body).await
}

/// Makes one attempt at a change with a request id. `attempt` counts from 1.
pub(crate) async fn attempt(
    http: &Client,
    (method, url, body): (Method, String, Option<&Value>),
    request_id: &str,
    attempt: u32,
) -> CallResult {
    let request = http.request(method, url).header("Request-Id", request_id).header("Request-Attempt", attempt);
    send(request, body).await
}

async fn send(mut request: RequestBuilder, body: Option<&Value>) -> CallResult {
    if let Some(body) = body {
        request = request.json(body);
    }
    let response = match request.send().await {
        Ok(response) => response,
        // Without a connection, nothing was sent.
        Err(error) if error.is_connect() => return CallResult::NotDone(error.to_string()),
        Err(error) => return CallResult::Unknown(error.to_string()),
    };
    let status = response.status().as_u16();
    match response.bytes().await {
        Ok(bytes) => match serde_json::from_slice(&bytes) {
            Ok(body) => call_result(status, body),
            Err(error) => CallResult::Invalid(format!("{status} without JSON ({error})")),
        },
        Err(error) => CallResult::Unknown(error.to_string()),
    }
}

/// The meaning of a response, or of one result of a batch.
pub(crate) fn call_result(status: u16, body: Value) -> CallResult {
    match status {
        200 | 404 => CallResult::Response { status, body },
        503 if body["outcome"] == "unknown" => CallResult::Unknown(body.to_string()),
        503 => CallResult::NotDone(body.to_string()),
        _ => CallResult::Invalid(format!("{status} {body}")),
    }
}
