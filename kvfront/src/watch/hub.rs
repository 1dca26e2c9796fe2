//! Assigns each client to the topic of its prefix, and runs the feeds while there are watchers.

use std::collections::HashMap;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{FutureExt, TryFutureExt};
use parking_lot::Mutex;
use register::Key;
use service::{Heartbeat, Shutdown, Tasks};
use tokio::sync::{Notify, Semaphore, watch};
use tokio::task::yield_now;
use tokio::time::Instant;

use super::backlog::Backlog;
use super::feeds::{AwaitedNodes, Feeds};
use super::outage::REJECT_AFTER;
use super::topic::{Start, Topic};
use super::watcher::Watcher;
use super::{Client, Clients, Listener, Position, WatcherLimit};
use crate::coordinator::CoordinatorHandle;
use crate::model::response::OpError;

/// Topics that may take a step before other tasks run again.
const MAX_STEPS: usize = 32;
/// How long the tails are kept after the last watcher has gone.
const LINGER: Duration = Duration::from_secs(30);
/// The interval between two checks for watchers, and for a quorum.
const CHECK_EVERY: Duration = Duration::from_millis(500);
/// `/ready` turns to 503 when the loop has not checked for this long.
const MAX_SILENCE: Duration = Duration::from_secs(10);

/// The clients that a topic's task has not taken yet.
#[derive(Debug, Default)]
struct Inbox {
    arrivals: Vec<(Start, Client)>,
    wake: Arc<Notify>,
}

/// Serves all watchers, and follows the nodes while there are any.
#[derive(Debug)]
pub(crate) struct Hub {
    coordinators: Arc<CoordinatorHandle>,
    /// Under the newest ring document.
    feeds: watch::Sender<Arc<Feeds>>,
    pub(crate) clients: Arc<Clients>,
    /// By prefix. Each entry has a task, which removes it when it ends.
    topics: Mutex<HashMap<Key, Inbox>>,
    step_permits: Semaphore,
    /// Each listener holds a clone.
    listeners: Arc<()>,
    /// Changes when a watch starts.
    wanted: watch::Sender<()>,
}

impl Hub {
    /// Follows the nodes while there are watchers, until `tasks` shuts down.
    pub(crate) fn start(
        coordinators: Arc<CoordinatorHandle>,
        limit: WatcherLimit,
        tombstone_keep: Duration,
        tasks: &Tasks,
    ) -> Arc<Self> {
        let clients = Clients::new(limit, service::memory::limit_bytes(), Arc::clone(&coordinators.current().metrics));
        let hub = Arc::new(Self {
            feeds: watch::Sender::new(Arc::new(Feeds::new(
                coordinators.current(),
                Arc::clone(&clients),
                tombstone_keep,
            ))),
            clients,
            coordinators,
            topics: Mutex::default(),
            step_permits: Semaphore::new(MAX_STEPS),
            listeners: Arc::default(),
            wanted: watch::Sender::new(()),
        });
        let shared = Arc::clone(&hub);
        tasks.spawn("watch", MAX_SILENCE, move |beat, stop| async move {
            shared.run(&beat, &stop).await;
            shared.feeds().stop.stop();
        });
        hub
    }

    /// Waits until keys can be read, as long as a read would.
    ///
    /// # Errors
    /// As [`CoordinatorHandle::admit`], and during an [outage](super::outage).
    pub(crate) async fn ready(&self) -> Result<(), OpError> {
        drop(self.coordinators.admit(1).await.map_err(OpError::NotStarted)?);
        let feeds = self.feeds();
        if self.clients.outage.record(feeds.has_quorums()) < REJECT_AFTER {
            return Ok(());
        }
        let nodes = feeds.coordinator.describe_nodes(|node| !feeds.is_readable(node));
        Err(OpError::Refused(format!("a watch needs a quorum of nodes; unavailable: {nodes}")))
    }

    /// Sends a client the events of keys that start with `prefix`, from `position` on, or from now on.
    pub(crate) fn watch(self: &Arc<Self>, client: Client, prefix: Key, position: Option<Position>) {
        self.wanted.send_replace(());
        if let Some(position) = position {
            return self.join(client, prefix, Start::After(position));
        }
        let hub = Arc::clone(self);
        tokio::spawn(async move {
            let now = hub.current_position(AwaitedNodes::All).await;
            hub.join(client, prefix, Start::Now(now));
        });
    }

    fn join(self: &Arc<Self>, client: Client, prefix: Key, start: Start) {
        let mut topics = self.topics.lock();
        let inbox = topics.entry(prefix).or_insert_with_key(|prefix| {
            let inbox = Inbox::default();
            let (hub, prefix) = (Arc::clone(self), prefix.clone());
            let serve = Arc::clone(self).serve(prefix.clone(), Arc::clone(&inbox.wake));
            // After a panic, the clients that reconnect need a new task.
            tokio::spawn(
                AssertUnwindSafe(serve).catch_unwind().unwrap_or_else(move |_| drop(hub.topics.lock().remove(&prefix))),
            );
            inbox
        });
        inbox.arrivals.push((start, client));
        inbox.wake.notify_one();
    }

