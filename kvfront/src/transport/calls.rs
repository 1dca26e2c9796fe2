//! Unbatched calls to a node: pages of records, Merkle hashes and membership requests. A connection carries one at a time, and all are
//! idempotent.

use std::sync::Mutex;
use std::time::Duration;

use bytes::Bytes;
use http::HeaderMap;
use kv_api::AllClear;
use kv_api::internal::{Capacity, HINTS_HEADER};
use register::damage::LIST_DAMAGED;
use register::membership::{NodeRequest, NodeStatus};
use register::message::{
    HashReply, HashRequest, List, NodeEnvelope, NodeEnvelopeReply, PageReply, PageRequest, RingReply,
};
use register::rollback::internal::Amendment;
use register::timing::{Access, Window};
use register::{Epoch, HlcTime, Key};
use serde::Serialize;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};

use super::Transport;
use super::connection::{encode, unreadable};
use super::health::SelfReport;
use super::link::Timeouts;
use super::node::Node;
use super::post_error::PostError;
use super::send_queue::lock;
use crate::clocks::millis;

/// The timeout of calls for which the node may have to visit all its records.
const LONG_CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// The time that a page should take on a slow link.
const PAGE_TARGET_MS: u64 = 500;
/// A page that would take longer is requested again, smaller.
const PAGE_BODY_TIMEOUT: Duration = Duration::from_secs(2);
/// A smaller page would not arrive much sooner with fewer records.
const SMALL_PAGE_BYTES: usize = 32 << 10;

/// The failure of a call.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{node}: {reason}")]
pub struct CallError {
    /// Number of the node.
    pub node: usize,
    /// The cause.
    pub reason: String,
}

/// A response that carries the node's clock.
pub(super) trait NodeResponse: Sized {
    fn read(body: Bytes) -> Result<Self, postcard::Error>;
    fn clock(&self) -> HlcTime;

    /// Adds what newer nodes send beside the body.
    fn read_headers(&mut self, _: &HeaderMap) {}

    /// The node's status, if this responds to a membership request.
    fn status(&self) -> Option<&NodeStatus> {
        None
    }
}

/// A response, with its size and the time since its request was sent.
pub(super) struct Timed<R> {
    pub(super) reply: R,
    bytes: usize,
    took: Duration,
}

/// A page in ascending key order.
#[derive(Debug, Clone)]
pub(crate) struct KeyPage {
    pub(crate) readable: PageReply,
    /// The keys in its range whose records the node cannot read. They are not absent.
    pub(crate) damaged: Vec<Key>,
    /// See [`HINTS_HEADER`].
    hints: Option<usize>,
}

impl KeyPage {
    /// The key after which the next page begins; `None` at the end of the list.
    pub(crate) fn continues_after(&self) -> Option<&Key> {
        let last_readable = self.readable.records.last().map(|record| &record.key);
        last_readable.max(self.damaged.last()).filter(|_| !self.readable.end)
    }
}

impl NodeResponse for KeyPage {
    fn read(body: Bytes) -> Result<Self, postcard::Error> {
        let (readable, rest) = postcard::take_from_bytes(&body)?;
        let damaged = if rest.is_empty() {
            Vec::new()
        } else {
            postcard::from_bytes(rest)?
        };
        Ok(Self {
            readable,
            damaged,
            hints: None,
        })
    }

    fn read_headers(&mut self, headers: &HeaderMap) {
        self.hints = headers
            .get(HINTS_HEADER)
            .and_then(|count| count.to_str().ok()?.parse().ok());
    }

    fn clock(&self) -> HlcTime {
        self.readable.clock
    }
}

impl NodeResponse for (NodeEnvelopeReply, Option<AllClear>) {
    fn read(body: Bytes) -> Result<Self, postcard::Error> {
        let (reply, rest) = postcard::take_from_bytes(&body)?;
        Ok((reply, serde_json::from_slice(rest).ok()))
    }

