//! All clients of one prefix, served by one task.
//!
//! Clients at the same position form a group with one [`Watcher`], so each change is decided and serialized once for them. Usually there
//! is one group. Clients that resume start another, and clients that stop reading are split off with a copy of the watcher, so that they
//! delay nobody and miss nothing. Groups are combined again once they have caught up.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use register::Key;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

use super::HEARTBEAT_EVERY;
use super::client::{Client, Clients, SHED_EVERY};
use super::feeds::Feeds;
use super::memory::Charge;
use super::position::Position;
use super::sink::{Broadcast, SlowClients};
use super::watcher::Watcher;

/// Resuming clients start in batches this far apart. After a kvfront fails, most of its clients return with the same position.
const RESUME_EVERY: Duration = Duration::from_millis(50);
/// Distinct positions in one such batch.
const MAX_RESUMES: usize = 64;
/// The longest pause between attempts to combine groups.
const COMBINE_EVERY: Duration = Duration::from_millis(300);
/// A group is compared with this many others at most, which keeps an attempt linear.
const MAX_COMPARED: usize = 8;

/// A client's starting position.
#[derive(Debug)]
pub(super) enum Start {
    /// With a group that is up to date, or else at this current position.
    Now(Position),
    After(Position),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Progress {
    /// Nothing can be delivered now.
    Waiting,
    Busy,
    /// The queues of all clients are full.
    Blocked,
    /// The memory for queues is used up.
    OutOfMemory,
}

struct Group {
    watcher: Watcher,
    clients: Broadcast,
    progress: Progress,
    /// The events of the last step, until they are sent.
    chunk: Option<Bytes>,
    /// The memory of the watcher while it is blocked.
    held: Option<Charge>,
    heartbeat_at: Instant,
    /// The watcher relies on a position that a client sent. New clients must not depend on that.
    is_resumed: bool,
}

impl Group {
    fn new(watcher: Watcher, clients: Broadcast, is_resumed: bool) -> Self {
        Self {
            watcher,
            clients,
            progress: Progress::Busy,
            chunk: None,
            held: None,
            heartbeat_at: Instant::now() + HEARTBEAT_EVERY,
            is_resumed,
        }
    }

    /// Produces at most one chunk of events. Returns a new group of the clients that have no room for it.
    fn step(&mut self, all: &Clients) -> Option<Self> {
        let has_room = all.make_room();
        self.held = None;
        let slow = match self.clients.take_slow() {
            SlowClients::None => None,
            SlowClients::Some(slow) => Some(Self::new(self.watcher.fork(), slow, self.is_resumed)),
            SlowClients::All => {
                self.progress = Progress::Blocked;
                self.held = Some(all.memory.held.charge(self.watcher.size_bytes()));
                return None;
            }
        };
        if !has_room {
            self.progress = Progress::OutOfMemory;
            return slow;
        }
        let has_more = self.watcher.step(&mut self.clients);
        self.progress = if has_more { Progress::Busy } else { Progress::Waiting };
        if !self.clients.has_events() && Instant::now() >= self.heartbeat_at {
            self.clients.position(&self.watcher.position());
        }
        if self.clients.has_events() {
            self.chunk = Some(self.clients.take_chunk(&all.memory));
        }
        slow
    }

    fn is_up_to_date(&self) -> bool {
        self.progress == Progress::Waiting && self.watcher.is_up_to_date()
    }

