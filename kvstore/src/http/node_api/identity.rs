//! The node's side of [`register::identity`]: it takes its name and cluster, and rejects requests addressed to another node.

use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::response::Response;
use register::identity::{Assignment, IDENTITY_HEADER, Identity, check_addressee};
use service::http::ApiError;

use super::admission::write_error;
use super::limits::MAX_PEER_NAME_BYTES;
use super::wire::{Body, encode, read};
use crate::node::Node;

/// Extracts the node, if the request is addressed to it. The requests that discover or assign its identity name no addressee, nor do
/// those of `backup --from-nodes`.
pub(in crate::http) struct Addressed(pub(super) Arc<Node>);

impl FromRequestParts<Arc<Node>> for Addressed {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, node: &Arc<Node>) -> Result<Self, ApiError> {
        if let Some(header) = parts.headers.get(IDENTITY_HEADER) {
            let addressee = String::from_utf8_lossy(header.as_bytes()).parse::<Identity>();
            let addressee = addressee.map_err(|_| {
                ApiError::malformed(format!("{IDENTITY_HEADER}: got {header:?}; expected CLUSTER/NAME"))
            })?;
            check_addressee(node.store().identity().as_ref(), &addressee)
                .map_err(|mismatch| ApiError::conflict(mismatch.to_string()).with("refused", "identity"))?;
        }
        Ok(Self(Arc::clone(node)))
    }
}

/// `POST /internal/identity`. The response says whether the node has that identity now.
pub(in crate::http) async fn assign(Addressed(node): Addressed, body: Body) -> Result<Response, ApiError> {
    let assignment: Assignment = read(body)?;
    let name = assignment.identity.name.as_deref().unwrap_or_default();
    if !(1..=MAX_PEER_NAME_BYTES).contains(&name.len()) || !name.bytes().all(|byte| byte.is_ascii_graphic()) {
        let detail = format!("name: got {name:.64?}; expected 1 to {MAX_PEER_NAME_BYTES} visible ASCII characters");
        return Err(ApiError::malformed(detail));
    }
    let is_assigned = node.store().assign(assignment).await;
    encode(&is_assigned.map_err(|error| write_error(&node, &error))?)
}
