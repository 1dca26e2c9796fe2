//! The transport to the kvstores. Messages to one node are batched into an *envelope*, and sent by a *lane*: a task with one connection.
//!
//! Each message gets exactly one event back, in its operation's [`Mailbox`]: the reply, or a failure that says whether the node can have
//! received it. Nothing is ever sent twice.
//!
//! Whatever is queued for a node while an envelope is in flight goes out as the next one: large batches under load, no added delay when
//! idle. Reads and writes are queued separately, as reads do not wait for the disk. A second lane sends reads when many are waiting. Writes
//! have only one lane, so they arrive in queue order as long as each envelope gets its response: reordering blind writes to one key would
//! cost more than a second lane gains. Only large values have a lane of their own.
//!
//! - Every request passes through `request` and `connection` to an `endpoint`. `route` has its rules, and the table of exceptions.
//! - A Paxos message passes through `send_queue` and `exchange` first.
//! - Other requests: `calls`, `scan`, `ring_call`, `clock`, `damage`, `disk`, `refill`, and the long polls `changes` and `expired`.
//! - `view`: a node's lifecycle, and what it may be used for. `state`: the state machine behind that view. `contact_log`: its log.
//! - `link`: a node's measured speed and its timeouts. `congestion` and `downlink`: full links.
//! - `report`: a node's description of itself.
//! - `identity`: checks that a URL leads to the right node.
//! - `node`: the queues and limits of each node. `pool`: its tasks. `rejection`: a node's error responses.
//! - `post_error`: the failure of one request. `error`: a failure as the callers see it.

mod calls;
pub(crate) mod changes;
mod clock;
mod congestion;
mod connection;
mod contact_log;
mod damage;
mod disk;
mod downlink;
mod endpoint;
mod error;
mod exchange;
pub(crate) mod expired;
mod identity;
mod link;
mod node;
mod pool;
mod post_error;
mod refill;
mod rejection;
mod report;
mod request;
mod ring_call;
mod ring_results;
mod rollback;
mod room;
mod route;
#[cfg(test)]
mod route_tests;
mod scan;
mod send_queue;
mod state;
#[cfg(test)]
pub(crate) mod tests;
mod view;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use register::message::RingReply;
use register::paxos::proposer::Limits;
use register::reconfiguration::Adoption;
use register::timing::{QUEUE_WAIT_MS, WRITE_QUEUE_WAIT_MS};
use register::{Epoch, Key, Request};
use service::Shutdown;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use tokio_util::task::TaskTracker;

pub(crate) use self::calls::CallError;
pub(crate) use self::calls::KeyPage;
pub(crate) use self::congestion::{LinkPermit, Traffic};
pub(crate) use self::endpoint::Endpoint;
pub(crate) use self::error::{NodeError, check_source};
pub(crate) use self::identity::cluster::ForeignNode;
pub use self::identity::cluster::OwnCluster;
pub(crate) use self::link::{BULK_BYTES, SUSPECT_AFTER};
pub use self::ring_results::RingCallError;
pub(crate) use self::ring_results::RingReport;
pub(crate) use self::scan::ScanPage;
pub(crate) use self::send_queue::Mailbox;
pub(crate) use self::send_queue::Ticket;
pub use self::state::NodeStatus;
pub(crate) use self::view::{Contact, Lifecycle, NodeView, SpaceStatus, check_voting};

use self::link::EXCHANGE_TIMEOUT;
use self::node::MessageKind;
use self::pool::{Pool, StartedNode};
use self::send_queue::Pending;
use self::state::KnownState;
use crate::clocks::Clocks;
use crate::metrics::CoordinatorMetrics;
use crate::ring::{Backend, NewestRing, Ring};

/// The longest wait for the lanes at shutdown.
const STOP_TIMEOUT: Duration = Duration::from_millis(500);

/// The nodes of one ring document. Every message is sent under that document. A node's connections, queues and state are shared with the
/// transports of the other documents.
#[derive(Debug)]
pub struct Transport {
    ring: Arc<Ring>,
    nodes: Vec<Arc<StartedNode>>,
    clocks: Arc<Clocks>,
    pool: Arc<Pool>,
    all_clear: watch::Sender<bool>,
    /// The transport that took over from this one.
    next: OnceLock<Arc<Self>>,
}

impl Transport {
    /// Starts the lanes and the probe of each node of the newest ring. They run until [`Self::stop`].
    #[must_use]
    pub fn start(own: Arc<OwnCluster>, newest: Arc<NewestRing>, metrics: &Arc<CoordinatorMetrics>) -> Arc<Self> {
        let pool = Pool {
            newest,
            own,
            metrics: Arc::clone(metrics),
            updates: watch::Sender::default(),
            downlink: Arc::new(downlink::Downlink::new()),
            waiting_writes: tokio::sync::Mutex::default(),
            write_ended: tokio::sync::Notify::new(),
            tracker: TaskTracker::new(),
            stop: Shutdown::new(),
        };
        Self::of_newest(Arc::new(pool), &[])
    }

