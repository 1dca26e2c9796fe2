//! `/kv`: get, put, delete, CAS and scan.

use axum::extract::{FromRequestParts, State};
use axum::http::header::{CONTENT_TYPE, ETAG};
use axum::http::request::Parts;
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use kv_api::{CasAnswer, CasRequest, ConsistencyQuery, DeleteQuery, ExportPage, PutBody, ScanQuery, write_open_item};
use kv_http::{Call, CheckedJson, Checks, NoBody, etag, precondition_failed};
use register::paxos::proposer::Consistency;
use service::auth::{Principal, Right};
use service::http::route::{Input, Route};
use service::http::{ApiError, Json, Query, ResponseBudget};

use super::errors::rule_error;
use super::request_headers::RequestHeaders;
use super::rights::{self, Action};
use super::state::Api;
use crate::model::key_space::KeySpace;
use crate::model::response::{Found, OpError};
use crate::scan::{self, ScanRange};

/// Bytes of an item besides its key and value.
const ITEM_BYTES: usize = 80;

/// The operation slots that a scan takes. It reads so much from every node that more than a few concurrent scans make pages time out, and
/// each missing page causes hundreds of reads.
pub(super) const SCAN_OPERATIONS: usize = 4 * scan::PARALLEL_READS;

/// The key of the path, decoded from its raw form: an encoded `/` or `:` is part of the key, and so is a plain one.
#[derive(Debug, Clone)]
pub(super) struct PathKey(pub(super) String);

impl<S: Sync> FromRequestParts<S> for PathKey {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, ApiError> {
        let path = parts.uri.path();
        let raw = ["/kv/", "/lock/acquire/", "/lock/release/", "/lock/renew/", "/explain/"]
            .iter()
            .find_map(|prefix| path.strip_prefix(prefix))
            .unwrap_or_default();
        kv_api::decode_key(raw).map(|key| Self(key.into_owned())).map_err(|e| rule_error(&e))
    }
}

impl Input for PathKey {
    fn describe<S>(route: Route<S>) -> Route<S> {
        route.path::<kv_api::schema::Key>().example("key", "greeting").errors(&[422])
    }
}

pub(super) async fn get_key(
    State(api): State<Api>,
    principal: Principal,
    PathKey(key): PathKey,
    Query(query): Query<ConsistencyQuery>,
    checks: Checks,
) -> Result<Response, ApiError> {
    let needs_own_order = match rights::check(&principal, &key, Action::Read) {
        Err(rejection) if !rights::may_be_own_order(&principal, &key) => return Err(rejection),
        checked => checked.is_err(),
    };
    let precondition = checks.conditional(Call::Get)?.unwrap_or_default();
    let consistency = query.consistency.map(consistency);
    let slots = api.ops.engine.take_slots(rights::cost(&principal, &key, 1));
    let (body, version) = api
        .run_admitted(slots, move |ops| async move {
            let Found { value, version } = ops.get(&key, consistency).await?;
            if needs_own_order && !rights::is_flown_by(&value, &principal) {
                return Err(OpError::NotFound);
            }
            let mut body = Vec::with_capacity(key.len() + value.len() + ITEM_BYTES);
            write_open_item(&mut body, &key, &value, version);
            body.push(b'}');
            Ok((body, version))
        })
        .await?;
    if precondition.one_of.is_some_and(|set| !set.contains(Some(version))) {
        return Err(precondition_failed(Some(version)));
    }
    let response = if precondition.none_of.is_some_and(|set| set.contains(Some(version))) {
        StatusCode::NOT_MODIFIED.into_response()
    } else {
        ([(CONTENT_TYPE, "application/json")], body).into_response()
    };
    Ok(with_etag(response, etag(&version.into())))
}

pub(super) async fn put_key(
    State(api): State<Api>,
    principal: Principal,
    PathKey(key): PathKey,
    Query(query): Query<ConsistencyQuery>,
    headers: RequestHeaders,
    checks: Checks,
    CheckedJson(body): CheckedJson<PutBody>,
) -> Result<Response, ApiError> {
    rights::check(&principal, &key, Action::Write(&body.value))?;
    let precondition = checks.conditional(Call::Put)?;
    let cost = rights::cost(&principal, &key, 1);
    let consistency = query.consistency.map(consistency);
    let attempt = headers.attempt(&api.ops)?;
    if consistency == Some(Consistency::One) && (precondition.is_some() || body.fence.is_some() || attempt.is_some()) {
        let warning = "consistency=one is ignored; a put with a condition, a fence or a Request-Id needs a quorum";
        checks.warnings.add(warning);
    }
    let put = move |ops: std::sync::Arc<crate::ops::Ops>| async move {
        ops.put(&key, &body, precondition, consistency, attempt).await
    };
    let response = api.run_admitted(api.ops.engine.take_slots(cost), put).await?;
    let etag = response.version.as_ref().and_then(etag);
    Ok(with_etag(Json(response).into_response(), etag))
}

