//! One watch in etcd, and the clients that it serves.

use std::collections::HashMap;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::{self, BoxStream, StreamExt};
use register::{Key, State};
use tokio::time::{Instant, sleep_until};

use super::super::store::Store;
use super::changes::{Change, Changes, Loss, Update};
use super::position::{ChangeIndex, Position};
use crate::metrics::CoordinatorMetrics;
use crate::model::key_space::KeySpace;
use crate::watch::{Client, Clients, PrefixMap, event};

/// Most responses of etcd that are sent on as one chunk. They queue up during a large fan-out.
const MAX_UPDATES: usize = 256;
/// No further response is added once they have this many bytes.
const MAX_UPDATE_BYTES: usize = 1 << 20;
/// The cause of every gap on etcd, for the metrics.
const GAP_CAUSE: &str = "forgotten";

/// A client and its position.
pub(super) struct Subscriber {
    pub(super) client: Client,
    pub(super) prefix: Key,
    /// While it is in a feed, the later of this and the feed's position counts.
    pub(super) position: Position,
    pub(super) last_sent: Instant,
}

impl Subscriber {
    pub(super) async fn send_position(&mut self, metrics: &CoordinatorMetrics) {
        let mut text = String::new();
        event::position(&mut text, &self.position);
        metrics.watch_events("position", 1);
        self.send(text.into()).await;
    }

    pub(super) async fn send_gap(&mut self, loss: Loss, now: Position, metrics: &CoordinatorMetrics) {
        let mut text = String::new();
        event::gap(&mut text, loss.reason(), &now);
        metrics.watch_gaps(GAP_CAUSE, 1);
        self.position = now;
        self.send(text.into()).await;
    }

    async fn send(&mut self, chunk: Bytes) {
        self.last_sent = Instant::now();
        self.client.push(chunk).await;
    }

    fn advance_to(&mut self, index: ChangeIndex) {
        self.position.index = self.position.index.max(index);
    }
}

/// The events of one prefix.
#[derive(Default)]
struct Chunk {
    text: String,
    /// The index of each event, and its offset in the text.
    events: Vec<(ChangeIndex, usize)>,
    /// The indexes of the gap events.
    gaps: Vec<ChangeIndex>,
}

impl Chunk {
    fn add(&mut self, change: &Change, cluster: u64) {
        let position = Position { cluster, index: change.resume_at };
        self.events.push((change.index, self.text.len()));
        if let Some(state) = &change.state {
            event::change(&mut self.text, &change.key, state, false, &position);
        } else {
            event::gap(&mut self.text, "a key was written by another program", &position);
            self.gaps.push(change.index);
        }
    }

    /// Sends each subscriber the events after its position.
    async fn send(self, subscribers: &mut [Subscriber], all: &Clients, metrics: &CoordinatorMetrics) {
        let text = all.memory.chunk(self.text);
        for subscriber in subscribers {
            let after = subscriber.position.index;
            let events = &self.events[self.events.partition_point(|(index, _)| *index <= after)..];
            let Some(&(_, offset)) = events.first() else { continue };
            let gaps = self.gaps.iter().filter(|index| **index > after).count();
            if gaps > 0 {
                metrics.watch_gaps(GAP_CAUSE, gaps);
            }
            metrics.watch_events("change", events.len() - gaps);
            subscriber.send(text.slice(offset..)).await;
        }
    }
}

/// See the [module](self).
pub(super) struct Feed<'a> {
    /// All changes up to here were sent.
    pub(super) position: Position,
    pub(super) opens_at: Instant,
    updates: BoxStream<'a, Update>,
    subscribers: PrefixMap<Vec<Subscriber>>,
    metrics: &'a CoordinatorMetrics,
}

