//! The HTTP edge: routes, keys out of paths, queries and bodies in, answers out.
//!
//! A client that hangs up never cancels an operation: each runs in a task of its own.

mod admin;
mod batch;
mod errors;
mod explain;
mod kv;
mod lock;
mod overload;
mod request_headers;
mod rights;
mod watch;

use std::sync::Arc;

use access::Access;
use axum::extract::DefaultBodyLimit;
use axum::handler::Handler as _;
use axum::http::Method;
use axum::middleware::from_fn_with_state;
use service::Tasks;
use service::auth::Right;
use service::http::{ApiError, Routes, Server, ShortCut, ShortCuts, Traced, detached};
use service::metrics::Metrics;
use service::traces::Tracer;

use crate::answers::OpError;
use crate::engine::Engine;
use crate::front::Front;
use crate::openapi;
use crate::ops::Ops;

/// Bytes of the largest batch body.
const BATCH_BODY_MAX_BYTES: usize = 16 << 20;
/// On top of twice the largest value (a CAS carries two), so that a value somewhat too large is answered cleanly instead of by a closed
/// connection.
const BODY_MARGIN_BYTES: usize = 1 << 20;

/// The route of a single key.
const KEY_ROUTE: &str = "/kv/{*key}";

/// What the handlers share.
#[derive(Debug, Clone)]
pub(crate) struct Api {
    pub(crate) ops: Arc<Ops>,
}

impl Api {
    /// For the calls that only our own nodes have.
    fn front(&self) -> Result<&Arc<Front>, ApiError> {
        match &self.ops.engine {
            Engine::Nodes { front, .. } => Ok(front),
            Engine::Etcd(_) => Err(ApiError::not_found(
                "this kvfront runs on etcd, which has no ring: every member holds every key",
            )),
        }
    }

    /// Admits one operation and runs it to its end, whether or not the client waits.
    async fn run<T, F, Fut>(&self, work: F) -> Result<T, ApiError>
    where
        T: Send + 'static,
        F: FnOnce(Arc<Ops>) -> Fut + Send + 'static,
        Fut: Future<Output = Result<T, OpError>> + Send + 'static,
    {
        self.run_sized(1, work).await
    }

    /// As [`Self::run`], for work that counts as several operations.
    async fn run_sized<T, F, Fut>(&self, operations: usize, work: F) -> Result<T, ApiError>
    where
        T: Send + 'static,
        F: FnOnce(Arc<Ops>) -> Fut + Send + 'static,
        Fut: Future<Output = Result<T, OpError>> + Send + 'static,
    {
        let admitted = self.ops.engine.admit(operations).await;
        let permit = admitted.map_err(|e| errors::not_started(&e))?;
        let ops = Arc::clone(&self.ops);
        detached(async move {
            let result = work(ops).await.map_err(ApiError::from);
            drop(permit);
            result
        })
        .await
    }
}

/// All routes of a kvfront.
///
/// A traced call has a single span here, however many nodes it asks. Messages to a node are shared by many operations, so they cannot be
/// attributed to one.
pub(crate) fn routes(api: Api, tasks: Tasks, metrics: Metrics, tracer: Tracer, access: &Access) -> ShortCuts {
    let body_limit = 2 * api.ops.max_value_bytes + BODY_MARGIN_BYTES;
    // The same handlers as below.
    let short_cuts = vec![
        ShortCut::to(&api, body_limit, (Method::GET, "/kv/", KEY_ROUTE), kv::get_key),
        ShortCut::to(&api, body_limit, (Method::PUT, "/kv/", KEY_ROUTE), kv::put_key),
        ShortCut::to_whole(&api, body_limit, (Method::POST, "/kv/cas"), kv::cas),
    ];
    // A key may be named `cas` or `batch`. Only POST on those paths goes to the call.
    let key_routes = |path| {
        Routes::new()
            .get(path, Right::Kv, kv::get_key)
            .put(path, Right::Kv, kv::put_key)
            .delete(path, Right::Kv, kv::delete_key)
    };
    let unless_busy = from_fn_with_state(api.clone(), overload::refuse_batch_when_busy);
    let batch = key_routes("/kv/batch")
        .post("/kv/batch", Right::Kv, batch::batch.layer(unless_busy))
        .layered(|router| router.layer(DefaultBodyLimit::max(BATCH_BODY_MAX_BYTES)));
    let routes = Routes::new()
        .get("/health", Right::Public, admin::health)
        .get("/cluster", Right::View, admin::cluster)
        .get("/ring", Right::View, admin::ring)
        .get("/openapi.json", Right::Public, openapi::openapi)
        .get("/explain/{*key}", Right::Kv, explain::explain)
        .get("/kv", Right::Kv, kv::scan)
        .get("/export", Right::Admin, kv::export)
        .merge(key_routes("/kv/"))
        .merge(key_routes("/kv/cas"))
        .post("/kv/cas", Right::Kv, kv::cas)
        .merge(batch)
        .merge(key_routes(KEY_ROUTE))
        .post("/lock/acquire/{*key}", Right::Kv, lock::acquire)
        .post("/lock/release/{*key}", Right::Kv, lock::release)
        .post("/lock/renew/{*key}", Right::Kv, lock::renew)
        .get("/watch", Right::Kv, watch::watch)
        .with_state(api)
        .merge(access.routes());
    let server = Server::new(tasks, metrics, body_limit, access.guard());
    server
        .traced(Traced::Following(tracer))
        .with_short_cuts(routes, short_cuts)
}
