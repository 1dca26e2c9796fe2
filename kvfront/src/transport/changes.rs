//! Long-polls a node's change feed, over a dedicated connection.
//!
//! The page size adapts like a congestion window. Over a slow link, a page that timed out once would time out on every retry.

use std::time::Duration;

use kv_api::FeedRun;
use register::HlcTime;
use register::message::{ChangesReply, ChangesRequest};
use tokio::time::Instant;

use super::Transport;
use super::connection::{Connection, encode};
use super::error::NodeError;
use super::link::Timeouts;
use super::post_error::PostError;
use super::request::{Received, Request, postcard_response};
use super::route::Route;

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
    ///
    /// Rule: a watch's position names the *run* of each node's feed, a random number that the node draws at each start. If the position has
    /// a commit of another run, and the node lacked that commit at its start, the watch reports a gap. Otherwise the watch would skip the
    /// changes of a node that was restored from older files, because that node uses the same commit numbers again.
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
    /// `None` if a proxy has dropped the header.
    pub(crate) run: Option<FeedRun>,
    /// The node has older files than those that the request refers to. The reply then counts as `lost`.
    pub(crate) is_restored: bool,
    /// Set if the reply certainly reaches the end of the feed. Nodes cut it off at the requested limit, or after a few mebibytes.
    pub(crate) as_of: Option<SentAt>,
}

postcard_response!(ChangesReply);

/// A connection for the feed of one node, one request at a time.
#[derive(Debug)]
pub(crate) struct ChangesClient {
    slot: Option<Connection>,
    /// Most changes in the next response.
    limit: u32,
}

impl Default for ChangesClient {
    fn default() -> Self {
        Self { slot: None, limit: MAX_PAGE_CHANGES }
    }
}

impl ChangesClient {
    /// Requests a part of a node's feed.
    pub(crate) async fn poll(
        &mut self,
        transport: &Transport,
        node: usize,
        range: FeedRange,
    ) -> Result<Polled, NodeError> {
        let requested_at = Instant::now();
        let request = ChangesRequest {
            clock: transport.clocks.tick(),
            sender: transport.clocks.incarnation(),
            epoch: transport.ring.epoch(),
            incarnation: range.incarnation,
            after_commit: range.after_commit,
            limit: self.limit,
            wait_ms: u32::try_from(range.wait.as_millis()).unwrap_or(u32::MAX),
        };
        let timeouts = Timeouts::long(range.wait + RESPONSE_TIMEOUT);
        let poll = Request::new(Route::Changes, request.epoch, encode(&request)?, timeouts);
        let response = transport.nodes[node].request(&mut self.slot, poll).await;
        if matches!(response, Err(PostError::TimedOut(_) | PostError::TooLarge { .. })) {
            self.limit = 1;
        }
        let Received::<ChangesReply> { mut reply, headers, .. } = response?;
        let run = headers.get(FeedRun::HEADER).and_then(|run| FeedRun::parse(run.to_str().ok()?));
        let bytes: usize = reply.changes.iter().map(|change| change.state.size_bytes()).sum();
        let is_complete = reply.changes.len() < self.limit as usize && bytes < UNTRUNCATED_MAX_BYTES;
        // The time of a complete page says nothing, because it includes the wait.
        if is_complete || requested_at.elapsed() < RESPONSE_TIMEOUT / 2 {
            self.limit = (self.limit * 2).min(MAX_PAGE_CHANGES);
        }
        let is_restored = range.is_undone(&reply, run);
        reply.lost |= is_restored;
        let as_of = is_complete.then_some(SentAt { instant: requested_at, clock: request.clock });
        Ok(Polled { reply, run, is_restored, as_of })
    }
}
