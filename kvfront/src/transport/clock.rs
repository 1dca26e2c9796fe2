//! Reads a node's clocks, even if they are too far off for any other message, and explains the resulting failures.

use kv_http::{SetAside, SetBack};
use register::Epoch;
use register::identity::IdentityReport;

use super::ring_call::identity_report;
use super::route::Route;
use super::state::Event;
use super::{RingCallError, Transport};
use crate::clocks::{ClockError, ClockFault};

/// The result of reading a node's clocks.
#[derive(Debug)]
pub(crate) struct NodeTime {
    pub(crate) fault: Option<ClockFault>,
    pub(crate) report: IdentityReport,
}

impl Transport {
    /// Compares a node's clocks with this machine's. Neither side merges the other's.
    pub(crate) async fn read_clock(&self, node: usize) -> Result<NodeTime, RingCallError> {
        let (is_identified, node) = (self.nodes[node].state().is_identified(), &self.nodes[node]);
        let (sent_ms, max_skew_ms) = (self.clocks.wall_unix_ms(), self.clocks.max_skew_ms());
        let response = node.endpoint.ring_call(Some(node), Route::ReadClock, Epoch::default(), None);
        let (reply, report) = response.await.inspect_err(|_| node.apply(Event::ClockRead(None)))?;
        // Any node responds, so no error would close a connection to a wrong one.
        if !is_identified {
            node.endpoint.disconnect();
        }
        let (hybrid_ms, wall_ms) = (reply.clock.unix_ms(), report.wall_clock_ms);
        // The node has read its clock at some time during the round trip.
        let own_ms = wall_ms.max(sent_ms).min(self.clocks.wall_unix_ms());
        let fault = if wall_ms.abs_diff(own_ms) > max_skew_ms {
            let ahead_ms = wall_ms.wrapping_sub(own_ms).cast_signed();
            node.metrics.clock_rejection(&node.backend().name);
            Some(ClockFault::Differs { ahead_ms })
        } else {
            SetBack::detect(hybrid_ms, wall_ms, max_skew_ms).map(ClockFault::SetBack)
        };
        node.apply(Event::ClockRead(fault));
        Ok(NodeTime { fault, report: identity_report((reply, report))? })
    }

    /// Returns whether the node complies. It need not be identified, because the request names its incarnation.
    pub(crate) async fn set_aside(&self, node: usize, request: SetAside) -> Result<bool, RingCallError> {
        let node = &self.nodes[node];
        node.endpoint.call(Some(node), Route::SetAside, &request, false).await
    }

    pub(crate) fn set_back(&self, node: usize) -> Option<SetBack> {
        match self.nodes[node].state().clock_fault? {
            ClockFault::SetBack(set_back) => Some(set_back),
            ClockFault::Differs { .. } => None,
        }
    }

    /// The jump of a clock for which requests fail, if there is one.
    pub(crate) fn clock_error(&self) -> Option<ClockError> {
        // First, because a restart of this kvfront would not help then.
        if let Some(set_back) = (0..self.len()).find_map(|node| self.set_back(node))
            && !self.ring.has_quorums(|node| self.set_back(node).is_none())
        {
            return Some(ClockError::NodesSetBack(set_back));
        }
        self.clocks.error()
    }

    /// Wakes the workers and requests that wait for this machine's time to be confirmed.
    pub(crate) fn announce_confirmed_clock(&self) {
        self.pool.updates.send_replace(());
    }
}
