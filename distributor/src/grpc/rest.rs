//! Sends requests to the HTTP routes on behalf of a gRPC client.

use api_common::CodedErrorBody;
use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::Request;
use axum::response::Response;
use http::header::{CONTENT_TYPE, RETRY_AFTER};
use http::{HeaderMap, Method, StatusCode};
use kv_api::encode_key;
use serde::de::DeserializeOwned;
use serde_json::Value;
use service::auth::Peer;
use service::http::WARNING_HEADER;
use tonic::metadata::MetadataMap;
use tonic::{Code, Status};
use tower_service::Service;

/// The metadata of a call that the routes get as headers.
const FORWARDED: [&str; 3] = ["authorization", "x-api-key", "x-request-id"];
/// Largest response of a route.
const RESPONSE_MAX_BYTES: usize = 16 * 1024 * 1024;
/// Longest text of an error. Encoding may triple it, and clients reject more than 8 KiB of metadata.
const ERROR_MAX_BYTES: usize = 1_500;

/// The routes, as one client may use them.
#[derive(Debug)]
pub(super) struct Rest {
    router: Router,
    peer: Peer,
    headers: HeaderMap,
}

impl Rest {
    pub(super) fn new(router: Router, peer: Peer, metadata: &HeaderMap) -> Self {
        let forwarded = metadata.iter().filter(|(name, _)| FORWARDED.contains(&name.as_str()));
        let headers = forwarded.map(|(name, value)| (name.clone(), value.clone())).collect();
        Self { router, peer, headers }
    }

    /// Sends a request to a path below `/api/v1`. Any response but a success is an error.
    pub(super) async fn send(&self, method: Method, path: &str, body: Option<Value>) -> Result<Response, Status> {
        let request = Request::builder().method(method).uri(format!("/api/v1{path}"));
        let request = match body {
            Some(body) => request.header(CONTENT_TYPE, "application/json").body(Body::from(body.to_string())),
            None => request.body(Body::empty()),
        };
        // All parts of the path are encoded, so only its length can be wrong.
        let mut request = request.map_err(|_| Status::invalid_argument("the ids or patterns are too long"))?;
        request.headers_mut().extend(self.headers.clone());
        request.extensions_mut().insert(self.peer);
        // A router is always ready.
        let Ok(response) = self.router.clone().call(request).await;
        if response.status().is_success() { Ok(response) } else { Err(status_of(response).await) }
    }
}

/// An id as a segment of a path.
pub(super) fn segment(field: &str, id: &str) -> Result<String, Status> {
    if id.is_empty() {
        return Err(Status::invalid_argument(format!("{field}: it is empty; expected an id")));
    }
    Ok(encode_key(id))
}

/// The body of a response as a message.
pub(super) async fn read<T: DeserializeOwned>(response: Response) -> Result<T, Status> {
    let body = to_bytes(response.into_body(), RESPONSE_MAX_BYTES).await;
    let too_large = |_| Status::resource_exhausted(format!("the response has more than {RESPONSE_MAX_BYTES} bytes"));
    let mut json = serde_json::from_slice(&body.map_err(too_large)?).map_err(unconvertible)?;
    remove_fields(&mut json, Value::is_null);
    serde_json::from_value(json).map_err(unconvertible)
}

/// Removes the fields, at any depth, that are unwanted after their own fields were looked at.
pub(super) fn remove_fields(json: &mut Value, is_unwanted: fn(&Value) -> bool) {
    match json {
        Value::Object(fields) => fields.retain(|_, field| {
            remove_fields(field, is_unwanted);
            !is_unwanted(field)
        }),
        Value::Array(items) => items.iter_mut().for_each(|item| remove_fields(item, is_unwanted)),
        _ => {}
    }
}

/// The error for JSON that does not fit its message.
pub(super) fn unconvertible(error: impl std::fmt::Display) -> Status {
    tracing::error!(%error, "cannot convert between JSON and a gRPC message");
    Status::internal("the message cannot be converted; see the distributor's log")
}

/// The headers of a response that the client gets as metadata.
pub(super) fn metadata_of(response: &Response) -> MetadataMap {
    let headers = response.headers().iter();
    let kept = headers.filter(|(name, _)| [WARNING_HEADER, RETRY_AFTER].contains(name));
    MetadataMap::from_headers(kept.map(|(name, value)| (name.clone(), value.clone())).collect())
}

async fn status_of(response: Response) -> Status {
    let (status, metadata) = (response.status(), metadata_of(&response));
    let body = to_bytes(response.into_body(), RESPONSE_MAX_BYTES).await;
    let body = serde_json::from_slice::<CodedErrorBody>(&body.unwrap_or_default());
    let mut message = body.map_or_else(|_| status.to_string(), |body| body.error.message);
    if message.len() > ERROR_MAX_BYTES {
        // An error ends with what was expected, so the middle of a long value is left out.
        let start = message.floor_char_boundary(ERROR_MAX_BYTES / 2);
        let end = message.floor_char_boundary(message.len() - ERROR_MAX_BYTES / 2);
        message.replace_range(start..end, "...");
    }
    Status::with_metadata(code_of(status), message, metadata)
}

fn code_of(status: StatusCode) -> Code {
    match status {
        StatusCode::UNAUTHORIZED => Code::Unauthenticated,
        StatusCode::FORBIDDEN => Code::PermissionDenied,
        StatusCode::NOT_FOUND => Code::NotFound,
        StatusCode::CONFLICT => Code::FailedPrecondition,
        StatusCode::PAYLOAD_TOO_LARGE | StatusCode::TOO_MANY_REQUESTS => Code::ResourceExhausted,
        StatusCode::SERVICE_UNAVAILABLE => Code::Unavailable,
        status if status.is_client_error() => Code::InvalidArgument,
        _ => Code::Internal,
    }
}
