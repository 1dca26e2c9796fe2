//! Notifications on phones, through a topic of an [ntfy](https://docs.ntfy.sh/publish/) server.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use distributor_api::Priority;
use distributor_api::subscription::ReportType;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue, Method};
use outbound::{Outbound, Reply, Request, SHORT_REPLY_BYTES};
use url::Url;

use super::failure::{Failure, bad_endpoint};
use super::message::{ATTEMPT_TIMEOUT, Message};
use super::{report, rest};

/// Longest text. ntfy turns 4,096 bytes or more into an attachment, or rejects them.
const TEXT_MAX_BYTES: usize = 4_000;
/// Longest title.
const TITLE_MAX_BYTES: usize = 200;
/// Longest name of a topic that ntfy accepts.
const TOPIC_MAX: usize = 64;
/// The names under which ntfy reads these two headers.
const TITLE: [&str; 3] = ["x-title", "title", "t"];
const PRIORITY: [&str; 4] = ["x-priority", "priority", "prio", "p"];

/// Validates `https://SERVER/TOPIC`. The error omits the endpoint, because knowing a topic can be enough to read it.
pub(super) fn check(http: &Outbound, endpoint: &str) -> error::Result<()> {
    http.check(endpoint).map_err(bad_endpoint)?;
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"_-".contains(&byte);
    let names_topic = |url: Url| {
        let topic = url.path().rsplit('/').next().unwrap_or_default();
        (1..=TOPIC_MAX).contains(&topic.len()) && topic.bytes().all(is_allowed)
    };
    if !Url::parse(endpoint).is_ok_and(names_topic) {
        return Err(bad_endpoint(format!(
            "expected https://SERVER/TOPIC, with a topic of up to {TOPIC_MAX} letters, digits, _ and -"
        )));
    }
    Ok(())
}

/// Publishes a message as plain text.
pub(super) async fn send(http: &Outbound, message: &Message) -> Result<Reply, Failure> {
    let mut headers = message.configuration.header_map();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    set_default(&mut headers, &["user-agent"], "DroneDispatch");
    // RFC 2047, because a header cannot carry every character.
    let title = BASE64_STANDARD.encode(shortened(report::subject(message), TITLE_MAX_BYTES));
    set_default(&mut headers, &TITLE, &format!("=?UTF-8?B?{title}?="));
    set_default(&mut headers, &PRIORITY, priority(message));
    let request = Request {
        method: Method::POST,
        url: &message.configuration.endpoint,
        headers,
        body: shortened(report::text(message), TEXT_MAX_BYTES).into(),
        timeout: ATTEMPT_TIMEOUT,
        reply_max_bytes: SHORT_REPLY_BYTES,
    };
    rest::exchange(http, request).await
}

/// Sets a header, unless the destination has it under one of its `names`.
fn set_default(headers: &mut HeaderMap, names: &[&'static str], value: &str) {
    if !names.iter().any(|name| headers.contains_key(*name))
        && let Ok(value) = HeaderValue::try_from(value)
    {
        headers.insert(names[0], value);
    }
}

/// The priority on ntfy's scale.
fn priority(message: &Message) -> &'static str {
    let is_alert = message.kind == ReportType::Alert.name()
        || (message.kind.starts_with("alert_") && message.kind != "alert_ended");
    match message.priority {
        Priority::Low => "low",
        Priority::Normal if !is_alert => "default",
        Priority::Normal | Priority::High => "high",
        Priority::Critical => "urgent",
    }
}

fn shortened(mut text: String, max_bytes: usize) -> String {
    if text.len() > max_bytes {
        text.truncate(text.floor_char_boundary(max_bytes - '…'.len_utf8()));
        text.push('…');
    }
    text
}
