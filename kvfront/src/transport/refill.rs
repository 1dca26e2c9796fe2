//! `POST /internal/refill`: the steps of a refill that copies.

use std::time::Duration;

use bytes::Bytes;
use http::HeaderMap;
use register::HlcTime;
use register::repair::refill::messages::{RefillRequest, Step};
use serde::de::DeserializeOwned;

use super::Transport;
use super::connection::encode;
use super::error::NodeError;
use super::link::Timeouts;
use super::post_error::PostError;
use super::request::{NodeResponse, Request};
use super::route::Route;

/// A step may take several syncs.
const TIMEOUTS: Timeouts = Timeouts::long(Duration::from_secs(10));

impl<T: DeserializeOwned> NodeResponse for (HlcTime, T) {
    fn read(_: &HeaderMap, body: Bytes) -> Result<Self, PostError> {
        Ok(postcard::from_bytes(&body)?)
    }

    fn clock(&self) -> Option<HlcTime> {
        Some(self.0)
    }
}

impl Transport {
    /// Sends a step, whose documentation names the type of its result.
    pub(crate) async fn refill_step<T: DeserializeOwned>(&self, node: usize, step: Step) -> Result<T, NodeError> {
        let request = RefillRequest {
            clock: self.clocks.tick(),
            sender: self.clocks.incarnation(),
            epoch: self.ring.epoch(),
            step,
        };
        let request = Request::new(Route::Refill, request.epoch, encode(&request)?, TIMEOUTS);
        Ok(self.nodes[node].call::<(HlcTime, T)>(request).await?.reply.1)
    }
}
