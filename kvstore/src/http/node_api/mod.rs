//! The `/internal` routes for coordinators, encoded with postcard. Paxos prepares, accepts and reads arrive at [`exchange()`].
//!
//! A message for another node or from another ring is rejected with 409 first. Then the node merges the sender's clock and every ballot in
//! the message into its own clock. If one of them is too far ahead, the whole message is rejected with 409: a ballot far in the future
//! would otherwise lock its key until that time.
//!
//! The node may adopt another ring document at any moment. So the ring is compared again where a message is decided, or after a list was
//! read. Only the routes `ring`, `identity`, `disk` and `set-aside` are served under any ring.
//!
//! The field `refused` gives the reason: `identity`, `ring` or `clock`, or `stopping` with status 503. A response with this field means
//! that this copy of the message has changed nothing. The field `duplicate` is true if [another one may have](register::duplicates).
//! With `clock`, `ahead_ms` is the sender's lead.

mod admission;
mod damage;
mod exchange;
mod expired;
mod identity;
pub(super) mod limits;
mod refill;
mod report;
mod ring;
mod set_aside;
mod wire;

use std::time::Duration;

use axum::extract::RawQuery;
use axum::response::{IntoResponse, Response};
use kv_api::{FeedRun, HINTS_HEADER};
use register::HlcTime;
use register::damage::LIST_DAMAGED;
use register::membership::NodeRequest;
use register::message::{
    ChangesReply, ChangesRequest, HashReply, HashRequest, List, NodeEnvelope, NodeEnvelopeReply, PageReply, PageRequest,
};
use register::partition::PARTITIONS;
use register::repair::merkle::LEAVES;
use register::revalidation::{Condition, VALIDATE, VALIDATION_TAG};
use register::rollback::old_files::Amendment;
use register::scan::{ScanHead, ScanRequest};
use service::http::{ApiError, Warnings};

use super::errors::store_error;
use crate::node::Node;
use crate::storage::MAX_PEERS;
use admission::{admit, check_not_far_ahead, compare_ring, rejection};
pub(super) use damage::damage;
pub(super) use exchange::exchange;
pub(super) use expired::expired;
use identity::Addressed;
pub(super) use identity::assign;
use limits::{MAX_CHANGES, MAX_CHANGES_WAIT, MAX_PEER_NAME_BYTES, page_limit};
pub(super) use refill::refill;
pub(super) use report::disk;
use report::{report, with_report};
pub(super) use ring::ring;
pub(super) use set_aside::set_aside;
use wire::{Body, encode, encode_before, read, read_extended, with_commit};

/// `POST /internal/page`
pub(super) async fn page(
    Addressed(node): Addressed,
    RawQuery(query): RawQuery,
    warnings: Warnings,
    body: Body,
) -> Result<Response, ApiError> {
    warnings.parameters(&["damaged"]);
    let request: PageRequest = read(body)?;
    if let List::Leaves { leaves, .. } = &request.list {
        let known = |leaf: &u32| usize::try_from(*leaf).is_ok_and(|leaf| leaf < LEAVES);
        if leaves.len() > LEAVES || !leaves.iter().all(known) {
            let detail = format!("leaves: at most {LEAVES}, each below {LEAVES}, are expected");
            return Err(ApiError::malformed(detail));
        }
    }
    admit(&node, request.sender, request.epoch, request.clock, request.clock).await?;
    let store = node.store();
    let before = store.progress();
    let hints = matches!(request.list, List::Hints { .. }).then(|| [(HINTS_HEADER, store.hints())]);
    let page = match query.as_deref() {
        Some(LIST_DAMAGED) => store.page_with_damage(request.list, page_limit(request.limit)).await,
        _ => store.page(request.list, page_limit(request.limit)).await,
    };
    compare_ring(&node, request.epoch)?;
    let page = page.map_err(|error| store_error(&error))?;
    let reply = PageReply {
        clock: store.clock().read(),
        floor: page.floor,
        incarnation: page.incarnation,
        standing: page.standing,
        records: page.records,
        end: page.end,
    };
    let response = if page.damaged.is_empty() { encode(&reply) } else { encode(&(reply, page.damaged)) };
    Ok((hints, with_commit(&before, response)?).into_response())
}

/// `POST /internal/scan`
pub(super) async fn scan(Addressed(node): Addressed, warnings: Warnings, body: Body) -> Result<Response, ApiError> {
    warnings.parameters(&[VALIDATE]);
    let (request, condition): (ScanRequest, Option<Condition>) = read_extended(body)?;
    admit(&node, request.sender, request.epoch, request.clock, request.clock).await?;
    let store = node.store();
    let before = store.progress();
    let page = store.scan_if_changed(request.range, page_limit(request.limit), condition.as_ref()).await;
    compare_ring(&node, request.epoch)?;
    let (page, validation) = page.map_err(|error| store_error(&error))?;
    let head = ScanHead {
        clock: store.clock().read(),
        floor: page.floor,
        incarnation: page.incarnation,
        standing: page.standing,
        end: page.end,
        records: page.count,
    };
    with_commit(&before, encode_before(&(head, VALIDATION_TAG, validation), &page.records))
}

