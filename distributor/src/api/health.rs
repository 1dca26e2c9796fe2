//! `/health/…`: for the platform that runs the distributor, and for its operators.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::response::{IntoResponse, Response};
use jobs::queue;
use serde_json::json;
use service::auth::Principal;
use service::http::{Json, readiness};
use tokio::time::timeout;

use super::App;

/// Timeout for the query that counts jobs. Monitors give up after a few seconds.
const LOAD_TIMEOUT: Duration = Duration::from_secs(2);

/// Whether the distributor is ready.
pub(super) async fn ready(State(app): State<Arc<App>>, principal: Principal) -> Response {
    readiness(app.tasks.clone(), principal).await
}

/// Readiness, plus the numbers of waiting jobs and paused receivers.
pub(super) async fn detailed(State(app): State<Arc<App>>) -> Response {
    let readiness = app.tasks.readiness();
    let now = app.clock.now();
    // A database that does not answer shows among the checks.
    let load = timeout(LOAD_TIMEOUT, app.store.db.read(move |tx| queue::load(tx, now))).await;
    let load = load.ok().and_then(Result::ok);
    let body = json!({
        "status": readiness.status,
        "checks": readiness.checks,
        "version": env!("CARGO_PKG_VERSION"),
        "waiting_jobs": load.map(|load| load.waiting_jobs),
        "paused_receivers": load.map(|load| load.paused_lanes),
    });
    (readiness.status_code(), Json(body)).into_response()
}