    fn clock(&self) -> HlcTime {
        self.0.clock
    }

    fn status(&self) -> Option<&NodeStatus> {
        Some(&self.0.status)
    }
}

impl NodeResponse for HashReply {
    fn read(body: Bytes) -> Result<Self, postcard::Error> {
        postcard::from_bytes(&body)
    }

    fn clock(&self) -> HlcTime {
        self.clock
    }
}

impl Transport {
    /// Requests one page of at most `limit` records, or fewer if that many are too large or take too long.
    ///
    /// # Errors
    /// There was no usable response in time.
    /// A page in key order also fails if it meets a damaged record.
    pub async fn page(&self, node: usize, list: List, limit: u32) -> Result<PageReply, CallError> {
        Ok(self.page_at("/internal/page", node, list, limit).await?.readable)
    }

    /// Like [`Self::page`], for lists in ascending key order. It names damaged keys instead of failing.
    pub(crate) async fn key_page(&self, node: usize, list: List, limit: u32) -> Result<KeyPage, CallError> {
        self.page_at(&format!("/internal/page?{LIST_DAMAGED}"), node, list, limit)
            .await
    }

    /// A page of a node's hints, and the number of all of them, unless the node is of an older release.
    pub(crate) async fn hint_page(
        &self,
        node: usize,
        after_commit: u64,
        limit: u32,
    ) -> Result<(PageReply, Option<usize>), CallError> {
        let page = self
            .page_at("/internal/page", node, List::Hints { after_commit }, limit)
            .await?;
        Ok((page.readable, page.hints))
    }

    async fn page_at(&self, path: &str, node: usize, list: List, limit: u32) -> Result<KeyPage, CallError> {
        let target = &self.nodes[node];
        let fetch = |permits, limit, timeouts| {
            let request = PageRequest {
                clock: self.clocks.tick(),
                sender: self.clocks.incarnation(),
                epoch: self.ring.epoch(),
                list: list.clone(),
                limit,
            };
            async move {
                target
                    .call::<_, KeyPage>(permits, request.epoch, "page", path, &request, timeouts)
                    .await
            }
        };
        let paged = |permits| {
            let fetch = move |limit, timeouts| fetch(permits, limit, timeouts);
            target.paged(&target.list_records, limit, fetch, |page| page.readable.records.len())
        };
        let page = match &list {
            List::Keys { .. } => paged(&target.calls).await,
            List::Hints { .. } => paged(&target.background_calls).await,
            // The node may have to visit all its records for these. Their time says nothing about the link.
            List::Ended { .. } | List::Leaves { .. } => {
                let page = fetch(&target.long_calls, limit, Timeouts::long(LONG_CALL_TIMEOUT)).await;
                page.map(|page| page.reply)
            }
        };
        let page = page.map_err(|e| CallError {
            node,
            reason: e.to_string(),
        })?;
        // No records, but not at the end either: the listing would never get any further.
        if page.continues_after().is_none() && !page.readable.end {
            let reason = "the node sent an empty page".to_owned();
            return Err(CallError { node, reason });
        }
        Ok(page)
    }

    /// Sends a membership request, which reads or changes the node's own status.
    ///
    /// # Errors
    /// There was no usable response in time; the node may have applied the request.
    pub async fn call_node(&self, node: usize, request: NodeRequest) -> Result<NodeEnvelopeReply, CallError> {
        self.call_amended(node, request, None).await
    }

    /// Like [`Self::call_node`], with an amendment to the request.
    pub(crate) async fn call_amended(
        &self,
        node: usize,
        request: NodeRequest,
        amendment: Option<Amendment>,
    ) -> Result<NodeEnvelopeReply, CallError> {
        let query = amendment.map(|amendment| format!("?{}", amendment.to_query()));
        let path = format!("/internal/node{}", query.unwrap_or_default());
        Ok(self.call_node_at(&path, node, request).await?.0)
    }

