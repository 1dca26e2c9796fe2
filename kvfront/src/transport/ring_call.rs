//! The *ring calls*: a node's ring document, its identity and its clocks. A node serves them under any document. They share one
//! connection, and may also go to a URL that is not in the ring.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use http::HeaderMap;
use kv_api::internal::NodeReport;
use register::identity::{IdentityReport, ProcessId};
use register::message::{RingReply, RingRequest};
use register::reconfiguration::{Adoption, AdoptionError};
use register::{Epoch, HlcTime};
use serde::Serialize;
use tokio::time::Instant;

use super::connection::encode;
use super::link::{EXCHANGE_TIMEOUT, REQUEST_TIMEOUT, Timeouts};
use super::node::Node;
use super::post_error::PostError;
use super::rejection::Cause;
use super::request::{Endpoint, NodeResponse, Request};
use super::route::{Route, Rule};
use super::send_queue::lock;

/// Why there is no [`RingReply`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RingCallError {
    /// The node returned 404.
    #[error("it does not support ring documents; expected a kvstore of this release")]
    Unsupported,
    /// It rejected the call, or is not a kvstore. The text quotes nothing of the body, which may be any server's.
    #[error("{0}")]
    Refused(String),
    /// It did not respond.
    #[error("{0}")]
    Failed(String),
}

impl From<PostError> for RingCallError {
    fn from(error: PostError) -> Self {
        match error {
            _ if error.is_unsupported() => Self::Unsupported,
            PostError::Status { response, .. } => Self::Refused(match response.cause() {
                Some(Cause::Clock) => "its clock is too far behind this kvfront's (MAX_CLOCK_SKEW_MS)".to_owned(),
                _ => format!("it answered {}", response.status),
            }),
            PostError::Undecodable(_) => no_kvstore(),
            PostError::Rejected { .. } | PostError::Skew(_) => Self::Refused(error.to_string()),
            _ => Self::Failed(error.to_string()),
        }
    }
}

/// A node's last [`RingReply`].
#[derive(Debug, Clone)]
pub struct RingReport {
    /// The reply.
    pub reply: Arc<RingReply>,
    /// The time of the request.
    pub asked_at: Instant,
}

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

    /// Closes the connection, so that the next call resolves the name again.
    pub(super) fn disconnect(&self) {
        *lock(&self.ring_connection) = None;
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
            clock: if route.follows(Rule::Clock) {
                self.clocks.tick()
            } else {
                HlcTime::ZERO
            },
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
        let mut slot = lock(&self.ring_connection).take();
        let received = self.request(member, &mut slot, request).await?;
        *lock(&self.ring_connection) = slot;
        Ok(received.reply)
    }
}

impl Node {
    /// See [`Endpoint::identify`].
    pub(super) async fn identify(&self) -> Result<IdentityReport, RingCallError> {
        let response = self
            .endpoint
            .ring_call(Some(self), Route::Identify, Epoch::default(), None);
        identity_report(response.await?)
    }

    /// Fetches the node's document, or sends it one, and keeps the result.
    pub(super) async fn ring_call(&self, epoch: Epoch, adoption: Option<Adoption>) -> Result<RingReply, RingCallError> {
        let (asked_at, is_push, known) = (Instant::now(), adoption.is_some(), &self.ring_calls);
        let response = self.endpoint.ring_call(Some(self), Route::Ring, epoch, adoption).await;
        if matches!(response, Err(RingCallError::Unsupported)) {
            *lock(&known.last) = None;
        }
        let (reply, _) = response?;
        known.record(reply.clone(), asked_at);
        if reply.rejected.is_some() {
            self.endpoint.disconnect();
        }
        if is_push {
            known.set_rejection(reply.rejected.clone());
        }
        Ok(reply)
    }
}

/// The results of a member's ring calls.
#[derive(Debug, Default)]
pub(super) struct RingResults {
    last: Mutex<Option<RingReport>>,
    /// The node's rejection of the last document sent to it.
    rejection: Mutex<Option<AdoptionError>>,
    /// Whether there is a rejection; read before each message.
    has_rejected: AtomicBool,
}

impl RingResults {
    /// Keeps a reply, unless one to a later request has overtaken it.
    pub(super) fn record(&self, reply: RingReply, asked_at: Instant) {
        let mut last = lock(&self.last);
        if last.as_ref().is_none_or(|last| last.asked_at <= asked_at) {
            let reply = Arc::new(reply);
            *last = Some(RingReport { reply, asked_at });
        }
    }

    pub(super) fn last(&self) -> Option<RingReport> {
        lock(&self.last).clone()
    }

    pub(super) fn set_rejection(&self, rejection: Option<AdoptionError>) {
        let mut known = lock(&self.rejection);
        self.has_rejected.store(rejection.is_some(), Ordering::Relaxed);
        *known = rejection;
    }

    /// Describes the node's rejection of the last document sent to it, if any.
    pub(super) fn rejection(&self) -> Option<String> {
        if !self.has_rejected.load(Ordering::Relaxed) {
            return None;
        }
        let rejection = lock(&self.rejection);
        Some(format!("the node rejects the ring document: {}", rejection.as_ref()?))
    }
}

pub(super) fn identity_report((reply, report): (RingReply, NodeReport)) -> Result<IdentityReport, RingCallError> {
    let identity = report.identity.map(|text| text.parse()).transpose();
    Ok(IdentityReport {
        identity: identity.map_err(|_| no_kvstore())?,
        process: report.process.map(ProcessId),
        status: reply.status,
        document: reply.document,
    })
}

fn no_kvstore() -> RingCallError {
    RingCallError::Refused("the response is not from a kvstore".to_owned())
}
