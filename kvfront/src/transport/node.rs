//! The client of one node: its send queues and health, and the timeouts and errors of a request to it.

use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderValue, Response, StatusCode};
use register::message::RingReply;
use register::{Epoch, Request};
use tokio::sync::{Semaphore, watch};
use tokio::time::timeout;

use super::connection::{Connection, PostError, REQUEST_TIMEOUT, connected};
use super::health::{Health, HealthChange, SelfReport, clock_rejection_ms};
use super::identity::cluster::OwnCluster;
use super::identity::state::{Confirmed, IdentityState};
use super::rejection::{REJECTED_CLOCK, REJECTED_IDENTITY, RejectionBody, is_ring_rejection};
use super::ring_call::{RingCallError, RingCaller};
use super::send_queue::{ENVELOPE_MAX_REQUESTS, LaneRole, Queue, lock};
use crate::clocks::Clocks;
use crate::metrics::CoordinatorMetrics;
use crate::ring::{Backend, NewestRing, Ring};

/// A node that takes this long for an envelope is suspected, so that spares are used at once. The response may still arrive.
pub(crate) const SUSPECT_AFTER: Duration = Duration::from_millis(250);
/// The most concurrent page requests to one node; more wait.
pub(super) const CALLS_PER_NODE: usize = 4;
/// Other short calls, all from background workers: they do not wait behind the scans of clients.
const BACKGROUND_CALLS_PER_NODE: usize = 4;
/// Long calls in progress to one node at a time.
const LONG_CALLS_PER_NODE: usize = 2;

/// The most retries of a message after updating its node's ring document. One is enough unless the node is replaced meanwhile.
const RING_REPEATS_MAX: usize = 2;

/// How long a node may take to respond.
#[derive(Debug, Clone, Copy)]
pub(super) struct Timeouts {
    /// The node is suspected after this long, unless this is as long as `lost_after`.
    suspect_after: Duration,
    /// Then the response counts as lost.
    pub(super) lost_after: Duration,
}

impl Timeouts {
    /// For requests that normally complete at once.
    pub(super) const SHORT: Self = Self {
        suspect_after: SUSPECT_AFTER,
        lost_after: REQUEST_TIMEOUT,
    };

    /// For calls that may take long. Silence does not make the node suspected.
    pub(super) const fn long(lost_after: Duration) -> Self {
        Self {
            suspect_after: lost_after,
            lost_after,
        }
    }

    pub(super) fn is_long(self) -> bool {
        self.suspect_after >= self.lost_after
    }
}

/// The kind of messages that a lane carries. Reads do not wait for the disk, so they must not queue behind writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MessageKind {
    /// Served from memory or by a read of the disk.
    Read,
    /// Acknowledged after a commit.
    Change,
}

impl MessageKind {
    /// All kinds, indexed by their discriminant.
    pub(super) const ALL: [Self; 2] = [Self::Read, Self::Change];

    /// The lanes that carry it to a node.
    pub(super) const fn lanes(self) -> &'static [LaneRole] {
        match self {
            Self::Read => &[LaneRole::Main, LaneRole::Extra],
            Self::Change => &[LaneRole::Main],
        }
    }

    pub(super) fn of(request: &Request) -> Self {
        if request.is_read() { Self::Read } else { Self::Change }
    }
}

/// The disk status that a node last reported.
#[derive(Debug, Default)]
pub(super) struct KnownDisk {
    pub(super) status: Mutex<Option<kv_api::DiskStatus>>,
    /// Every write reads this, so it is outside the lock.
    pub(super) is_full: AtomicBool,
}

/// One node as this process knows it, under all ring documents that give it this name and URL.
#[derive(Debug)]
pub(super) struct Node {
    pub(super) backend: Backend,
    pub(super) own: Arc<OwnCluster>,
    pub(super) identity_state: watch::Sender<IdentityState>,
    reads: Queue,
    changes: Queue,
    pub(super) health: Health,
    pub(super) clocks: Arc<Clocks>,
    pub(super) metrics: Arc<CoordinatorMetrics>,
    pub(super) newest: Arc<NewestRing>,
    pub(super) ring_calls: RingCaller,
    pub(super) confirmed: Mutex<Option<Confirmed>>,
    updates: watch::Sender<()>,
    /// Requests per envelope: halved when a reply was too large to read, grown again by good replies.
    pub(super) batch_max: AtomicUsize,
    /// Its last poll for expired keys has not failed.
    pub(super) reports_expiry: AtomicBool,
    pub(super) disk: KnownDisk,
    pub(super) damage: Mutex<kv_api::NodeDamage>,
    pub(super) calls: Semaphore,
    pub(super) background_calls: Semaphore,
    pub(super) long_calls: Semaphore,
    pub(super) idle_connections: Mutex<Vec<Connection>>,
}

