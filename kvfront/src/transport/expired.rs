//! A node's expired keys, requested by long polling.

use std::time::Duration;

use register::Key;
use register::expiry::{ExpiredReply, ExpiredRequest};
use register::scan::Partitions;

use super::Transport;
use super::connection::{Connection, encode};
use super::error::NodeError;
use super::link::Timeouts;
use super::request::{Request, postcard_response};
use super::route::Route;
use super::state::Event;

/// How long a node waits for an expiry before it responds with none.
const POLL_WAIT_MS: u32 = 5_000;
/// The wait, and two seconds for the response.
const POLL_TIMEOUT: Duration = Duration::from_millis(POLL_WAIT_MS as u64 + 2_000);

postcard_response!(ExpiredReply);

/// A connection for the expired keys of one node, one request at a time.
#[derive(Debug, Default)]
pub(crate) struct ExpiredClient {
    slot: Option<Connection>,
}

impl ExpiredClient {
    /// Waits for at most `limit` expired keys. The node reports those of the partitions `own` first.
    pub(crate) async fn poll(
        &mut self,
        transport: &Transport,
        node: usize,
        own: Partitions,
        limit: usize,
    ) -> Result<Vec<Key>, NodeError> {
        let request = ExpiredRequest {
            clock: transport.clocks.tick(),
            sender: transport.clocks.incarnation(),
            epoch: transport.ring.epoch(),
            now_ms: transport.clocks.now_unix_ms(),
            own,
            limit: u32::try_from(limit).unwrap_or(u32::MAX),
            wait_ms: POLL_WAIT_MS,
        };
        let node = &transport.nodes[node];
        let timeouts = Timeouts::long(POLL_TIMEOUT);
        let request = Request::new(Route::Expired, request.epoch, encode(&request)?, timeouts);
        let response = node.request::<ExpiredReply>(&mut self.slot, request).await;
        node.apply(Event::ExpiryPolled(response.is_ok()));
        Ok(response?.reply.keys)
    }
}
