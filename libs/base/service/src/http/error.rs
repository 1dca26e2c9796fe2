//! Error answers.

use axum::response::{IntoResponse, Response};
use http::header::{HeaderName, HeaderValue, RETRY_AFTER};
use http::{HeaderMap, StatusCode};
use serde_json::{Map, Value};

/// An error answer: a status, `{"detail": "…"}`, and further fields that help the caller.
///
/// Domain errors know nothing of HTTP. They are converted to this type in one place.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{status}: {detail}")]
pub struct ApiError {
    /// The status.
    pub status: StatusCode,
    /// What is wrong, for a person: the field, the value, what was expected.
    pub detail: String,
    extra: Map<String, Value>,
    headers: Box<HeaderMap>,
}

impl ApiError {
    /// An error with this status.
    pub fn new(status: StatusCode, detail: impl Into<String>) -> Self {
        Self {
            status,
            detail: detail.into(),
            extra: Map::new(),
            headers: Box::default(),
        }
    }

    /// 400: the request cannot be parsed.
    pub fn malformed(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, detail)
    }

    /// 404.
    pub fn not_found(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::NOT_FOUND, detail)
    }

    /// 409: the request conflicts with the current state.
    pub fn conflict(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::CONFLICT, detail)
    }

    /// 413.
    pub fn too_large(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::PAYLOAD_TOO_LARGE, detail)
    }

    /// 422: the request can be parsed, but has the wrong shape or a value out of range.
    pub fn invalid(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::UNPROCESSABLE_ENTITY, detail)
    }

    /// 500: an error in the server.
    pub fn internal(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::INTERNAL_SERVER_ERROR, detail)
    }

    /// 503: nothing was changed; trying again may help.
    pub fn unavailable(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, detail)
    }

    /// 503 with `"outcome":"unknown"`: it may or may not have taken effect.
    pub fn outcome_unknown(detail: impl Into<String>) -> Self {
        Self::unavailable(detail).with("outcome", "unknown")
    }

    /// Adds a field to the body.
    #[must_use]
    pub fn with(mut self, field: &str, value: impl Into<Value>) -> Self {
        self.extra.insert(field.to_owned(), value.into());
        self
    }

    /// Adds a header.
    #[must_use]
    pub fn with_header(mut self, name: HeaderName, value: HeaderValue) -> Self {
        self.headers.insert(name, value);
        self
    }

    /// Adds `Retry-After` in whole seconds, at least 1.
    #[must_use]
    pub fn retry_after_sec(self, seconds: u64) -> Self {
        self.with_header(RETRY_AFTER, HeaderValue::from(seconds.max(1)))
    }

    /// The path of the field that is wrong, if the error names one.
    pub(super) fn field(&self) -> Option<&str> {
        self.extra.get("field")?.as_str()
    }

    /// The body as JSON.
    #[must_use]
    pub fn body(&self) -> Value {
        let mut body = self.extra.clone();
        body.insert("detail".to_owned(), Value::String(self.detail.clone()));
        Value::Object(body)
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        // A 500 is a fault that somebody must fix. Other server errors come in floods during an outage, which is logged once.
        if self.status == StatusCode::INTERNAL_SERVER_ERROR {
            tracing::error!(
                status = self.status.as_u16(),
                detail = self.detail,
                "answered with an error"
            );
        } else if self.status.is_server_error() {
            tracing::debug!(
                status = self.status.as_u16(),
                detail = self.detail,
                "answered with an error"
            );
        }
        let mut response = (self.status, *self.headers.clone(), axum::Json(self.body())).into_response();
        // The error is attached so that services with another error format can rewrite the response.
        response.extensions_mut().insert(self);
        response
    }
}