impl Node {
    pub(super) fn new(
        backend: Backend,
        own: Arc<OwnCluster>,
        newest: Arc<NewestRing>,
        metrics: Arc<CoordinatorMetrics>,
        updates: watch::Sender<()>,
    ) -> Self {
        Self {
            ring_calls: own.caller(&backend),
            backend,
            identity_state: watch::Sender::new(if own.identifies_nodes() {
                IdentityState::Pending
            } else {
                IdentityState::Granted(None)
            }),
            reads: Queue::default(),
            changes: Queue::default(),
            health: Health::new(),
            clocks: Arc::clone(&own.clocks),
            own,
            metrics,
            newest,
            confirmed: Mutex::default(),
            updates,
            batch_max: AtomicUsize::new(ENVELOPE_MAX_REQUESTS),
            reports_expiry: AtomicBool::new(true),
            disk: KnownDisk::default(),
            damage: Mutex::default(),
            calls: Semaphore::new(CALLS_PER_NODE),
            background_calls: Semaphore::new(BACKGROUND_CALLS_PER_NODE),
            long_calls: Semaphore::new(LONG_CALLS_PER_NODE),
            idle_connections: Mutex::default(),
        }
    }

    pub(super) fn queue(&self, kind: MessageKind) -> &Queue {
        match kind {
            MessageKind::Read => &self.reads,
            MessageKind::Change => &self.changes,
        }
    }

    /// How many messages wait.
    pub(super) fn waiting(&self) -> usize {
        self.reads.len() + self.changes.len()
    }

    /// Posts a message that was made under `epoch`, and returns the body of a 200. A node that has an older ring document receives the
    /// newest, and gets the message again. That is not sending twice, because it did nothing the first time.
    pub(super) async fn post(
        &self,
        slot: &mut Option<Connection>,
        epoch: Epoch,
        path: &str,
        body: Bytes,
        timeouts: Timeouts,
    ) -> Result<Bytes, PostError> {
        let addressee = self.addressee().await?;
        self.check_name().await?;
        let mut repeats = 0;
        loop {
            let response = self
                .post_connected(slot, addressee.as_ref(), path, body.clone(), timeouts)
                .await?;
            let (status, response) = (response.status(), response.into_body());
            if repeats == RING_REPEATS_MAX || !is_ring_rejection(status, &response) {
                return self.check_status(status, &response).map(|()| response);
            }
            repeats += 1;
            // Boxed: it is rare, and the future of every message would be larger for it.
            Box::pin(self.reconcile(epoch, &response)).await?;
        }
    }

    /// Handles the rejection of a message under `epoch`: adopts the node's document if that is newer, or else sends it ours. `Ok` if the
    /// node now accepts such messages.
    pub(super) async fn reconcile(&self, epoch: Epoch, body: &[u8]) -> Result<(), PostError> {
        let ring = self.newest.get();
        if ring.epoch() != epoch {
            return Err(PostError::outdated());
        }
        let reply = self.fetch_ring(&ring, true).await;
        if self.newest.get().epoch() != epoch {
            return Err(PostError::outdated());
        }
        let detail = RejectionBody::of(body).detail;
        let reason = match (self.ring_calls.rejection(), reply) {
            (Some(rejection), _) => rejection,
            (None, Ok(reply)) if reply.status.epoch == Some(epoch) => return Ok(()),
            (None, Err(error)) if ring.document().number > 1 => {
                format!("the node has another ring document, and updating it failed: {error}")
            }
            (None, _) => format!("the node rejects this kvfront: {detail}"),
        };
        Err(PostError::rejected(reason))
    }

    /// Fetches the node's document, and adopts it if it is newer. With `push`, sends it the document of `ring` first.
    pub(super) async fn fetch_ring(&self, ring: &Ring, push: bool) -> Result<RingReply, RingCallError> {
        let addressee = self.addressee().await?;
        let adoption = push.then(|| ring.adoption_for(&self.backend.name)).flatten();
        let confirmed = if push { self.confirm_name(ring).await? } else { None };
        let before = self.ring_calls.rejection();
        let reply = self.ring_calls.call(addressee.as_ref(), ring.epoch(), adoption).await?;
        if confirmed.is_some() && reply.rejected.is_none() {
            *lock(&self.confirmed) = confirmed;
        }
        if let Some(document) = &reply.document {
            let has_voted = self.health.commit_shown(reply.status.incarnation).is_some();
            self.newest.offer_from_node(document, has_voted);
        }
        if let Some(reason) = self.ring_calls.rejection() {
            if before.as_ref() != Some(&reason) {
                tracing::error!(node = %self.backend, reason, "the node cannot be used");
            }
            self.suspect(&reason);
        }
        Ok(reply)
    }

    /// Posts over the connection in `slot`, opening one when there is none. A kept-alive connection that turns out to be closed before
    /// anything was written is replaced once: that is not sending twice.
    pub(super) async fn post_connected(
        &self,
        slot: &mut Option<Connection>,
        addressee: Option<&HeaderValue>,
        path: &str,
        body: Bytes,
        timeouts: Timeouts,
    ) -> Result<Response<Bytes>, PostError> {
        let kept_alive = slot.is_some();
        match self.post_once(slot, addressee, path, body.clone(), timeouts).await {
            Err(error) if kept_alive && !error.delivered => {
                *slot = None;
                self.post_once(slot, addressee, path, body, timeouts).await
            }
            result => result,
        }
    }

