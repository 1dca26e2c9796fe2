//! The node's [report](NodeReport) of itself, which comes with the responses of `/internal/node`, `/internal/ring` and `/internal/disk`.

use axum::response::{IntoResponse, Response};
use kv_api::NodeReport;
use service::http::ApiError;

use super::identity::Addressed;
use super::wire::identity_header;
use crate::node::Node;

/// It does not wait for the writer.
pub(super) fn report(node: &Node) -> NodeReport {
    let (store, memory) = (node.store(), node.store().memory());
    NodeReport {
        identity: store.identity().map(|identity| identity.to_string()),
        process: node.process.0,
        wall_clock_ms: store.clock().now_unix_ms(),
        start_commit: store.start_commit(),
        disk: store.disk(),
        records: memory.records,
        max_records: memory.max_records,
        is_all_clear: store.is_all_clear(),
    }
}

pub(super) fn with_report(report: &NodeReport, response: impl IntoResponse) -> Result<Response, ApiError> {
    let json = serde_json::to_string(report).expect("it has only numbers and names");
    Ok(([(NodeReport::HEADER, identity_header(&json)?)], response).into_response())
}

/// `POST /internal/disk`: the report alone. It is served under any ring, and also while the disk hangs.
pub(in crate::http) async fn disk(Addressed(node): Addressed) -> Result<Response, ApiError> {
    with_report(&report(&node), ())
}
