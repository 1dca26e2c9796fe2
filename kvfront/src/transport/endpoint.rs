//! The target of a [request](super::request).

use std::sync::{Arc, Mutex};

use http_client::Credentials;
use register::timing::NodeTiming;

use super::connection::Connection;
use super::health::Health;
use super::send_queue::lock;
use crate::clocks::Clocks;
use crate::ring::Backend;

/// A URL at which a node is expected, and what requests have shown of its health.
#[derive(Debug)]
pub(crate) struct Endpoint {
    pub(super) backend: Backend,
    pub(super) credentials: Credentials,
    pub(super) clocks: Arc<Clocks>,
    pub(super) health: Health,
    /// The idle connection of the [ring calls](super::ring_call).
    pub(super) ring_connection: Mutex<Option<Connection>>,
}

impl Endpoint {
    pub(crate) fn new(backend: Backend, credentials: Credentials, clocks: Arc<Clocks>) -> Self {
        Self {
            backend,
            credentials,
            clocks,
            health: Health::new(),
            ring_connection: Mutex::default(),
        }
    }

    /// Closes the connection, so that the next call resolves the name again.
    pub(super) fn disconnect(&self) {
        *lock(&self.ring_connection) = None;
    }

    pub(super) fn suspect(&self, reason: &str, record: impl FnOnce(&mut NodeTiming)) {
        if self.health.suspect_by(reason, record) {
            tracing::warn!(node = %self.backend, reason, "node suspected");
        }
    }
}
