//! The routes that all servers have.

use axum::response::{IntoResponse, Response};
use http::header::CONTENT_TYPE;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::{Map, Value};

use super::builder::Route;
use super::signature::get;
use crate::auth::{Principal, Right};
use crate::http::extract::Json;
use crate::http::warnings::FixedBody;
use crate::metrics::Metrics;
use crate::tasks::Tasks;
use crate::tasks::readiness::Readiness;

/// The process is alive.
#[derive(Debug, Clone, Copy, Serialize, JsonSchema)]
pub struct Health {
    #[schemars(extend("const" = "ok"))]
    status: &'static str,
}

impl Health {
    /// The only state: a process that is not alive does not respond.
    pub const OK: Self = Self { status: "ok" };
}

/// The liveness probe.
pub fn health<S: Clone + Send + Sync + 'static>(path: &str) -> Route<S> {
    get(path, Right::Public, async || Json(Health::OK))
        .doc("getHealth", "Check that the process is alive")
        .returns(200, "It is alive")
}

/// The readiness probe. [`Server`](crate::http::Server) serves it at `/ready`.
pub fn ready<S: Clone + Send + Sync + 'static>(path: &str, tasks: Tasks) -> Route<S> {
    get(path, Right::Public, move |principal| readiness(tasks, principal))
        .doc("getReady", "Check that the service is ready")
        .response::<Readiness>(200, "It is ready")
        .response::<Readiness>(503, "It is not ready")
}

/// The metrics. [`Server`](crate::http::Server) serves them at `/metrics`.
pub fn metrics<S: Clone + Send + Sync + 'static>(path: &str, metrics: Metrics) -> Route<S> {
    get(path, Right::Metrics, move || rendered(metrics)).doc("getMetrics", "Get metrics for Prometheus").content(
        200,
        "application/openmetrics-text",
        "The metrics",
    )
}

/// A server's OpenAPI document.
pub fn document<S: Clone + Send + Sync + 'static>(path: &str, text: &'static str) -> Route<S> {
    get(path, Right::Public, move || std::future::ready(answer(text)))
        .doc("getOpenapi", "Get this document")
        .response::<Map<String, Value>>(200, "OpenAPI 3.1")
}

/// The response to `GET /ready`: the state of each check, with 503 unless all of them succeed.
pub(crate) async fn readiness(tasks: Tasks, principal: Principal) -> Response {
    let readiness = tasks.readiness();
    let body = readiness.json(principal.may(Right::Metrics));
    (readiness.status_code(), [(CONTENT_TYPE, "application/json")], body).into_response()
}

/// The response to `GET /metrics`.
pub(crate) async fn rendered(metrics: Metrics) -> Response {
    ([(CONTENT_TYPE, crate::metrics::CONTENT_TYPE)], metrics.render()).into_response()
}

/// The response to `GET /openapi.json`.
#[must_use]
pub(crate) fn answer(document: &'static str) -> Response {
    let headers = [("content-type", "application/json"), ("cache-control", "no-cache")];
    (headers, axum::Extension(FixedBody), document).into_response()
}
