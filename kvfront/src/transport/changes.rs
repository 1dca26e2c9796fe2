//! Long-polls a node's change feed, over a dedicated connection.
//!
//! A poll that waits for a change is no sign of a failure, so it never makes the node suspected.

use std::time::Duration;

use bytes::Bytes;
use http::StatusCode;
use register::message::{ChangesReply, ChangesRequest};
use tokio::time::timeout;

use super::Transport;
use super::connection::{Connection, connected};
use super::rejection::is_ring_rejection;

/// The path of the feed.
const CHANGES_PATH: &str = "/internal/changes";
/// The time allowed for a response, on top of the requested wait.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

/// The requested part of a node's feed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct FeedRange {
    /// The incarnation that `after_commit` counts in.
    pub(crate) incarnation: u64,
    /// Changes after this commit number.
    pub(crate) after_commit: u64,
    /// At most this many.
    pub(crate) limit: u32,
    /// How long the node may wait for the first.
    pub(crate) wait: Duration,
}

/// A connection for the feed of one node, one request at a time.
#[derive(Debug, Default)]
pub(crate) struct ChangesClient {
    slot: Option<Connection>,
}

impl ChangesClient {
    /// Requests a part of a node's feed, and merges the clock of its response.
    ///
    /// # Errors
    /// The cause, for the log.
    pub(crate) async fn poll(
        &mut self,
        transport: &Transport,
        node: usize,
        range: FeedRange,
    ) -> Result<ChangesReply, String> {
        let result = self.poll_inner(transport, node, range).await;
        if result.is_err() {
            self.slot = None;
        }
        result
    }

    async fn poll_inner(
        &mut self,
        transport: &Transport,
        node: usize,
        range: FeedRange,
    ) -> Result<ChangesReply, String> {
        let request = ChangesRequest {
            clock: transport.clocks.tick(),
            sender: transport.clocks.incarnation(),
            epoch: transport.ring.epoch(),
            incarnation: range.incarnation,
            after_commit: range.after_commit,
            limit: range.limit,
            wait_ms: u32::try_from(range.wait.as_millis()).unwrap_or(u32::MAX),
        };
        let body = postcard::to_stdvec(&request).map_err(|e| format!("cannot be encoded: {e}"))?;
        let authority = &transport.nodes[node].backend.authority;
        let exchange = async {
            let addressee = transport.nodes[node].addressee().await?;
            let connection = connected(&mut self.slot, authority, &transport.nodes[node].own.credentials).await?;
            let response = connection
                .post(authority, addressee.as_ref(), CHANGES_PATH, Bytes::from(body))
                .await;
            response.map(|response| (response.status(), response.into_body()))
        };
        let (status, body) = timeout(range.wait + RESPONSE_TIMEOUT, exchange)
            .await
            .map_err(|_| format!("no answer within {:?}", range.wait + RESPONSE_TIMEOUT))?
            .map_err(|e| e.reason)?;
        if is_ring_rejection(status, &body) {
            // The caller retries, under this document or under the newer one that this finds.
            let reconciled = transport.nodes[node].reconcile(request.epoch, &body).await;
            reconciled.map_err(|e| e.reason)?;
        }
        if status != StatusCode::OK {
            let detail: String = String::from_utf8_lossy(&body).chars().take(200).collect();
            return Err(format!("the node answered {status}: {detail}"));
        }
        let reply: ChangesReply =
            postcard::from_bytes(&body).map_err(|e| format!("cannot decode the response: {e}"))?;
        transport.clocks.observe(reply.clock).map_err(|e| e.to_string())?;
        Ok(reply)
    }
}