    fn of_newest(pool: Arc<Pool>, started: &[Arc<StartedNode>]) -> Arc<Self> {
        let ring = pool.newest.get();
        let node_of = |backend: &Backend| {
            let known = started.iter().find(|node| node.backend() == backend);
            known.cloned().unwrap_or_else(|| pool.start(backend))
        };
        Arc::new(Self {
            nodes: ring.backends().iter().map(node_of).collect(),
            ring,
            clocks: Arc::clone(&pool.own.clocks),
            pool,
            all_clear: watch::Sender::new(false),
            next: OnceLock::new(),
        })
    }

    /// The ring that it sends under.
    #[must_use]
    pub(crate) fn ring(&self) -> &Arc<Ring> {
        &self.ring
    }

    /// The newest ring that this kvfront knows.
    #[must_use]
    pub(crate) fn newest(&self) -> &NewestRing {
        &self.pool.newest
    }

    pub(crate) fn own_cluster(&self) -> &OwnCluster {
        &self.pool.own
    }

    /// True once this kvfront knows a newer ring. That is so before a message fails because the node has one.
    #[must_use]
    pub(crate) fn is_outdated(&self) -> bool {
        !self.pool.newest.is(&self.ring)
    }

    /// The transport of the newest ring.
    #[must_use]
    pub(crate) fn latest(self: &Arc<Self>) -> Arc<Self> {
        let mut latest = self;
        while latest.is_outdated() {
            latest = latest.next.get_or_init(|| Self::of_newest(Arc::clone(&latest.pool), &latest.nodes));
        }
        Arc::clone(latest)
    }

    /// Fetches a node's ring document, and adopts it if it is newer.
    ///
    /// # Errors
    /// There was no usable response in time.
    pub async fn fetch_ring(&self, node: usize) -> Result<RingReply, RingCallError> {
        self.nodes[node].fetch_ring(&self.ring, false).await
    }

    /// Like [`Self::fetch_ring`], but first sends the node this document, unless it is document 1.
    ///
    /// # Errors
    /// There was no usable response in time.
    pub(crate) async fn push_ring(&self, node: usize) -> Result<RingReply, RingCallError> {
        self.nodes[node].fetch_ring(&self.ring, true).await
    }

    /// Whether the node must be sent this document even if it has it: it rejected the last one, or its name is unconfirmed.
    #[must_use]
    pub(crate) fn needs_ring_push(&self, node: usize) -> bool {
        let node = &self.nodes[node];
        node.rejection().is_some() || node.is_unconfirmed(self.ring.document())
    }

    /// Waits until each node of the newest ring has responded or failed once, or for `limit`. Until then a new node counts as suspected.
    pub(crate) async fn until_tried(self: &Arc<Self>, limit: Duration) {
        let mut updates = self.updates();
        let is_tried = |state: &KnownState| state.last_response.is_some() || state.failure.is_some();
        let are_tried = |(): &()| self.latest().nodes.iter().all(|node| is_tried(&node.state()));
        drop(timeout(limit, updates.wait_for(are_tried)).await);
    }

    /// A ring call to any address, over a new connection. The document in the response is not adopted.
    ///
    /// # Errors
    /// There was no usable response in time.
    pub(crate) async fn probe(
        &self,
        backend: &Backend,
        adoption: Option<Adoption>,
    ) -> Result<RingReply, RingCallError> {
        self.pool.own.probe(backend, self.ring.epoch(), adoption).await
    }

    /// A node's last response to a ring call, under whichever document. `None` before the first.
    #[must_use]
    pub(crate) fn ring_report(&self, node: usize) -> Option<RingReport> {
        self.nodes[node].state().ring_report.clone()
    }

    /// Queues one message whose ticket the caller has made.
    pub(crate) fn send_ticket(&self, node: usize, key: Key, request: Request, ticket: Ticket, sender: Sender) {
        let (kind, pending) = sender.pending(self.ring.epoch(), key, request, ticket, Instant::now());
        self.nodes[node].queue(kind).push_all(&mut vec![pending]);
    }

    /// Queues one message of background work. Its reply or failure arrives in `mailbox`, exactly once.
    pub(crate) fn send(
        &self,
        node: usize,
        key: Key,
        request: Request,
        mailbox: &Arc<Mailbox>,
        round: u32,
        rank: usize,
    ) {
        let ticket = Ticket::new(Arc::clone(mailbox), 0, round, rank);
        self.send_ticket(node, key, request, ticket, Sender::Background);
    }

    /// An empty buffer for messages that are to be queued together.
    pub(crate) fn outbox(&self) -> Outbox {
        Outbox {
            epoch: self.ring.epoch(),
            queues: std::iter::repeat_with(Vec::new).take(self.nodes.len() * MessageKind::ALL.len()).collect(),
        }
    }

