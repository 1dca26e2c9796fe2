//! One node of the ring: its send queues, the limits of its calls, and what this kvfront knows of it.

use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use register::message::RingReply;
use register::timing::Window;
use register::{Epoch, Standing};
use tokio::sync::{Semaphore, watch};

use super::connection::Connection;
use super::downlink::Downlink;
use super::endpoint::Endpoint;
use super::identity::cluster::OwnCluster;
use super::identity::state::IdentityState;
use super::link::BULK_BYTES;
use super::post_error::PostError;
use super::ring_results::RingCallError;
use super::send_queue::{ENVELOPE_MAX_REQUESTS, LaneRole, Pending, Queue};
use super::state::{Event, KnownState};
use super::view::{Contact, NodeView};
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

/// One node as this process knows it, under all ring documents that give it this name and URL.
#[derive(Debug)]
pub(super) struct Node {
    pub(super) endpoint: Endpoint,
    /// Notifies the requests that wait for the node to be identified.
    pub(super) identity_updates: watch::Sender<()>,

    /// By kind.
    queues: [Queue; MessageKind::ALL.len()],
    /// Requests per envelope, by kind: halved when a reply was too large to read, grown again by good replies.
    pub(super) batch_max: [AtomicUsize; MessageKind::ALL.len()],
    /// Envelopes with writes that wait for their response.
    pub(super) writes_in_flight: AtomicUsize,
    /// The records of a page, for scans and for other lists.
    pub(super) scan_records: Mutex<Window>,
    pub(super) list_records: Mutex<Window>,
    pub(super) calls: Semaphore,
    pub(super) background_calls: Semaphore,
    pub(super) long_calls: Semaphore,
    pub(super) idle_connections: Mutex<Vec<Connection>>,

    // These are shared by all nodes.
    pub(super) own: Arc<OwnCluster>,
    pub(super) newest: Arc<NewestRing>,
    pub(super) metrics: Arc<CoordinatorMetrics>,
    pub(super) downlink: Arc<Downlink>,
    updates: watch::Sender<()>,
}

impl Node {
    pub(super) fn new(
        backend: &Backend,
        own: Arc<OwnCluster>,
        newest: Arc<NewestRing>,
        metrics: Arc<CoordinatorMetrics>,
        updates: watch::Sender<()>,
        downlink: Arc<Downlink>,
    ) -> Self {
        let endpoint = own.endpoint(backend);
        if !own.identifies_nodes() {
            endpoint.apply(Event::Identified(IdentityState::Trusted));
        }
        Self {
            endpoint,
            identity_updates: watch::Sender::default(),
            queues: Default::default(),
            batch_max: MessageKind::ALL.map(|_| AtomicUsize::new(ENVELOPE_MAX_REQUESTS)),
            writes_in_flight: AtomicUsize::new(0),
            scan_records: Mutex::new(Window::new(u64::MAX, 1)),
            list_records: Mutex::new(Window::new(u64::MAX, 1)),
            calls: Semaphore::new(CALLS_PER_NODE),
            background_calls: Semaphore::new(BACKGROUND_CALLS_PER_NODE),
            long_calls: Semaphore::new(LONG_CALLS_PER_NODE),
            idle_connections: Mutex::default(),
            own,
            newest,
            metrics,
            downlink,
            updates,
        }
    }

    pub(super) const fn backend(&self) -> &Backend {
        &self.endpoint.backend
    }

    pub(super) fn view(&self) -> NodeView {
        self.endpoint.view()
    }

    /// The state is locked until the result is dropped.
    pub(super) fn state(&self) -> impl Deref<Target = KnownState> {
        self.endpoint.state()
    }

    /// Applies an event, and wakes the requests and workers that it concerns.
    pub(super) fn apply(&self, event: Event<'_>) {
        let is_report = matches!(event, Event::Responded(..) | Event::WriterResponded { .. });
        let is_identity = matches!(event, Event::Identified(_));
        let change = self.endpoint.apply(event);
        if is_identity {
            self.identity_updates.send_replace(());
        }
        if change.wakes_workers && is_report {
            self.join_cluster();
        }
        if change.wakes_workers || change.has_recovered {
            self.updates.send_replace(());
        }
    }

    pub(super) fn queue(&self, kind: MessageKind) -> &Queue {
        &self.queues[kind as usize]
    }

    /// The number of queued messages.
    pub(super) fn waiting(&self) -> usize {
        self.queues.iter().map(Queue::len).sum()
    }

    /// Whether it was last seen voting under this ring document. It never returns to an older one.
    pub(super) fn has_voted_under(&self, epoch: Epoch) -> bool {
        let report = self.state().last_report;
        report.is_some_and(|report| report.standing == Standing::Voting && report.epoch == epoch)
    }

    /// Describes its rejection of the last document sent to it, if any.
    pub(super) fn rejection(&self) -> Option<String> {
        // This runs for each message, so the usual case takes no lock.
        (self.view().contact == Contact::Excluded).then(|| self.state().rejection())?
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
        let reason = match (self.rejection(), reply) {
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
        let adoption = push.then(|| ring.adoption_for(&self.backend().name)).flatten();
        let confirmed = if push { self.confirm_name(ring).await? } else { None };
        let before = self.rejection();
        let reply = self.ring_call(ring.epoch(), adoption).await?;
        if confirmed.is_some() && reply.rejected.is_none() {
            self.apply(Event::NameConfirmed(confirmed));
        }
        if let Some(document) = &reply.document {
            let has_voted = self.state().commits.highest(reply.status.incarnation).is_some();
            self.newest.offer_from_node(document, has_voted);
        }
        if let Some(reason) = self.rejection() {
            if before.as_ref() != Some(&reason) {
                tracing::error!(node = %self.backend(), reason, "the node cannot be used");
            }
            self.apply(Event::Failed(&reason));
        }
        Ok(reply)
    }
}
