//! Error responses.

use api_common::{CodedError, ErrorBody, ErrorCode, ErrorDetails, Finding, Mistakes, UnknownOutcome};
use axum::response::{IntoResponse, Response};
use error::{Error, ErrorKind, Outcome};
use http::header::{HeaderName, HeaderValue, RETRY_AFTER};
use http::{HeaderMap, StatusCode};
use serde::Serialize;
use serde_json::{Map, Value, json};

/// An error at the HTTP edge: a status, headers, and an [`ErrorBody`]. [`super::with_coded_errors`] renders it in the other shape.
///
/// Domain errors know nothing of HTTP. They are converted to this type in one place.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{status}: {detail}")]
pub struct ApiError {
    /// The status.
    pub status: StatusCode,
    /// What is wrong, for a person: the field, the value, what was expected.
    pub detail: String,
    parts: Box<Parts>,
}

/// Boxed, so that a `Result` with an [`ApiError`] stays small.
#[derive(Debug, Clone, Default)]
struct Parts {
    field: Option<String>,
    /// The detail without the name of the field.
    issue: Option<String>,
    errors: Vec<Finding>,
    /// Set if the status does not determine it.
    code: Option<ErrorCode>,
    outcome: Outcome,
    warnings: Vec<String>,
    extra: Map<String, Value>,
    headers: HeaderMap,
}

impl ApiError {
    /// An error with this status.
    pub fn new(status: StatusCode, detail: impl Into<String>) -> Self {
        Self { status, detail: detail.into(), parts: Box::default() }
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
        Self::unavailable(detail).with_unknown_outcome()
    }

    /// Names the invalid field by its path.
    #[must_use]
    pub fn with_field(mut self, path: impl Into<String>) -> Self {
        self.parts.field = Some(path.into());
        self
    }

    /// Says that the request may have taken effect.
    #[must_use]
    pub fn with_unknown_outcome(mut self) -> Self {
        self.parts.outcome = Outcome::Unknown;
        self
    }

    /// Adds the fields of a struct to the body: the `Extra` of an API's [`ErrorBody`].
    #[must_use]
    pub fn with_fields(mut self, fields: &impl Serialize) -> Self {
        if let Ok(Value::Object(fields)) = serde_json::to_value(fields) {
            self.parts.extra.extend(fields);
        }
        self
    }

    /// Adds a field to the body.
    #[must_use]
    pub fn with(mut self, field: &str, value: impl Into<Value>) -> Self {
        match (field, value.into()) {
            ("field", Value::String(path)) => self.with_field(path),
            ("outcome", value) if value == UnknownOutcome::Unknown.name() => self.with_unknown_outcome(),
            (_, value) => {
                self.parts.extra.insert(field.to_owned(), value);
                self
            }
        }
    }

    pub(super) fn with_warnings(mut self, warnings: Vec<String>) -> Self {
        self.parts.warnings = warnings;
        self
    }

    /// Adds a header.
    #[must_use]
    pub fn with_header(mut self, name: HeaderName, value: HeaderValue) -> Self {
        self.parts.headers.insert(name, value);
        self
    }

    /// Adds `Retry-After` in whole seconds, at least 1.
    #[must_use]
    pub fn retry_after_sec(self, seconds: u64) -> Self {
        self.with_header(RETRY_AFTER, HeaderValue::from(seconds.max(1)))
    }

    /// The path of the invalid field, if the error names one.
    #[must_use]
    pub(crate) fn field(&self) -> Option<&str> {
        self.parts.field.as_deref()
    }

    /// Whether the request took effect.
    #[must_use]
    pub fn outcome(&self) -> Outcome {
        self.parts.outcome
    }

    fn unknown_outcome(&self) -> Option<UnknownOutcome> {
        (self.parts.outcome == Outcome::Unknown).then_some(UnknownOutcome::Unknown)
    }

    /// The [`ErrorBody`] as JSON.
    #[must_use]
    pub fn body(&self) -> Value {
        json!(ErrorBody {
            detail: self.detail.clone(),
            field: self.parts.field.clone(),
            outcome: self.unknown_outcome(),
            extra: &self.parts.extra,
        })
    }

