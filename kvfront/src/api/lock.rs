//! `/lock`: acquire, release, renew. Locks live in a namespace that `/kv` cannot reach.

use axum::extract::State;
use kv_api::{LockAnswer, OkAnswer, ReleaseQuery, RenewQuery, WaitingAcquireQuery};
use kv_http::{Call, Checks, QueryOrBody};
use service::auth::Principal;
use service::http::{ApiError, Json};

use super::errors::rule_error;
use super::kv::PathKey;
use super::request_headers::RequestHeaders;
use super::rights::{self, Action};
use super::state::Api;
use crate::locks::Acquisition;
use crate::ops::acquisition;

pub(super) async fn acquire(
    State(api): State<Api>,
    principal: Principal,
    PathKey(name): PathKey,
    headers: RequestHeaders,
    checks: Checks,
    QueryOrBody(query): QueryOrBody<WaitingAcquireQuery>,
) -> Result<Json<LockAnswer>, ApiError> {
    rights::check(&principal, &name, Action::Change)?;
    checks.unconditional(Call::Acquire)?;
    let attempt = headers.attempt(&api.ops)?;
    let WaitingAcquireQuery { ttl_sec, owner, wait_sec } = query;
    let wait = kv_api::lock_wait(wait_sec.unwrap_or_default()).map_err(|e| rule_error(&e).with("field", "wait_sec"))?;
    if !wait.is_zero() {
        let command = acquisition(&name, ttl_sec, owner.as_deref(), attempt)?;
        let acquisition = Acquisition::new(command, wait, api.ops.engine.clocks());
        return Ok(Json(api.waiters.acquire(acquisition).await?));
    }
    api.run(move |ops| async move { ops.acquire(&name, ttl_sec, owner.as_deref(), attempt).await }).await.map(Json)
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
    let released = api.run(move |ops| async move { ops.release(&name, query.token.as_deref(), attempt).await }).await?;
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
    api.run(move |ops| async move { ops.renew(&name, &token, ttl_sec, attempt).await }).await.map(Json)
}