    /// Queues messages, each as [`Self::send`] does; those for one node go out together. The outbox is left empty.
    pub(crate) fn send_all(&self, outbox: &mut Outbox) {
        for (index, pending) in outbox.queues.iter_mut().enumerate() {
            if !pending.is_empty() {
                let (node, kind) = (index / MessageKind::ALL.len(), MessageKind::ALL[index % MessageKind::ALL.len()]);
                self.nodes[node].queue(kind).push_all(pending);
            }
        }
    }

    /// The clock that stamps and checks what is exchanged.
    #[must_use]
    pub(crate) fn clocks(&self) -> &Arc<Clocks> {
        &self.clocks
    }

    /// The current view of a node, which decides what it may be used for.
    pub(crate) fn view(&self, node: usize) -> NodeView {
        self.nodes[node].view()
    }

    /// A copy of all that is known of a node. Gets and puts use only [`Self::view`].
    pub(crate) fn state(&self, node: usize) -> KnownState {
        self.nodes[node].state().clone()
    }

    /// True once a node has voted, and its clock has been learnt.
    #[must_use]
    pub(crate) fn is_clock_known(&self, node: usize) -> bool {
        self.nodes[node].state().is_clock_known
    }

    /// The number of nodes.
    #[must_use]
    pub fn len(&self) -> usize {
        self.nodes.len()
    }

    /// True when there are no nodes, which a ring does not allow.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.nodes.is_empty()
    }

    /// A node's status, and the number of messages queued for it.
    #[must_use]
    pub(crate) fn status(&self, node: usize) -> (NodeStatus, usize) {
        let is_time_confirmed = self.clocks.is_confirmed();
        let status = self.nodes[node].state().status(Instant::now(), is_time_confirmed);
        (status, self.queued(node))
    }

    /// The number of messages that wait for a node.
    pub(crate) fn queued(&self, node: usize) -> usize {
        self.nodes[node].waiting()
    }

    /// Notifies when a suspected node recovers, and when a node's incarnation or standing changes.
    #[must_use]
    pub(crate) fn updates(&self) -> watch::Receiver<()> {
        self.pool.updates.subscribe()
    }

    /// Whether this ring is settled, and at the last status poll every node voted and was [all clear](kv_api::NodeReport::is_all_clear).
    pub(crate) fn all_clear(&self) -> watch::Receiver<bool> {
        self.all_clear.subscribe()
    }

    pub(crate) fn set_all_clear(&self, is_clear: bool) {
        self.all_clear.send_if_modified(|known| std::mem::replace(known, is_clear) != is_clear);
    }

    /// Stops lanes and probes. Messages in flight fail as possibly delivered.
    pub async fn stop(&self) {
        self.pool.stop.stop();
        self.pool.tracker.close();
        if timeout(STOP_TIMEOUT, self.pool.tracker.wait()).await.is_err() {
            tracing::warn!("timed out closing the connections to the nodes");
        }
    }
}

/// Messages that are to be queued together. Those still in it when it is dropped fail as maybe delivered.
#[derive(Debug)]
pub(crate) struct Outbox {
    epoch: Epoch,
    /// By node, and for each by kind.
    queues: Vec<Vec<Pending>>,
}

impl Outbox {
    pub(crate) fn add(
        &mut self,
        node: usize,
        key: Key,
        request: Request,
        ticket: Ticket,
        sender: Sender,
        now: Instant,
    ) {
        let (kind, pending) = sender.pending(self.epoch, key, request, ticket, now);
        self.queues[node * MessageKind::ALL.len() + kind as usize].push(pending);
    }
}

/// The sender of a message. It decides the message's lane, and how long it may be queued.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Sender {
    /// An operation with this deadline.
    Operation(Instant),
    /// A get of a large value, with its deadline.
    LargeGet(Instant),
    /// Background work. Its small writes join those of clients, to share their syncs.
    Background,
    /// Background work on a large value. Even a prepare returns it.
    Bulk,
}

impl Sender {
    fn pending(self, epoch: Epoch, key: Key, request: Request, ticket: Ticket, now: Instant) -> (MessageKind, Pending) {
        let soon = now + Duration::from_millis(QUEUE_WAIT_MS);
        let (give_up_at, is_bulk) = match self {
            Self::Operation(deadline) if request.is_read() => (soon.min(deadline), false),
            Self::Operation(deadline) => {
                let margin = Duration::from_millis(Limits::default().deadline_ms - WRITE_QUEUE_WAIT_MS);
                (soon.clamp(deadline - margin, deadline), false)
            }
            Self::LargeGet(deadline) => (deadline, true),
            Self::Background => (now + EXCHANGE_TIMEOUT, request.is_read()),
            Self::Bulk => (now + EXCHANGE_TIMEOUT, true),
        };
        let pending = Pending::new(epoch, key, request, give_up_at, ticket);
        (MessageKind::of(&pending, is_bulk), pending)
    }
}
