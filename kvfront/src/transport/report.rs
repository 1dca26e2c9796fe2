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
use super::older_nodes;
use super::post_error::PostError;
use super::request::NodeResponse;

fn read_with_report<R: DeserializeOwned>(headers: &HeaderMap, body: &[u8]) -> Result<(R, NodeReport), PostError> {
    let (reply, rest) = postcard::take_from_bytes(body)?;
    let Some(json) = headers.get(NodeReport::HEADER) else {
        return Ok((reply, older_nodes::report(headers, rest)?));
    };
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
        node.compare_files(at_send, Files::of(&self.0.status, self.1.start_commit));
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

    fn read(json: &'static str) -> Result<NodeReport, PostError> {
        let mut headers = HeaderMap::new();
        headers.insert("kv-process", 1.into());
        headers.insert(NodeReport::HEADER, json.parse().unwrap());
        NodeReport::read(&headers, Bytes::new())
    }

    #[test]
    fn a_report_may_lack_fields_and_have_new_ones() {
        let expected = NodeReport { process: Some(2), ..NodeReport::default() };
        assert_eq!(read(r#"{"process":2,"zone":"east"}"#), Ok(expected));
    }

    #[test]
    fn a_report_that_was_cut_off_fails_its_response() {
        assert!(read(r#"{"process":"#).unwrap_err().to_string().contains("kv-report"));
    }
}
