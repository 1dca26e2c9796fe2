//! One node of the ring: its send queues, and what this kvfront knows of it.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use futures_util::future::BoxFuture;
use register::message::RingReply;
use register::timing::{Access, NodeTiming, Window};
use register::{Epoch, Standing};
use tokio::sync::{Semaphore, watch};
use tokio::time::Instant;

use super::connection::Connection;
use super::downlink::Downlink;
use super::endpoint::Endpoint;
use super::health::{Health, HealthChange, SelfReport};
use super::identity::cluster::OwnCluster;
use super::identity::state::{Confirmed, IdentityState};
use super::link::{BULK_BYTES, Link};
use super::post_error::PostError;
use super::ring_results::{RingCallError, RingResults};
use super::send_queue::{ENVELOPE_MAX_REQUESTS, LaneRole, Pending, Queue, lock};
use crate::clocks::{ClockFault, Clocks};
use crate::metrics::CoordinatorMetrics;
use crate::ring::{Backend, NewestRing, Ring};

/// The most concurrent page requests to one node; more wait.
pub(super) const CALLS_PER_NODE: usize = 4;
/// Other short calls, all from background workers: they do not wait behind the scans of clients.
const BACKGROUND_CALLS_PER_NODE: usize = 4;
/// Long calls in progress to one node at a time.
const LONG_CALLS_PER_NODE: usize = 2;

/// The kind of messages that a lane carries. Reads do not wait for the disk, so they must not queue behind writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MessageKind {
    /// Served from memory or by a read of the disk.
    Read,
    /// Acknowledged after a commit.
    Change,
    /// Large values and the reads of background work, which would hold up small messages on a slow link.
    Bulk,
}

impl MessageKind {
    /// All kinds, indexed by their discriminant.
    pub(super) const ALL: [Self; 3] = [Self::Read, Self::Change, Self::Bulk];

    /// The lanes that carry it to a node.
    pub(super) const fn lanes(self) -> &'static [LaneRole] {
        match self {
            Self::Read => &[LaneRole::Main, LaneRole::Extra],
            Self::Change | Self::Bulk => &[LaneRole::Main],
        }
    }

    pub(super) fn of(pending: &Pending, is_bulk: bool) -> Self {
        if is_bulk || pending.cost >= BULK_BYTES {
            Self::Bulk
        } else if pending.request.is_read() {
            Self::Read
        } else {
            Self::Change
        }
    }
}

/// The disk space and the memory that a node last reported.
#[derive(Debug, Default)]
pub(super) struct KnownDisk {
    pub(super) status: Mutex<kv_api::internal::Capacity>,
    /// Every write reads this, so it is outside the lock.
    pub(super) is_full: AtomicBool,
}

/// What the membership worker has found out about a node's refill.
#[derive(Debug, Default)]
pub(super) struct KnownRefill {
    /// Its files are old, and its refill could not finish yet.
    pub(super) is_postponed: bool,
    /// The incarnation whose replies [count](register::rollback::internal::counted_refill) while it is filling.
    pub(super) counted: Option<u64>,
}

