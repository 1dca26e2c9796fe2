//! The HTTP routes below `/api/v1`.

mod callbacks;
mod definitions;
mod events;
mod many;
mod services;
mod webhooks;
mod workflows;

use std::sync::Arc;

use jobs::Clock;
use requests::{Refusal, Store};
use serde_json::Value;
use service::auth::Right;
use service::http::{ApiError, Json, Routes, Warnings, health, nearest};
use tokio::sync::watch;

use crate::callbacks::Callbacks;
use crate::engine::Engine;
use crate::metrics::WorkflowMetrics;
use crate::openapi::openapi;
use crate::sending::Services;
use crate::services::ConfiguredServices;

/// What the handlers share.
#[derive(Debug)]
pub(crate) struct App {
    pub(crate) store: Store,
    pub(crate) engine: Arc<Engine>,
    pub(crate) configured: Arc<ConfiguredServices>,
    pub(crate) clock: Clock,
    pub(crate) metrics: WorkflowMetrics,
    pub(crate) services: Services,
    pub(crate) callbacks: Arc<Callbacks>,
    pub(crate) has_room: watch::Receiver<bool>,
}

impl App {
    /// # Errors
    /// The database is full.
    fn need_room(&self) -> Result<(), ApiError> {
        if *self.has_room.borrow() {
            return Ok(());
        }
        let full = "the database has reached KEEP_MAX_GB, and no workflow in it has ended";
        Err(ApiError::unavailable(full).retry_after_sec(60))
    }
}

#[cfg(test)]
pub(crate) use self::many::MANY_MAX;

type Answer = Result<Json<Value>, ApiError>;

/// Rejects a request that tries to limit its effect in a way that would be ignored: by a misspelling of one of `limits`, by
/// one of them in the query, or by one that only another route has. Call it after the body has been read.
fn reject_ignored_limits(warnings: &Warnings, limits: &[&str]) -> Result<(), ApiError> {
    warnings.parameters(&[]);
    warnings.reject_misspelt(limits)?;
    let ignored = warnings.unknown_paths();
    let Some(name) = ignored.iter().find(|name| nearest(name, limits).is_some()) else {
        return Ok(());
    };
    let issue = "this route does not take it here. Ignoring it would widen the request's effect, so nothing was done";
    Err(Refusal::invalid(name, issue).into())
}

pub(crate) fn routes() -> Routes<Arc<App>> {
    let api = Routes::new()
        .get("/workflow-definitions", Right::View, definitions::list)
        .post("/workflow-definitions", Right::Admin, definitions::add)
        .get("/workflow-definitions/{id}", Right::View, definitions::versions)
        .put(
            "/workflow-definitions/{id}/{version}",
            Right::Admin,
            definitions::set_status,
        )
        .get("/workflows", Right::View, workflows::list)
        .post("/workflows", Right::Operate, workflows::start)
        .get("/workflows/openapi.json", Right::Public, openapi)
        .get("/workflows/slow", Right::View, many::slow)
        .post("/workflows/bulk/start", Right::Operate, many::start)
        .post("/workflows/bulk/status", Right::View, many::status)
        .post("/workflows/bulk/cancel", Right::Operate, many::cancel)
        .post("/workflows/callbacks/{call}/{token}", Right::Public, callbacks::receive)
        .get("/workflows/{id}", Right::View, workflows::details)
        .get("/workflows/{id}/status", Right::View, workflows::status)
        .post("/workflows/{id}/cancel", Right::Operate, workflows::cancel)
        .post("/workflows/{id}/retry", Right::Operate, workflows::retry)
        .post(
            "/workflows/{id}/steps/{step}/retry",
            Right::Operate,
            workflows::retry_step,
        )
        .post(
            "/workflows/{id}/steps/{step}/skip",
            Right::Operate,
            workflows::skip_step,
        )
        .post(
            "/workflows/{id}/steps/{step}/decide",
            Right::ChangeOwn,
            workflows::decide,
        )
        .post("/events", Right::Operate, events::receive)
        .get("/services", Right::View, services::list)
        .get("/services/{name}", Right::View, services::one)
        .put("/services/{name}", Right::Admin, services::register)
        .delete("/services/{name}", Right::Admin, services::remove);
    // lb forwards only `/workflows` and a few other prefixes to this service.
    let also = Routes::new()
        .get("/metrics/performance", Right::View, many::performance)
        .post("/admin/workflows/cleanup", Right::Admin, many::clean)
        .post("/webhooks", Right::Admin, webhooks::register);
    let api = api.merge(also.clone()).nest("/workflows", also);
    Routes::new()
        .get("/health", Right::Public, health)
        .get("/openapi.json", Right::Public, openapi)
        .nest("/api/v1", api)
}
