//! Failure injection: requests are forwarded to the demo's control port when `CHAOS_URL` is set, and answered
//! 404 otherwise.

use axum::extract::{Path, State};
use axum::response::Response;
use http::HeaderMap;
use service::http::ApiError;

use super::{Shared, json_answer};

/// Requests that inject a failure must have this header, so that nobody sends one by accident. `service::door` keeps
/// out pages of other sites.
pub(crate) const HEADER: &str = "x-chaos";

/// `GET /chaos`: the services that can be broken, and their state.
pub(super) async fn list(State(Shared { view, .. }): State<Shared>) -> Result<Response, ApiError> {
    let url = view.chaos_url.as_ref().ok_or_else(off)?;
    let answer = view.foreign.get(&format!("{url}/chaos")).await;
    answer
        .map(|answer| json_answer(answer.status, answer.body))
        .map_err(ApiError::unavailable)
}

/// `POST /chaos/{service}/{action}`
pub(super) async fn act(
    State(Shared { view, .. }): State<Shared>,
    Path((service, action)): Path<(String, String)>,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    let url = view.chaos_url.as_ref().ok_or_else(off)?;
    if !headers.contains_key(HEADER) {
        return Err(ApiError::malformed("the header X-Chaos is missing: any value will do"));
    }
    let is_name =
        |text: &str| !text.is_empty() && text.bytes().all(|b| b.is_ascii_alphanumeric() || b"_-".contains(&b));
    if !is_name(&service) || !is_name(&action) {
        return Err(ApiError::malformed(
            "names of services and actions consist of letters, digits, `_` and `-`",
        ));
    }
    let answer = view.foreign.post(&format!("{url}/chaos/{service}/{action}")).await;
    answer
        .map(|answer| json_answer(answer.status, answer.body))
        .map_err(ApiError::unavailable)
}

fn off() -> ApiError {
    ApiError::not_found("Not Found")
}
