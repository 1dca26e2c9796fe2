//! Unbatched calls to a node: pages of records, Merkle hashes and membership requests. A connection carries one at a time, and all are
//! idempotent.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use http::HeaderMap;
use kv_api::{HINTS_HEADER, NodeReport};
use parking_lot::Mutex;
use register::damage::LIST_DAMAGED;
use register::membership::{NodeRequest, NodeStatus};
use register::message::{
    HashReply, HashRequest, List, NodeEnvelope, NodeEnvelopeReply, PageReply, PageRequest, RingReply,
};
use register::rollback::old_files::Amendment;
use register::timing::{Access, Window};
use register::{Epoch, HlcTime, Key};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, timeout};

use super::Transport;
use super::connection::encode;
use super::error::NodeError;
use super::link::Timeouts;
use super::node::Node;
use super::post_error::PostError;
use super::request::{NodeResponse, Received, Request, postcard_response};
use super::route::Route;
use super::state::{Event, SelfReport};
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
pub(crate) struct CallError {
    /// Number of the node.
    pub node: usize,
    /// The cause.
    pub(crate) reason: NodeError,
}

impl CallError {
    pub(super) fn of(node: usize) -> impl FnOnce(PostError) -> Self {
        move |error| Self { node, reason: error.into() }
    }
}

impl From<CallError> for NodeError {
    fn from(CallError { reason, .. }: CallError) -> Self {
        reason
    }
}

/// A page in ascending key order.
#[derive(Debug, Clone)]
pub(crate) struct KeyPage {
    pub(crate) readable: PageReply,
    /// The keys in its range whose records the node cannot read. They are not absent.
    pub(crate) damaged: Vec<Key>,
}

impl KeyPage {
    /// The key after which the next page begins; `None` at the end of the list.
    pub(crate) fn continues_after(&self) -> Option<&Key> {
        let last_readable = self.readable.records.last().map(|record| &record.key);
        last_readable.max(self.damaged.last()).filter(|_| !self.readable.end)
    }
}

impl NodeResponse for KeyPage {
    fn read(_: &HeaderMap, body: Bytes) -> Result<Self, PostError> {
        let (readable, rest) = postcard::take_from_bytes(&body)?;
        let damaged = if rest.is_empty() { Vec::new() } else { postcard::from_bytes(rest)? };
        Ok(Self { readable, damaged })
    }

    fn clock(&self) -> Option<HlcTime> {
        Some(self.readable.clock)
    }
}

postcard_response!(HashReply);

impl Transport {
    /// Requests one page of at most `limit` records, or fewer if that many are too large or take too long.
    ///
    /// # Errors
    /// There was no usable response in time.
    /// A page in key order also fails if it meets a damaged record.
    pub(crate) async fn page(&self, node: usize, list: List, limit: u32) -> Result<PageReply, CallError> {
        Ok(self.request_page(node, list, limit, None).await?.reply.readable)
    }

    /// Like [`Self::page`], for lists in ascending key order. It names damaged keys instead of failing.
    pub(crate) async fn key_page(&self, node: usize, list: List, limit: u32) -> Result<KeyPage, CallError> {
        Ok(self.request_page(node, list, limit, Some(LIST_DAMAGED)).await?.reply)
    }

    /// A page of a node's hints, and the number of all of them, unless a proxy has dropped that header.
    pub(crate) async fn hint_page(
        &self,
        node: usize,
        after_commit: u64,
        limit: u32,
    ) -> Result<(PageReply, Option<usize>), CallError> {
        let page = self.request_page(node, List::Hints { after_commit }, limit, None);
        let Received { reply, headers, .. } = page.await?;
        let hints = headers.get(HINTS_HEADER);
        Ok((reply.readable, hints.and_then(|count| count.to_str().ok()?.parse().ok())))
    }

