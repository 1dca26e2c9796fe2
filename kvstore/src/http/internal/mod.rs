//! The `/internal` routes for coordinators, encoded with postcard. Paxos prepares, accepts and reads arrive at [`exchange`].
//!
//! A message for another node or from another ring is rejected with 409 first. Then the node merges the sender's clock and every ballot in
//! the message into its own clock. If one of them is too far ahead, the whole message is rejected with 409: a ballot far in the future
//! would otherwise lock its key until that time.
//!
//! The node may adopt another ring document at any moment. So the ring is compared again where a message is decided, or after a list was
//! read. Only `/internal/ring` is served under any ring.
//!
//! The field `refused` gives the reason: `identity`, `ring` or `clock`, or `stopping` with status 503. A response with this field means
//! that nothing in the message was done.

mod admission;
mod damage;
mod expired;
mod identity;
pub(super) mod limits;
mod ring;
mod wire;

use std::time::Duration;

use axum::extract::RawQuery;
use axum::response::Response;
use register::damage::LIST_DAMAGED;
use register::membership::NodeRequest;
use register::message::{
    ChangesReply, ChangesRequest, HashReply, HashRequest, List, NodeEnvelope, NodeEnvelopeReply, PageReply, PageRequest,
};
use register::partition::PARTITIONS;
use register::repair::merkle::LEAVES;
use register::scan::{ScanHead, ScanRequest};
use register::{Envelope, EnvelopeReply, HlcTime, Reply};
use service::http::ApiError;

use super::errors::store_error;
use crate::node::Node;
use crate::storage::MAX_PEERS;
use admission::{admit, check_not_far_ahead, compare_ring, rejection, write_error};
pub(super) use damage::damage;
pub(super) use expired::expired;
use identity::Addressed;
pub(super) use identity::assign;
use limits::{MAX_CHANGES, MAX_CHANGES_WAIT, MAX_ENVELOPE_REQUESTS, MAX_PEER_NAME_BYTES, MAX_REPLY_BYTES, page_limit};
pub(super) use ring::ring;
use wire::{Body, check_key, encode, encode_before, read};

/// `POST /internal/exchange`
pub(super) async fn exchange(Addressed(node): Addressed, body: Body) -> Result<Response, ApiError> {
    let envelope: Envelope = read(body)?;
    let count = envelope.requests.len();
    if count > MAX_ENVELOPE_REQUESTS {
        let detail = format!("requests: {count} in one message; at most {MAX_ENVELOPE_REQUESTS} are allowed");
        return Err(ApiError::too_large(detail));
    }
    for (key, _) in &envelope.requests {
        check_key(key)?;
    }
    let latest = envelope
        .requests
        .iter()
        .map(|(_, request)| request.newest())
        .fold(envelope.clock, HlcTime::max);
    admit(&node, envelope.sender, envelope.epoch, envelope.clock, latest).await?;
    let store = node.store();

    // Reads do not wait for the writer. `is_read` remembers where their responses belong.
    let is_read: Vec<bool> = envelope.requests.iter().map(|(_, request)| request.is_read()).collect();
    let (reads, writes): (Vec<_>, Vec<_>) = envelope
        .requests
        .into_iter()
        .partition(|(_, request)| request.is_read());
    let read = async {
        if reads.is_empty() {
            Ok(Vec::new())
        } else {
            store.read(envelope.epoch, &reads).await
        }
    };
    let write = async {
        if writes.is_empty() {
            Ok(Vec::new())
        } else {
            store.decide(envelope.epoch, writes).await
        }
    };
    let (held, decided) = tokio::join!(read, write);
    let decided = decided.map_err(|error| write_error(&node, &error))?;
    let held = match held {
        Ok(held) => held,
        Err(error) if decided.is_empty() => return Err(rejection(&node, &error.into())),
        // The writes were done, so the message must not be reported as rejected.
        Err(error) => vec![
            Reply::Failed {
                reason: error.to_string()
            };
            reads.len()
        ],
    };
    let (mut held, mut decided) = (held.into_iter(), decided.into_iter());
    let replies = is_read
        .iter()
        .map_while(|is_read| if *is_read { held.next() } else { decided.next() });
    let replies: Vec<Reply> = limit_size(replies).collect();
    debug_assert_eq!(replies.len(), count, "one reply per request");
    let progress = store.progress();
    encode(&EnvelopeReply {
        clock: store.clock().read(),
        incarnation: progress.incarnation,
        commit: progress.commit,
        floor: progress.floor,
        standing: progress.standing,
        replies,
    })
}