    /// A node's status, and whether it is all clear under this document. If so, its disk status and its ring report are renewed too.
    pub(crate) async fn poll_status(&self, node: usize) -> Result<(NodeStatus, bool), CallError> {
        let (path, asked_at) = (format!("/internal/node?{}", AllClear::QUERY), Instant::now());
        let (NodeEnvelopeReply { clock, status, .. }, all_clear) =
            self.call_node_at(&path, node, NodeRequest::Status).await?;
        let Some(all_clear) =
            all_clear.filter(|_| status.epoch == Some(self.ring.epoch()) && !self.needs_ring_push(node))
        else {
            return Ok((status, false));
        };
        let reply = RingReply {
            clock,
            rejected: None,
            status: status.clone(),
            document: None,
            records: all_clear.records,
            stale_partitions: 0,
            has_proposal: false,
        };
        self.nodes[node].ring_calls.record(reply, asked_at);
        self.nodes[node].disk.set(Capacity {
            disk: all_clear.disk,
            memory: None,
        });
        Ok((status, true))
    }

    async fn call_node_at(
        &self,
        path: &str,
        node: usize,
        request: NodeRequest,
    ) -> Result<(NodeEnvelopeReply, Option<AllClear>), CallError> {
        let response = self.nodes[node].call_writer(self.ring.epoch(), path, request).await;
        response.map_err(|e| CallError {
            node,
            reason: e.to_string(),
        })
    }

    /// Requests hashes of a node's Merkle trees: the leaves of these partitions, or the root of each.
    ///
    /// # Errors
    /// There was no usable response in time.
    pub async fn hashes(&self, node: usize, partitions: Option<Vec<u16>>) -> Result<HashReply, CallError> {
        let request = HashRequest {
            clock: self.clocks.tick(),
            sender: self.clocks.incarnation(),
            epoch: self.ring.epoch(),
            partitions,
        };
        let target = &self.nodes[node];
        let response = target.call(
            &target.background_calls,
            request.epoch,
            "hashes",
            "/internal/hashes",
            &request,
            Timeouts::SHORT,
        );
        Ok(response
            .await
            .map_err(|e| CallError {
                node,
                reason: e.to_string(),
            })?
            .reply)
    }
}

impl Node {
    /// Sends a membership request. All of them pass through the node's writer.
    pub(super) async fn call_writer(
        &self,
        epoch: Epoch,
        path: &str,
        request: NodeRequest,
    ) -> Result<(NodeEnvelopeReply, Option<AllClear>), PostError> {
        // These verify and drop records in many steps, so their time says nothing about a write.
        let is_long = matches!(request, NodeRequest::Raise { .. } | NodeRequest::Vote { .. });
        let commits = request != NodeRequest::Status && !is_long;
        let envelope = NodeEnvelope {
            clock: self.clocks.tick(),
            sender: self.clocks.incarnation(),
            epoch,
            request,
        };
        let timeouts = if is_long {
            Timeouts::long(LONG_CALL_TIMEOUT)
        } else {
            Timeouts::exchange(Access::Write)
        };
        let Timed::<(NodeEnvelopeReply, _)> { reply, bytes, took } = self
            .call(&self.background_calls, epoch, "node", path, &envelope, timeouts)
            .await?;
        let NodeEnvelopeReply { clock, done, status } = &reply.0;
        if commits && *done {
            self.link().measure(Access::Write, bytes, took);
        }
        self.reported(
            epoch,
            SelfReport {
                clock: *clock,
                round_trip: took,
                incarnation: status.incarnation,
                commit: status.commit,
                floor: status.floor,
                standing: status.standing,
            },
        );
        Ok(reply)
    }

