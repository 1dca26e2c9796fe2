//! The target of a [request](super::request). It holds the node's [state](super::state), and publishes its view.

use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use http_client::Credentials;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use super::connection::Connection;
use super::link::Link;
use super::state::{Event, KnownState};
use super::view::{Contact, Lifecycle, NodeView};
use crate::clocks::Clocks;
use crate::ring::Backend;

/// A URL at which a node is expected, and all that is known of that node.
#[derive(Debug)]
pub(crate) struct Endpoint {
    pub(super) backend: Backend,
    pub(super) credentials: Credentials,
    pub(super) clocks: Arc<Clocks>,
    state: Mutex<KnownState>,
    /// Each operation reads the view several times, so a copy is outside the lock.
    view: AtomicU32,
    /// Notified when the node becomes suspected or skewed.
    degraded: Notify,
    /// The idle connection of the [ring calls](super::ring_call).
    pub(super) ring_connection: Mutex<Option<Connection>>,
}

/// The effect of an event.
#[derive(Debug, Clone, Copy)]
pub(super) struct Change {
    /// The node was suspected until now.
    pub(super) has_recovered: bool,
    /// See [`KnownState::apply`].
    pub(super) wakes_workers: bool,
}

impl Endpoint {
    pub(crate) fn new(backend: Backend, credentials: Credentials, clocks: Arc<Clocks>) -> Self {
        let state = KnownState::default();
        Self {
            backend,
            credentials,
            clocks,
            view: AtomicU32::new(state.view().to_bits()),
            state: Mutex::new(state),
            degraded: Notify::new(),
            ring_connection: Mutex::default(),
        }
    }

    pub(super) fn view(&self) -> NodeView {
        NodeView::from_bits(self.view.load(Ordering::Relaxed))
    }

    /// The state is locked until the result is dropped.
    pub(super) fn state(&self) -> impl Deref<Target = KnownState> {
        self.state.lock()
    }

    /// Records a measurement, which changes no view.
    pub(super) fn measure(&self, record: impl FnOnce(&mut Link)) {
        record(&mut self.state.lock().link);
    }

    pub(super) fn apply(&self, event: Event<'_>) -> Change {
        let (mut state, now) = (self.state.lock(), Instant::now());
        let (before, wakes_workers) = (self.view(), state.apply(event, now));
        let after = state.view();
        self.view.store(after.to_bits(), Ordering::Relaxed);
        let is_logged = state.contact_log.is_due(after.responds(), now);
        let reason = if is_logged { state.failure.clone() } else { None };
        drop(state);

        match after.contact {
            _ if !is_logged => {}
            Contact::Responding => tracing::info!(node = %self.backend, "node answers"),
            Contact::Silent | Contact::DiskHung => tracing::warn!(node = %self.backend, reason, "node suspected"),
            // The discovery worker and the ring calls log the reason for an exclusion.
            Contact::Excluded => {}
        }
        if after.lifecycle == Lifecycle::Postponed && before.lifecycle != Lifecycle::Postponed {
            tracing::warn!(node = %self.backend, "the node's files are old; it serves nothing until a refill can finish, or its newest files are back");
        }
        if is_degraded(after) && !is_degraded(before) {
            self.degraded.notify_one();
        }
        Change { has_recovered: !before.responds() && after.responds(), wakes_workers }
    }

    /// Closes the connection, so that the next call resolves the name again.
    pub(super) fn disconnect(&self) {
        *self.ring_connection.lock() = None;
    }

    /// Whether the node is suspected or skewed, or has served no read for `silence`. Only reads show the time of the link alone.
    pub(super) fn needs_probe(&self, silence: Duration) -> bool {
        self.trusted_until(silence).is_none()
    }

    /// Waits until [`Self::needs_probe`]. Only one task may wait.
    pub(super) async fn until_probe_needed(&self, silence: Duration) {
        while let Some(until) = self.trusted_until(silence) {
            let _ = timeout_at(until, self.degraded.notified()).await;
        }
    }

    fn trusted_until(&self, silence: Duration) -> Option<Instant> {
        let until = self.state().last_read? + silence;
        (!is_degraded(self.view()) && Instant::now() < until).then_some(until)
    }
}

fn is_degraded(view: NodeView) -> bool {
    !view.responds() || view.is_skewed
}
