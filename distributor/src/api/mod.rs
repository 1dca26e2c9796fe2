//! The HTTP routes, most of them below `/api/v1`.

mod destinations;
mod distributions;
mod health;
mod limiting;
mod limits;
mod reporting;
mod stream;

use std::sync::Arc;

use axum::middleware::from_fn_with_state;
use jobs::Clock;
use requests::Store;
use service::Tasks;
use service::auth::Right;
use service::http::{ApiError, Json, Routes, rendered};
use service::metrics::Metrics;
use tokio::sync::watch;

use crate::channels::Channels;
use crate::openapi::openapi;
use crate::orders::Interest;
use crate::reporting::Source;
use crate::stream::Streams;
use crate::vault::Vault;

/// What the handlers share.
#[derive(Debug)]
pub(crate) struct App {
    pub(crate) store: Store,
    pub(crate) vault: Arc<Vault>,
    pub(crate) channels: Channels,
    pub(crate) reports: Source,
    pub(crate) clock: Clock,
    pub(crate) interest: Arc<Interest>,
    pub(crate) streams: Arc<Streams>,
    /// Whether the database has room.
    pub(crate) room: watch::Receiver<bool>,
    pub(crate) tasks: Tasks,
}

type Answer = Result<Json<serde_json::Value>, ApiError>;

pub(crate) fn routes(metrics: Metrics) -> Routes<Arc<App>> {
    let api = Routes::new()
        .post("/distribution/submit", Right::Operate, distributions::submit)
        .post("/distribution/bulk-submit", Right::Operate, distributions::submit_batch)
        .get(
            "/distribution/batch/{id}/status",
            Right::ReadOwn,
            distributions::batch_status,
        )
        .get("/distribution/list", Right::ReadOwn, distributions::list)
        .get("/distribution/audit", Right::ReadOwn, distributions::audit)
        .get("/distribution/rules", Right::ReadOwn, distributions::list_rules)
        .post("/distribution/rules", Right::Operate, distributions::add_rule)
        .put("/distribution/rules", Right::Operate, distributions::change_rule)
        .get("/distribution/stats", Right::ReadOwn, distributions::stats)
        .get(
            "/distribution/without-creator",
            Right::View,
            distributions::without_creator,
        )
        .post("/distribution/export", Right::Admin, distributions::export)
        .post("/distribution/erase", Right::Admin, distributions::erase)
        .get("/distribution/{id}/status", Right::ReadOwn, distributions::status)
        .get("/distribution/{id}/attempts", Right::ReadOwn, distributions::attempts)
        .post("/distribution/{id}/cancel", Right::Operate, distributions::cancel)
        .post("/distribution/{id}/replay", Right::Operate, distributions::replay)
        .post("/destinations/register", Right::ChangeOwn, destinations::register)
        .get("/destinations/list", Right::ReadOwn, destinations::list)
        .put("/destinations/{id}", Right::ChangeOwn, destinations::update)
        .post(
            "/destinations/{id}/rotate-secret",
            Right::ChangeOwn,
            destinations::rotate_secret,
        )
        .post("/destinations/{id}/replay", Right::ChangeOwn, destinations::replay)
        .post("/destinations/{id}/test", Right::ChangeOwn, destinations::test)
        .post("/reporting/subscribe", Right::ChangeOwn, reporting::subscribe)
        .get(
            "/reporting/subscriptions/{subscriber_id}",
            Right::ReadOwn,
            reporting::subscriptions,
        )
        .post("/reporting/deliver", Right::ChangeOwn, reporting::deliver)
        .get(
            "/reporting/delivery/{id}/status",
            Right::ReadOwn,
            reporting::delivery_status,
        )
        .get("/reporting/stream", Right::ReadOwn, stream::stream)
        .layered(|router| router.layer(from_fn_with_state(Arc::default(), limits::limit)))
        .get("/metrics", Right::Metrics, move || rendered(metrics.clone()));
    // Served under both paths: lb forwards only /api/v1, and platforms probe the program directly.
    let both = Routes::new()
        .get("/health/live", Right::Public, service::http::health)
        .get("/health/ready", Right::Public, health::ready)
        .get("/health/detailed", Right::Metrics, health::detailed)
        .get("/openapi.json", Right::Public, openapi);
    Routes::new()
        .get("/health", Right::Public, service::http::health)
        .nest("/api/v1", api.merge(both.clone()))
        .merge(both)
}

impl App {
    /// Refuses new distributions while the database is full.
    fn need_room(&self) -> Result<(), ApiError> {
        if *self.room.borrow() {
            return Ok(());
        }
        let full = "the database has reached KEEP_MAX_GB, and nothing in it has ended";
        Err(ApiError::unavailable(full).retry_after_sec(10))
    }

    /// After a change of subscribers: starts or stops following the orders.
    ///
    /// A failure must not fail the request, whose change is committed. The sweeper looks again, and the events wait in the KV.
    async fn look_for_subscribers(&self) {
        if let Err(error) = self.interest.look().await {
            tracing::warn!(%error, "order events may be late: the subscribers cannot be read");
        }
    }
}
