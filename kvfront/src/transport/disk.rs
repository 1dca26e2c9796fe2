//! A node's disk space and memory, from its report.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use kv_api::internal::{Capacity, MemoryStatus, NodeReport};
use kv_api::{DiskState, DiskStatus};

use super::Transport;
use super::link::Timeouts;
use super::node::KnownDisk;
use super::request::Request;
use super::route::Route;
use super::send_queue::lock;

impl KnownDisk {
    pub(super) fn set(&self, report: &NodeReport) {
        let (status, mut known) = (Capacity::from(report), lock(&self.status));
        *known = status;
        let is_full = has_full_disk(status) || status.memory.is_some_and(MemoryStatus::is_full);
        self.is_full.store(is_full, Ordering::Relaxed);
    }
}

fn has_full_disk(status: Capacity) -> bool {
    status.disk.is_some_and(|disk| disk.state == DiskState::Full)
}

impl Transport {
    /// Fetches a node's disk status.
    pub(crate) async fn refresh_disk(&self, node: usize) {
        let request = Request::new(Route::Disk, self.ring.epoch(), Bytes::new(), Timeouts::SHORT);
        let response = self.nodes[node].call(request).await;
        let report = response.map(|response| response.reply);
        self.nodes[node].disk.set(&report.unwrap_or_default());
    }

    /// The last disk status; `None` if that request failed.
    pub(crate) fn disk(&self, node: usize) -> Option<DiskStatus> {
        lock(&self.nodes[node].disk.status).disk
    }

    /// The node's budget of records, while that is low.
    pub(crate) fn memory(&self, node: usize) -> Option<MemoryStatus> {
        lock(&self.nodes[node].disk.status).memory
    }

    /// Whether the node last reported that it rejects new keys, for lack of disk space or of memory.
    pub(crate) fn is_full(&self, node: usize) -> bool {
        self.nodes[node].disk.is_full.load(Ordering::Relaxed)
    }

    /// Whether it rejects longer values too.
    pub(crate) fn is_disk_full(&self, node: usize) -> bool {
        has_full_disk(*lock(&self.nodes[node].disk.status))
    }

    /// Whether the node has no room for a value of `new_bytes`, in place of one of `old_bytes` or of none.
    pub(crate) fn lacks_room(&self, node: usize, old_bytes: Option<usize>, new_bytes: usize) -> bool {
        self.is_full(node)
            && (old_bytes.is_none() || self.is_disk_full(node) && kv_api::is_growth(old_bytes, new_bytes))
    }
}
