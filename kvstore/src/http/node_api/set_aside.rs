//! `POST /internal/set-aside`

use axum::response::Response;
use service::http::ApiError;

use super::admission::write_error;
use super::identity::Addressed;
use super::wire::{Body, encode, read};

/// It is served under any ring, because a node that is excluded may have missed a change.
pub(in crate::http) async fn set_aside(Addressed(node): Addressed, body: Body) -> Result<Response, ApiError> {
    let complies = node.set_aside(read(body)?).await;
    encode(&complies.map_err(|error| write_error(&node, &error))?)
}
