//! Responses in Consul's form: JSON results, and errors as plain text.

use axum::body::Body;
use axum::http::header::{CONNECTION, CONTENT_LENGTH, CONTENT_TYPE, RETRY_AFTER};
use axum::http::{HeaderName, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use service::http::{ApiError, FixedBody, detached};

use crate::error::{Error, Result};
use crate::model::encode;
use crate::store::StoreError;

pub(super) const JSON: HeaderValue = HeaderValue::from_static("application/json");
pub(super) const TEXT: HeaderValue = HeaderValue::from_static("text/plain; charset=utf-8");
/// Consul's Go client fails on a read without them. These values say that the result is not stale.
pub(super) const READ_HEADERS: [(HeaderName, HeaderValue); 2] = [
    (HeaderName::from_static("x-consul-knownleader"), HeaderValue::from_static("true")),
    (HeaderName::from_static("x-consul-lastcontact"), HeaderValue::from_static("0")),
];

pub(super) fn json(value: &impl Serialize) -> Response {
    ([(CONTENT_TYPE, JSON)], axum::Extension(FixedBody), Body::from(encode(value))).into_response()
}

/// Runs a write to its end, even if the client disconnects.
pub(super) async fn uncancelled(write: impl Future<Output = Result<Response>> + Send + 'static) -> Response {
    detached(futures_util::FutureExt::map(write, Ok)).await.into_response()
}

impl IntoResponse for Error {
    fn into_response(self) -> Response {
        let text = self.to_string();
        let status = match self {
            Self::Invalid(_) => StatusCode::BAD_REQUEST,
            Self::Forbidden(_) => StatusCode::FORBIDDEN,
            Self::SessionNotFound(_) => StatusCode::NOT_FOUND,
            Self::TooLarge(_) | Self::Store(StoreError::TooLarge(_)) => StatusCode::PAYLOAD_TOO_LARGE,
            Self::Unsupported(_) => StatusCode::NOT_IMPLEMENTED,
            // Rejected clients that kept their connections would use up those that are left for other requests.
            Self::TooManyQueries(_) => {
                return (StatusCode::SERVICE_UNAVAILABLE, [(CONNECTION, "close"), (RETRY_AFTER, "5")], text)
                    .into_response();
            }
            // Consul reports an outage as 500, so that is the status that its clients retry.
            Self::Store(_) | Self::SessionEnded(_) | Self::SessionTtl { .. } | Self::Foreign { .. } => {
                StatusCode::INTERNAL_SERVER_ERROR
            }
        };
        (status, text).into_response()
    }
}

/// Rewrites the JSON errors of the layers around the handlers. Consul responds to a missing or unknown token with 403.
pub(super) fn with_text_error(mut response: Response) -> Response {
    let Some(error) = response.extensions_mut().remove::<ApiError>() else {
        return response;
    };
    let mut text = error.detail;
    if matches!(error.status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) {
        *response.status_mut() = StatusCode::FORBIDDEN;
        text = format!("{}; Consul's clients take the key as their token (CONSUL_HTTP_TOKEN)", Error::Forbidden(text));
    }
    response.headers_mut().remove(CONTENT_LENGTH);
    response.headers_mut().insert(CONTENT_TYPE, TEXT);
    response.map(|_| text.into())
}
