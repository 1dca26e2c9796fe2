//! Errors as the MS07 and MS09 APIs write them: `{"error","message","detail","details","request_id","timestamp"}`.

use axum::Router;
use axum::middleware::map_response;
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use http::header::RETRY_AFTER;
use jobs::Clock;
use serde_json::{Value, json};
use service::http::ApiError;

use crate::checks::show_time;

/// The field of an [`ApiError`] that names the kind of error, if its status does not say enough.
pub(crate) const KIND: &str = "error";

/// Rewrites the errors of all routes, also those of unknown paths and unreadable bodies.
pub fn with_own_errors(router: Router) -> Router {
    router.layer(map_response(rewrite))
}

async fn rewrite(response: Response) -> Response {
    let Some(error) = response.extensions().get::<ApiError>().cloned() else {
        return response;
    };
    let (status, mut answer) = describe(&error);
    let id = trace::with_current(|scope| scope.context.request_id.as_deref().map(str::to_owned));
    answer["request_id"] = id.flatten().into();
    answer["timestamp"] = show_time(Clock::system().now()).into();
    let wait = response.headers().get(RETRY_AFTER).and_then(|wait| wait.to_str().ok());
    if let Some(wait_sec) = wait.and_then(|wait| wait.parse::<u64>().ok()) {
        answer["retry_after_seconds"] = wait_sec.into();
    }
    let (mut head, _) = response.into_parts();
    head.status = status;
    head.headers.remove(http::header::CONTENT_LENGTH);
    head.headers.remove(http::header::CONTENT_TYPE);
    (head.status, head.headers, axum::Json(answer)).into_response()
}

/// The status of an error, and its body `{"error","message","detail","details"}`. Bulk responses have one for each failed item.
#[must_use]
pub fn describe(error: &ApiError) -> (StatusCode, Value) {
    let mut body = error.body();
    let field = body["field"].take();
    let issue = body["issue"].take();
    let own_kind = body[KIND].take();
    // A body of the wrong shape is a validation error like any other here.
    let status = match error.status {
        StatusCode::UNPROCESSABLE_ENTITY if own_kind.is_null() => StatusCode::BAD_REQUEST,
        status => status,
    };
    let kind = own_kind.as_str().unwrap_or(match status {
        StatusCode::BAD_REQUEST => "VALIDATION_ERROR",
        StatusCode::UNAUTHORIZED => "AUTHENTICATION_FAILED",
        StatusCode::FORBIDDEN => "AUTHORIZATION_FAILED",
        StatusCode::NOT_FOUND => "NOT_FOUND",
        StatusCode::METHOD_NOT_ALLOWED => "METHOD_NOT_ALLOWED",
        StatusCode::CONFLICT => "CONFLICT",
        StatusCode::PAYLOAD_TOO_LARGE => "PAYLOAD_TOO_LARGE",
        StatusCode::UNSUPPORTED_MEDIA_TYPE => "UNSUPPORTED_MEDIA_TYPE",
        StatusCode::TOO_MANY_REQUESTS => "RATE_LIMIT_EXCEEDED",
        StatusCode::SERVICE_UNAVAILABLE => "SERVICE_UNAVAILABLE",
        _ => "INTERNAL_ERROR",
    });
    let details = if field.is_null() {
        json!({})
    } else {
        json!({ "field": field, "issue": if issue.is_null() { json!(error.detail) } else { issue } })
    };
    let mut answer = json!({ "error": kind, "message": error.detail, "detail": error.detail, "details": details });
    for name in ["outcome", "warnings"] {
        if let Some(value) = body.get_mut(name) {
            answer[name] = value.take();
        }
    }
    (status, answer)
}