    /// The status and the body for APIs whose errors have codes. Bulk responses have such a body for each failed item.
    #[must_use]
    pub fn coded(&self) -> (StatusCode, CodedError) {
        let Parts { field, issue, code, warnings, .. } = &*self.parts;
        // In these APIs a body of the wrong shape is a validation error like any other.
        let status = match self.status {
            StatusCode::UNPROCESSABLE_ENTITY if code.is_none() => StatusCode::BAD_REQUEST,
            status => status,
        };
        let body = CodedError {
            error: code.unwrap_or_else(|| code_of(status)),
            message: self.detail.clone(),
            detail: self.detail.clone(),
            details: ErrorDetails {
                field: field.clone(),
                issue: field.as_ref().map(|_| issue.as_ref().unwrap_or(&self.detail).clone()),
                errors: self.parts.errors.clone(),
            },
            outcome: self.unknown_outcome(),
            warnings: warnings.clone(),
        };
        (status, body)
    }
}

fn code_of(status: StatusCode) -> ErrorCode {
    match status {
        StatusCode::BAD_REQUEST => ErrorCode::Validation,
        StatusCode::UNAUTHORIZED => ErrorCode::Authentication,
        StatusCode::FORBIDDEN => ErrorCode::Authorization,
        StatusCode::NOT_FOUND => ErrorCode::NotFound,
        StatusCode::METHOD_NOT_ALLOWED => ErrorCode::MethodNotAllowed,
        StatusCode::CONFLICT => ErrorCode::Conflict,
        StatusCode::PAYLOAD_TOO_LARGE => ErrorCode::PayloadTooLarge,
        StatusCode::UNSUPPORTED_MEDIA_TYPE => ErrorCode::UnsupportedMediaType,
        StatusCode::TOO_MANY_REQUESTS => ErrorCode::RateLimit,
        StatusCode::SERVICE_UNAVAILABLE => ErrorCode::Unavailable,
        _ => ErrorCode::Internal,
    }
}

/// Logs the cause, which the operator finds by the id of the request.
impl From<Error> for ApiError {
    fn from(error: Error) -> Self {
        let message = error.message();
        let mut response = match error.kind() {
            ErrorKind::Invalid => Self::malformed(message),
            ErrorKind::Forbidden => Self::new(StatusCode::FORBIDDEN, message),
            ErrorKind::NotFound => Self::not_found(message),
            ErrorKind::Conflict => Self::conflict(message),
            ErrorKind::KeyReused => Self::invalid(message),
            ErrorKind::Internal => {
                tracing::error!(error = error.to_string(), "a request failed");
                Self::internal(message)
            }
            ErrorKind::Unavailable => {
                match error.outcome() {
                    Outcome::Unchanged => tracing::warn!(error = error.to_string(), "a request failed"),
                    Outcome::Unknown => {
                        tracing::warn!(error = error.to_string(), "the outcome of a request is unknown")
                    }
                }
                Self::unavailable(message).retry_after_sec(1)
            }
        };
        response.parts.field = error.field().map(str::to_owned);
        response.parts.issue = Some(error.issue().to_owned());
        if let Some(Mistakes(errors)) = error.cause_as::<Mistakes>() {
            response.parts.errors.clone_from(errors);
        }
        response.parts.code = (error.kind() == ErrorKind::KeyReused).then_some(ErrorCode::KeyReused);
        response.parts.outcome = error.outcome();
        response
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        // A 500 is a fault that somebody must fix. Other server errors come in floods during an outage, which is logged once.
        if self.status == StatusCode::INTERNAL_SERVER_ERROR {
            tracing::error!(status = self.status.as_u16(), detail = self.detail, "answered with an error");
        } else if self.status.is_server_error() {
            tracing::debug!(status = self.status.as_u16(), detail = self.detail, "answered with an error");
        }
        let mut response = (self.status, self.parts.headers.clone(), axum::Json(self.body())).into_response();
        // The error is attached so that services with another error format can rewrite the response.
        response.extensions_mut().insert(self);
        response
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_is_rendered_in_both_shapes() {
        let error = ApiError::from(Error::invalid("name", "too long")).with("id", 7);
        assert_eq!(error.body(), json!({"detail": "name: too long", "field": "name", "id": 7}));
        let expected = json!({
            "error": "VALIDATION_ERROR", "message": "name: too long", "detail": "name: too long",
            "details": {"field": "name", "issue": "too long"},
        });
        assert_eq!(json!(error.coded().1), expected);
    }

    #[test]
    fn a_reused_key_is_the_only_coded_422() {
        let status = |error: ApiError| (error.status.as_u16(), error.coded().0.as_u16(), error.coded().1.error);
        assert_eq!(status(Error::key_reused("x").into()), (422, 422, ErrorCode::KeyReused));
        assert_eq!(status(ApiError::invalid("x")), (422, 400, ErrorCode::Validation));
    }
}
