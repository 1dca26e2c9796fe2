//! `GET /lock/{name}` and `GET /locks`: who holds locks. No response has a token.

use axum::extract::{FromRequestParts, State};
use axum::http::request::Parts;
use kv_api::{LockPage, LockStatus, LocksQuery, ScanQuery};
use kv_http::{Call, Checks, NoBody};
use service::auth::Principal;
use service::http::route::{Input, Route};
use service::http::{ApiError, Json, Query, Warnings};

use super::errors::rule_error;
use super::kv::{PathKey, SCAN_OPERATIONS, limit_of, range_of};
use super::rights::{self, Action};
use super::state::Api;
use crate::locks::status;
use crate::model::key_space::KeySpace;
use crate::scan::ScanRange;

/// The routes that change a lock are `/lock/VERB/{key}`.
pub(super) const VERBS: [&str; 3] = ["acquire", "release", "renew"];

/// All of the path after `/lock/`, even if it begins with a verb.
#[derive(Debug, Clone)]
pub(super) struct LockName(String);

impl<S: Sync> FromRequestParts<S> for LockName {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, ApiError> {
        let raw = parts.uri.path().strip_prefix("/lock/").unwrap_or_default();
        if let Some((verb, _)) = raw.split_once('/').filter(|(verb, _)| VERBS.contains(verb)) {
            Warnings::of(&parts.extensions)
                .add(format!("this shows the lock whose name begins with \"{verb}/\"; to {verb} a lock, use POST"));
        }
        kv_api::decode_key(raw).map(|name| Self(name.into_owned())).map_err(|e| rule_error(&e))
    }
}

impl Input for LockName {
    fn describe<S>(route: Route<S>) -> Route<S> {
        PathKey::describe(route)
    }
}

pub(super) async fn show(
    State(api): State<Api>,
    principal: Principal,
    LockName(name): LockName,
    checks: Checks,
) -> Result<Json<LockStatus>, ApiError> {
    rights::check(&principal, &name, Action::Read)?;
    checks.unconditional(Call::Get)?;
    api.run(move |ops| async move { status::show(&ops.engine, name).await }).await.map(Json)
}

pub(super) async fn list(
    State(api): State<Api>,
    principal: Principal,
    Query(LocksQuery { prefix, after, limit }): Query<LocksQuery>,
    checks: Checks,
    _: NoBody,
) -> Result<Json<LockPage>, ApiError> {
    rights::check(&principal, &prefix, Action::List)?;
    checks.unconditional(Call::List)?;
    let limit = limit_of(limit)?;
    let query = ScanQuery { prefix, after, ..ScanQuery::default() };
    let range = ScanRange { space: KeySpace::Locks, ..range_of(query)? };
    api.run_sized(SCAN_OPERATIONS, move |ops| async move { status::page(&ops.engine, range, limit).await })
        .await
        .map(Json)
}
