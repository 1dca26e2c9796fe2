//! Notifications on phones, through a topic of an [ntfy](https://docs.ntfy.sh/publish/) server.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use distributor_api::Priority;
use distributor_api::secret::MASK;
use distributor_api::subscription::ReportType;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue, Method};
use outbound::{Outbound, Reply, Request, SHORT_REPLY_BYTES};
use text::shorten;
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
    if topic_of(endpoint).is_none() {
        return Err(bad_endpoint(format!(
            "expected https://SERVER/TOPIC, with a topic of up to {TOPIC_MAX} letters, digits, _ and -"
        )));
    }
    Ok(())
}

fn is_allowed(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || matches!(letter, '_' | '-')
}

/// None unless the last part of the path is a valid topic.
fn topic_of(endpoint: &str) -> Option<String> {
    let url = Url::parse(endpoint).ok()?;
    let topic = url.path().rsplit('/').next()?;
    ((1..=TOPIC_MAX).contains(&topic.len()) && topic.chars().all(is_allowed)).then(|| topic.to_owned())
}

/// Publishes a message as plain text.
pub(super) async fn send(http: &Outbound, message: &Message) -> Result<Reply, Failure> {
    let mut headers = message.configuration.header_map();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    set_default(&mut headers, &["user-agent"], "DroneDispatch");
    // RFC 2047, because a header cannot carry every character.
    let title = BASE64_STANDARD.encode(shorten::to_bytes(&report::subject(message), TITLE_MAX_BYTES));
    set_default(&mut headers, &TITLE, &format!("=?UTF-8?B?{title}?="));
    set_default(&mut headers, &PRIORITY, priority(message));
    let request = Request {
        method: Method::POST,
        url: &message.configuration.endpoint,
        headers,
        body: shorten::to_bytes(&report::text(message), TEXT_MAX_BYTES).into(),
        timeout: ATTEMPT_TIMEOUT,
        reply_max_bytes: SHORT_REPLY_BYTES,
    };
    let mut reply = rest::exchange(http, request).await?;
    if let Some(topic) = topic_of(&message.configuration.endpoint) {
        reply.body = without_topic(&String::from_utf8_lossy(&reply.body), &topic).into();
    }
    Ok(reply)
}

/// Masks the topic wherever it is a whole word. ntfy repeats it in its response, which is stored and shown with the attempt.
fn without_topic(response: &str, topic: &str) -> String {
    let masked = |part: &str| match part.strip_prefix(topic) {
        Some(rest) if !rest.starts_with(is_allowed) => format!("{MASK}{rest}"),
        _ => part.to_owned(),
    };
    response.split_inclusive(|letter| !is_allowed(letter)).map(masked).collect()
}

/// Sets a header, unless the destination has it under one of its `names`.
fn set_default(headers: &mut HeaderMap, names: &[&'static str], value: &str) {
    if !names.iter().any(|name| headers.contains_key(*name))
        && let Ok(value) = HeaderValue::from_bytes(value.as_bytes())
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn responses_do_not_reveal_the_topic() {
        let topic = topic_of("https://ntfy.shop.example/push/fleet?auth=1").unwrap();
        for (response, shown) in [
            (r#"{"topic":"fleet","title":"fleets"}"#, r#"{"topic":"********","title":"fleets"}"#),
            ("my-fleet: cannot POST /push/fleet", "my-fleet: cannot POST /push/********"),
        ] {
            assert_eq!(without_topic(response, &topic), shown);
        }
    }
}
