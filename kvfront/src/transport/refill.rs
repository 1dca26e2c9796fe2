//! `POST /internal/refill`: the steps of a refill that copies.

use std::time::Duration;

use bytes::Bytes;
use register::HlcTime;
use register::repair::refill::internal::messages::{PATH, RefillRequest, Step};
use serde::de::DeserializeOwned;

use super::Transport;
use super::calls::NodeResponse;
use super::error::NodeError;
use super::link::Timeouts;
use super::post_error::PostError;

/// A step may take several syncs. A slow one must not make the last nodes of a quorum suspected.
const TIMEOUTS: Timeouts = Timeouts::long(Duration::from_secs(10));

impl<T: DeserializeOwned> NodeResponse for (HlcTime, T) {
    fn read(body: Bytes) -> Result<Self, postcard::Error> {
        postcard::from_bytes(&body)
    }

    fn clock(&self) -> HlcTime {
        self.0
    }
}

impl Transport {
    /// False for a node of a release whose refills do not copy.
    pub(crate) async fn can_copy(&self, node: usize) -> Result<bool, NodeError> {
        match self.post_step(node, Step::Probe).await {
            Ok(()) => Ok(true),
            Err(PostError::Unsupported(_)) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    /// Sends a step, whose documentation names the type of its result.
    pub(crate) async fn refill_step<T: DeserializeOwned>(&self, node: usize, step: Step) -> Result<T, NodeError> {
        Ok(self.post_step(node, step).await?)
    }

    async fn post_step<T: DeserializeOwned>(&self, node: usize, step: Step) -> Result<T, PostError> {
        let request = RefillRequest {
            clock: self.clocks.tick(),
            sender: self.clocks.incarnation(),
            epoch: self.ring.epoch(),
            step,
        };
        let node = &self.nodes[node];
        let call = node.call::<_, (HlcTime, T)>(
            &node.background_calls,
            request.epoch,
            "refill",
            PATH,
            &request,
            TIMEOUTS,
        );
        Ok(call.await?.reply.1)
    }
}
