//! The state shared by all watchers of one etcd engine.

use std::sync::OnceLock;

use tokio::sync::{Semaphore, mpsc, watch};
use tokio::time::Instant;

use super::fan_out::Arrival;
use super::position::Position;

/// See the [module](self).
pub(in crate::etcd) struct Watches {
    /// The inbox of each space's `FanOut`, which starts with its first client. `MAX_WATCHERS` limits its length.
    pub(super) keys: OnceLock<mpsc::UnboundedSender<Arrival>>,
    pub(super) locks: OnceLock<mpsc::UnboundedSender<Arrival>>,
    /// The last position read from etcd, and when that read began.
    pub(super) last_read: watch::Sender<Option<(Instant, Position)>>,
    pub(super) reading: Semaphore,
}

impl Watches {
    pub(in crate::etcd) fn new() -> Self {
        Self {
            keys: OnceLock::new(),
            locks: OnceLock::new(),
            last_read: watch::Sender::new(None),
            reading: Semaphore::new(1),
        }
    }
}
