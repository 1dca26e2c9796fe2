//! The route table and the server.

use std::sync::Arc;

use axum::extract::Path;
use axum::http::Method;
use futures_util::TryFutureExt as _;
use futures_util::future::BoxFuture;
use hyper::service::Service as _;
use service::Shutdown;
use service::auth::{Guard, Right};
use service::http::{FastPath, Limits, RequestHandler, Routes, Server};
use tokio::net::TcpListener;

use super::request::Api;
use super::{agent, auth, catalog, kv, response, session, txn};
use crate::adapter::Adapter;
use crate::error::Error;
use crate::model::write::MAX_VALUE_BYTES;

const KEY_ROUTE: &str = "/v1/kv/{*key}";

/// Serves Consul's API until `shutdown`. `server` supplies admission and request metrics, and `guard` must be its guard.
pub fn serve(
    adapter: Arc<Adapter>,
    listener: TcpListener,
    server: Server,
    guard: Option<Arc<dyn Guard>>,
    mut limits: Limits,
    shutdown: Shutdown,
) -> BoxFuture<'static, ()> {
    // Each blocking query keeps a connection, which other requests must not have to wait for.
    limits.max_connections += adapter.options.max_blocking_queries;
    let has_guard = guard.is_some();
    let api = Api { adapter, guard };
    let fast_paths = vec![
        FastPath::prefix(&api, MAX_VALUE_BYTES, (Method::GET, kv::PATH, KEY_ROUTE), kv::get),
        FastPath::prefix(&api, MAX_VALUE_BYTES, (Method::PUT, kv::PATH, KEY_ROUTE), kv::put),
    ];
    let routes = server.with_fast_paths(table().with_state(api), fast_paths);
    let handler: RequestHandler = Arc::new(move |mut request| {
        if has_guard {
            auth::present_token(&mut request);
        }
        Box::pin(routes.call(request).map_ok(response::with_text_error))
    });
    service::http::serve_handler(listener, handler, limits, shutdown)
}

fn table() -> Routes<Api> {
    let keys = |path| {
        Routes::new().get(path, Right::Kv, kv::get).put(path, Right::Kv, kv::put).delete(path, Right::Kv, kv::delete)
    };
    keys(KEY_ROUTE)
        .merge(keys(kv::PATH))
        .get("/v1/kv", Right::Kv, kv::get)
        .put("/v1/txn", Right::Kv, txn::run)
        .put("/v1/session/create", Right::Kv, session::create)
        .put("/v1/session/renew/{id}", Right::Kv, session::renew)
        .put("/v1/session/destroy/{id}", Right::Kv, session::destroy)
        .get("/v1/session/info/{id}", Right::Kv, session::info)
        .get("/v1/session/node/{node}", Right::Kv, session::of_node)
        .get("/v1/session/list", Right::Kv, session::list)
        .get("/v1/agent/self", Right::Kv, agent::describe)
        .get("/v1/status/leader", Right::Public, agent::leader)
        .get("/v1/status/peers", Right::Public, agent::peers)
        .get("/v1/catalog/datacenters", Right::Public, catalog::datacenters)
        .get("/v1/catalog/services", Right::Kv, catalog::services)
        .put("/v1/catalog/register", Right::Kv, catalog::register)
        .get("/v1/{*other}", Right::AnyKey, unsupported)
        .put("/v1/{*other}", Right::AnyKey, unsupported)
        .post("/v1/{*other}", Right::AnyKey, unsupported)
        .delete("/v1/{*other}", Right::AnyKey, unsupported)
}

async fn unsupported(Path(path): Path<String>) -> Error {
    let reason = match path.split('/').next() {
        _ if matches!(&*path, "session/info/" | "session/renew/" | "session/destroy/") => {
            return Error::Invalid("Missing session".to_owned());
        }
        Some("session") => {
            return Error::invalid(
                "path",
                &path,
                "session/ and then create, list, info/ID, renew/ID, destroy/ID or node/NAME",
            );
        }
        Some("catalog" | "health" | "agent") => "it has no agents, no services and no health checks",
        Some("acl") => "its tokens are API keys, which `dronedispatch key` manages",
        Some("snapshot") => "use `dronedispatch backup`",
        _ => "it is not a Consul cluster",
    };
    Error::Unsupported(format!("/v1/{path:.100}: DroneDispatch serves only Consul's KV and session API; {reason}"))
}