/// `POST /internal/page`
pub(super) async fn page(
    Addressed(node): Addressed,
    RawQuery(query): RawQuery,
    body: Body,
) -> Result<Response, ApiError> {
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
    if page.damaged.is_empty() {
        encode(&reply)
    } else {
        encode(&(reply, page.damaged))
    }
}

/// `POST /internal/scan`
pub(super) async fn scan(Addressed(node): Addressed, body: Body) -> Result<Response, ApiError> {
    let request: ScanRequest = read(body)?;
    admit(&node, request.sender, request.epoch, request.clock, request.clock).await?;
    let store = node.store();
    let page = store.scan(request.range, page_limit(request.limit)).await;
    compare_ring(&node, request.epoch)?;
    let page = page.map_err(|error| store_error(&error))?;
    let head = ScanHead {
        clock: store.clock().read(),
        floor: page.floor,
        incarnation: page.incarnation,
        standing: page.standing,
        end: page.end,
        records: page.count,
    };
    encode_before(&head, &page.records)
}

/// `POST /internal/node`
pub(super) async fn node(Addressed(node): Addressed, body: Body) -> Result<Response, ApiError> {
    let NodeEnvelope {
        clock,
        sender,
        epoch,
        request,
    } = read(body)?;
    check_node_request(&node, clock, &request)?;
    admit(&node, sender, epoch, clock, clock).await?;
    let (done, status) = node
        .store()
        .node(request, epoch)
        .await
        .map_err(|error| rejection(&node, &error))?;
    encode(&NodeEnvelopeReply {
        clock: node.store().clock().read(),
        done,
        status,
    })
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
    let reply = HashReply {
        clock: store.clock().read(),
        standing: store.progress().standing,
        hashes: store.hashes(request.partitions.as_deref()),
    };
    compare_ring(&node, request.epoch)?;
    encode(&reply)
}

/// `POST /internal/changes`
pub(super) async fn changes(Addressed(node): Addressed, body: Body) -> Result<Response, ApiError> {
    let request: ChangesRequest = read(body)?;
    admit(&node, request.sender, request.epoch, request.clock, request.clock).await?;
    let limit = usize::try_from(request.limit)
        .unwrap_or(usize::MAX)
        .clamp(1, MAX_CHANGES);
    let wait = Duration::from_millis(request.wait_ms.into()).min(MAX_CHANGES_WAIT);
    let store = node.store();
    let page = store
        .changes(request.epoch, request.incarnation, request.after_commit, limit, wait)
        .await;
    let standing = store.progress().standing;
    let page = page.map_err(|error| rejection(&node, &error.into()))?;
    compare_ring(&node, request.epoch)?;
    encode(&ChangesReply {
        clock: store.clock().read(),
        incarnation: page.incarnation,
        standing,
        commit: page.commit,
        lost: page.lost,
        changes: page.changes,
    })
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

/// Replaces states by [`Reply::Failed`] once a response has grown to [`MAX_REPLY_BYTES`].
fn limit_size(replies: impl Iterator<Item = Reply>) -> impl Iterator<Item = Reply> {
    let mut bytes = 0;
    replies.map(move |reply| {
        let (Reply::Holds(held) | Reply::Promised(held)) = &reply else {
            return reply;
        };
        let size = held.state.as_ref().map_or(0, register::State::size_bytes);
        if bytes + size > MAX_REPLY_BYTES {
            return Reply::Failed {
                reason: format!("the response would be larger than {MAX_REPLY_BYTES} bytes; ask for less at once"),
            };
        }
        bytes += size;
        reply
    })
}

#[cfg(test)]
mod tests {
    use register::message::Held;
    use register::{Ballot, State as RegisterState};

    use super::*;

    #[test]
    fn responses_are_bounded_and_small_replies_still_pass() {
        let state = RegisterState {
            value: Some("x".repeat(MAX_REPLY_BYTES / 2 - 1_024).into()),
            version: Ballot::ZERO,
            fence: 0,
            expires_at_ms: None,
            lineage: register::Lineage::default(),
        };
        let held = Held {
            accepted: Ballot::ZERO,
            state: Some(state),
            promised: Ballot::ZERO,
            floor: Ballot::ZERO,
        };
        let replies = vec![
            Reply::Holds(held.clone()),
            Reply::Promised(held.clone()),
            Reply::Holds(held),
            Reply::Accepted { reserved: true },
        ];
        let bounded: Vec<Reply> = limit_size(replies.into_iter()).collect();
        assert!(matches!(
            bounded[..],
            [
                Reply::Holds(_),
                Reply::Promised(_),
                Reply::Failed { .. },
                Reply::Accepted { reserved: true }
            ]
        ));
    }
}
