//! The checks of ring and clock that a message must pass, and the responses if it does not.

use register::{Ballot, Epoch, HlcTime};
use service::http::ApiError;

use crate::http::errors::store_error;
use crate::node::Node;
use crate::storage::StoreError;

/// How far beyond the sender's clock a floor may lie, in multiples of the skew bound. A floor has to be above every ballot that may have
/// been drawn, so it lies a little in the future, but never far.
const MAX_FLOOR_SKEWS: u64 = 4;

/// Admits a message. It rejects the message, with nothing changed, if the sender belongs to another ring, or if its clock or a ballot in
/// the message (`latest` is the highest) is too far ahead. Otherwise it merges the clocks.
pub(super) async fn admit(
    node: &Node,
    sender: u64,
    epoch: Epoch,
    clock: HlcTime,
    latest: HlcTime,
) -> Result<(), ApiError> {
    node.record_clock(sender, clock);
    compare_ring(node, epoch)?;
    observe(node, latest)?;
    node.store().join_ring(epoch).await.map_err(|error| rejection(node, &error))
}

pub(super) fn compare_ring(node: &Node, sender: Epoch) -> Result<(), ApiError> {
    node.store().compare_ring(sender).map_err(|error| rejection(node, &error.into()))
}

pub(super) fn observe(node: &Node, latest: HlcTime) -> Result<(), ApiError> {
    node.observe(latest).map_err(|error| {
        ApiError::conflict(error.to_string()).with("refused", "clock").with("ahead_ms", error.ahead_ms)
    })
}

/// The response to a message whose writes failed in the store.
pub(super) fn write_error(node: &Node, error: &StoreError) -> ApiError {
    match error {
        // The request never reached the writer.
        StoreError::Closed => store_error(error).with("refused", "stopping"),
        _ => rejection(node, error),
    }
}

/// The response to a rejected message. Also counts the rejection.
pub(super) fn rejection(node: &Node, error: &StoreError) -> ApiError {
    if matches!(error, StoreError::Ring(_)) {
        node.count_ring_rejection();
    }
    store_error(error)
}

/// Rejects a ballot that would block all writes for long.
pub(super) fn check_not_far_ahead(node: &Node, clock: HlcTime, field: &str, ballot: Ballot) -> Result<(), ApiError> {
    let max_ms = MAX_FLOOR_SKEWS * node.store().clock().max_skew_ms();
    let ahead_ms = ballot.time.unix_ms().saturating_sub(clock.unix_ms());
    if ahead_ms > max_ms {
        let detail =
            format!("{field}: {ahead_ms} ms ahead of the sender's own clock; at most {max_ms} ms are accepted");
        return Err(ApiError::conflict(detail).with("refused", "clock"));
    }
    Ok(())
}