    async fn request_page(
        &self,
        node: usize,
        list: List,
        limit: u32,
        query: Option<&str>,
    ) -> Result<Received<KeyPage>, CallError> {
        let target = &self.nodes[node];
        let route = match list {
            List::Keys { .. } => Route::Page,
            List::Hints { .. } => Route::HintPage,
            List::Ended { .. } | List::Leaves { .. } => Route::LongPage,
        };
        let fetch = |limit, timeouts| {
            let page = PageRequest {
                clock: self.clocks.tick(),
                sender: self.clocks.incarnation(),
                epoch: self.ring.epoch(),
                list: list.clone(),
                limit,
            };
            async move {
                let request = Request::new(route, page.epoch, encode(&page)?, timeouts);
                target.call::<KeyPage>(Request { query, ..request }).await
            }
        };
        let page = if route == Route::LongPage {
            // Its time says nothing about the link.
            fetch(limit, Timeouts::long(LONG_CALL_TIMEOUT)).await
        } else {
            let records = |page: &KeyPage| page.readable.records.len();
            target.paged(&target.list_records, limit, fetch, records).await
        };
        let page = page.map_err(CallError::of(node))?;
        // No records, but not at the end either: the listing would never get any further.
        if page.reply.continues_after().is_none() && !page.reply.readable.end {
            return Err(CallError { node, reason: PostError::sent("the node sent an empty page").into() });
        }
        Ok(page)
    }

    /// Sends a membership request, which reads or changes the node's own status.
    ///
    /// # Errors
    /// There was no usable response in time; the node may have applied the request.
    pub(crate) async fn call_node(&self, node: usize, request: NodeRequest) -> Result<NodeEnvelopeReply, CallError> {
        self.call_amended(node, request, None).await
    }

    /// Like [`Self::call_node`], with an amendment to the request.
    pub(crate) async fn call_amended(
        &self,
        node: usize,
        request: NodeRequest,
        amendment: Option<Amendment>,
    ) -> Result<NodeEnvelopeReply, CallError> {
        let query = amendment.map(Amendment::to_query);
        let response = self.nodes[node].call_writer(self.ring.epoch(), query.as_deref(), request);
        Ok(response.await.map_err(CallError::of(node))?.0)
    }

    /// A node's status, and whether it is all clear under this document. If so, its disk status and its ring report are renewed too.
    pub(crate) async fn poll_status(&self, node: usize) -> Result<(NodeStatus, bool), CallError> {
        let requested_at = Instant::now();
        let response = self.nodes[node].call_writer(self.ring.epoch(), None, NodeRequest::Status);
        let (NodeEnvelopeReply { clock, status, .. }, report) = response.await.map_err(CallError::of(node))?;
        if !report.is_all_clear || status.epoch != Some(self.ring.epoch()) || self.needs_ring_push(node) {
            return Ok((status, false));
        }
        let reply = RingReply {
            clock,
            rejected: None,
            status: status.clone(),
            document: None,
            records: report.records,
            stale_partitions: 0,
            has_proposal: false,
        };
        self.nodes[node].record_ring_reply(reply, requested_at);
        self.nodes[node].apply(Event::CapacityReported((&report).into()));
        Ok((status, true))
    }

    /// Requests hashes of a node's Merkle trees: the leaves of these partitions, or the root of each.
    ///
    /// # Errors
    /// There was no usable response in time.
    pub(crate) async fn hashes(&self, node: usize, partitions: Option<Vec<u16>>) -> Result<HashReply, CallError> {
        let request = HashRequest {
            clock: self.clocks.tick(),
            sender: self.clocks.incarnation(),
            epoch: self.ring.epoch(),
            partitions,
        };
        let body = encode(&request).map_err(CallError::of(node))?;
        let response = self.nodes[node].call(Request::new(Route::Hashes, request.epoch, body, Timeouts::SHORT));
        Ok(response.await.map_err(CallError::of(node))?.reply)
    }
}

impl Node {
    /// Sends a membership request. All of them pass through the node's writer.
    pub(super) async fn call_writer(
        &self,
        epoch: Epoch,
        query: Option<&str>,
        request: NodeRequest,
    ) -> Result<(NodeEnvelopeReply, NodeReport), PostError> {
        // These verify and drop records in many steps, so their time says nothing about a write.
        let is_long = matches!(request, NodeRequest::Raise { .. } | NodeRequest::Vote { .. });
        let commits = request != NodeRequest::Status && !is_long;
        let envelope =
            NodeEnvelope { clock: self.own.clocks.tick(), sender: self.own.clocks.incarnation(), epoch, request };
        let (route, timeouts) = if is_long {
            (Route::LongMembership, Timeouts::long(LONG_CALL_TIMEOUT))
        } else {
            (Route::Membership, Timeouts::exchange(Access::Write))
        };
        let request = Request::new(route, epoch, encode(&envelope)?, timeouts);
        let Received::<(NodeEnvelopeReply, _)> { reply, bytes, took, .. } =
            self.call(Request { query, ..request }).await?;
        let NodeEnvelopeReply { clock, done, status } = &reply.0;
        if commits && *done {
            self.endpoint.measure(|link| link.measure(Access::Write, bytes, took));
        }
        let report = SelfReport {
            epoch,
            clock: *clock,
            received_unix_ms: self.own.clocks.now_unix_ms(),
            round_trip: took,
            incarnation: status.incarnation,
            commit: status.commit,
            floor: status.floor,
            standing: status.standing,
        };
        self.apply(Event::WriterResponded {
            report,
            generation: status.generation,
            is_idle: self.writes_in_flight.load(Ordering::Relaxed) == 0,
        });
        Ok(reply)
    }