    async fn post_once(
        &self,
        slot: &mut Option<Connection>,
        addressee: Option<&HeaderValue>,
        path: &str,
        body: Bytes,
        timeouts: Timeouts,
    ) -> Result<Response<Bytes>, PostError> {
        if slot.is_none()
            && let Some(reason) = self.health.why_down()
        {
            return Err(PostError::unsent(reason));
        }
        let connection = match connected(slot, &self.backend.authority, &self.own.credentials).await {
            Ok(connection) => connection,
            Err(error) => {
                self.health.pause_connecting();
                return Err(error);
            }
        };
        let mut post = std::pin::pin!(connection.post(&self.backend.authority, addressee, path, body));
        if let Ok(result) = timeout(timeouts.suspect_after, &mut post).await {
            return result;
        }
        if !timeouts.is_long() {
            self.suspect(&format!("no answer for {} ms", timeouts.suspect_after.as_millis()));
        }
        timeout(timeouts.lost_after.saturating_sub(timeouts.suspect_after), post)
            .await
            .unwrap_or_else(|_| {
                Err(PostError::sent(format!(
                    "no answer within {} ms",
                    timeouts.lost_after.as_millis()
                )))
            })
    }

    /// Turns any status but 200 into an error with the node's explanation.
    pub(super) fn check_status(&self, status: StatusCode, body: &[u8]) -> Result<(), PostError> {
        if status == StatusCode::OK {
            return Ok(());
        }
        let RejectionBody { detail, rejected } = RejectionBody::of(body);
        Err(match status {
            StatusCode::CONFLICT if rejected.as_deref() == Some(REJECTED_IDENTITY) => {
                self.own.recheck.notify_one();
                PostError::rejected(detail)
            }
            // The node rejected the whole message because of our clock or our ring, before it handled any request. It counts as never sent.
            StatusCode::CONFLICT => {
                if rejected.as_deref() == Some(REJECTED_CLOCK) {
                    self.record_clock_skew(clock_rejection_ms(&detail).map(|ours_ahead_ms| -ours_ahead_ms));
                }
                PostError::rejected(format!("the node rejects this kvfront: {detail}"))
            }
            StatusCode::BAD_REQUEST
            | StatusCode::UNAUTHORIZED
            | StatusCode::FORBIDDEN
            | StatusCode::PAYLOAD_TOO_LARGE
            | StatusCode::NOT_FOUND
            | StatusCode::METHOD_NOT_ALLOWED => {
                PostError::rejected(format!("the node rejected the request with {status}: {detail}"))
            }
            // A node that is stopping also rejects the whole message.
            StatusCode::SERVICE_UNAVAILABLE if rejected.is_some() => {
                PostError::unsent(format!("the node answered {status}: {detail}"))
            }
            _ => PostError::sent(format!("the node answered {status}: {detail}")),
        })
    }

    pub(super) fn observe(&self, clock: register::HlcTime) -> Result<(), PostError> {
        self.clocks.observe(clock).map_err(|error| {
            let ahead_ms = clock.unix_ms().cast_signed();
            self.record_clock_skew(Some(ahead_ms.wrapping_sub(self.clocks.now_unix_ms().cast_signed())));
            PostError::sent(error.to_string())
        })
    }

    /// Records excessive clock skew. The node's clock is ahead by `ahead_ms` (negative: behind).
    fn record_clock_skew(&self, ahead_ms: Option<i64>) {
        self.metrics.clock_rejection(&self.backend.name);
        self.health.skewed(ahead_ms);
    }

    pub(super) fn record_response(&self, report: SelfReport) {
        let updates = self.health.record_response(report, self.clocks.now_unix_ms());
        if updates.came_back {
            tracing::info!(node = %self.backend, "node answers");
        }
        self.publish(updates);
    }

    /// Records the node's report about itself. It does not clear a suspicion caused by failed envelopes.
    pub(super) fn reported(&self, report: SelfReport) {
        let updates = self.health.reported(report, self.clocks.now_unix_ms());
        self.publish(updates);
    }

    fn publish(&self, updates: HealthChange) {
        if updates.came_back || updates.changed {
            self.updates.send_replace(());
        }
    }

    /// Notes a rejection that says nothing about the node's health.
    pub(super) fn record_rejection(&self, call: &'static str, reason: &str) {
        self.metrics.node_error(&self.backend.name, call);
        tracing::debug!(node = %self.backend, call, reason, "the node rejected a request");
    }

    /// Notes a failure in health and metrics.
    pub(super) fn failed(&self, call: &'static str, reason: &str) {
        self.metrics.node_error(&self.backend.name, call);
        self.suspect(reason);
    }

    fn suspect(&self, reason: &str) {
        if self.health.suspect(reason) {
            tracing::warn!(node = %self.backend, reason, "node suspected");
        }
    }
}
