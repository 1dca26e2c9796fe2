//! `/lock`: acquire, release, renew. Locks live in a namespace that `/kv` cannot reach.

use axum::extract::State;
use kv_api::{AcquireQuery, LockAnswer, OkAnswer, ReleaseQuery, RenewQuery};
use kv_http::{Call, Checks, QueryOrBody};
use service::auth::Principal;
use service::http::{ApiError, Json};

use super::kv::PathKey;
use super::request_headers::RequestHeaders;
use super::rights::{self, Action};
use super::state::Api;

pub(super) async fn acquire(
    State(api): State<Api>,
    principal: Principal,
    PathKey(name): PathKey,
    headers: RequestHeaders,
    checks: Checks,
    QueryOrBody(query): QueryOrBody<AcquireQuery>,
) -> Result<Json<LockAnswer>, ApiError> {
    rights::check(&principal, &name, Action::Change)?;
    checks.unconditional(Call::Acquire)?;
    let attempt = headers.attempt(&api.ops)?;
    let AcquireQuery { ttl_sec, owner } = query;
    api.run(move |ops| async move { ops.acquire(&name, ttl_sec, owner.as_deref(), attempt).await })
        .await
        .map(Json)
}

pub(super) async fn release(
    State(api): State<Api>,
    principal: Principal,
    PathKey(name): PathKey,
    headers: RequestHeaders,
    checks: Checks,
    QueryOrBody(query): QueryOrBody<ReleaseQuery>,
) -> Result<Json<OkAnswer>, ApiError> {
    rights::check(&principal, &name, Action::Change)?;
    checks.unconditional(Call::Release)?;
    let attempt = headers.attempt(&api.ops)?;
    let released = api
        .run(move |ops| async move { ops.release(&name, query.token.as_deref(), attempt).await })
        .await?;
    Ok(Json(OkAnswer { ok: released }))
}

pub(super) async fn renew(
    State(api): State<Api>,
    principal: Principal,
    PathKey(name): PathKey,
    headers: RequestHeaders,
    checks: Checks,
    QueryOrBody(query): QueryOrBody<RenewQuery>,
) -> Result<Json<LockAnswer>, ApiError> {
    rights::check(&principal, &name, Action::Change)?;
    checks.unconditional(Call::Renew)?;
    let attempt = headers.attempt(&api.ops)?;
    let RenewQuery { token, ttl_sec } = query;
    api.run(move |ops| async move { ops.renew(&name, &token, ttl_sec, attempt).await })
        .await
        .map(Json)
}
