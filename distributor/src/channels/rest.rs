//! Signed requests over HTTP.

use std::time::Instant;

use clock::Timestamp;
use http::header::{CONTENT_TYPE, USER_AGENT};
use http::{HeaderMap, HeaderName, HeaderValue, Method};
use outbound::{Outbound, Reply, Request, SHORT_REPLY_BYTES, SendError, signature};

use super::failure::Failure;
use super::message::{ATTEMPT_TIMEOUT, Message};
use super::{readable, report};

/// Sends a message as a webhook. Without secrets it is not signed.
pub(super) async fn send(http: &Outbound, message: &Message, sent_at: Timestamp) -> Result<Reply, Failure> {
    let chain = message.chain.through_webhook().map_err(|error| {
        tracing::warn!(delivery = message.id.as_str(), %error, "webhook not sent");
        Failure::Permanent(error.to_string())
    })?;
    let mut request = request(message, message.body.clone(), sent_at);
    chain.insert_into(&mut request.headers);
    exchange(http, request).await
}

/// Sends a message as text to an incoming webhook of Slack.
pub(super) async fn send_to_slack(http: &Outbound, message: &Message, sent_at: Timestamp) -> Result<Reply, Failure> {
    exchange(http, request(message, readable::slack(&report::text(message)), sent_at)).await
}

/// Sends a request, and tells a timeout from a connection that the server closed.
pub(super) async fn exchange(http: &Outbound, request: Request<'_>) -> Result<Reply, Failure> {
    let deadline = Instant::now() + request.timeout;
    http.send_for_status(request).await.map_err(|error| match error {
        SendError::NoAnswer(why) if Instant::now() >= deadline => Failure::Timeout(why),
        error => error.into(),
    })
}

fn request(message: &Message, body: String, sent_at: Timestamp) -> Request<'_> {
    let configuration = &message.configuration;
    Request {
        method: Method::try_from(configuration.method.as_str()).unwrap_or(Method::POST),
        url: &configuration.endpoint,
        headers: headers(message, &body, sent_at.as_millis() / 1_000),
        body: body.into(),
        timeout: ATTEMPT_TIMEOUT,
        reply_max_bytes: SHORT_REPLY_BYTES,
    }
}

fn headers(message: &Message, body: &str, sent_at_sec: i64) -> HeaderMap {
    let mut headers = message.configuration.header_map();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    headers.entry(USER_AGENT).or_insert(HeaderValue::from_static("DroneDispatch"));
    let timestamp = sent_at_sec.to_string();
    let signature = signature::sign(&message.secrets, &message.id, &timestamp, body);
    for (name, value) in
        [(signature::ID, message.id.as_str()), (signature::TIMESTAMP, &timestamp), (signature::SIGNATURE, &signature)]
    {
        // All three values are ASCII, so the conversion cannot fail.
        if let Ok(value) = HeaderValue::try_from(value)
            && !value.is_empty()
        {
            headers.insert(HeaderName::from_static(name), value);
        }
    }
    headers
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use outbound::Rules;
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn silence_is_a_timeout_and_a_closed_connection_is_a_rejection() {
        let http = Outbound::new(Rules::everything(), None).unwrap();
        let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/", server.local_addr().unwrap());
        let request = |timeout| Request {
            method: Method::POST,
            url: &url,
            headers: HeaderMap::new(),
            body: "{}".into(),
            timeout,
            reply_max_bytes: SHORT_REPLY_BYTES,
        };
        let close = async {
            let (connection, _) = server.accept().await.unwrap();
            connection.readable().await.unwrap();
        };
        let (closed, ()) = tokio::join!(exchange(&http, request(ATTEMPT_TIMEOUT)), close);
        assert!(matches!(closed, Err(Failure::Rejected(_))), "{closed:?}");
        let silent = exchange(&http, request(Duration::from_millis(50))).await;
        assert!(matches!(silent, Err(Failure::Timeout(_))), "{silent:?}");
    }
}
