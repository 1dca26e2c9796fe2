//! The HTTP interface of a node: the `/internal` calls for coordinators, the KV API for everybody else.
//!
//! Domain errors are mapped to HTTP answers here and nowhere else. If an operation certainly did not happen, the answer is 409 or 503. If
//! it may have happened, the answer is 503 with `"outcome":"unknown"`.

mod batch;
mod internal;
mod ops;
mod routes;
mod status;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use axum::extract::{DefaultBodyLimit, State};
use axum::http::Method;
use service::Tasks;
use service::auth::Right;
use service::http::{ApiError, Routes, Server, ShortCut, ShortCuts, health};
use service::metrics::Metrics;

use crate::node::Node;
use crate::storage::StoreError;

pub use internal::{
    MAX_CHANGES, MAX_CHANGES_WAIT, MAX_ENVELOPE_BYTES, MAX_ENVELOPE_REQUESTS, MAX_PAGE_RECORDS, MAX_PEER_NAME_BYTES,
    MAX_QUESTION_BYTES, MAX_REPLY_BYTES,
};

/// Bytes a body may have besides its values: key, envelope, braces.
const BODY_SLACK_BYTES: usize = 64 * 1024;

/// The route that coordinators send their messages to.
const EXCHANGE_ROUTE: &str = "/internal/exchange";

/// All routes of a node. Its own KV API bypasses replication, so it is for administrators only.
pub fn all_routes(node: Arc<Node>, tasks: Tasks, metrics: Metrics) -> ShortCuts {
    let guard = node.access.guard();
    // The same handler as in the router below, without the router's overhead: coordinators call little else.
    let exchange = (Method::POST, EXCHANGE_ROUTE);
    let short_cuts = vec![ShortCut::to_whole(
        &node,
        MAX_ENVELOPE_BYTES,
        exchange,
        internal::exchange,
    )];
    // A CAS carries two values.
    let body_limit_bytes = 2 * node.max_value_bytes() + BODY_SLACK_BYTES;
    let exchange = Routes::new()
        .post(EXCHANGE_ROUTE, Right::Replicate, internal::exchange)
        .layered(|router| router.layer(DefaultBodyLimit::max(MAX_ENVELOPE_BYTES)));
    let questions = Routes::new()
        .post("/internal/page", Right::Replicate, internal::page)
        .post("/internal/scan", Right::Replicate, internal::scan)
        .post("/internal/node", Right::Replicate, internal::node)
        .post("/internal/ring", Right::Replicate, internal::ring)
        .post("/internal/hashes", Right::Replicate, internal::hashes)
        .post("/internal/changes", Right::Replicate, internal::changes)
        .post("/internal/expired", Right::Replicate, internal::expired)
        .layered(|router| router.layer(DefaultBodyLimit::max(MAX_QUESTION_BYTES)));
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
        .merge(questions)
        .merge(batch)
        .with_state(node);
    Server::new(tasks, metrics, body_limit_bytes, guard).with_short_cuts(routes, short_cuts)
}

fn key_routes(path: &str) -> Routes<Arc<Node>> {
    Routes::new()
        .get(path, Right::Admin, routes::get)
        .put(path, Right::Admin, routes::put)
        .delete(path, Right::Admin, routes::delete)
}

/// A request that breaks a rule of the API: 400 if it cannot be parsed, 422 if it can but is not allowed.
fn broken_rule(rule: &kv_api::ApiRuleError) -> ApiError {
    if rule.is_malformed() {
        ApiError::malformed(rule.to_string())
    } else {
        ApiError::invalid(rule.to_string())
    }
}

/// The answer to a call that the store did not serve.
fn not_served(error: &StoreError) -> ApiError {
    match error {
        StoreError::Closed | StoreError::Failed { .. } => ApiError::unavailable(error.to_string()),
        StoreError::Unknown { .. } => ApiError::outcome_unknown(error.to_string()),
        StoreError::Skew(skew) => ApiError::conflict(skew.to_string()),
        StoreError::Ring(ring) => ApiError::conflict(ring.to_string()).with("refused", "ring"),
        StoreError::Corrupt { .. } => {
            tracing::error!(%error, "corruption");
            ApiError::internal(error.to_string())
        }
    }
}
