//! Signed requests over HTTP.

use http::header::{CONTENT_TYPE, USER_AGENT};
use http::{HeaderMap, HeaderName, HeaderValue, Method};
use outbound::{Outbound, Reply, Request, SHORT_REPLY_BYTES, SendError, signature};

use super::{ATTEMPT_TIMEOUT, Message};

/// Sends a message as the body of a request. Without secrets it is not signed.
pub(super) async fn send(http: &Outbound, message: &Message, body: String, sent_at: i64) -> Result<Reply, SendError> {
    let configuration = &message.configuration;
    let request = Request {
        method: Method::try_from(configuration.method.as_str()).unwrap_or(Method::POST),
        url: &configuration.endpoint,
        headers: headers(message, &body, sent_at / 1_000),
        body: body.into(),
        timeout: ATTEMPT_TIMEOUT,
        reply_max_bytes: SHORT_REPLY_BYTES,
    };
    http.send(request).await
}

fn headers(message: &Message, body: &str, sent_at_sec: i64) -> HeaderMap {
    let mut headers = message.configuration.header_map();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    headers
        .entry(USER_AGENT)
        .or_insert(HeaderValue::from_static("DroneDispatch"));
    let timestamp = sent_at_sec.to_string();
    let signature = signature::sign(&message.secrets, &message.id, &timestamp, body);
    for (name, value) in [
        (signature::ID, &message.id),
        (signature::TIMESTAMP, &timestamp),
        (signature::SIGNATURE, &signature),
    ] {
        // All three values are ASCII, so the conversion cannot fail.
        if let Ok(value) = HeaderValue::try_from(value)
            && !value.is_empty()
        {
            headers.insert(HeaderName::from_static(name), value);
        }
    }
    headers
}
