//! A request body that may be left out.

use axum::body::{Body, Bytes};
use axum::extract::{FromRequest, Request};
use serde::de::DeserializeOwned;
use service::http::{ApiError, Json};

/// The body as [`Json`] reads it, or the default if it is empty.
pub(super) async fn optional<T: DeserializeOwned + Default>(request: Request) -> Result<T, ApiError> {
    let (head, body) = request.into_parts();
    let bytes = Bytes::from_request(Request::from_parts(head.clone(), body), &()).await;
    let bytes = bytes.map_err(|rejection| ApiError::new(rejection.status(), rejection.body_text()))?;
    if bytes.is_empty() {
        return Ok(T::default());
    }
    let Json(value) = Json::from_request(Request::from_parts(head, Body::from(bytes)), &()).await?;
    Ok(value)
}