impl<'a> Feed<'a> {
    pub(super) fn new(
        store: &'a Store,
        metrics: &'a CoordinatorMetrics,
        space: KeySpace,
        position: Position,
        opens_at: Instant,
    ) -> Self {
        let changes = Changes::after(store, space, position);
        let updates = stream::unfold(changes, move |mut changes| async move {
            if Instant::now() < opens_at {
                sleep_until(opens_at).await;
            }
            Some((changes.next().await, changes))
        });
        Self { position, opens_at, updates: updates.boxed(), subscribers: PrefixMap::default(), metrics }
    }

    /// The updates that have arrived, as many as make one chunk.
    pub(super) fn poll_updates(&mut self, cx: &mut Context<'_>) -> Poll<Vec<Update>> {
        let (mut updates, mut bytes) = (Vec::new(), 0);
        while updates.len() < MAX_UPDATES
            && bytes < MAX_UPDATE_BYTES
            && let Poll::Ready(Some(update)) = self.updates.poll_next_unpin(cx)
        {
            if let Update::Changes(changes, _) = &update {
                bytes += changes.iter().flat_map(|change| &change.state).map(State::size_bytes).sum::<usize>();
            }
            updates.push(update);
        }
        if updates.is_empty() { Poll::Pending } else { Poll::Ready(updates) }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.subscribers.is_empty()
    }

    /// Adds a subscriber that is not behind this feed.
    pub(super) fn add(&mut self, subscriber: Subscriber) {
        let prefix = subscriber.prefix.as_text();
        self.subscribers.get_or_insert_with(prefix, || Vec::with_capacity(1)).push(subscriber);
    }

    /// Takes over the subscribers of a feed that is not behind this one.
    pub(super) fn absorb(&mut self, other: Self) {
        for subscriber in other.into_subscribers() {
            self.add(subscriber);
        }
    }

    pub(super) fn into_subscribers(self) -> Vec<Subscriber> {
        let mut subscribers: Vec<_> = self.subscribers.into_values().flatten().collect();
        for subscriber in &mut subscribers {
            subscriber.advance_to(self.position.index);
        }
        subscribers
    }

    /// Sends the changes up to `end` to the matching subscribers. Removes and returns those whose queues are full.
    pub(super) async fn send(&mut self, changes: &[Change], end: ChangeIndex, all: &Clients) -> Vec<Subscriber> {
        let mut matches: HashMap<&str, Vec<&Change>> = HashMap::new();
        for change in changes {
            self.subscribers.for_each_match(change.key.as_text(), |prefix, _| {
                matches.entry(prefix).or_default().push(change);
            });
        }
        let mut slow = Vec::new();
        for (prefix, changes) in matches {
            if let Some(subscribers) = self.subscribers.get_mut(prefix) {
                slow.extend(subscribers.extract_if(.., |subscriber| subscriber.client.is_full()));
                subscribers.retain(|subscriber| !subscriber.client.is_closed());
                if subscribers.is_empty() {
                    continue;
                }
                all.wait_for_room().await;
                let mut chunk = Chunk::default();
                for change in changes {
                    chunk.add(change, self.position.cluster);
                }
                chunk.send(subscribers, all, self.metrics).await;
            }
        }
        for subscriber in &mut slow {
            subscriber.advance_to(self.position.index);
        }
        self.position.index = end;
        slow
    }

    /// Drops disconnected clients, and sends a heartbeat to those that have received nothing for `silence`.
    pub(super) async fn sweep(&mut self, silence: Duration) {
        let (now, mut unwatched) = (Instant::now(), Vec::new());
        for (prefix, subscribers) in self.subscribers.iter_mut() {
            subscribers.retain(|subscriber| !subscriber.client.is_closed());
            if subscribers.is_empty() {
                unwatched.push(prefix.clone());
            }
            for subscriber in subscribers {
                if now >= subscriber.last_sent + silence && !subscriber.client.is_full() {
                    subscriber.advance_to(self.position.index);
                    subscriber.send_position(self.metrics).await;
                }
            }
        }
        for prefix in unwatched {
            self.subscribers.remove(&prefix);
        }
    }
}
