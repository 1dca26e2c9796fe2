//! Has the nodes confirm this machine's time after a start or a jump, and recovers a node whose clock was set back.
//!
//! Such a node may hold a failed write with a ballot from the future, which would replace all writes up to that time. A refill keeps
//! records above its floor, so the node must be emptied first. That is the loss of a disk, and is caused only when it can be repaired.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::stream::{FuturesUnordered, StreamExt};
use kv_http::SetAside;
use register::Standing;
use register::identity::IdentityReport;
use register::membership::Peer;
use register::reconfiguration::Stage;
use service::Heartbeat;
use tokio::time::timeout;

use super::worker::{Worker, WorkerState};
use crate::clocks::ClockFault;
use crate::coordinator::Coordinator;
use crate::transport::{Lifecycle, RingCallError};

/// The pause between two attempts at a confirmation. Requests fail meanwhile.
const CONFIRM_EVERY: Duration = Duration::from_millis(50);
/// The interval at which the clocks of failing nodes are read.
const CHECK_EVERY: Duration = Duration::from_secs(1);
/// The time for checking the other nodes and delivering a [`SetAside`], in milliseconds.
const SET_ASIDE_WITHIN_MS: u64 = 3_000;

/// The reason why a node whose clock was set back keeps its files.
#[derive(Debug, thiserror::Error)]
enum SetAsideError {
    #[error("the other nodes do not form a quorum without it")]
    NoQuorum,
    #[error("the ring is changing")]
    RingChange,
    #[error("it is not the node that this ring expects at its URL")]
    Foreign,
    #[error("{0} does not vote, has old files, or also has versions from the future")]
    NotVoting(Arc<str>),
    #[error("{0} may have damaged keys")]
    Damaged(Arc<str>),
    #[error("it has rejected the request")]
    Rejected,
    #[error(transparent)]
    Call(#[from] RingCallError),
}

/// See the [module](self).
pub(crate) struct ClockCheck {
    coordinator: Arc<Coordinator>,
    beat: Heartbeat,
}

impl Worker for ClockCheck {
    const NAME: &'static str = "clock";

    async fn work(&mut self) -> WorkerState {
        // An unconfirmed time is reported by the quorum's check.
        self.beat.ok();
        let Coordinator { clocks, transport, .. } = &*self.coordinator;
        if clocks.is_confirmed() {
            let failing = (0..transport.len()).filter(|&node| {
                let view = transport.view(node);
                view.is_skewed || !view.responds() || transport.state(node).clock_fault.is_some()
            });
            tokio::select! {
                _ = join_all(failing.map(|node| self.check(node))) => {}
                () = clocks.until_jump() => {}
            }
        } else {
            self.confirm().await;
        }
        WorkerState::Idle(if clocks.is_confirmed() { CHECK_EVERY } else { CONFIRM_EVERY })
    }

    async fn idle(&mut self, pause: Duration) {
        let _ = timeout(pause, self.coordinator.clocks.until_jump()).await;
    }
}

impl ClockCheck {
    pub(crate) fn new(coordinator: Arc<Coordinator>, beat: Heartbeat) -> Self {
        Self { coordinator, beat }
    }

    /// Checks whether the nodes of the settled ring agree with the wall clock. Nodes that do not vote count too, because
    /// admitting them needs a confirmed time.
    async fn confirm(&self) {
        let Coordinator { clocks, transport, ring, .. } = &*self.coordinator;
        let requested_at = clocks.reading();
        let nodes = (0..transport.len()).filter(|&node| ring.is_in_settled(node));
        let mut responses: FuturesUnordered<_> = nodes.map(|node| transport.read_clock(node)).collect();
        let mut missing = responses.len() / 2 + 1;
        while let Some(response) = responses.next().await {
            missing -= usize::from(response.is_ok_and(|time| time.fault.is_none()));
            if missing == 0 {
                clocks.confirm(requested_at);
                return transport.announce_confirmed_clock();
            }
            if missing > responses.len() {
                clocks.refute();
            }
        }
    }

    async fn check(&self, node: usize) {
        let Ok(time) = self.coordinator.transport.read_clock(node).await else {
            return;
        };
        // Rule: a node with ballots from the future is made to set its files aside only if its wall clock is right, and its hybrid clock
        // leads by more than both 2 s and five times `MAX_CLOCK_SKEW_MS`. Otherwise a node would be emptied because its wall clock is slow,
        // or because a refill's floor has moved its hybrid clock ahead.
        if !matches!(time.fault, Some(ClockFault::SetBack(set_back)) if set_back.is_lasting()) {
            return;
        }
        let backend = &self.coordinator.ring.backends()[node];
        match self.set_aside(node, &time.report).await {
            Ok(()) => {
                tracing::warn!(node = %backend, "the node's clock was set back; it moves its files aside, and will be refilled")
            }
            Err(error) => {
                self.beat.failed(format!("{backend} has versions from the future, and cannot be refilled: {error}"))
            }
        }
    }

