//! The KV API's routes.

use std::sync::Arc;

use axum::extract::{FromRequestParts, State};
use axum::http::request::Parts;
use kv_api::{
    CasAnswer, CasRequest, DeleteQuery, Item, LockAnswer, OkAnswer, PutAnswer, PutBody, ReleaseQuery, RenewQuery,
    ScanAnswer, ScanQuery, WaitingAcquireQuery,
};
use kv_http::{Call, CheckedJson, Checks, NoBody, QueryOrBody};
use service::http::{ApiError, Json, Query};

use super::errors::rule_violation;
use super::ops;
use crate::node::Node;

type ApiResult<T> = Result<Json<T>, ApiError>;
type SharedNode = State<Arc<Node>>;

/// The key in a path: everything after `/kv/` or `/lock/…/`, percent-decoded. A plain `/` belongs to the key just as an encoded one does.
pub(super) struct PathKey(String);

impl<S: Sync> FromRequestParts<S> for PathKey {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, ApiError> {
        let path = parts.uri.path();
        let raw =
            path.strip_prefix("/kv/").or_else(|| path.strip_prefix("/lock/")?.split_once('/').map(|(_, key)| key));
        let key = kv_api::decode_key(raw.unwrap_or_default());
        key.map(|key| Self(key.into_owned())).map_err(|error| rule_violation(&error))
    }
}

/// The warning for a change with a request id.
pub(super) const REQUEST_ID_IGNORED: &str = "a request id is ignored here; only kvfront applies a repeated change once";

/// The checks of a change. They also warn of a request id.
pub(super) struct NodeChecks(pub(super) Checks);

impl<S: Sync> FromRequestParts<S> for NodeChecks {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, ApiError> {
        let checks = Checks::from_request_parts(parts, state).await?;
        if parts.headers.contains_key(kv_api::REQUEST_ID_HEADER) {
            checks.warnings.add(REQUEST_ID_IGNORED);
        }
        Ok(Self(checks))
    }
}

/// `GET /kv/{key}`
pub(super) async fn get(State(node): SharedNode, PathKey(key): PathKey, checks: Checks) -> ApiResult<Item> {
    checks.unconditional(Call::Get)?;
    ops::get(&node, &key).await.map(Json)
}

/// `PUT /kv/{key}`
pub(super) async fn put(
    State(node): SharedNode,
    PathKey(key): PathKey,
    NodeChecks(checks): NodeChecks,
    CheckedJson(body): CheckedJson<PutBody>,
) -> ApiResult<PutAnswer> {
    let precondition = checks.conditional(Call::Put)?;
    ops::put(&node, &key, body, precondition).await.map(Json)
}

/// `DELETE /kv/{key}`
pub(super) async fn delete(
    State(node): SharedNode,
    PathKey(key): PathKey,
    Query(query): Query<DeleteQuery>,
    NodeChecks(checks): NodeChecks,
    _: NoBody,
) -> ApiResult<CasAnswer> {
    let precondition = checks.conditional(Call::Delete)?;
    ops::delete(&node, &key, &query, precondition).await.map(Json)
}

/// `POST /kv/cas`
pub(super) async fn cas(
    State(node): SharedNode,
    NodeChecks(checks): NodeChecks,
    CheckedJson(body): CheckedJson<CasRequest>,
) -> ApiResult<CasAnswer> {
    checks.unconditional(Call::Cas)?;
    ops::cas(&node, body).await.map(Json)
}

/// `GET /kv?prefix=…`
pub(super) async fn scan(
    State(node): SharedNode,
    Query(query): Query<ScanQuery>,
    checks: Checks,
    _: NoBody,
) -> ApiResult<ScanAnswer> {
    checks.unconditional(Call::List)?;
    ops::scan(&node, query).await.map(Json)
}

/// `POST /lock/acquire/{key}`
pub(super) async fn acquire(
    State(node): SharedNode,
    PathKey(key): PathKey,
    NodeChecks(checks): NodeChecks,
    QueryOrBody(query): QueryOrBody<WaitingAcquireQuery>,
) -> ApiResult<LockAnswer> {
    checks.unconditional(Call::Acquire)?;
    if let Some(wait_sec) = query.wait_sec.filter(|wait_sec| *wait_sec != 0.0) {
        let detail =
            format!("wait_sec: got {wait_sec}, but a kvstore does not wait for locks; send the request to kvfront");
        return Err(ApiError::invalid(detail).with("field", "wait_sec"));
    }
    ops::acquire(&node, &key, query.ttl_sec, query.owner.as_deref()).await.map(Json)
}

/// `POST /lock/release/{key}`
pub(super) async fn release(
    State(node): SharedNode,
    PathKey(key): PathKey,
    NodeChecks(checks): NodeChecks,
    QueryOrBody(query): QueryOrBody<ReleaseQuery>,
) -> ApiResult<OkAnswer> {
    checks.unconditional(Call::Release)?;
    ops::release(&node, &key, query.token.as_deref()).await.map(Json)
}

/// `POST /lock/renew/{key}`
pub(super) async fn renew(
    State(node): SharedNode,
    PathKey(key): PathKey,
    NodeChecks(checks): NodeChecks,
    QueryOrBody(query): QueryOrBody<RenewQuery>,
) -> ApiResult<LockAnswer> {
    checks.unconditional(Call::Renew)?;
    ops::renew(&node, &key, &query.token, query.ttl_sec).await.map(Json)
}
