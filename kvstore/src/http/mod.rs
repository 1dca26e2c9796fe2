//! The HTTP interface of a node: the `/internal` calls for coordinators, the KV API for everybody else.

mod batch;
mod errors;
mod node_api;
mod ops;
mod routes;
mod status;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use axum::extract::{DefaultBodyLimit, State};
use axum::http::Method;
use kv_http::SET_ASIDE_PATH;
use register::repair::refill::messages as refill;
use service::Tasks;
use service::auth::Right;
use service::http::{FastPath, FastPaths, Routes, Server, health};
use service::metrics::Metrics;

use crate::node::Node;

pub(crate) use node_api::limits::{MAX_ENVELOPE_BYTES, MAX_QUERY_BYTES};

/// Bytes a body may have besides its values: key, envelope, braces.
const BODY_SLACK_BYTES: usize = 64 * 1024;

/// The route that coordinators send their messages to.
const EXCHANGE_ROUTE: &str = "/internal/exchange";
/// The route of the change feed.
const CHANGES_ROUTE: &str = "/internal/changes";

/// All routes of a node. Its own KV API bypasses replication, so it is for administrators only.
pub(crate) fn all_routes(node: Arc<Node>, tasks: Tasks, metrics: Metrics) -> FastPaths {
    let guard = node.access.guard();
    // The same handlers as in the router below, without the router's overhead: coordinators call little else.
    let exchange = (Method::POST, EXCHANGE_ROUTE);
    let fast_paths = vec![
        FastPath::exact(&node, MAX_ENVELOPE_BYTES, exchange, node_api::exchange),
        FastPath::exact(&node, MAX_QUERY_BYTES, (Method::POST, CHANGES_ROUTE), node_api::changes),
    ];
    // A CAS carries two values.
    let body_limit_bytes = 2 * node.max_value_bytes() + BODY_SLACK_BYTES;
    let exchange = Routes::new()
        .post(EXCHANGE_ROUTE, Right::Replicate, node_api::exchange)
        .post("/internal/damage", Right::Replicate, node_api::damage)
        .post(refill::PATH, Right::Replicate, node_api::refill)
        .layered(|router| router.layer(DefaultBodyLimit::max(MAX_ENVELOPE_BYTES)));
    let queries = Routes::new()
        .post("/internal/page", Right::Replicate, node_api::page)
        .post("/internal/scan", Right::Replicate, node_api::scan)
        .post("/internal/node", Right::Replicate, node_api::node)
        .post("/internal/ring", Right::Replicate, node_api::ring)
        .post("/internal/identity", Right::Replicate, node_api::assign)
        .post(SET_ASIDE_PATH, Right::Replicate, node_api::set_aside)
        .post("/internal/disk", Right::Replicate, node_api::disk)
        .post("/internal/hashes", Right::Replicate, node_api::hashes)
        .post(CHANGES_ROUTE, Right::Replicate, node_api::changes)
        .post("/internal/expired", Right::Replicate, node_api::expired)
        .layered(|router| router.layer(DefaultBodyLimit::max(MAX_QUERY_BYTES)));
    let batch = key_routes("/kv/batch")
        .post("/kv/batch", Right::Admin, batch::batch)
        .layered(|router| router.layer(DefaultBodyLimit::max(MAX_ENVELOPE_BYTES)));
    let checks = tasks.clone();
    let voting = move |State(node): State<Arc<Node>>| std::future::ready(status::ready_and_voting(&node, &checks));
    let routes = Routes::new()
        .get("/health", Right::Public, health)
        .get("/ready/voting", Right::Public, voting)
        .get("/status", Right::Admin, status::status)
        .get("/kv", Right::Admin, routes::scan)
        // Keys may be called "cas" or "batch", so these paths give only POST to the call.
        .post("/kv/cas", Right::Admin, routes::cas)
        .merge(key_routes("/kv/cas"))
        .merge(key_routes("/kv/{*key}"))
        .post("/lock/acquire/{*key}", Right::Admin, routes::acquire)
        .post("/lock/release/{*key}", Right::Admin, routes::release)
        .post("/lock/renew/{*key}", Right::Admin, routes::renew)
        .merge(exchange)
        .merge(queries)
        .merge(batch)
        .with_state(node);
    Server::new(tasks, metrics, body_limit_bytes, guard).with_fast_paths(routes, fast_paths)
}

fn key_routes(path: &str) -> Routes<Arc<Node>> {
    Routes::new().get(path, Right::Admin, routes::get).put(path, Right::Admin, routes::put).delete(
        path,
        Right::Admin,
        routes::delete,
    )
}
