//! Responds to a query, at once or with `?index=` after a change.

use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::body::Body;
use axum::http::header::{CONTENT_SECURITY_POLICY, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use axum::http::{HeaderName, HeaderValue, StatusCode};
use axum::response::{IntoResponse as _, Response};
use service::http::{FixedBody, release_admission};

use super::request::Call;
use super::response::{JSON, READ_HEADERS, TEXT};
use crate::error::Result;
use crate::model::duration;
use crate::queries::{Query, View};

/// Consul's default for `wait`.
const DEFAULT_WAIT: Duration = Duration::from_secs(300);
/// Consul shortens a longer `wait` to this.
const MAX_WAIT: Duration = Duration::from_secs(600);
const INDEX: HeaderName = HeaderName::from_static("x-consul-index");
const MIXED_VALUES: &str = "values kept changing: the keys, their sessions and every .lock value are one snapshot, but the other values are not";

pub(super) async fn respond(mut call: Call, query: Query) -> Result<Response> {
    call.at_most_one_of(&["stale", "consistent"])?;
    let known_index = call.non_empty("index").map_or(Ok(None), |_| call.number("index"))?.unwrap_or(0);
    let wait = match duration::parse("wait", call.non_empty("wait").unwrap_or("0"))? {
        Duration::ZERO => DEFAULT_WAIT,
        wait => wait.min(MAX_WAIT),
    };
    let (queries, credentials) = (Arc::clone(&call.api.adapter.queries), call.credentials.take());
    let warnings = call.warnings.clone();
    drop(call);
    let finish = |view: View| {
        if view.has_mixed_values {
            warnings.add(MIXED_VALUES);
        }
        render(&query, view, known_index)
    };
    if known_index == 0 {
        return queries.read(&query).await.map(finish);
    }
    // Blocking queries and their reads have limits of their own.
    release_admission();
    let Some(credentials) = credentials else {
        return queries.block(&query, known_index, wait).await.map(finish);
    };
    let view = tokio::select! {
        view = queries.block(&query, known_index, wait) => view?,
        rejection = credentials.revoked() => return Ok(rejection),
    };
    Ok(credentials.rejection().await.unwrap_or_else(|| finish(view)))
}

fn render(query: &Query, view: View, known_index: u64) -> Response {
    let index = [(INDEX, HeaderValue::from(view.fingerprint.index_for(known_index)))];
    match (view.body.map(Body::from), query) {
        (None, _) => (StatusCode::NOT_FOUND, index, READ_HEADERS).into_response(),
        (Some(value), Query::Raw(_)) => {
            // A browser must not run a stored value as a page.
            let without_effect = [(X_CONTENT_TYPE_OPTIONS, "nosniff"), (CONTENT_SECURITY_POLICY, "sandbox")];
            (index, READ_HEADERS, [(CONTENT_TYPE, TEXT)], without_effect, value).into_response()
        }
        (Some(json), _) => (index, READ_HEADERS, [(CONTENT_TYPE, JSON)], Extension(FixedBody), json).into_response(),
    }
}
