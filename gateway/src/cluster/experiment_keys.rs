//! `POST /chaos/kv`: the KV operations of the dashboard's guided experiments. The page cannot call kvfront, which has another origin.
//!
//! The gateway uses its own rights, so every key and lock is confined to [`PREFIX`], and expires.

use axum::extract::{FromRequestParts, State};
use axum::response::Response;
use http::Method;
use http::request::Parts;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::json;
use service::auth::Right;
use service::http::route::{Input, Route, post};
use service::http::{ApiError, Json};

use super::{KvResponse, Shared, chaos, json_response};

/// The prefix of these keys and locks.
pub(super) const PREFIX: &str = "chaos:learn:";
/// Largest request to the server that has only the routes of `/chaos`. Keys and values are single words.
pub(crate) const CHAOS_BODY_MAX_BYTES: usize = 4096;
/// Longer than an experiment, even one whose change of the ring is held up.
const KEY_TTL_SEC: u32 = 3600;
/// Short enough to watch a lock expire.
const LOCK_TTL_SEC: u32 = 3;

/// An operation on a key of the guided experiments.
#[derive(Debug, Deserialize, JsonSchema)]
#[schemars(inline)]
struct Operation {
    op: Kind,
    /// The name of the key or lock, without the prefix.
    key: String,
    /// The value for `put` and `cas`, or the owner for `lock`.
    value: Option<String>,
    /// The value that `cas` expects.
    old: Option<String>,
    /// The fencing token for `put` and `cas`.
    fence: Option<u64>,
}

/// `put_one` is a `put` with `consistency=one`.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
enum Kind {
    Get,
    Put,
    PutOne,
    Cas,
    Lock,
}

/// An extractor, so that a system without `CHAOS=1` responds 404 whatever the body is.
struct ChaosEnabled;

impl FromRequestParts<Shared> for ChaosEnabled {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, shared: &Shared) -> Result<Self, ApiError> {
        // As for any required header, its absence is reported whatever the system's settings are.
        chaos::require_header(&parts.headers)?;
        chaos::control_url(&shared.view).map(|_| Self)
    }
}

impl Input for ChaosEnabled {
    fn describe<S>(route: Route<S>) -> Route<S> {
        route.required_header::<String>(chaos::HEADER, "Any value. It prevents accidental requests")
    }
}

pub(super) fn route() -> Route<Shared> {
    post("/chaos/kv", Right::Operate, run)
        .doc("runExperimentOperation", "Read, write or lock a key of the guided experiments")
        .description(&format!(
            "404 unless the system runs with `CHAOS=1`. Names get the prefix `{PREFIX}`. \
             Keys expire after {KEY_TTL_SEC} s, and locks after {LOCK_TTL_SEC} s."
        ))
        .response::<KvResponse>(200, "kvfront's response")
        .errors(&[404, 422])
}

async fn run(
    State(Shared { view, .. }): State<Shared>,
    _: ChaosEnabled,
    Json(operation): Json<Operation>,
) -> Result<Response, ApiError> {
    let Operation { op, key, value, old, fence } = operation;
    let key = format!("{PREFIX}{key}");
    kv_api::check_key(&key).map_err(|error| ApiError::invalid(error.to_string()).with_field("key"))?;
    let name = kv_api::encode_key(&key);
    let put = json!({ "value": value, "fence": fence, "ttl_sec": KEY_TTL_SEC });
    let (method, path, body) = match op {
        Kind::Get => (Method::GET, format!("/kv/{name}?consistency=quorum"), None),
        Kind::Put => (Method::PUT, format!("/kv/{name}?consistency=quorum"), Some(put)),
        Kind::PutOne => (Method::PUT, format!("/kv/{name}?consistency=one"), Some(put)),
        Kind::Cas => {
            let body = json!({ "key": key, "old": old, "new": value, "fence": fence, "ttl_sec": KEY_TTL_SEC });
            (Method::POST, "/kv/cas".to_owned(), Some(body))
        }
        Kind::Lock => {
            let body = json!({ "owner": value, "ttl_sec": LOCK_TTL_SEC });
            (Method::POST, format!("/lock/acquire/{name}"), Some(body))
        }
    };
    let kvfront = view.live_kvfront().await?;
    let response = view.kvfronts.request(method, &format!("{kvfront}{path}"), body).await?;
    Ok(json_response(response.status, response.body))
}
