//! The space on a node's disk. It has a call of its own, because older releases reject a postcard message with further fields.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use kv_api::{DiskState, DiskStatus};

use super::Transport;
use super::link::{REQUEST_TIMEOUT, Timeouts};
use super::node::KnownDisk;
use super::send_queue::lock;

impl KnownDisk {
    pub(super) fn set(&self, status: Option<DiskStatus>) {
        let mut known = lock(&self.status);
        *known = status;
        let is_full = status.is_some_and(|status| status.state == DiskState::Full);
        self.is_full.store(is_full, Ordering::Relaxed);
    }
}

impl Transport {
    /// Fetches a node's disk status. A failure does not make it suspected.
    pub(crate) async fn refresh_disk(&self, node: usize) {
        let node = &self.nodes[node];
        let mut slot = lock(&node.idle_connections).pop();
        let timeouts = Timeouts::long(REQUEST_TIMEOUT);
        let response = node
            .post(&mut slot, self.ring.epoch(), "/internal/disk", Bytes::new(), timeouts)
            .await;
        lock(&node.idle_connections).extend(slot.filter(|_| response.is_ok()));
        node.disk.set(
            response
                .ok()
                .and_then(|response| serde_json::from_slice(response.body()).ok()),
        );
    }

    /// The last disk status; `None` if that request failed, as it always does with an older release.
    pub(crate) fn disk(&self, node: usize) -> Option<DiskStatus> {
        *lock(&self.nodes[node].disk.status)
    }

    /// Whether the node last reported that it rejects growth.
    pub(crate) fn is_disk_full(&self, node: usize) -> bool {
        self.nodes[node].disk.is_full.load(Ordering::Relaxed)
    }
}