    /// Fetches a page of as many records as the link carries in a moment, and at most `wanted`. A request cannot limit the bytes, so a page
    /// that proves too large is requested again with one record, and the next ones grow from there.
    pub(super) async fn paged<R, F: Future<Output = Result<Received<R>, PostError>>>(
        &self,
        window: &Mutex<Window>,
        wanted: u32,
        fetch: impl Fn(u32, Timeouts) -> F,
        records: fn(&R) -> usize,
    ) -> Result<Received<R>, PostError> {
        let mut limit = wanted.min(u32::try_from(window.lock().size()).unwrap_or(u32::MAX));
        loop {
            let body = if limit > 1 { PAGE_BODY_TIMEOUT } else { Timeouts::SHORT.body };
            match fetch(limit, Timeouts { body, ..Timeouts::SHORT }).await {
                Ok(page) => {
                    let (count, bytes) = (records(&page.reply), page.bytes);
                    self.downlink.record(None, bytes / count.max(1));
                    let round_trip_ms = self.state().link.timing.typical_ms(Access::Read).unwrap_or(0);
                    let took_ms = if bytes < SMALL_PAGE_BYTES { 0 } else { millis(page.took) };
                    window.lock().record(count as u64, took_ms, PAGE_TARGET_MS + round_trip_ms.min(PAGE_TARGET_MS));
                    return Ok(page);
                }
                Err(error) => {
                    let is_too_large = match error {
                        PostError::TooLarge { .. } => true,
                        // A node that responds to probes meanwhile needs too long to read that many records.
                        PostError::TimedOut(_) => {
                            self.state().last_read.is_some_and(|at| at.elapsed() < Timeouts::SHORT.lost_after * 3 / 4)
                        }
                        _ => false,
                    };
                    if !is_too_large || limit <= 1 {
                        return Err(error);
                    }
                    window.lock().reset();
                    limit = 1;
                }
            }
        }
    }

    /// Sends a request over one of the idle connections, once it is its turn.
    pub(super) async fn call<R: NodeResponse>(&self, request: Request<'_>) -> Result<Received<R>, PostError> {
        let _turn = match request.route {
            Route::Scan | Route::Page => Some(self.turn(&self.calls, &request).await?),
            Route::LongPage => Some(self.turn(&self.long_calls, &request).await?),
            // Their failure would hide a full disk or damage, so they do not wait behind the long steps of a refill.
            Route::Disk | Route::Damage => None,
            _ => Some(self.turn(&self.background_calls, &request).await?),
        };
        let mut slot = self.idle_connections.lock().pop();
        let result = self.request(&mut slot, request).await;
        self.idle_connections.lock().extend(slot);
        result
    }

    /// A timeout here does not count against the node, which was never contacted.
    async fn turn<'a>(&self, queue: &'a Semaphore, request: &Request<'_>) -> Result<SemaphorePermit<'a>, PostError> {
        let max_wait = match request.access() {
            Some(_) => self.state().link.permit_timeout(),
            None => request.timeouts.lost_after,
        };
        let Ok(permit) = timeout(max_wait, queue.acquire()).await else {
            self.metrics.node_error(&self.backend().name, request.route.name());
            let wait_ms = max_wait.as_millis();
            let reason = format!("too many requests are queued for this node: no free slot within {wait_ms} ms");
            return Err(PostError::unsent(reason));
        };
        permit.map_err(|_| PostError::unsent("kvfront is stopping"))
    }
}
