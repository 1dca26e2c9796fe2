//! Limits on the messages between coordinators and a node.

use std::time::Duration;

/// Largest message, in bytes.
pub(crate) const MAX_ENVELOPE_BYTES: usize = 16 * 1024 * 1024;
/// Largest message of the other calls, in bytes. It has room for every leaf of the Merkle tree, or every remembered node.
pub(crate) const MAX_QUERY_BYTES: usize = 1024 * 1024;
/// Maximum requests in one message.
pub(crate) const MAX_ENVELOPE_REQUESTS: usize = 4_096;
/// Maximum records in one page.
pub(crate) const MAX_PAGE_RECORDS: usize = 4_096;
/// Maximum changes in one response.
pub(crate) const MAX_CHANGES: usize = 4_096;
/// Longest wait for a change or an expiry.
pub(crate) const MAX_CHANGES_WAIT: Duration = Duration::from_secs(10);
/// Longest name of a node, in bytes.
pub(crate) const MAX_PEER_NAME_BYTES: usize = 1_024;
/// Bytes of states in one response. States beyond that are replaced by [`register::Reply::Failed`]. That is safe: the protocol tolerates a
/// promise that the coordinator does not count.
pub(crate) const MAX_REPLY_BYTES: usize = 64 * 1024 * 1024;

/// The number of records in a page that was requested with this limit.
pub(super) fn page_limit(requested: u32) -> usize {
    usize::try_from(requested).unwrap_or(usize::MAX).clamp(1, MAX_PAGE_RECORDS)
}
