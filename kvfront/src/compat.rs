//! The paths and names that earlier releases exported.

use kv_api::Operation;
use register::Key;
use register::membership::NodeRequest;
use register::message::{NodeEnvelopeReply, RingReply};
use register::paxos::proposer::Outcome;
use tokio::sync::watch;

use crate::coordinator::Coordinator;
pub use crate::metrics::CoordinatorMetrics as FrontMetrics;
use crate::model::response::{OpError, OpResponse};
use crate::ops::Ops;
use crate::transport::{CallError, RingCallError, Transport};

#[doc(hidden)]
pub mod answers {
    pub use crate::model::response::{Found, OpError, OpResponse as OpAnswer};
}

#[doc(hidden)]
pub mod front {
    pub use crate::coordinator::{Coordinator as Front, NotStarted};
    pub use crate::model::command::{ClientRequest, KeyCommand};
}

#[doc(hidden)]
pub mod fronts {
    pub use crate::coordinator::CoordinatorHandle as Fronts;
}

#[doc(hidden)]
impl Coordinator {
    #[must_use]
    pub fn is_learnt(&self) -> bool {
        self.is_ready()
    }
}

#[doc(hidden)]
impl OpResponse {
    #[must_use]
    pub fn is_refusal(&self) -> bool {
        self.is_rejection()
    }
}

#[doc(hidden)]
impl Ops {
    pub fn answer_in_batch(&self, op: &Operation, key: &Key, outcome: Outcome) -> Result<OpResponse, OpError> {
        self.response_in_batch(op, key, outcome)
    }
}

#[doc(hidden)]
impl Transport {
    pub async fn ask_node(&self, node: usize, request: NodeRequest) -> Result<NodeEnvelopeReply, CallError> {
        self.call_node(node, request).await
    }

    pub async fn ask_ring(&self, node: usize) -> Result<RingReply, RingCallError> {
        self.fetch_ring(node).await
    }

    pub async fn tell_ring(&self, node: usize) -> Result<RingReply, RingCallError> {
        self.push_ring(node).await
    }

    #[must_use]
    pub fn must_be_told(&self, node: usize) -> bool {
        self.needs_ring_push(node)
    }

    #[must_use]
    pub fn is_learnt(&self, node: usize) -> bool {
        self.is_clock_known(node)
    }

    #[must_use]
    pub fn news(&self) -> watch::Receiver<()> {
        self.updates()
    }
}
