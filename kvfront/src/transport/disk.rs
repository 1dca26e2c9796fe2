//! `POST /internal/disk`: a node's disk space and memory.

use bytes::Bytes;
use kv_api::{Capacity, NodeReport};

use super::Transport;
use super::link::Timeouts;
use super::request::Request;
use super::route::Route;
use super::state::Event;

impl Transport {
    /// Fetches a node's disk status.
    pub(crate) async fn refresh_disk(&self, node: usize) {
        let request = Request::new(Route::Disk, self.ring.epoch(), Bytes::new(), Timeouts::SHORT);
        let response = self.nodes[node].call::<NodeReport>(request).await;
        let capacity = response.map(|response| Capacity::from(&response.reply));
        self.nodes[node].apply(Event::CapacityReported(capacity.unwrap_or_default()));
    }
}
