//! Reads the [`NodeReport`] that comes with a node's status, its ring document and its disk space.

use bytes::Bytes;
use http::HeaderMap;
use kv_api::NodeReport;
use register::HlcTime;
use register::message::{NodeEnvelopeReply, RingReply};
use register::rollback::KnownCommits;
use register::rollback::old_files::Files;
use serde::de::DeserializeOwned;

use super::node::Node;
use super::post_error::PostError;
use super::request::NodeResponse;

fn read_with_report<R: DeserializeOwned>(headers: &HeaderMap, body: &[u8]) -> Result<(R, NodeReport), PostError> {
    // The body comes first, so that a foreign server is not called an old kvstore. A node of 0.1.3 sends a body with its disk's report.
    let (reply, _) = postcard::take_from_bytes(body)?;
    let json = headers.get(NodeReport::HEADER).ok_or(PostError::NoReport)?;
    let invalid = |error| PostError::Undecodable(format!("{}: {error}", NodeReport::HEADER));
    Ok((reply, serde_json::from_slice(json.as_bytes()).map_err(invalid)?))
}

impl NodeResponse for (NodeEnvelopeReply, NodeReport) {
    fn read(headers: &HeaderMap, body: Bytes) -> Result<Self, PostError> {
        read_with_report(headers, &body)
    }

    fn clock(&self) -> Option<HlcTime> {
        Some(self.0.clock)
    }

    fn compare_files(&self, node: &Node, at_send: &KnownCommits) {
        node.compare_files(at_send, Files::of(&self.0.status, Some(self.1.start_commit)));
    }
}

impl NodeResponse for (RingReply, NodeReport) {
    fn read(headers: &HeaderMap, body: Bytes) -> Result<Self, PostError> {
        read_with_report(headers, &body)
    }

    fn clock(&self) -> Option<HlcTime> {
        Some(self.0.clock)
    }
}

impl NodeResponse for NodeReport {
    fn read(headers: &HeaderMap, body: Bytes) -> Result<Self, PostError> {
        read_with_report(headers, &body).map(|((), report)| report)
    }

    fn clock(&self) -> Option<HlcTime> {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(json: &str) -> Result<NodeReport, PostError> {
        let mut headers = HeaderMap::new();
        headers.insert(NodeReport::HEADER, json.parse().unwrap());
        NodeReport::read(&headers, Bytes::from_static(b"{}"))
    }

    #[test]
    fn the_report_of_the_last_release_is_read_and_unknown_fields_are_ignored() {
        let released = r#""identity":null,"process":2,"wall_clock_ms":3,"start_commit":4,"disk":null,"records":5,"max_records":6,"is_all_clear":true"#;
        let expected = NodeReport {
            identity: None,
            process: 2,
            wall_clock_ms: 3,
            start_commit: 4,
            disk: None,
            records: 5,
            max_records: 6,
            is_all_clear: true,
        };
        assert_eq!(read(&format!(r#"{{{released},"zone":"east"}}"#)), Ok(expected));
    }

    #[test]
    fn the_headers_of_an_old_node_do_not_replace_the_report() {
        let mut headers = HeaderMap::new();
        headers.insert("kv-process", 1.into());
        assert_eq!(NodeReport::read(&headers, Bytes::new()), Err(PostError::NoReport));
    }

    #[test]
    fn an_incomplete_report_fails_its_response() {
        for json in [r#"{"process":"#, r#"{"process":2}"#] {
            assert!(read(json).unwrap_err().to_string().contains("kv-report"), "{json}");
        }
    }
}
