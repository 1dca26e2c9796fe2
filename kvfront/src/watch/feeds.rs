//! The change feeds of all nodes of one ring version, shared by all watchers of this kvfront.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use register::{Ballot, HlcTime, Key};
use service::Shutdown;
use tokio::sync::{Notify, Semaphore, SemaphorePermit, watch};
use tokio::time::{Instant, timeout};

use super::backlog::Backlog;
use super::client::Clients;
use super::pace::Pace;
use super::position::{Cursor, Position, RingMark};
use super::ring_view::RingView;
use super::tail::{MAX_BYTES, Tail};
use crate::coordinator::Coordinator;

/// The time that a new watcher waits for a first response from every node.
const FIRST_RESPONSE_TIMEOUT: Duration = Duration::from_millis(500);
/// Maximum concurrent resolving reads of all watchers together.
const MAX_RESOLUTIONS: usize = 128;
/// A key takes one more permit per this many bytes, because resolving it reads all its replicas.
const RESOLUTION_BYTES: usize = 32 << 10;
/// The longest time from a delete's ballot to its acceptance, in milliseconds: a request's deadline, and the skew of two clocks.
const ACCEPTED_WITHIN_MS: u64 = 3_000;

/// The nodes whose first response a new watcher waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum AwaitedNodes {
    All,
    /// Only those that respond and vote. The watcher starts sooner, but may get a few changes from before its start.
    Sources,
}

/// One [`Tail`] for each node of one ring document, and what watchers need to read them.
#[derive(Debug)]
pub(super) struct Feeds {
    pub(super) coordinator: Arc<Coordinator>,
    pub(super) ring: RingView,
    pub(super) tails: Vec<Tail>,
    pub(super) backlogs: Vec<Backlog>,
    pub(super) clients: Arc<Clients>,
    /// `TOMBSTONE_KEEP_SEC`.
    tombstone_keep: Duration,
    resolutions: Semaphore,
    /// The feeds under the next document. A watcher passes through each, because only their tails have the last changes of leaving nodes.
    pub(super) next: OnceLock<Arc<Self>>,
    /// Changes whenever a tail has grown.
    moved: watch::Sender<()>,
    /// The time of the last [`Self::request_short_polls`].
    short_polls_requested_at: watch::Sender<Instant>,
    /// Zero of [`Self::ms_of`].
    pub(super) started: Instant,
    /// Ends all watchers.
    pub(super) stop: Shutdown,
}

/// While it exists, `wake` is notified of the changes of a prefix, and of the next feeds.
pub(super) struct Subscription {
    pub(super) feeds: Arc<Feeds>,
    /// The prefix of the watched keys, including their key space.
    pub(super) prefix: Key,
    pub(super) wake: Arc<Notify>,
}

impl Drop for Subscription {
    fn drop(&mut self) {
        for tail in &self.feeds.tails {
            tail.unsubscribe(&self.prefix, &self.wake);
        }
    }
}

impl Feeds {
    pub(super) fn new(coordinator: Arc<Coordinator>, clients: Arc<Clients>, tombstone_keep: Duration) -> Self {
        let (nodes, memory) = (coordinator.transport.len(), &clients.memory);
        let per_node = |bytes: usize| (bytes / nodes).min(MAX_BYTES);
        Self {
            tails: (0..nodes).map(|_| Tail::new(per_node(memory.tails_bytes))).collect(),
            backlogs: (0..nodes).map(|node| Backlog::new(node, per_node(memory.backlogs_bytes))).collect(),
            clients,
            tombstone_keep,
            resolutions: Semaphore::new(MAX_RESOLUTIONS),
            next: OnceLock::new(),
            ring: RingView::of(coordinator.ring.document()),
            coordinator,
            moved: watch::Sender::new(()),
            short_polls_requested_at: watch::Sender::new(Instant::now()),
            started: Instant::now(),
            stop: Shutdown::new(),
        }
    }

    /// Creates the feeds under a later document, with the same clock and shutdown signal, and wakes the watchers to move there.
    pub(super) fn switch_ring(&self, coordinator: Arc<Coordinator>) -> Arc<Self> {
        let next = self.next.get_or_init(|| {
            Arc::new(Self {
                started: self.started,
                stop: self.stop.clone(),
                ..Self::new(coordinator, Arc::clone(&self.clients), self.tombstone_keep)
            })
        });
        self.tails.iter().for_each(Tail::wake_all);
        Arc::clone(next)
    }

    pub(super) fn subscribe(self: &Arc<Self>, prefix: &Key, wake: &Arc<Notify>) -> Subscription {
        for tail in &self.tails {
            tail.subscribe(prefix, wake);
        }
        Subscription { feeds: Arc::clone(self), prefix: prefix.clone(), wake: Arc::clone(wake) }
    }

