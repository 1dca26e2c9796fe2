//! Unbatched calls to a node: pages of records, Merkle hashes and membership requests. A connection carries one at a time, and all are
//! idempotent.

use std::time::Duration;

use bytes::Bytes;
use kv_api::AllClear;
use register::damage::LIST_DAMAGED;
use register::membership::{NodeRequest, NodeStatus};
use register::message::{
    HashReply, HashRequest, List, NodeEnvelope, NodeEnvelopeReply, PageReply, PageRequest, RingReply,
};
use register::{Epoch, HlcTime, Key};
use serde::Serialize;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};

#[cfg(doc)]
use super::REQUEST_TIMEOUT;
use super::Transport;
use super::connection::{PostError, encode, unreadable};
use super::health::SelfReport;
use super::node::{Node, SUSPECT_AFTER, Timeouts};
use super::send_queue::lock;

/// The timeout for lists for which the node may have to visit all its records.
const LONG_CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// The most retries of an oversized page, each for an eighth of the records.
const SMALLER_PAGES_MAX: usize = 3;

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
    fn read(body: Bytes) -> Result<Self, postcard::Error> {
        let (readable, rest) = postcard::take_from_bytes(&body)?;
        let damaged = if rest.is_empty() {
            Vec::new()
        } else {
            postcard::from_bytes(rest)?
        };
        Ok(Self { readable, damaged })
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
    /// Requests one page of at most `limit` records, or fewer if that many exceed the size limit.
    ///
    /// # Errors
    /// There was no usable response within [`REQUEST_TIMEOUT`], or much longer for a list that may take long.
    /// A page in key order also fails if it meets a damaged record.
    pub async fn page(&self, node: usize, list: List, limit: u32) -> Result<PageReply, CallError> {
        Ok(self.page_at("/internal/page", node, list, limit).await?.readable)
    }

    /// Like [`Self::page`], for lists in ascending key order. It names damaged keys instead of failing.
    pub(crate) async fn key_page(&self, node: usize, list: List, limit: u32) -> Result<KeyPage, CallError> {
        self.page_at(&format!("/internal/page?{LIST_DAMAGED}"), node, list, limit)
            .await
    }

    async fn page_at(&self, path: &str, node: usize, list: List, mut limit: u32) -> Result<KeyPage, CallError> {
        let target = &self.nodes[node];
        let (permits, timeouts) = match &list {
            List::Keys { .. } => (&target.calls, Timeouts::SHORT),
            List::Hints { .. } => (&target.background_calls, Timeouts::SHORT),
            // The node may have to visit all its records for these.
            List::Ended { .. } | List::Leaves { .. } => (&target.long_calls, Timeouts::long(LONG_CALL_TIMEOUT)),
        };
        let mut smaller = 0;
        loop {
            let request = PageRequest {
                clock: self.clocks.tick(),
                sender: self.clocks.incarnation(),
                epoch: self.ring.epoch(),
                list: list.clone(),
                limit,
            };
            let page = target.call::<_, KeyPage>(permits, request.epoch, "page", path, &request, timeouts);
            match page.await {
                Err(error) if error.too_large && smaller < SMALLER_PAGES_MAX => {
                    smaller += 1;
                    limit = (limit / 8).max(1);
                }
                // No records, but not at the end either: the listing would never get any further.
                Ok(page) if page.continues_after().is_none() && !page.readable.end => {
                    return Err(CallError {
                        node,
                        reason: "the node sent an empty page".to_owned(),
                    });
                }
                response => return response.map_err(|e| CallError { node, reason: e.reason }),
            }
        }
    }

    /// Sends a membership request, which reads or changes the node's own status.
    ///
    /// # Errors
    /// There was no usable response within [`REQUEST_TIMEOUT`]; the node may have applied the request.
    pub async fn call_node(&self, node: usize, request: NodeRequest) -> Result<NodeEnvelopeReply, CallError> {
        Ok(self.call_node_at("/internal/node", node, request).await?.0)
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
        self.nodes[node].disk.set(all_clear.disk);
        Ok((status, true))
    }

    async fn call_node_at(
        &self,
        path: &str,
        node: usize,
        request: NodeRequest,
    ) -> Result<(NodeEnvelopeReply, Option<AllClear>), CallError> {
        let envelope = NodeEnvelope {
            clock: self.clocks.tick(),
            sender: self.clocks.incarnation(),
            epoch: self.ring.epoch(),
            request,
        };
        let target = &self.nodes[node];
        let sent_at = Instant::now();
        let (response, all_clear): (NodeEnvelopeReply, Option<AllClear>) = target
            .call(
                &target.background_calls,
                envelope.epoch,
                "node",
                path,
                &envelope,
                Timeouts::SHORT,
            )
            .await
            .map_err(|e| CallError { node, reason: e.reason })?;
        let status = &response.status;
        target.reported(SelfReport {
            clock: response.clock,
            round_trip: sent_at.elapsed(),
            incarnation: status.incarnation,
            commit: status.commit,
            floor: status.floor,
            standing: status.standing,
        });
        Ok((response, all_clear))
    }

    /// Requests hashes of a node's Merkle trees: the leaves of these partitions, or the root of each.
    ///
    /// # Errors
    /// There was no usable response within [`REQUEST_TIMEOUT`].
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
        response.await.map_err(|e| CallError { node, reason: e.reason })
    }
}

