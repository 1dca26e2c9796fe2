//! `POST /internal/ring`: returns the node's ring document, or makes it adopt a newer one.

use axum::response::Response;
use register::HlcTime;
use register::identity::IDENTITY_HEADER;
use register::message::{RingReply, RingRequest};
use register::reconfiguration::Adoption;
use service::http::ApiError;

use super::admission::{check_not_far_ahead, observe, write_error};
use super::identity::Addressed;
use super::limits::MAX_PEER_NAME_BYTES;
use super::report::{report, with_report};
use super::wire::{Body, encode, identity_header, read};
use crate::node::Node;
use crate::storage::MAX_PEERS;

/// A kvfront of 0.1.1 or 0.1.2 expects a number in this header, and leaves the node out if it finds none. Without the header, it would take
/// the node for one that has no identity, and use it unchecked. No request names its sender's release, so every response has it.
const EXCLUDES_OLD_KVFRONTS: (&str, &str) = ("kv-process", "needs-kvfront-0.1.3");

/// It is served under any ring. A mere query does not make the node join the sender's ring.
pub(in crate::http) async fn ring(Addressed(node): Addressed, body: Body) -> Result<Response, ApiError> {
    let request: RingRequest = read(body)?;
    node.record_clock(request.sender, request.clock);
    if let Some(adoption) = &request.adoption {
        check_adoption(&node, request.clock, adoption)?;
    }
    observe(&node, request.clock)?;
    let store = node.store();
    let state = store.ring(request.adoption).await;
    let state = state.map_err(|error| write_error(&node, &error))?;
    let document = state.placement.place().map(|place| &place.document);
    let response = encode(&RingReply {
        clock: store.clock().read(),
        rejected: state.rejected,
        status: state.status,
        document: document.filter(|own| own.epoch != request.epoch).cloned(),
        records: state.records,
        stale_partitions: state.placement.stale_partitions(),
        has_proposal: state.has_proposal,
    })?;
    let report = report(&node);
    // `backup --from-nodes` of 0.1.3 tells nodes and clusters apart by this header, and would do without it silently.
    let identity = report.identity.as_deref().map(identity_header).transpose()?;
    let identity = identity.map(|identity| [(IDENTITY_HEADER, identity)]);
    with_report(&report, ([EXCLUDES_OLD_KVFRONTS], identity, response))
}

/// Rejects documents that no coordinator would send: too many nodes, names that are too long, and ballots far in the future.
fn check_adoption(node: &Node, clock: HlcTime, Adoption { document, name, .. }: &Adoption) -> Result<(), ApiError> {
    let members = document.members();
    let nodes = members.len().max(document.peers.len());
    if nodes > MAX_PEERS {
        let detail = format!("document: {nodes} nodes; at most {MAX_PEERS} are expected");
        return Err(ApiError::too_large(detail));
    }
    let names = members.iter().map(|member| &member.name);
    let mut names = names.chain(document.peers.iter().map(|peer| &peer.name)).chain([name]);
    if let Some(long) = names.find(|name| name.len() > MAX_PEER_NAME_BYTES) {
        let detail = format!("name: {} bytes; at most {MAX_PEER_NAME_BYTES} are expected", long.len());
        return Err(ApiError::too_large(detail));
    }
    check_not_far_ahead(node, clock, "document.bar", document.bar)?;
    check_not_far_ahead(node, clock, "document.floor", document.floor)
}
