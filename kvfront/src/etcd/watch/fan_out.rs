//! Serves all clients that watch keys, or all that watch locks, from a few watches in etcd.
//!
//! The first feed is up to date, and no feed waits for a client. A client that resumes, or that reads again after its queue was full, joins
//! the newest feed that is not ahead of it. If there is none, one is opened. A feed ends when it reaches the one before it.

use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use service::Shutdown;
use tokio::sync::{Notify, mpsc};
use tokio::task::yield_now;
use tokio::time::{Instant, MissedTickBehavior, interval};

use super::super::store::Store;
use super::changes::{Loss, Update};
use super::feed::{Feed, Subscriber};
use super::position::Position;
use crate::metrics::CoordinatorMetrics;
use crate::model::key_space::KeySpace;
use crate::watch::{Clients, HEARTBEAT_EVERY};

/// Most feeds, each with a connection to etcd; fewer with little memory. At the limit, the last one starts again further back.
const MAX_FEEDS: usize = 8;
/// A feed for clients that are behind opens this late, so that those who reconnect together share it.
const GATHER_FOR: Duration = Duration::from_millis(50);
/// How often heartbeats are sent and disconnected clients dropped.
const SWEEP_EVERY: Duration = Duration::from_millis(500);
/// Most new clients added between two updates.
const MAX_ARRIVALS: usize = 1_024;

/// A new client, and etcd's position at its arrival.
pub(super) type Arrival = (Subscriber, Position);

/// See the [module](self).
pub(super) struct FanOut<'a> {
    store: &'a Store,
    metrics: &'a CoordinatorMetrics,
    clients: &'a Clients,
    space: KeySpace,
    /// Newest first.
    feeds: Vec<Feed<'a>>,
    /// Clients with a full queue. etcd keeps their changes, until it is compacted.
    slow: Vec<Subscriber>,
    has_room: Arc<Notify>,
}

impl<'a> FanOut<'a> {
    pub(super) fn new(
        store: &'a Store,
        metrics: &'a CoordinatorMetrics,
        clients: &'a Clients,
        space: KeySpace,
    ) -> Self {
        Self { store, metrics, clients, space, feeds: Vec::new(), slow: Vec::new(), has_room: Arc::default() }
    }

    /// Runs until the engine stops.
    pub(super) async fn run(mut self, mut arrivals: mpsc::UnboundedReceiver<Arrival>, stop: &Shutdown) {
        let mut sweeps = interval(SWEEP_EVERY);
        sweeps.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let (mut arrived, mut next_feed) = (Vec::new(), 0);
        loop {
            tokio::select! {
                () = stop.stopped() => return,
                1.. = arrivals.recv_many(&mut arrived, MAX_ARRIVALS) => self.admit(std::mem::take(&mut arrived)),
                () = self.has_room.notified() => self.resume_slow(),
                _ = sweeps.tick() => self.sweep().await,
                (feed, updates) = std::future::poll_fn(|cx| poll_feeds(&mut self.feeds, next_feed, cx)) => {
                    self.apply(feed, updates).await;
                    next_feed = feed + 1;
                    yield_now().await;
                }
            }
        }
    }

    fn admit(&mut self, arrivals: Vec<Arrival>) {
        for (subscriber, now) in arrivals {
            if self.feeds.is_empty() {
                self.feeds.push(Feed::new(self.store, self.metrics, self.space, now, Instant::now()));
            }
            subscriber.client.report_to(&self.has_room);
            self.assign(subscriber);
        }
    }

    fn resume_slow(&mut self) {
        for subscriber in std::mem::take(&mut self.slow) {
            self.assign(subscriber);
        }
    }

    fn assign(&mut self, subscriber: Subscriber) {
        if subscriber.client.is_full() {
            return self.slow.push(subscriber);
        }
        if subscriber.client.is_closed() {
            return;
        }
        let position = subscriber.position;
        if let Some(feed) = self.feeds.iter_mut().find(|feed| feed.position.leads_to(position)) {
            return feed.add(subscriber);
        }
        let max_feeds = self.clients.memory.catch_ups.clamp(2, MAX_FEEDS);
        let (now, is_at_limit) = (Instant::now(), self.feeds.len() >= max_feeds);
        let replaced =
            self.feeds.pop_if(|last| position.leads_to(last.position) && (is_at_limit || now < last.opens_at));
        let planned = replaced.as_ref().map(|feed| feed.opens_at).filter(|at| now < *at);
        let mut feed = Feed::new(self.store, self.metrics, self.space, position, planned.unwrap_or(now + GATHER_FOR));
        if let Some(replaced) = replaced {
            feed.absorb(replaced);
        }
        feed.add(subscriber);
        self.feeds.push(feed);
    }

    async fn apply(&mut self, index: usize, updates: Vec<Update>) {
        let (mut changes, mut end, mut lost) = (Vec::new(), self.feeds[index].position.index, None);
        for update in updates {
            match update {
                Update::Changes(more, after) => {
                    changes.extend(more);
                    end = after;
                }
                Update::Lost(loss, now) => {
                    lost = Some((loss, now));
                    break;
                }
            }
        }
        let slow = self.feeds[index].send(&changes, end, self.clients).await;
        self.slow.extend(slow);
        if let Some((loss, now)) = lost {
            self.close_lost_feed(index, loss, now).await;
        } else if index > 0 && self.feeds[index - 1].position.leads_to(self.feeds[index].position) {
            let feed = self.feeds.remove(index);
            self.feeds[index - 1].absorb(feed);
        }
    }

    /// Ends a feed that etcd cannot continue. Clients that were far enough ahead of it have lost nothing.
    async fn close_lost_feed(&mut self, index: usize, loss: Loss, now: Position) {
        let subscribers = self.feeds.remove(index).into_subscribers();
        if index == 0 {
            self.feeds.insert(0, Feed::new(self.store, self.metrics, self.space, now, Instant::now()));
        }
        for mut subscriber in subscribers {
            if loss.affects(subscriber.position.index) {
                subscriber.send_gap(loss, now, self.metrics).await;
            }
            self.assign(subscriber);
        }
    }

    async fn sweep(&mut self) {
        for feed in &mut self.feeds {
            feed.sweep(HEARTBEAT_EVERY.saturating_sub(SWEEP_EVERY)).await;
        }
        // The first feed stays while there are watchers, so that a new client never waits for one that is catching up.
        let mut keeps_first = !self.slow.is_empty() || self.feeds.iter().any(|feed| !feed.is_empty());
        self.feeds.retain(|feed| std::mem::take(&mut keeps_first) || !feed.is_empty());
    }
}

/// Polls the feeds in turn, beginning with `first`, so that a busy one starves no other.
fn poll_feeds(feeds: &mut [Feed<'_>], first: usize, cx: &mut Context<'_>) -> Poll<(usize, Vec<Update>)> {
    for offset in 0..feeds.len() {
        let index = (first + offset) % feeds.len();
        if let Poll::Ready(updates) = feeds[index].poll_updates(cx) {
            return Poll::Ready((index, updates));
        }
    }
    Poll::Pending
}