    /// Takes over the clients of `other` if both will get the same events.
    fn absorb(&mut self, other: &mut Self) -> bool {
        if !self.watcher.absorb(&other.watcher) {
            return false;
        }
        self.clients.append(&mut other.clients);
        self.heartbeat_at = self.heartbeat_at.min(other.heartbeat_at);
        self.is_resumed &= other.is_resumed;
        true
    }
}

/// See the [module](self).
pub(super) struct Topic {
    prefix: Key,
    /// Notified by tails, by clients' queues, and when a client arrives.
    wake: Arc<Notify>,
    groups: Vec<Group>,
    /// Resuming clients that wait for the next batch, oldest first.
    resuming: VecDeque<(Position, Client)>,
    resume_at: Instant,
}

impl Topic {
    pub(super) fn new(prefix: Key, wake: Arc<Notify>) -> Self {
        Self { prefix, wake, groups: Vec::with_capacity(1), resuming: VecDeque::new(), resume_at: Instant::now() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.groups.is_empty() && self.resuming.is_empty()
    }

    /// Sends each group its next events, and adds the clients that have arrived. `feeds` are the newest.
    pub(super) async fn step(&mut self, feeds: Arc<Feeds>, arrivals: Vec<(Start, Client)>) {
        // All groups read before any sends, so that they tend to stop at the same cursors and can be combined.
        let slow: Vec<_> = self.groups.iter_mut().filter_map(|group| group.step(&feeds.clients)).collect();
        self.groups.extend(slow);
        for group in &mut self.groups {
            if let Some(chunk) = group.chunk.take() {
                group.heartbeat_at = Instant::now() + HEARTBEAT_EVERY;
                group.clients.send(chunk).await;
            }
        }
        self.combine();
        if !arrivals.is_empty() || !self.resuming.is_empty() {
            // Boxed, because every idle topic would otherwise keep room for it.
            Box::pin(self.admit(&feeds, arrivals)).await;
        }
        self.groups.retain_mut(|group| group.clients.has_clients());
        if self.groups.len() > 1 {
            // They can be combined only once the feeds were read past their start.
            feeds.request_short_polls();
        }
    }

    /// Waits until another step may have something to do.
    pub(super) async fn wait(&mut self) {
        if self.is_empty() || self.groups.iter().any(|group| group.progress == Progress::Busy) {
            return;
        }
        let until = self.next_deadline();
        let job_ended = std::future::poll_fn(|cx| {
            let mut waiting = self
                .groups
                .iter_mut()
                // Also without memory, so that pages which must wait for a permit are dropped.
                .filter(|group| matches!(group.progress, Progress::Waiting | Progress::OutOfMemory));
            if waiting.any(|group| group.watcher.poll_job(cx).is_ready()) { Poll::Ready(()) } else { Poll::Pending }
        });
        tokio::select! {
            () = job_ended => {}
            () = self.wake.notified() => {}
            () = sleep_until(until) => {}
        }
    }

    fn next_deadline(&self) -> Instant {
        let any = |progress| self.groups.iter().any(|group| group.progress == progress);
        // A blocked group needs steps too, which disconnect its clients if memory is short.
        let pause = if any(Progress::OutOfMemory) {
            SHED_EVERY
        } else if self.groups.len() > 1 || any(Progress::Blocked) {
            COMBINE_EVERY
        } else {
            HEARTBEAT_EVERY
        };
        let waiting = self.groups.iter().filter(|group| group.progress == Progress::Waiting);
        waiting
            .map(|group| group.watcher.next_deadline().min(group.heartbeat_at))
            .chain((!self.resuming.is_empty()).then_some(self.resume_at))
            .fold(Instant::now() + pause, Instant::min)
    }

    fn combine(&mut self) {
        let mut kept: Vec<&mut Group> = Vec::new();
        for group in self.groups.iter_mut().filter(|group| group.is_up_to_date()) {
            if !kept.iter_mut().rev().take(MAX_COMPARED).any(|older| older.absorb(group)) {
                kept.push(group);
            }
        }
    }

    async fn admit(&mut self, feeds: &Arc<Feeds>, arrivals: Vec<(Start, Client)>) {
        let (mut now, mut new) = (None, Vec::new());
        for (start, client) in arrivals {
            client.report_to(&self.wake);
            match start {
                Start::After(position) => self.resuming.push_back((position, client)),
                Start::Now(position) => {
                    now = Some(position);
                    new.push(client);
                }
            }
        }
        if let Some(now) = now {
            match self.groups.iter_mut().find(|group| !group.is_resumed && group.is_up_to_date()) {
                Some(group) => group.clients.append(&mut send_first_event(feeds, new, group.watcher.position()).await),
                None => self.start_group(feeds, Start::Now(now), new).await,
            }
        }
        for (position, clients) in self.next_batch() {
            self.start_group(feeds, Start::After(position), clients).await;
        }
    }

    /// The resuming clients that start now, by position.
    fn next_batch(&mut self) -> HashMap<Position, Vec<Client>> {
        let mut batch: HashMap<Position, Vec<Client>> = HashMap::new();
        if self.resuming.is_empty() || Instant::now() < self.resume_at {
            return batch;
        }
        self.resume_at = Instant::now() + RESUME_EVERY;
        for (position, client) in std::mem::take(&mut self.resuming) {
            if batch.len() < MAX_RESUMES || batch.contains_key(&position) {
                batch.entry(position).or_default().push(client);
            } else if !client.is_closed() {
                self.resuming.push_back((position, client));
            }
        }
        batch
    }

    async fn start_group(&mut self, feeds: &Arc<Feeds>, start: Start, clients: Vec<Client>) {
        let (Start::Now(position) | Start::After(position)) = &start;
        let clients = send_first_event(feeds, clients, position.clone()).await;
        let watcher = Watcher::new(feeds.subscribe(&self.prefix, &self.wake), position);
        self.groups.push(Group::new(watcher, clients, matches!(start, Start::After(_))));
    }
}

/// Sends new clients their first event.
async fn send_first_event(feeds: &Feeds, clients: Vec<Client>, position: Position) -> Broadcast {
    let mut clients = Broadcast::new(clients, Arc::clone(&feeds.coordinator.metrics));
    clients.position(&position);
    let chunk = clients.take_chunk(&feeds.clients.memory);
    clients.send(chunk).await;
    clients
}
