//! Names of earlier releases, so that programs written against them keep compiling.

use std::time::Instant;

use register::{Epoch, Key, Reply, Request};

use crate::clock_watch::{ClockTrouble, ClockWatch};
use crate::node::Node;
use crate::storage::{RingError, Store, StoreError};

#[doc(hidden)]
pub use crate::http::MAX_QUERY_BYTES as MAX_QUESTION_BYTES;

#[doc(hidden)]
impl ClockWatch {
    pub fn judge(&self, now: Instant) -> Option<ClockTrouble> {
        self.evaluate(now)
    }
}

#[doc(hidden)]
impl Node {
    pub fn count_ring_refusal(&self) {
        self.count_ring_rejection();
    }
}

#[doc(hidden)]
impl Store {
    pub async fn answer(&self, sender: Epoch, reads: &[(Key, Request)]) -> Result<Vec<Reply>, RingError> {
        self.read(sender, reads).await
    }

    pub async fn take_ring(&self, epoch: Epoch) -> Result<(), StoreError> {
        self.join_ring(epoch).await
    }
}