/// `POST /internal/node`
pub(super) async fn node(
    Addressed(node): Addressed,
    RawQuery(query): RawQuery,
    warnings: Warnings,
    body: Body,
) -> Result<Response, ApiError> {
    // A kvfront of 0.1.3 adds `all_clear` to its status polls, but reads the report.
    warnings.parameters(&["suspend", "renew", "below", "all_clear"]);
    let NodeEnvelope { clock, sender, epoch, request } = read(body)?;
    check_node_request(&node, clock, &request)?;
    admit(&node, sender, epoch, clock, clock).await?;
    // The lost disk may have accepted any message up to then.
    if let NodeRequest::Refill { if_commit_below, above, .. } = &request
        && if_commit_below.is_none_or(|commit| node.store().progress().commit < commit)
    {
        node.forget_deliveries_up_to(above.time);
    }
    let (done, status) = node
        .store()
        .amended_node(request, query.as_deref().and_then(Amendment::from_query), epoch)
        .await
        .map_err(|error| rejection(&node, &error))?;
    let reply = NodeEnvelopeReply { clock: node.store().clock().read(), done, status };
    let mut report = report(&node);
    // The report may be from under a newer document than the status.
    report.is_all_clear &= node.store().compare_ring(epoch).is_ok();
    with_report(&report, encode(&reply)?)
}

/// `POST /internal/hashes`
pub(super) async fn hashes(Addressed(node): Addressed, body: Body) -> Result<Response, ApiError> {
    let request: HashRequest = read(body)?;
    if let Some(partitions) = &request.partitions
        && (partitions.len() > PARTITIONS || partitions.iter().any(|partition| usize::from(*partition) >= PARTITIONS))
    {
        let detail = format!("partitions: at most {PARTITIONS}, each below {PARTITIONS}, are expected");
        return Err(ApiError::malformed(detail));
    }
    admit(&node, request.sender, request.epoch, request.clock, request.clock).await?;
    let store = node.store();
    let before = store.progress();
    let reply = HashReply {
        clock: store.clock().read(),
        standing: before.standing,
        hashes: store.hashes(request.partitions.as_deref()),
    };
    compare_ring(&node, request.epoch)?;
    with_commit(&before, encode(&reply))
}

/// `POST /internal/changes`
pub(super) async fn changes(Addressed(node): Addressed, body: Body) -> Result<Response, ApiError> {
    let request: ChangesRequest = read(body)?;
    admit(&node, request.sender, request.epoch, request.clock, request.clock).await?;
    let limit = usize::try_from(request.limit).unwrap_or(usize::MAX).clamp(1, MAX_CHANGES);
    let wait = Duration::from_millis(request.wait_ms.into()).min(MAX_CHANGES_WAIT);
    let store = node.store();
    let page = store.changes(request.epoch, request.incarnation, request.after_commit, limit, wait).await;
    let standing = store.progress().standing;
    let page = page.map_err(|error| rejection(&node, &error.into()))?;
    compare_ring(&node, request.epoch)?;
    let reply = encode(&ChangesReply {
        clock: store.clock().read(),
        incarnation: page.incarnation,
        standing,
        commit: page.commit,
        lost: page.lost,
        changes: page.changes,
    })?;
    Ok(([(FeedRun::HEADER, store.feed_run().to_string())], reply).into_response())
}

/// Rejects requests that no coordinator would send: too many names, names that are too long, and a floor far in the future, which would
/// block all writes.
fn check_node_request(node: &Node, clock: HlcTime, request: &NodeRequest) -> Result<(), ApiError> {
    let floor = match request {
        NodeRequest::Status | NodeRequest::Admit { .. } => return Ok(()),
        NodeRequest::Remember { peers } => {
            let too_long = |name: &str| name.len() > MAX_PEER_NAME_BYTES;
            if peers.len() > MAX_PEERS || peers.iter().any(|peer| too_long(&peer.name)) {
                let detail = format!(
                    "peers: at most {MAX_PEERS}, with names of at most {MAX_PEER_NAME_BYTES} bytes, are expected"
                );
                return Err(ApiError::too_large(detail));
            }
            return Ok(());
        }
        NodeRequest::Refill { above, .. } | NodeRequest::Vote { above, .. } => above,
        NodeRequest::Raise { floor } => floor,
    };
    check_not_far_ahead(node, clock, "floor", *floor)
}
