//! What kvfronts up to 0.1.2 read in place of the [`NodeReport`]. They get parts of it in headers and bodies of their own.

use axum::http::HeaderMap;
use axum::response::{IntoResponse, Response};
use kv_api::{AllClear, Capacity, NodeReport};
use kv_http::WALL_CLOCK_HEADER;
use register::identity::{IDENTITY_HEADER, PROCESS_HEADER};
use register::message::NodeEnvelopeReply;
use register::rollback::old_files::START_COMMIT_HEADER;
use service::http::{ApiError, Json};

use super::wire::{encode_before, identity_header};

pub(super) fn ring_headers(report: &NodeReport) -> Result<HeaderMap, ApiError> {
    let mut headers = HeaderMap::new();
    headers.insert(WALL_CLOCK_HEADER, report.wall_clock_ms.unwrap_or_default().into());
    headers.insert(PROCESS_HEADER, report.process.unwrap_or_default().into());
    if let Some(identity) = &report.identity {
        headers.insert(IDENTITY_HEADER, identity_header(identity)?);
    }
    Ok(headers)
}

/// The reply of `/internal/node`, and after it the [`AllClear`], if that was requested.
pub(super) fn node_response(
    reply: &NodeEnvelopeReply,
    report: &NodeReport,
    query: Option<&str>,
) -> Result<Response, ApiError> {
    let all_clear = (report.is_all_clear && query == Some(AllClear::QUERY)).then(|| {
        serde_json::to_vec(&AllClear::new(report.disk, report.records)).expect("it has only numbers and names")
    });
    let header = (START_COMMIT_HEADER, report.start_commit.unwrap_or_default());
    Ok(([header], encode_before(reply, &all_clear.unwrap_or_default())?).into_response())
}

pub(super) fn disk_body(report: &NodeReport) -> Json<Capacity> {
    Json(report.into())
}
