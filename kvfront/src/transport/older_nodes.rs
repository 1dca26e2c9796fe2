//! Everything that kvfront does for kvstores of older releases, so that a cluster can be upgraded one program at a time.
//!
//! | a node without | shows that by | kvfront then |
//! |---|---|---|
//! | the [`NodeReport`] | no such header | collects its fields from other headers and from the body |
//! | `ahead_ms` in a rejection | no such field | takes the number from the text |
//! | `/internal/refill` | 404 | commits each key again instead of copying it |
//! | cached scan pages | rejecting the condition | repeats the request without it |
//! | `/internal/damage` | 404 | knows that it has salvaged nothing |
//! | `/internal/expired` | 404 | finds its expired values in the collection of tombstones |
//! | `/internal/ring` | 404 | sends it no key of the ring, and no identity |
//!
//! The headers that belong to one response are optional where they are read.

use http::{HeaderMap, HeaderValue, StatusCode};
use kv_api::{AllClear, Capacity, NodeReport};
use kv_http::WALL_CLOCK_HEADER;
use register::identity::{IDENTITY_HEADER, PROCESS_HEADER};
use register::repair::refill::messages::Step;
use register::rollback::old_files::START_COMMIT_HEADER;
use std::str::FromStr;

use super::Transport;
use super::error::NodeError;
use super::post_error::PostError;
use super::rejection::ErrorResponse;

/// The query of a status poll. Without it, an older node is never all clear.
pub(super) const STATUS_QUERY: &str = AllClear::QUERY;

/// The parts of a report that a response has. `rest` is the JSON after its postcard message, if any.
pub(super) fn report(headers: &HeaderMap, rest: &[u8]) -> Result<NodeReport, PostError> {
    let mut report = NodeReport {
        identity: parse_header(headers, IDENTITY_HEADER)?,
        process: parse_header(headers, PROCESS_HEADER)?,
        wall_clock_ms: parse_header(headers, WALL_CLOCK_HEADER)?,
        start_commit: parse_header(headers, START_COMMIT_HEADER)?,
        ..NodeReport::default()
    };
    if let Ok(AllClear { disk, records, .. }) = serde_json::from_slice(rest) {
        (report.is_all_clear, report.disk, report.records) = (true, disk, records);
    } else if let Ok(Capacity { disk, memory }) = serde_json::from_slice(rest) {
        (report.disk, report.max_records) = (disk, memory.map(|memory| memory.max_records));
        report.records = memory.map_or(0, |memory| memory.records);
    }
    Ok(report)
}

fn parse_header<T: FromStr>(headers: &HeaderMap, name: &str) -> Result<Option<T>, PostError> {
    let parse = |value: &HeaderValue| {
        let parsed = value.to_str().ok().and_then(|text| text.parse().ok());
        parsed.ok_or_else(|| PostError::Undecodable(format!("{name} is {value:?}")))
    };
    headers.get(name).map(parse).transpose()
}

impl ErrorResponse {
    /// How far our clock is ahead, in milliseconds, if the text says so.
    pub(super) fn lead_in_detail(&self) -> Option<u64> {
        let (_, tail) = self.detail.split_once("the sender's clock is ")?;
        tail.split_once(" ms ahead")?.0.parse().ok()
    }
}

impl PostError {
    /// Whether the node is of a release without this route.
    pub(super) fn is_unsupported(&self) -> bool {
        matches!(self, Self::Status { response, .. } if response.status == StatusCode::NOT_FOUND)
    }

    /// Whether the node may have rejected the request for the bytes after its message.
    pub(super) fn may_reject_extension(&self) -> bool {
        matches!(self, Self::Status { response, .. } if response.status == StatusCode::BAD_REQUEST)
    }
}

impl Transport {
    /// False for a node that may be of a release without ring documents. That would reject a whole envelope with one of the ring's keys.
    #[must_use]
    pub(crate) fn knows_documents(&self, node: usize) -> bool {
        self.ring.document().number > 1 || self.ring_report(node).is_some()
    }

    /// False for a node of a release whose refills do not copy.
    pub(crate) async fn can_copy(&self, node: usize) -> Result<bool, NodeError> {
        match self.post_step(node, Step::Probe).await {
            Ok(()) => Ok(true),
            Err(error) if error.is_unsupported() => Ok(false),
            Err(error) => Err(error.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    // The texts in these tests are those of 0.1.2.

    #[test]
    fn a_report_is_collected_from_headers() {
        let headers = [
            ("kv-identity", "00000000000000ab/n0"),
            ("kv-process", "7"),
            ("kv-wall-clock", "1800000000000"),
            ("kv-start-commit", "12"),
        ];
        let mut headers =
            HeaderMap::from_iter(headers.map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())));
        let expected = NodeReport {
            identity: Some("00000000000000ab/n0".to_owned()),
            process: Some(7),
            wall_clock_ms: Some(1_800_000_000_000),
            start_commit: Some(12),
            ..NodeReport::default()
        };
        assert_eq!(report(&headers, b""), Ok(expected));
        headers.insert("kv-process", HeaderValue::from_static("seven"));
        assert!(report(&headers, b"").unwrap_err().to_string().contains("kv-process"));
    }

    #[test]
    fn a_report_is_collected_from_either_body() {
        let disk = r#""state":"full","free_bytes":1,"total_bytes":9,"reserve_bytes":2"#;
        let memory = r#""memory":{"records":9,"max_records":10}"#;
        for (body, expected) in [
            (format!(r#"{{"disk":{{{disk}}},"records":5}}"#), (true, true, 5, false)),
            (r#"{"disk":null,"records":5}"#.to_owned(), (true, false, 5, false)),
            (format!("{{{disk}}}"), (false, true, 0, false)),
            (format!("{{{disk},{memory}}}"), (false, true, 9, true)),
            (format!("{{{memory}}}"), (false, false, 9, true)),
            ("null".to_owned(), (false, false, 0, false)),
        ] {
            let found = report(&HeaderMap::new(), body.as_bytes()).unwrap();
            let is_low = Capacity::from(&found).memory.is_some();
            assert_eq!((found.is_all_clear, found.disk.is_some(), found.records, is_low), expected, "{body}");
        }
    }

    #[test]
    fn the_lead_is_taken_from_the_text() {
        let text = "clock skew: the sender's clock is 3600000 ms ahead of ours, at most 500 ms are accepted (MAX_CLOCK_SKEW_MS)";
        let lead = |detail| {
            let body = serde_json::json!({"refused": "clock", "detail": detail}).to_string();
            ErrorResponse::of(&http::Response::new(body.into())).sender_ahead_ms()
        };
        assert_eq!((lead(text), lead("another ring")), (Some(3_600_000), None));
    }
}
