//! Long-polls a node's change feed, over a dedicated connection.
//!
//! A poll that waits for a change is no sign of a failure, so it never makes the node suspected.
//!
//! The page size adapts like a congestion window. Over a slow link, a page that timed out once would time out on every retry.

use std::time::Duration;

use http::StatusCode;
use kv_api::internal::FeedRun;
use register::HlcTime;
use register::message::{ChangesReply, ChangesRequest};
use tokio::time::Instant;

use super::Transport;
use super::connection::{Connection, connected, encode};
use super::error::NodeError;
use super::post_error::PostError;
use super::rejection::{Cause, ErrorResponse};

/// The path of the feed.
const CHANGES_PATH: &str = "/internal/changes";
/// The silence allowed in a response, on top of the requested wait.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// Most changes per request.
const MAX_PAGE_CHANGES: u32 = 1_024;
/// A response with fewer bytes of states was not truncated for its size.
const UNTRUNCATED_MAX_BYTES: usize = 1 << 20;

/// The requested part of a node's feed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct FeedRange {
    /// The incarnation that `after_commit` counts in.
    pub(crate) incarnation: u64,
    /// Changes after this commit number.
    pub(crate) after_commit: u64,
    /// The id of the run that reported that commit, if it is known.
    pub(crate) run: Option<u32>,
    /// How long the node may wait for the first.
    pub(crate) wait: Duration,
}

impl FeedRange {
    /// Whether the node was opened with files that lack the commit after which this range begins.
    fn is_undone(&self, reply: &ChangesReply, run: Option<FeedRun>) -> bool {
        self.incarnation == reply.incarnation
            && match self.run.zip(run) {
                Some((id, run)) => id != run.id && self.after_commit > run.began_after,
                None => self.after_commit > reply.commit,
            }
    }
}

/// When a poll was sent.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SentAt {
    pub(crate) instant: Instant,
    /// The node has accepted this reading, so it is not far ahead.
    pub(crate) clock: HlcTime,
}

/// The result of a poll.
#[derive(Debug)]
pub(crate) struct Polled {
    pub(crate) reply: ChangesReply,
    /// `None` from a node of an earlier release.
    pub(crate) run: Option<FeedRun>,
    /// The node has older files than those that the request refers to. The reply then counts as `lost`.
    pub(crate) is_restored: bool,
    /// Set if the reply certainly reaches the end of the feed. Nodes cut it off at the requested limit, or after a few mebibytes.
    pub(crate) as_of: Option<SentAt>,
}

/// A connection for the feed of one node, one request at a time.
#[derive(Debug)]
pub(crate) struct ChangesClient {
    /// Taken out during a request, so that a failed or cancelled one closes its connection.
    slot: Option<Connection>,
    /// Most changes in the next response.
    limit: u32,
}

impl Default for ChangesClient {
    fn default() -> Self {
        Self {
            slot: None,
            limit: MAX_PAGE_CHANGES,
        }
    }
}

impl ChangesClient {
    /// Requests a part of a node's feed, and merges the clock of its response.
    pub(crate) async fn poll(
        &mut self,
        transport: &Transport,
        node: usize,
        range: FeedRange,
    ) -> Result<Polled, NodeError> {
        let (mut slot, requested_at) = (self.slot.take(), Instant::now());
        let request = ChangesRequest {
            clock: transport.clocks.tick(),
            sender: transport.clocks.incarnation(),
            epoch: transport.ring.epoch(),
            incarnation: range.incarnation,
            after_commit: range.after_commit,
            limit: self.limit,
            wait_ms: u32::try_from(range.wait.as_millis()).unwrap_or(u32::MAX),
        };
        let body = encode(&request)?;
        let authority = &transport.nodes[node].backend.authority;
        let exchange = async {
            let addressee = transport.nodes[node].addressee().await?;
            let connection = connected(&mut slot, authority, &transport.nodes[node].own.credentials).await?;
            connection
                .post(
                    authority,
                    addressee.as_ref(),
                    CHANGES_PATH,
                    body,
                    range.wait + RESPONSE_TIMEOUT,
                )
                .await
        };
        let response = exchange.await;
        if matches!(response, Err(PostError::TimedOut(_) | PostError::TooLarge { .. })) {
            self.limit = 1;
        }
        let response = response?;
        let run = response
            .headers()
            .get(FeedRun::HEADER)
            .and_then(|run| FeedRun::parse(run.to_str().ok()?));
        let rejection = (response.status() != StatusCode::OK).then(|| ErrorResponse::of(&response));
        let (status, body) = (response.status(), response.into_body());
        if let Some(rejection) = rejection.filter(|rejection| rejection.cause() == Some(Cause::Ring)) {
            // The caller retries, under this document or under the newer one that this finds.
            transport.nodes[node]
                .reconcile(request.epoch, &rejection.detail)
                .await?;
        }
        if status != StatusCode::OK {
            let detail: String = String::from_utf8_lossy(&body).chars().take(200).collect();
            return Err(NodeError::Status { status, detail });
        }
        let mut reply: ChangesReply = postcard::from_bytes(&body).map_err(PostError::from)?;
        transport.clocks.observe(reply.clock)?;
        self.slot = slot;

        let bytes: usize = reply.changes.iter().map(|change| change.state.size_bytes()).sum();
        let is_complete = reply.changes.len() < self.limit as usize && bytes < UNTRUNCATED_MAX_BYTES;
        // The time of a complete page says nothing, because it includes the wait.
        if is_complete || requested_at.elapsed() < RESPONSE_TIMEOUT / 2 {
            self.limit = (self.limit * 2).min(MAX_PAGE_CHANGES);
        }
        let is_restored = range.is_undone(&reply, run);
        reply.lost |= is_restored;
        let as_of = is_complete.then_some(SentAt {
            instant: requested_at,
            clock: request.clock,
        });
        Ok(Polled {
            reply,
            run,
            is_restored,
            as_of,
        })
    }
}
