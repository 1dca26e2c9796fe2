//! Node availability during a ring change, and how long the change waits for an unavailable node.

use std::time::Duration;

use kv_api::NodeRole;
use register::Lists;
use register::partition::PARTITIONS;
use register::reconfiguration::Stage;
use tokio::time::{Instant, sleep};

use crate::coordinator::Coordinator;
use crate::ring::{Preference, Ring};

/// The interval for polling the cached node health. This sends no request.
pub(super) const CHECK_EVERY: Duration = Duration::from_millis(50);
/// Copying bypasses a leaving node that is unavailable for this long.
const LEAVING_TIMEOUT: Duration = Duration::from_secs(1);
/// A member that stays is waited for as long as bypassing it would take, but at least this long.
const MIN_ABSENCE_TIMEOUT: Duration = Duration::from_secs(3);
/// The upper limit of that wait: longer than a restart takes.
const MAX_ABSENCE_TIMEOUT: Duration = Duration::from_secs(60);

/// A node's role in the ring change.
pub(crate) fn role(ring: &Ring, node: usize) -> NodeRole {
    if !ring.is_in_settled(node) {
        NodeRole::Joining
    } else if ring.stage() != Stage::Settled && !ring.is_in_next(node) {
        NodeRole::Leaving
    } else {
        NodeRole::Member
    }
}

/// Whether copying skips this node wherever the next ring has a quorum anyway. A full newcomer holds up the change instead, while that can
/// still be abandoned.
pub(super) fn is_bypassed(coordinator: &Coordinator, node: usize) -> bool {
    match role(&coordinator.ring, node) {
        NodeRole::Joining => false,
        NodeRole::Member => coordinator.transport.view(node).is_full(),
        NodeRole::Leaving => true,
    }
}

/// Every partition with its list.
pub(super) fn partitions(ring: &Ring) -> impl Iterator<Item = (usize, &Preference)> {
    (0..PARTITIONS).filter_map(|partition| Some((partition, &**ring.preference_of_partition(partition)?)))
}

/// For each node, whether it responds and votes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct AvailableNodes(pub(super) Vec<bool>);

impl AvailableNodes {
    pub(super) fn now(coordinator: &Coordinator) -> Self {
        let votes = |node| coordinator.transport.view(node).is_source();
        Self((0..coordinator.transport.len()).map(votes).collect())
    }

    pub(super) fn has(&self, node: usize) -> bool {
        self.0[node]
    }

    pub(super) fn has_all(&self) -> bool {
        self.0.iter().all(|is_there| *is_there)
    }

    /// The ranks of a list's nodes that are present.
    pub(super) fn ranks<'a>(&'a self, preference: &'a Preference) -> impl Iterator<Item = usize> + Clone + 'a {
        (0..preference.nodes.len()).filter(|rank| self.has(preference.nodes[*rank]))
    }

    /// Whether each list of the next ring has a quorum.
    pub(super) fn has_future_quorums(&self, ring: &Ring) -> bool {
        self.everywhere(ring, |lists, ranks| lists.is_future_quorum(ranks.iter().copied()))
    }

    /// Whether each list that votes has a quorum.
    pub(super) fn has_quorums(&self, ring: &Ring) -> bool {
        self.everywhere(ring, |lists, ranks| lists.is_quorum(ranks.iter().copied()))
    }

    fn everywhere(&self, ring: &Ring, holds: impl Fn(&Lists, &[usize]) -> bool) -> bool {
        let mut before = None;
        self.has_all()
            || partitions(ring).all(|(_, list)| {
                // Neighbouring partitions mostly share their list.
                let is_repeated = before.replace(list).is_some_and(|before| std::ptr::eq(before, list));
                is_repeated || holds(&list.lists, &self.ranks(list).collect::<Vec<_>>())
            })
    }

    /// Waits until the set of available nodes differs from this one.
    pub(super) async fn changed(&self, coordinator: &Coordinator) {
        while Self::now(coordinator) == *self {
            sleep(CHECK_EVERY).await;
        }
    }

    /// The nodes that are not present, each with the reason.
    pub(super) fn describe_absent(&self, coordinator: &Coordinator) -> String {
        coordinator.describe_nodes(|node| !self.has(node))
    }
}

/// The time since which the driver has seen each node unavailable.
#[derive(Debug)]
pub(super) struct Absences(Vec<Option<Instant>>);

impl Absences {
    pub(super) fn new(nodes: usize) -> Self {
        Self(vec![None; nodes])
    }

    pub(super) fn record(&mut self, present: &AvailableNodes) {
        for (node, since) in self.0.iter_mut().enumerate() {
            *since = (!present.has(node)).then(|| since.unwrap_or_else(Instant::now));
        }
    }

    /// Whether copying waits for this node. `bypass_time` is the time that bypassing a member would take.
    pub(super) fn is_awaited(&self, node: usize, role: NodeRole, bypass_time: Duration) -> bool {
        self.0[node].is_some_and(|since| match role {
            NodeRole::Joining => true,
            NodeRole::Leaving => since.elapsed() < LEAVING_TIMEOUT,
            NodeRole::Member => since.elapsed() < bypass_time.clamp(MIN_ABSENCE_TIMEOUT, MAX_ABSENCE_TIMEOUT),
        })
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_wait_for_an_unavailable_node_depends_on_its_role() {
        let mut absences = Absences::new(1);
        let awaited = |absences: &Absences| {
            let roles = [NodeRole::Joining, NodeRole::Member, NodeRole::Leaving];
            roles.map(|role| absences.is_awaited(0, role, Duration::from_secs(3_600)))
        };
        for expected in [[true, true, true], [true, true, false], [true, false, false]] {
            absences.record(&AvailableNodes(vec![false]));
            assert_eq!(awaited(&absences), expected);
            advance(MAX_ABSENCE_TIMEOUT / 2).await;
        }
        absences.record(&AvailableNodes(vec![true]));
        assert_eq!(awaited(&absences), [false; 3]);
    }
}
