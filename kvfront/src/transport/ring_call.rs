//! The *ring calls*: a node's ring document, its identity and its clocks. A node serves them under any document. They share one
//! connection, and may also go to a URL that is not in the ring.

use std::sync::Arc;

use bytes::Bytes;
use http::HeaderMap;
use kv_api::NodeReport;
use register::identity::{IdentityReport, ProcessId};
use register::message::{RingReply, RingRequest};
use register::reconfiguration::Adoption;
use register::{Epoch, HlcTime};
use serde::Serialize;
use tokio::time::Instant;

use super::connection::encode;
use super::endpoint::Endpoint;
use super::link::{EXCHANGE_TIMEOUT, REQUEST_TIMEOUT, Timeouts};
use super::node::Node;
use super::post_error::PostError;
use super::request::{NodeResponse, Request};
use super::ring_results::{RingCallError, RingReport, no_kvstore};
use super::route::{Route, Rule};
use super::state::Event;

/// Whether the node has complied.
impl NodeResponse for bool {
    fn read(_: &HeaderMap, body: Bytes) -> Result<Self, PostError> {
        Ok(postcard::from_bytes(&body)?)
    }

    fn clock(&self) -> Option<HlcTime> {
        None
    }
}

impl Endpoint {
    /// Requests the identity of a node that need not be in the ring. This changes nothing, so it may go to any URL.
    pub(crate) async fn identify(&self) -> Result<IdentityReport, RingCallError> {
        // Under no epoch, so that the reply has the document.
        identity_report(self.ring_call(None, Route::Identify, Epoch::default(), None).await?)
    }

    /// `POST /internal/ring`, which is idempotent.
    pub(super) async fn ring_call(
        &self,
        member: Option<&Node>,
        route: Route,
        epoch: Epoch,
        adoption: Option<Adoption>,
    ) -> Result<(RingReply, NodeReport), RingCallError> {
        let writes = adoption.is_some();
        let request = RingRequest {
            // No node rejects zero.
            clock: if route.follows(Rule::Clock) { self.clocks.tick() } else { HlcTime::ZERO },
            sender: self.clocks.incarnation(),
            epoch,
            adoption,
        };
        self.call(member, route, &request, writes).await
    }

    pub(super) async fn call<R: NodeResponse>(
        &self,
        member: Option<&Node>,
        route: Route,
        message: &(impl Serialize + Sync),
        writes: bool,
    ) -> Result<R, RingCallError> {
        let timeouts = Timeouts::long(if writes { EXCHANGE_TIMEOUT } else { REQUEST_TIMEOUT });
        let request = Request::new(route, Epoch::default(), encode(message)?, timeouts);
        let mut slot = self.ring_connection.lock().take();
        let received = self.request(member, &mut slot, request).await?;
        *self.ring_connection.lock() = slot;
        Ok(received.reply)
    }
}

impl Node {
    /// See [`Endpoint::identify`].
    pub(super) async fn identify(&self) -> Result<IdentityReport, RingCallError> {
        let response = self.endpoint.ring_call(Some(self), Route::Identify, Epoch::default(), None);
        identity_report(response.await?)
    }

    /// Fetches the node's document, or sends it one, and keeps the result.
    pub(super) async fn ring_call(&self, epoch: Epoch, adoption: Option<Adoption>) -> Result<RingReply, RingCallError> {
        let (requested_at, is_push) = (Instant::now(), adoption.is_some());
        let (reply, _) = self.endpoint.ring_call(Some(self), Route::Ring, epoch, adoption).await?;
        self.record_ring_reply(reply.clone(), requested_at);
        if reply.rejected.is_some() {
            self.endpoint.disconnect();
        }
        if is_push {
            self.apply(Event::DocumentPushed(reply.rejected.clone()));
        }
        Ok(reply)
    }

    pub(super) fn record_ring_reply(&self, reply: RingReply, requested_at: Instant) {
        let reply = Arc::new(reply);
        self.apply(Event::RingReported(RingReport { reply, asked_at: requested_at }));
    }
}

pub(super) fn identity_report((reply, report): (RingReply, NodeReport)) -> Result<IdentityReport, RingCallError> {
    let identity = report.identity.map(|text| text.parse()).transpose();
    Ok(IdentityReport {
        identity: identity.map_err(|_| no_kvstore())?,
        process: ProcessId(report.process),
        status: reply.status,
        document: reply.document,
    })
}
