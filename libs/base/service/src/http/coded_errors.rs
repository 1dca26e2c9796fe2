//! Error responses in the shape of [`CodedErrorBody`].

use api_common::CodedErrorBody;
use axum::Router;
use axum::middleware::map_response;
use axum::response::{IntoResponse, Response};
use clock::Clock;
use http::header::{CONTENT_LENGTH, CONTENT_TYPE, RETRY_AFTER};

use super::error::ApiError;

/// Renders the errors of all routes as [`CodedErrorBody`], including those of unknown paths and unreadable bodies.
pub fn with_coded_errors(router: Router) -> Router {
    router.layer(map_response(rewrite))
}

async fn rewrite(response: Response) -> Response {
    let Some((status, error)) = response.extensions().get().map(ApiError::coded) else {
        return response;
    };
    let mut headers = response.into_parts().0.headers;
    headers.remove(CONTENT_LENGTH);
    headers.remove(CONTENT_TYPE);
    let body = CodedErrorBody {
        error,
        request_id: trace::with_current(|scope| scope.context.request_id.as_deref().map(str::to_owned)).flatten(),
        timestamp: Clock::system().timestamp(),
        retry_after_seconds: headers.get(RETRY_AFTER).and_then(|wait| wait.to_str().ok()?.parse().ok()),
    };
    (status, headers, super::Json(body)).into_response()
}
