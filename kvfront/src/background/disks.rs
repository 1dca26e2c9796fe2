//! Polls the nodes for their disk space.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use kv_api::DiskState;
use service::Heartbeat;

use super::worker::{Worker, WorkerState};
use crate::coordinator::Front;

const POLL_EVERY: Duration = Duration::from_secs(1);
/// While a disk is low or full, its state may soon decide whether writes are rejected.
const POLL_LOW_EVERY: Duration = Duration::from_millis(250);

/// See the [module](self).
pub(super) struct DiskWatch {
    front: Arc<Front>,
    beat: Heartbeat,
}

impl DiskWatch {
    pub(super) fn new(front: Arc<Front>, beat: Heartbeat) -> Self {
        beat.ok();
        Self { front, beat }
    }
}

impl Worker for DiskWatch {
    const NAME: &'static str = "disks";

    async fn work(&mut self) -> WorkerState {
        let transport = &self.front.transport;
        join_all((0..transport.len()).map(|node| transport.refresh_disk(node))).await;
        self.beat.ok();
        let mut disks = (0..transport.len()).filter_map(|node| transport.disk(node));
        let are_ok = disks.all(|disk| disk.state == DiskState::Ok);
        WorkerState::Idle(if are_ok { POLL_EVERY } else { POLL_LOW_EVERY })
    }
}