    async fn set_aside(&self, node: usize, report: &IdentityReport) -> Result<(), SetAsideError> {
        let Coordinator { clocks, transport, ring, .. } = &*self.coordinator;
        // Rule: a node is made to set its files aside only while the ring is settled, and all other nodes vote, are a quorum of every list,
        // and have neither damaged keys nor old files. Otherwise the refill that follows could not finish, or would lose keys.
        if ring.stage() != Stage::Settled {
            return Err(SetAsideError::RingChange);
        }
        if !ring.has_quorums(|other| other != node) {
            return Err(SetAsideError::NoQuorum);
        }
        let (own, backend) = (transport.own_cluster(), &ring.backends()[node]);
        let name = report.identity.as_ref().and_then(|identity| identity.name.as_ref());
        let is_member = own.has(report) && name == Some(&backend.name);
        if !is_member || own.check_url(backend, report).await.is_err() {
            return Err(SetAsideError::Foreign);
        }
        // Rule: a request to set files aside names the node's incarnation, and expires after about 3 s. Otherwise a late copy of the
        // request could empty the node after another node has failed.
        let request = SetAside {
            incarnation: report.status.incarnation,
            expires_at_ms: clocks.now_unix_ms() + clocks.max_skew_ms() + SET_ASIDE_WITHIN_MS,
        };
        let others = (0..transport.len()).filter(|&other| other != node);
        let checks = join_all(others.map(|other| self.check_source(other, &report.status.peers))).await;
        checks.into_iter().collect::<Result<(), _>>()?;
        transport.set_aside(node, request).await?.then_some(()).ok_or(SetAsideError::Rejected)
    }

    /// Fails unless a refill can rely on this node. A response proves that it has seen no ballot from the future, because the transport
    /// rejects such a clock.
    ///
    /// Rule: a node with ballots from the future is made to set its files aside only if no other node's hybrid clock is ahead. Otherwise
    /// one of those ballots may have been chosen, and emptying the node would discard a vote for it.
    async fn check_source(&self, node: usize, peers: &[Peer]) -> Result<(), SetAsideError> {
        let transport = &self.coordinator.transport;
        let name = Arc::clone(&self.coordinator.ring.backends()[node].name);
        let (status, damage) = tokio::join!(transport.poll_status(node), transport.damaged_keys(node, None));
        // The excluded node's `peers` may be the only evidence that this one has old files.
        let recorded = peers.iter().find(|peer| peer.name == name).map(|peer| (peer.generation, peer.commit));
        let votes = status.is_ok_and(|(status, _)| {
            status.standing == Standing::Voting && Some((status.generation, status.commit)) >= recorded
        });
        if !votes || transport.view(node).lifecycle != Lifecycle::Voting {
            return Err(SetAsideError::NotVoting(name));
        }
        if damage.is_none_or(|damage| damage.status.keys > 0) {
            return Err(SetAsideError::Damaged(name));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use http::StatusCode;
    use register::message::RingReply;
    use service::{Shutdown, Tasks};

    use super::*;
    use crate::background::hinted_handoff::tests::coordinator_of;

    /// Whether three servers with this response to a ring call confirm the time.
    async fn is_confirmed_by(status: StatusCode, has_report: bool) -> bool {
        let respond = move || async move {
            let wall_clock_ms = service::clock::system_clock()();
            let reply = RingReply {
                clock: register::HlcTime::from_unix_ms(wall_clock_ms),
                rejected: None,
                status: register::membership::NodeStatus::default(),
                document: None,
                records: 0,
                stale_partitions: 0,
                has_proposal: false,
            };
            let report = serde_json::to_string(&kv_api::NodeReport { wall_clock_ms, ..Default::default() }).unwrap();
            (status, has_report.then_some([("kv-report", report)]), postcard::to_vec(&reply).unwrap())
        };
        let mut nodes = Vec::new();
        for _ in 0..3 {
            let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
            nodes.push(listener.local_addr().unwrap());
            let router = axum::Router::new().route("/internal/ring", axum::routing::post(respond));
            tokio::spawn(axum::serve(listener, router).into_future());
        }
        let coordinator = coordinator_of(&nodes, 0).await;
        coordinator.clocks.require_confirmation();
        let beat = Tasks::new(Shutdown::new()).check("clock", Duration::from_secs(60));
        ClockCheck::new(Arc::clone(&coordinator), beat).confirm().await;
        coordinator.clocks.is_confirmed()
    }

    #[tokio::test]
    async fn only_a_node_with_a_report_confirms_the_time() {
        test_support::idle_clock::start();
        assert!(is_confirmed_by(StatusCode::OK, true).await);
        assert!(!is_confirmed_by(StatusCode::OK, false).await);
        assert!(!is_confirmed_by(StatusCode::NOT_FOUND, false).await);
    }
}