    /// Follows all nodes until shutdown. The tails begin where the `previous` ones end, so that watchers need no request to move on.
    pub(super) async fn follow(&self, previous: Option<Arc<Self>>, listeners: &Arc<()>, stop: &Shutdown) {
        let start_of = move |node: usize| {
            let previous = previous.as_ref()?;
            previous.tails[previous.ring.node(self.ring.nodes[node].name_hash)?].end()
        };
        let tails = self.tails.iter().enumerate();
        let pace =
            || Pace::new(self.coordinator.transport.all_clear(), self.short_polls_requested_at.subscribe(), listeners);
        let follow =
            tails.map(move |(node, tail)| tail.run(&self.coordinator, node, start_of(node), pace(), &self.moved, stop));
        futures_util::future::join_all(follow).await;
    }

    /// Makes the tails advance soon, even if nothing is committed.
    pub(super) fn request_short_polls(&self) {
        self.short_polls_requested_at.send_replace(Instant::now());
    }

    /// Waits for the permits to resolve a key of this size.
    pub(super) async fn resolution_permit(&self, bytes: usize) -> Option<SemaphorePermit<'_>> {
        let weight = u32::try_from((1 + bytes / RESOLUTION_BYTES).min(MAX_RESOLUTIONS)).ok()?;
        self.resolutions.acquire_many(weight).await.ok()
    }

    /// The current end of all feeds.
    pub(super) async fn current_position(&self, awaited: AwaitedNodes) -> Position {
        let newest = self.coordinator.clocks.tick();
        let mut moved = self.moved.subscribe();
        let is_awaited = |node: usize| {
            !self.ring.is_learner(node)
                && (awaited == AwaitedNodes::All || self.coordinator.transport.view(node).is_source())
        };
        let all_known = async {
            while (0..self.tails.len()).any(|node| is_awaited(node) && self.tails[node].end().is_none()) {
                if moved.changed().await.is_err() {
                    return;
                }
            }
        };
        // For a node that is unreachable, start at its last known position.
        let _ = timeout(FIRST_RESPONSE_TIMEOUT, all_known).await;
        let cursors_of = |is_member: bool| {
            let nodes = self.ring.nodes.iter().enumerate();
            let nodes = nodes.filter(move |(_, view)| view.is_member == is_member);
            nodes.filter_map(|(node, view)| Some((view.name_hash, self.end(node)?)))
        };
        let mut cursors: Vec<_> = cursors_of(true).collect();
        let mark = RingMark { number: self.ring.number, members: cursors.len(), cover: self.ring.cover() };
        cursors.extend(cursors_of(false));
        Position {
            newest,
            cursors,
            complete_up_to: self.tails.iter().filter_map(Tail::as_of).max().unwrap_or_default(),
            ring: Some(mark),
            ..Position::default()
        }
    }

    /// The last known end of a node's feed.
    pub(super) fn end(&self, node: usize) -> Option<Cursor> {
        self.tails[node].end().or_else(|| {
            let status = self.coordinator.transport.status(node).0;
            let (incarnation, commit) = status.incarnation.zip(status.commit)?;
            Some(Cursor { incarnation, commit, run: None })
        })
    }

    /// Whether a node responds and votes.
    pub(super) fn is_readable(&self, node: usize) -> bool {
        self.coordinator.transport.view(node).serves_reads()
    }

    /// The names of the nodes that are not readable.
    pub(super) fn unreadable(&self) -> Vec<Arc<str>> {
        let nodes = self.coordinator.ring.backends().iter().enumerate();
        nodes.filter(|(node, _)| !self.is_readable(*node)).map(|(_, backend)| Arc::clone(&backend.name)).collect()
    }

    /// Whether most keys have a readable quorum.
    pub(super) fn has_quorums(&self) -> bool {
        self.coordinator.ring.has_most_quorums(|node| self.is_readable(node))
    }

    /// A node with this floor and clock has collected no tombstone that it accepted after the returned time. The floor alone would give a
    /// late time after each restart, because hinted handoff raises it too.
    pub(super) fn collected_up_to(&self, floor: Ballot, clock: HlcTime) -> HlcTime {
        if floor.is_zero() {
            return HlcTime::ZERO;
        }
        let keep_ms = crate::clocks::millis(self.tombstone_keep);
        let ballot_ms = floor.time.unix_ms().min(clock.unix_ms().saturating_sub(keep_ms));
        HlcTime::from_unix_ms(ballot_ms + ACCEPTED_WITHIN_MS).min(clock)
    }

    /// A clock for waits, in milliseconds.
    pub(super) fn ms_of(&self, at: Instant) -> u64 {
        u64::try_from(at.duration_since(self.started).as_millis()).unwrap_or(u64::MAX)
    }
}
