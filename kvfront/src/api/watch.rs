//! `GET /watch` and `GET /locks/watch`: changes as Server-Sent Events.

use std::str::FromStr;

use axum::extract::State;
use axum::http::HeaderMap;
use axum::http::header::CONNECTION;
use axum::response::{IntoResponse, Response};
use kv_api::WatchQuery;
use kv_http::{Call, Checks, NoBody};
use service::auth::Principal;
use service::http::{ApiError, Query, event_stream, release_admission};

use super::rights::{self, Action};
use super::state::Api;
use crate::engine::Engine;
use crate::model::key_space::KeySpace;
use crate::watch::{ParsePositionError, WatcherLimit};

/// The header that an event stream's client sends when it reconnects.
const LAST_EVENT_ID: &str = "last-event-id";
/// The `Retry-After` for a client beyond the limit of watchers.
const RETRY_AFTER_SEC: u64 = 5;

pub(super) async fn watch(
    State(api): State<Api>,
    principal: Principal,
    headers: HeaderMap,
    Query(query): Query<WatchQuery>,
    checks: Checks,
    _: NoBody,
) -> Result<Response, ApiError> {
    stream(KeySpace::Data, &api, &principal, &headers, query, &checks).await
}

pub(super) async fn watch_locks(
    State(api): State<Api>,
    principal: Principal,
    headers: HeaderMap,
    Query(query): Query<WatchQuery>,
    checks: Checks,
    _: NoBody,
) -> Result<Response, ApiError> {
    stream(KeySpace::Locks, &api, &principal, &headers, query, &checks).await
}

async fn stream(
    space: KeySpace,
    api: &Api,
    principal: &Principal,
    headers: &HeaderMap,
    query: WatchQuery,
    checks: &Checks,
) -> Result<Response, ApiError> {
    rights::check(principal, &query.prefix, Action::List)?;
    checks.unconditional(Call::List)?;
    if query.prefix.len() > kv_api::MAX_KEY_BYTES {
        let detail = format!("prefix: at most {} bytes are allowed", kv_api::MAX_KEY_BYTES);
        return Err(ApiError::invalid(detail).with("field", "prefix"));
    }
    // A client reconnects with its original URL, so the header has the newer position.
    let (field, after) = match headers.get(LAST_EVENT_ID).filter(|id| !id.is_empty()) {
        Some(id) => ("Last-Event-ID", Some(String::from_utf8_lossy(id.as_bytes()).into_owned())),
        None => ("after", query.after),
    };
    let events = match &api.ops.engine {
        Engine::Nodes { hub, .. } => {
            let position = position(field, after)?;
            hub.ready().await?;
            let (client, events) = match hub.clients.admit() {
                Ok(ends) => ends,
                Err(limit) => return Ok(too_many(limit)),
            };
            hub.watch(client, space.key(&query.prefix), position);
            events
        }
        Engine::Etcd(etcd) => {
            let position = position(field, after)?;
            let (client, events) = match etcd.watchers.admit() {
                Ok(ends) => ends,
                Err(limit) => return Ok(too_many(limit)),
            };
            release_admission();
            etcd.watch(client, space, &query.prefix, position).await?;
            events
        }
    };
    Ok(event_stream(events))
}

/// Closes the connection too. Rejected clients that kept theirs would use up the files that are left for other requests.
fn too_many(limit: WatcherLimit) -> Response {
    let error = ApiError::unavailable(limit.to_string()).retry_after_sec(RETRY_AFTER_SEC);
    ([(CONNECTION, "close")], error).into_response()
}

fn position<P: FromStr<Err = ParsePositionError>>(
    field: &'static str,
    text: Option<String>,
) -> Result<Option<P>, ApiError> {
    let position = text.filter(|text| !text.is_empty()).map(|text| text.parse()).transpose();
    position.map_err(|e| ApiError::invalid(format!("{field}: {e}")).with("field", field))
}