impl Node {
    /// Makes one call as soon as a permit is free. The timeout covers the wait for the permit and for the response. A timeout on the permit
    /// does not count against the node, which was never contacted.
    pub(super) async fn call<Q: Serialize, R: NodeResponse>(
        &self,
        permits: &Semaphore,
        epoch: Epoch,
        name: &'static str,
        path: &str,
        request: &Q,
        timeouts: Timeouts,
    ) -> Result<R, PostError> {
        let wait_ms = timeouts.lost_after.as_millis();
        let deadline = Instant::now() + timeouts.lost_after;
        let Ok(permit) = timeout_at(deadline, permits.acquire()).await else {
            let reason = format!("too many requests are queued for this node: no free slot within {wait_ms} ms");
            self.record_rejection(name, &reason);
            return Err(PostError::unsent(reason));
        };
        let _permit = permit.map_err(|_| PostError::unsent("kvfront is stopping"))?;
        let sent_at = Instant::now();
        let response = timeout_at(deadline, self.call_now(epoch, name, path, request, timeouts)).await;
        response.unwrap_or_else(|_| {
            let reason = format!("no answer within {wait_ms} ms");
            if timeouts.is_long() || sent_at.elapsed() < SUSPECT_AFTER {
                self.record_rejection(name, &reason);
            } else {
                self.failed(name, &reason);
            }
            Err(PostError::sent(reason))
        })
    }

    async fn call_now<Q: Serialize, R: NodeResponse>(
        &self,
        epoch: Epoch,
        name: &'static str,
        path: &str,
        request: &Q,
        timeouts: Timeouts,
    ) -> Result<R, PostError> {
        let mut slot = lock(&self.idle_connections).pop();
        let result: Result<R, PostError> = async {
            let body = self.post(&mut slot, epoch, path, encode(request)?, timeouts).await?;
            let reply = R::read(body).map_err(unreadable)?;
            self.observe(reply.clock())?;
            Ok(reply)
        }
        .await;
        match &result {
            Ok(_) => {
                if let Some(connection) = slot {
                    lock(&self.idle_connections).push(connection);
                }
            }
            // The node is healthy: it rejected the request, or the response was too large.
            Err(error) if error.too_large || error.outdated => {}
            Err(error) if error.rejected || timeouts.is_long() => self.record_rejection(name, &error.reason),
            Err(error) => self.failed(name, &error.reason),
        }
        result
    }
}
