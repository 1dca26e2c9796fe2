//! The outputs of a watcher: clients that are at the same position, or a listener inside this kvfront.

use std::sync::Arc;

use bytes::Bytes;
use register::{Key, State};

use super::client::Client;
use super::event;
use super::memory::WatchMemory;
use super::position::Position;
use crate::metrics::CoordinatorMetrics;

/// Bytes of events after which a chunk is sent; one event may be longer.
const CHUNK_BYTES: usize = 64 << 10;

/// Receives changes inside this kvfront. It occupies no watcher's slot, and must not block.
pub(crate) trait Listener: Send + Sync {
    /// Changes are reported from now on.
    fn started(&self);
    /// A register has this state now. The states of one register come in order.
    fn changed(&self, key: &Key, state: &State);
    /// Changes of any register may have been missed.
    fn missed(&self);
}

/// Receives a watcher's events, each with the position after it.
pub(super) trait Sink {
    fn change(&mut self, key: &Key, state: &State, conflated: bool, position: &Position);
    /// Continuity is lost. `cause` is for the metrics, `reason` for the client.
    fn gap(&mut self, cause: &'static str, reason: &str, position: &Position);
    /// Whether the events so far should be sent before more are added.
    fn is_full(&self) -> bool;
}

impl Sink for Arc<dyn Listener> {
    fn change(&mut self, key: &Key, state: &State, _: bool, _: &Position) {
        self.changed(key, state);
    }

    fn gap(&mut self, _: &'static str, _: &str, _: &Position) {
        self.missed();
    }

    fn is_full(&self) -> bool {
        false
    }
}

/// Clients that receive the same events.
pub(super) struct Broadcast {
    clients: Vec<Client>,
    /// Events not sent yet.
    text: String,
    /// False if no client's queue is full, which saves checking each.
    may_have_slow: bool,
    metrics: Arc<CoordinatorMetrics>,
}

/// The clients of a [`Broadcast`] that have a full queue.
pub(super) enum SlowClients {
    None,
    /// These, which were removed from it.
    Some(Broadcast),
    All,
}

impl Broadcast {
    pub(super) fn new(clients: Vec<Client>, metrics: Arc<CoordinatorMetrics>) -> Self {
        Self { clients, text: String::new(), may_have_slow: true, metrics }
    }

    /// Whether any client is still connected. It drops only the last ones that are not; [`Self::send`] drops all.
    pub(super) fn has_clients(&mut self) -> bool {
        while self.clients.pop_if(|client| client.is_closed()).is_some() {}
        !self.clients.is_empty()
    }

    pub(super) fn take_slow(&mut self) -> SlowClients {
        if !self.may_have_slow {
            return SlowClients::None;
        }
        let slow: Vec<_> = self.clients.extract_if(.., |client| client.is_full()).collect();
        if !self.has_clients() {
            self.clients = slow;
            return SlowClients::All;
        }
        self.may_have_slow = false;
        if slow.is_empty() {
            return SlowClients::None;
        }
        SlowClients::Some(Self::new(slow, Arc::clone(&self.metrics)))
    }

    /// Takes over the clients of `other`. Neither may have unsent events.
    pub(super) fn append(&mut self, other: &mut Self) {
        self.clients.append(&mut other.clients);
        self.may_have_slow |= other.may_have_slow;
    }

    /// Adds a heartbeat.
    pub(super) fn position(&mut self, position: &Position) {
        event::position(&mut self.text, position);
        self.metrics.watch_events("position", self.clients.len());
    }

    pub(super) fn has_events(&self) -> bool {
        !self.text.is_empty()
    }

    /// The events so far, which count as queued from now on.
    pub(super) fn take_chunk(&mut self, memory: &WatchMemory) -> Bytes {
        memory.chunk(std::mem::take(&mut self.text))
    }

    /// Queues a chunk for every client.
    pub(super) async fn send(&mut self, chunk: Bytes) {
        self.clients.retain(|client| !client.is_closed());
        self.may_have_slow = false;
        for client in &self.clients {
            client.push(chunk.clone()).await;
            self.may_have_slow |= client.is_full();
        }
    }
}

impl Sink for Broadcast {
    fn change(&mut self, key: &Key, state: &State, conflated: bool, position: &Position) {
        event::change(&mut self.text, key, state, conflated, position);
        self.metrics.watch_events("change", self.clients.len());
    }

    fn gap(&mut self, cause: &'static str, reason: &str, position: &Position) {
        event::gap(&mut self.text, reason, position);
        self.metrics.watch_gaps(cause, self.clients.len());
    }

    fn is_full(&self) -> bool {
        self.text.len() >= CHUNK_BYTES
    }
}
