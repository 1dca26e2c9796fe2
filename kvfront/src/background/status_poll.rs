//! Polls the status of the nodes of the current and the next ring, for the [membership](super::membership) worker.

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use register::Standing;
use register::membership::{NodeStatus, ObservedNode};
use register::reconfiguration::Stage;
use tokio::time::timeout;

use crate::coordinator::Coordinator;

/// How long suspected nodes are waited for, once the others have responded and serve most keys. Without this limit one unresponsive node would
/// delay each step of a newcomer's admission by a whole timeout.
const SUSPECTED_WAIT: Duration = Duration::from_millis(100);

/// Queries every node's status, and publishes whether the cluster is all clear.
pub(super) async fn query_all(coordinator: &Coordinator) -> Vec<ObservedNode> {
    let (ring, nodes) = (&coordinator.ring, coordinator.transport.len());
    let query = |node| async move { (node, query(coordinator, node).await) };
    let mut queries: FuturesUnordered<_> = (0..nodes).map(query).collect();
    let (mut statuses, mut is_pending) = (vec![None; nodes], vec![true; nodes]);
    let mut is_clear = ring.stage() == Stage::Settled && coordinator.is_ready();
    loop {
        let only_suspected = (0..nodes).all(|node| !is_pending[node] || !coordinator.transport.view(node).responds());
        let next = if only_suspected && ring.has_most_quorums(|node| votes(statuses[node].as_ref())) {
            timeout(SUSPECTED_WAIT, queries.next()).await.unwrap_or_default()
        } else {
            queries.next().await
        };
        let Some((node, response)) = next else { break };
        let (status, is_node_clear) = response.unzip();
        is_clear &=
            is_node_clear == Some(true) && votes(status.as_ref()) && coordinator.transport.view(node).is_source();
        if !is_clear {
            // At once, because another node may hang.
            coordinator.transport.set_all_clear(false);
        }
        (statuses[node], is_pending[node]) = (status, false);
    }
    coordinator.transport.set_all_clear(is_clear && !is_pending.contains(&true));
    let named = ring
        .backends()
        .iter()
        .zip(statuses)
        .map(|(backend, status)| ObservedNode { name: Arc::clone(&backend.name), status });
    named.collect()
}

/// A wiped or new node responds under any document. It counts as unresponsive until it has adopted this one, which records its history.
/// Admitted or refilled without that, it would take the next document for another cluster's.
pub(super) fn has_document(coordinator: &Coordinator, status: &NodeStatus) -> bool {
    coordinator.ring.document().number == 1 || status.epoch == Some(coordinator.ring.epoch())
}

async fn query(coordinator: &Coordinator, node: usize) -> Option<(NodeStatus, bool)> {
    let status = async || coordinator.transport.poll_status(node).await.ok();
    let first = status().await?;
    if has_document(coordinator, &first.0) {
        return Some(first);
    }
    coordinator.transport.push_ring(node).await.ok()?;
    status().await.filter(|(status, _)| has_document(coordinator, status))
}

pub(super) fn votes(status: Option<&NodeStatus>) -> bool {
    status.is_some_and(|status| status.standing == Standing::Voting)
}

/// False if this coordinator's document may not be the ring's. Under document 1, blank nodes beside one that has stored a ring may be its wiped
/// members, and must not be set up as a new cluster. If a node rejected the status request, its document has been fetched.
pub(super) fn may_plan(coordinator: &Coordinator, seen: &[ObservedNode]) -> bool {
    let has_stored_ring = |node| {
        let report = coordinator.transport.ring_report(node);
        seen[node].status.is_none() && report.is_some_and(|report| report.reply.document.is_some())
    };
    let is_set_up = seen.iter().filter_map(|seen| seen.status.as_ref()).any(|status| status.epoch.is_some());
    // A refill's floor is drawn from the clock.
    coordinator.clocks.is_confirmed()
        && !coordinator.is_outdated()
        && (coordinator.ring.document().number > 1 || is_set_up || !(0..seen.len()).any(has_stored_ring))
}
