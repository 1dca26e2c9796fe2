//! `POST /kv/incr`: atomic increments.

use axum::extract::State;
use kv_api::{IncrAnswer, IncrRequest};
use kv_http::{Call, CheckedJson, Checks};
use service::auth::Principal;
use service::http::{ApiError, Json};

use super::request_headers::RequestHeaders;
use super::rights::{self, Action};
use super::state::Api;

pub(super) async fn incr(
    State(api): State<Api>,
    principal: Principal,
    headers: RequestHeaders,
    checks: Checks,
    CheckedJson(body): CheckedJson<IncrRequest>,
) -> Result<Json<IncrAnswer>, ApiError> {
    rights::check(&principal, &body.key, Action::Increment)?;
    let attempt = headers.attempt(&api.ops)?;
    checks.unconditional(Call::Incr)?;
    api.run(move |ops| async move { ops.incr(&body, attempt).await }).await.map(Json)
}
