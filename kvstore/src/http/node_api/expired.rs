//! `POST /internal/expired`

use std::time::Duration;

use axum::response::Response;
use register::expiry::{ExpiredReply, ExpiredRequest};
use service::http::ApiError;

use super::admission::{admit, rejection};
use super::identity::Addressed;
use super::limits::{MAX_CHANGES_WAIT, page_limit};
use super::wire::{Body, encode, read, with_commit};
use crate::storage::ExpiredQuery;

pub(in crate::http) async fn expired(Addressed(node): Addressed, body: Body) -> Result<Response, ApiError> {
    let request: ExpiredRequest = read(body)?;
    admit(&node, request.sender, request.epoch, request.clock, request.clock).await?;
    // The request may have been queued while the node was paused. With its outdated time it would hold up the callers behind it.
    let clock = node.store().clock();
    let earliest_ms = clock.now_unix_ms().saturating_sub(clock.max_skew_ms());
    let query =
        ExpiredQuery { now_ms: request.now_ms.max(earliest_ms), own: request.own, limit: page_limit(request.limit) };
    let wait = Duration::from_millis(request.wait_ms.into()).min(MAX_CHANGES_WAIT);
    let before = node.store().progress();
    let keys = node.store().expired(request.epoch, query, wait).await;
    let reply = ExpiredReply { keys: keys.map_err(|error| rejection(&node, &error))?, clock: clock.read() };
    with_commit(&before, encode(&reply))
}