pub(super) async fn delete_key(
    State(api): State<Api>,
    principal: Principal,
    PathKey(key): PathKey,
    Query(query): Query<DeleteQuery>,
    headers: RequestHeaders,
    checks: Checks,
    _: NoBody,
) -> Result<Json<CasAnswer>, ApiError> {
    rights::check(&principal, &key, Action::Change)?;
    let attempt = headers.attempt(&api.ops)?;
    let precondition = checks.conditional(Call::Delete)?;
    let slots = api.ops.engine.take_slots(rights::cost(&principal, &key, 1));
    api.run_admitted(slots, move |ops| async move { ops.delete(&key, &query, precondition, attempt).await })
        .await
        .and_then(cas_response)
}

pub(super) async fn cas(
    State(api): State<Api>,
    principal: Principal,
    headers: RequestHeaders,
    checks: Checks,
    CheckedJson(body): CheckedJson<CasRequest>,
) -> Result<Json<CasAnswer>, ApiError> {
    rights::check(&principal, &body.key, Action::Write(&body.new))?;
    let attempt = headers.attempt(&api.ops)?;
    checks.unconditional(Call::Cas)?;
    api.run(move |ops| async move { ops.cas(&body, attempt).await }).await.and_then(cas_response)
}

/// A failed condition returns the current value and has changed nothing, so it can be rejected like a read.
fn cas_response(response: CasAnswer) -> Result<Json<CasAnswer>, ApiError> {
    if let Some(current) = response.current.as_ref().filter(|_| !response.ok) {
        ResponseBudget::of_request().reserve(current.get().len()).map_err(OpError::from)?;
    }
    Ok(Json(response))
}

pub(super) async fn scan(
    State(api): State<Api>,
    principal: Principal,
    Query(query): Query<ScanQuery>,
    checks: Checks,
    _: NoBody,
) -> Result<Response, ApiError> {
    rights::check(&principal, &query.prefix, Action::List)?;
    checks.unconditional(Call::List)?;
    let limit = limit_of(query.limit)?;
    let range = range_of(query)?;
    let response = api
        .run_sized(rights::cost(&principal, &range.prefix, SCAN_OPERATIONS), move |ops| async move {
            ops.engine.scan(range, limit).await
        })
        .await?;
    Ok(([(CONTENT_TYPE, "application/json")], response).into_response())
}

pub(super) async fn export(
    State(api): State<Api>,
    principal: Principal,
    Query(query): Query<ScanQuery>,
    checks: Checks,
    _: NoBody,
) -> Result<Json<ExportPage>, ApiError> {
    rights::check(&principal, &query.prefix, Action::List)?;
    if query.prefix.is_empty() {
        principal.need(Right::Admin)?;
    }
    checks.unconditional(Call::List)?;
    if query.limit.is_some() {
        checks.warnings.add("limit is ignored; an export sets its own page size");
    }
    let range = range_of(query)?;
    api.run_sized(SCAN_OPERATIONS, move |ops| async move { ops.engine.export(range).await }).await.map(Json)
}

pub(super) fn limit_of(limit: Option<usize>) -> Result<usize, ApiError> {
    match limit.unwrap_or(kv_api::DEFAULT_SCAN_LIMIT) {
        limit @ 1..=kv_api::MAX_SCAN_LIMIT => Ok(limit),
        limit => {
            let expected = format!("1 to {}", kv_api::MAX_SCAN_LIMIT);
            Err(ApiError::invalid(format!("limit: got {limit}; {expected} is expected")).with("field", "limit"))
        }
    }
}

pub(super) fn range_of(query: ScanQuery) -> Result<ScanRange, ApiError> {
    for (field, text) in [("prefix", Some(&query.prefix)), ("after", query.after.as_ref())] {
        if text.is_some_and(|text| text.len() > kv_api::MAX_KEY_BYTES) {
            let detail = format!("{field}: at most {} bytes are allowed", kv_api::MAX_KEY_BYTES);
            return Err(ApiError::invalid(detail).with("field", field));
        }
    }
    Ok(ScanRange { space: KeySpace::Data, prefix: query.prefix, after: query.after, reverse: query.reverse })
}

/// Converts the API's consistency level to the protocol's.
fn consistency(requested: kv_api::Consistency) -> Consistency {
    match requested {
        kv_api::Consistency::One => Consistency::One,
        kv_api::Consistency::Quorum => Consistency::Quorum,
    }
}

fn with_etag(mut response: Response, etag: Option<HeaderValue>) -> Response {
    if let Some(etag) = etag {
        response.headers_mut().insert(ETAG, etag);
    }
    response
}