    /// Fetches a page of as many records as the link carries in a moment, and at most `wanted`. A request cannot limit the bytes, so a page
    /// that proves too large is requested again with one record, and the next ones grow from there.
    pub(super) async fn paged<R, F: Future<Output = Result<Timed<R>, PostError>>>(
        &self,
        window: &Mutex<Window>,
        wanted: u32,
        fetch: impl Fn(u32, Timeouts) -> F,
        records: fn(&R) -> usize,
    ) -> Result<R, PostError> {
        let mut limit = wanted.min(u32::try_from(lock(window).size()).unwrap_or(u32::MAX));
        loop {
            let body = if limit > 1 {
                PAGE_BODY_TIMEOUT
            } else {
                Timeouts::SHORT.body
            };
            match fetch(
                limit,
                Timeouts {
                    body,
                    ..Timeouts::SHORT
                },
            )
            .await
            {
                Ok(Timed { reply, bytes, took }) => {
                    self.downlink.record(None, bytes / records(&reply).max(1));
                    let round_trip_ms = self.link().timing().typical_ms(Access::Read).unwrap_or(0);
                    let took_ms = if bytes < SMALL_PAGE_BYTES { 0 } else { millis(took) };
                    lock(window).record(
                        records(&reply) as u64,
                        took_ms,
                        PAGE_TARGET_MS + round_trip_ms.min(PAGE_TARGET_MS),
                    );
                    return Ok(reply);
                }
                Err(error) => {
                    let is_too_large = match error {
                        PostError::TooLarge { .. } => true,
                        // A node that responds to probes meanwhile needs too long to read that many records.
                        PostError::TimedOut(_) => self.health.has_read_within(Timeouts::SHORT.lost_after * 3 / 4),
                        _ => false,
                    };
                    if !is_too_large || limit <= 1 {
                        return Err(error);
                    }
                    lock(window).reset();
                    limit = 1;
                }
            }
        }
    }

    /// Makes one call as soon as a permit is free. A timeout on the permit does not count against the node, which was never contacted.
    pub(super) async fn call<Q: Serialize, R: NodeResponse>(
        &self,
        permits: &Semaphore,
        epoch: Epoch,
        name: &'static str,
        path: &str,
        request: &Q,
        timeouts: Timeouts,
    ) -> Result<Timed<R>, PostError> {
        let max_wait = self.link().permit_timeout(timeouts);
        let Ok(permit) = timeout(max_wait, permits.acquire()).await else {
            let wait_ms = max_wait.as_millis();
            let reason = format!("too many requests are queued for this node: no free slot within {wait_ms} ms");
            self.record_rejection(name, &reason);
            return Err(PostError::unsent(reason));
        };
        let _permit = permit.map_err(|_| PostError::unsent("kvfront is stopping"))?;
        let sent_at = Instant::now();
        let mut slot = lock(&self.idle_connections).pop();
        let result: Result<Timed<R>, PostError> = async {
            let at_send = self.health.commits();
            let (head, body) = self
                .post(&mut slot, epoch, path, encode(request)?, timeouts)
                .await?
                .into_parts();
            let (bytes, took) = (body.len(), sent_at.elapsed());
            let mut reply = R::read(body).map_err(unreadable)?;
            reply.read_headers(&head.headers);
            self.observe(reply.clock())?;
            match reply.status() {
                // Never discarded, because the refill begins with it.
                Some(status) => self.compare_status(&at_send, status, &head.headers),
                None => self.check_commit(&at_send, &head.headers)?,
            }
            Ok(Timed { reply, bytes, took })
        }
        .await;
        match &result {
            Ok(_) => {
                if let Some(connection) = slot {
                    lock(&self.idle_connections).push(connection);
                }
            }
            // The node is healthy: it rejected the request, or the response was too large.
            Err(PostError::TooLarge { .. } | PostError::Outdated { .. }) => {}
            Err(error) => match timeouts.access {
                Some(access) if !error.is_rejection() => self.failed(name, access, error),
                _ => self.record_rejection(name, &error.to_string()),
            },
        }
        result
    }
}
