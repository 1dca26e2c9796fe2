//! `/health/detailed`, for operators.

use std::time::Duration;

use axum::extract::State;
use http::StatusCode;
use jobs::queue;
use schemars::JsonSchema;
use serde::Serialize;
use service::auth::Right;
use service::http::Json;
use service::http::route::get;
use service::tasks::Readiness;
use tokio::time::timeout;

use super::app::{AppRoute, AppState};

/// Timeout for the query that counts jobs. Monitors give up after a few seconds.
const LOAD_TIMEOUT: Duration = Duration::from_secs(2);

/// Readiness and backlog. The numbers are null while the database does not respond.
#[derive(Debug, Serialize, JsonSchema)]
struct Details {
    #[serde(flatten)]
    readiness: Readiness,
    version: &'static str,
    waiting_jobs: Option<i64>,
    paused_receivers: Option<i64>,
}

pub(super) fn route() -> AppRoute {
    get("/health/detailed", Right::Metrics, details)
        .doc("getDetails", "Get the readiness and the backlog")
        .returns(200, "It is ready")
        .returns(503, "It is not ready")
}

async fn details(State(app): AppState) -> (StatusCode, Json<Details>) {
    let readiness = app.tasks.readiness();
    let load = timeout(LOAD_TIMEOUT, app.storage.read(|cx| Ok(queue::load(cx.tx, cx.now)?))).await;
    let load = load.ok().and_then(Result::ok);
    let details = Details {
        readiness,
        version: env!("CARGO_PKG_VERSION"),
        waiting_jobs: load.map(|load| load.waiting_jobs),
        paused_receivers: load.map(|load| load.paused_lanes),
    };
    (details.readiness.status_code(), Json(details))
}