/// One node as this process knows it, under all ring documents that give it this name and URL.
#[derive(Debug)]
pub(super) struct Node {
    pub(super) backend: Backend,
    pub(super) own: Arc<OwnCluster>,
    pub(super) identity_state: watch::Sender<IdentityState>,
    /// By kind.
    queues: [Queue; MessageKind::ALL.len()],
    /// Envelopes with writes that wait for their response.
    pub(super) writes_in_flight: AtomicUsize,
    pub(super) downlink: Arc<Downlink>,
    /// The records of a page, for scans and for other lists.
    pub(super) scan_records: Mutex<Window>,
    pub(super) list_records: Mutex<Window>,
    pub(super) endpoint: Endpoint,
    pub(super) clocks: Arc<Clocks>,
    pub(super) metrics: Arc<CoordinatorMetrics>,
    pub(super) newest: Arc<NewestRing>,
    pub(super) ring_calls: RingResults,
    /// The last comparison of its clocks with ours.
    pub(super) clock_fault: Mutex<Option<ClockFault>>,
    pub(super) confirmed: Mutex<Option<Confirmed>>,
    /// The last ring document under which it was seen voting. It never returns to an older one.
    voted_under: Mutex<Option<Epoch>>,
    /// The generation and incarnation with which it was last seen voting.
    pub(super) voted_as: Mutex<Option<(u64, u64)>>,
    pub(super) refill: Mutex<KnownRefill>,
    pub(super) rollback_found_at: Mutex<Option<Instant>>,
    pub(super) updates: watch::Sender<()>,
    /// Requests per envelope, by kind: halved when a reply was too large to read, grown again by good replies.
    pub(super) batch_max: [AtomicUsize; MessageKind::ALL.len()],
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
        downlink: Arc<Downlink>,
    ) -> Self {
        Self {
            ring_calls: RingResults::default(),
            endpoint: own.endpoint(&backend),
            clock_fault: Mutex::default(),
            backend,
            identity_state: watch::Sender::new(if own.identifies_nodes() {
                IdentityState::Pending
            } else {
                IdentityState::Granted(None)
            }),
            queues: Default::default(),
            writes_in_flight: AtomicUsize::new(0),
            downlink,
            scan_records: Mutex::new(Window::new(u64::MAX, 1)),
            list_records: Mutex::new(Window::new(u64::MAX, 1)),
            clocks: Arc::clone(&own.clocks),
            own,
            metrics,
            newest,
            confirmed: Mutex::default(),
            voted_under: Mutex::default(),
            voted_as: Mutex::default(),
            refill: Mutex::default(),
            rollback_found_at: Mutex::default(),
            updates,
            batch_max: MessageKind::ALL.map(|_| AtomicUsize::new(ENVELOPE_MAX_REQUESTS)),
            reports_expiry: AtomicBool::new(true),
            disk: KnownDisk::default(),
            damage: Mutex::default(),
            calls: Semaphore::new(CALLS_PER_NODE),
            background_calls: Semaphore::new(BACKGROUND_CALLS_PER_NODE),
            long_calls: Semaphore::new(LONG_CALLS_PER_NODE),
            idle_connections: Mutex::default(),
        }
    }

    pub(super) const fn health(&self) -> &Health {
        &self.endpoint.health
    }

    pub(super) const fn link(&self) -> &Link {
        &self.endpoint.health.link
    }

    pub(super) fn queue(&self, kind: MessageKind) -> &Queue {
        &self.queues[kind as usize]
    }

    /// How many messages wait.
    pub(super) fn waiting(&self) -> usize {
        self.queues.iter().map(Queue::len).sum()
    }

    pub(super) fn has_voted_under(&self, epoch: Epoch) -> bool {
        *lock(&self.voted_under) == Some(epoch)
    }

    /// Handles the rejection of a message under `epoch`: adopts the node's document if that is newer, or else sends it ours. `Ok` if the
    /// node now accepts such messages.
    pub(super) async fn reconcile(&self, epoch: Epoch, detail: &str) -> Result<(), PostError> {
        let ring = self.newest.get();
        if ring.epoch() != epoch {
            return Err(PostError::Outdated { is_final: true });
        }
        let reply = self.fetch_ring(&ring, true).await;
        if self.newest.get().epoch() != epoch {
            return Err(PostError::Outdated { is_final: true });
        }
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
    pub(super) fn fetch_ring<'a>(
        &'a self,
        ring: &'a Ring,
        push: bool,
    ) -> BoxFuture<'a, Result<RingReply, RingCallError>> {
        // Boxed, because it is a request within a request. It is rare, and the future of every message would be larger for it.
        Box::pin(self.exchange_documents(ring, push))
    }

    async fn exchange_documents(&self, ring: &Ring, push: bool) -> Result<RingReply, RingCallError> {
        // Before the name is confirmed, which may send the document to another URL.
        self.addressee().await?;
        let adoption = push.then(|| ring.adoption_for(&self.backend.name)).flatten();
        let confirmed = if push { self.confirm_name(ring).await? } else { None };
        let before = self.ring_calls.rejection();
        let reply = self.ring_call(ring.epoch(), adoption).await?;
        if confirmed.is_some() && reply.rejected.is_none() {
            *lock(&self.confirmed) = confirmed;
        }
        if let Some(document) = &reply.document {
            let has_voted = self.health().commit_shown(reply.status.incarnation).is_some();
            self.newest.offer_from_node(document, has_voted);
        }
        if let Some(reason) = self.ring_calls.rejection() {
            if before.as_ref() != Some(&reason) {
                tracing::error!(node = %self.backend, reason, "the node cannot be used");
            }
            self.endpoint.suspect(&reason, NodeTiming::failed);
        }
        Ok(reply)
    }

    pub(super) fn record_response(&self, access: Access, epoch: Epoch, report: SelfReport) {
        self.record_ring(epoch, report.standing);
        self.publish(self.health().record_response(access, report, self.clocks.now_unix_ms()));
    }

    /// Records the report of the node's writer. It does not clear a suspicion caused by envelopes that fail, or are still overdue.
    pub(super) fn reported(&self, epoch: Epoch, report: SelfReport) {
        self.record_ring(epoch, report.standing);
        self.publish(self.health().reported(report, self.clocks.now_unix_ms()));
        if self.writes_in_flight.load(Ordering::Relaxed) == 0 {
            self.publish(self.health().writer_responded());
        }
    }

    fn record_ring(&self, epoch: Epoch, standing: Standing) {
        *lock(&self.voted_under) = (standing == Standing::Voting).then_some(epoch);
    }

    fn publish(&self, updates: HealthChange) {
        if updates.recovered {
            tracing::info!(node = %self.backend, "node answers");
        }
        if updates.changed {
            self.join_cluster();
        }
        if updates.recovered || updates.changed {
            self.updates.send_replace(());
        }
    }
}