    /// Runs a topic until its last client has gone, or the service stops.
    async fn serve(self: Arc<Self>, prefix: Key, wake: Arc<Notify>) {
        let stop = self.feeds().stop.clone();
        let mut topic = Topic::new(prefix.clone(), wake);
        while let Some(arrivals) = self.take_arrivals(&prefix, &topic) {
            topic.step(self.feeds(), arrivals).await;
            tokio::select! {
                () = topic.wait() => {}
                () = stop.stopped() => {
                    self.topics.lock().remove(&prefix);
                    return;
                }
            }
            // A burst keeps one topic busy, and a ring change wakes thousands. Clients' requests must get through in between.
            let _permit = self.step_permits.acquire().await;
            yield_now().await;
        }
    }

    /// A topic's new clients. `None` if it has no clients at all; it is then removed under the same lock, so that none is left behind.
    fn take_arrivals(&self, prefix: &Key, topic: &Topic) -> Option<Vec<(Start, Client)>> {
        let mut topics = self.topics.lock();
        let arrivals = std::mem::take(&mut topics.get_mut(prefix)?.arrivals);
        if arrivals.is_empty() && topic.is_empty() {
            topics.remove(prefix);
            return None;
        }
        Some(arrivals)
    }

    /// Reports the changes of keys that start with `prefix` from now on, until the future is dropped or the service stops.
    pub(crate) async fn listen(&self, prefix: Key, listener: Arc<dyn Listener>) {
        let _listening = Arc::clone(&self.listeners);
        self.wanted.send_replace(());
        let position = self.current_position(AwaitedNodes::Sources).await;
        listener.started();
        let subscription = self.feeds().subscribe(&prefix, &Arc::default());
        Watcher::new(subscription, &position).run(listener).await;
    }

    fn is_watched(&self) -> bool {
        !self.clients.is_empty() || Arc::strong_count(&self.listeners) > 1
    }

    fn feeds(&self) -> Arc<Feeds> {
        Arc::clone(&self.feeds.borrow())
    }

    /// The current end of the feeds of the newest ring document.
    async fn current_position(&self, awaited: AwaitedNodes) -> Position {
        let mut newest = self.feeds.subscribe();
        loop {
            let feeds = Arc::clone(&newest.borrow_and_update());
            tokio::select! {
                position = feeds.current_position(awaited) => return position,
                Ok(()) = newest.changed() => {}
            }
        }
    }

    /// Creates the feeds of each ring document. The previous ones keep their tails, for watchers that have not finished reading them.
    async fn run(&self, beat: &Heartbeat, stop: &Shutdown) {
        loop {
            let (coordinator, mut feeds) = (self.coordinators.current(), self.feeds());
            let mut previous = None;
            if !Arc::ptr_eq(&coordinator, &feeds.coordinator) {
                feeds = feeds.switch_ring(coordinator);
                previous = Some(self.feeds.send_replace(Arc::clone(&feeds)));
            }
            tokio::select! {
                () = self.follow(&feeds, previous, beat, stop) => return,
                () = self.check_quorum_on_updates(&feeds) => {}
                () = feeds.coordinator.outdated() => {}
            }
        }
    }

    /// Notices the end of an outage at once. The periodic check alone would take two short outages for a long one.
    async fn check_quorum_on_updates(&self, feeds: &Feeds) {
        let mut updates = feeds.coordinator.transport.updates();
        while updates.changed().await.is_ok() {
            self.clients.record_quorum(feeds.has_quorums());
        }
    }

    /// Follows the nodes while there are watchers, until shutdown.
    async fn follow(&self, feeds: &Feeds, mut previous: Option<Arc<Feeds>>, beat: &Heartbeat, stop: &Shutdown) {
        let mut wanted = self.wanted.subscribe();
        loop {
            beat.ok();
            self.clients.record_quorum(feeds.has_quorums());
            if self.is_watched() {
                let tails_stop = stop.child();
                tokio::join!(feeds.follow(previous, &self.listeners, &tails_stop), async {
                    self.until_no_watchers(beat, stop).await;
                    tails_stop.stop();
                });
            }
            previous = None;
            tokio::select! {
                () = stop.stopped() => return,
                _ = wanted.changed() => {}
                () = tokio::time::sleep(CHECK_EVERY) => {}
            }
        }
    }

    async fn until_no_watchers(&self, beat: &Heartbeat, stop: &Shutdown) {
        let mut last_seen = Instant::now();
        while last_seen.elapsed() < LINGER {
            beat.ok();
            self.clients.record_quorum(self.feeds().has_quorums());
            self.feeds().backlogs.iter().for_each(Backlog::trim);
            if self.is_watched() {
                last_seen = Instant::now();
            }
            if !stop.sleep(CHECK_EVERY).await {
                return;
            }
        }
    }
}
