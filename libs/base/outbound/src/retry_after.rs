//! The `Retry-After` header: a number of seconds, or a date.

use std::time::{Duration, UNIX_EPOCH};

use http::HeaderMap;
use http::header::{DATE, RETRY_AFTER};
use jiff::Timestamp;
use jiff::fmt::rfc2822::DateTimeParser;

use crate::client::Reply;

impl Reply {
    /// How long the server asks to wait. A date in the past is zero. None if the header is missing or unreadable.
    ///
    /// The caller limits the result, which can be any duration.
    #[must_use]
    pub fn retry_after(&self) -> Option<Duration> {
        parse(&self.headers, clock::since_epoch())
    }
}

fn parse(headers: &HeaderMap, now: Duration) -> Option<Duration> {
    let header = |name| Some(headers.get(name)?.to_str().ok()?.trim());
    let text = header(RETRY_AFTER)?;
    if text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.') {
        return Some(Duration::try_from_secs_f64(text.parse().ok()?).unwrap_or(Duration::MAX));
    }
    // The date is on the server's clock, which may differ from ours.
    let now = header(DATE).and_then(date).unwrap_or(now);
    Some(date(text)?.saturating_sub(now))
}

/// Parses the three forms of HTTP, and the forms of RFC 2822 and RFC 3339 that servers send by mistake, as Unix time.
fn date(text: &str) -> Option<Duration> {
    if let Ok(date) = httpdate::parse_http_date(text) {
        return date.duration_since(UNIX_EPOCH).ok();
    }
    let parser = DateTimeParser::new().relaxed_weekday(true);
    let date = parser.parse_timestamp(text).or_else(|_| text.parse::<Timestamp>());
    Some(Duration::try_from(date.ok()?.as_duration()).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wait(retry_after: &str, date: Option<&str>) -> Option<Duration> {
        let mut headers = HeaderMap::from_iter([(RETRY_AFTER, retry_after.parse().unwrap())]);
        headers.extend(date.map(|date| (DATE, date.parse().unwrap())));
        parse(&headers, super::date("2026-12-01T09:30:00Z").unwrap())
    }

    #[test]
    fn seconds_and_dates_are_understood() {
        for text in [
            "90",
            " 90.0 ",
            "Tue, 01 Dec 2026 09:31:30 GMT",
            "Tuesday, 01-Dec-26 09:31:30 GMT",
            "Tue Dec  1 09:31:30 2026",
            "Tue, 1 Dec 2026 10:31:30 +0100",
            "2026-12-01T09:31:30Z",
        ] {
            assert_eq!(wait(text, None), Some(Duration::from_secs(90)), "{text}");
        }
        assert_eq!(wait("Tue, 01 Dec 2026 09:00:00 GMT", None), Some(Duration::ZERO));
        assert_eq!(wait(&"9".repeat(30), None), Some(Duration::MAX));
        for text in ["", "-5", "soon", "1.2.3", "inf"] {
            assert_eq!(wait(text, None), None, "{text}");
        }
    }

    #[test]
    fn a_date_counts_from_the_servers_clock() {
        let slow_clock = Some("Tue, 01 Dec 2026 08:00:00 GMT");
        assert_eq!(wait("Tue, 01 Dec 2026 08:00:20 GMT", slow_clock), Some(Duration::from_secs(20)));
    }
}
