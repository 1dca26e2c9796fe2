//! Compares the nodes' Merkle trees: roots first, then the leaves of the partitions that differ.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use register::Standing;
use register::partition::PARTITIONS;
use register::repair::merkle::LEAVES_PER_PARTITION;
use tokio::time::{Instant, sleep, timeout_at};

use super::nodes::AvailableNodes;
use crate::coordinator::Coordinator;
use crate::ring::Preference;

/// Partitions whose leaves are requested at a time.
const PARTITIONS_PER_CALL: usize = 512;
/// The pause before leaves that differ are compared again: longer than a write takes.
const COMPARE_AGAIN_AFTER: Duration = Duration::from_millis(25);
/// Further comparisons are made only for up to this many leaves. More are not explained by writes in progress.
const COMPARE_AGAIN_MAX_LEAVES: usize = 4_096;
/// Comparisons of one leaf, at most.
const COMPARISONS: usize = 3;

/// Each node's hash or ballot for the same keys; `None` for a node that is not queried or does not respond.
pub(super) type Reported<'a, T> = &'a (dyn Fn(usize) -> Option<T> + Sync);

/// A predicate: whether the hashes of a preference list's nodes need no action.
pub(super) type IsInSync<'a> = &'a (dyn Fn(&Preference, Reported<'_, u64>) -> bool + Sync);

/// A leaf that differs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Leaf {
    pub(super) number: u32,
    /// The nodes of its list that hold anything in it. Listing it on the others would walk all their keys to find none.
    pub(super) holders: Vec<usize>,
}

impl Leaf {
    pub(super) const fn partition(&self) -> usize {
        self.number as usize / LEAVES_PER_PARTITION
    }
}

/// One comparison of the trees.
pub(super) struct TreeComparison<'a> {
    coordinator: &'a Coordinator,
    /// The nodes that have responded to every call so far. The others are not queried again.
    pub(super) responding: AvailableNodes,
    /// How long the other nodes are waited for once every list has a quorum of responses; `None` waits for the calls' timeout.
    grace: Option<Duration>,
}

impl<'a> TreeComparison<'a> {
    pub(super) const fn new(coordinator: &'a Coordinator, responding: AvailableNodes, grace: Option<Duration>) -> Self {
        Self { coordinator, responding, grace }
    }

    /// The leaves that differed in every comparison, ascending. Repeating it filters out differences caused by writes in flight.
    pub(super) async fn differing_leaves(&mut self, is_in_sync: IsInSync<'_>) -> Vec<Leaf> {
        let roots = self.hashes(None).await;
        let differs = |(partition, list): &(usize, &Preference)| {
            !is_in_sync(list, &|node| roots[node].as_ref().map(|roots| roots[*partition]))
        };
        let partitions = super::nodes::partitions(&self.coordinator.ring).filter(differs);
        let partitions: Vec<usize> = partitions.map(|(partition, _)| partition).collect();
        let mut leaves = self.leaves_of(&partitions, is_in_sync).await;
        for _ in 1..COMPARISONS {
            if leaves.is_empty() || leaves.len() > COMPARE_AGAIN_MAX_LEAVES {
                break;
            }
            sleep(COMPARE_AGAIN_AFTER).await;
            let before: BTreeSet<u32> = leaves.iter().map(|leaf| leaf.number).collect();
            let mut partitions: Vec<usize> = leaves.iter().map(Leaf::partition).collect();
            partitions.dedup();
            leaves = self.leaves_of(&partitions, is_in_sync).await;
            leaves.retain(|leaf| before.contains(&leaf.number));
        }
        leaves
    }

    async fn leaves_of(&mut self, partitions: &[usize], is_in_sync: IsInSync<'_>) -> Vec<Leaf> {
        let mut differing = Vec::new();
        for chunk in partitions.chunks(PARTITIONS_PER_CALL) {
            let trees = self.hashes(Some(chunk)).await;
            for (index, &partition) in chunk.iter().enumerate() {
                let Some(list) = self.coordinator.ring.preference_of_partition(partition) else {
                    continue;
                };
                for leaf in 0..LEAVES_PER_PARTITION {
                    let at = index * LEAVES_PER_PARTITION + leaf;
                    let reported = |node: usize| trees[node].as_ref().map(|tree| tree[at]);
                    if is_in_sync(list, &reported) {
                        continue;
                    }
                    let holds = |node: &usize| reported(*node).is_some_and(|hash| hash != 0);
                    let number = u32::try_from(partition * LEAVES_PER_PARTITION + leaf);
                    differing.push(Leaf {
                        number: number.expect("a leaf's number has 16 bits"),
                        holders: list.nodes.iter().copied().filter(holds).collect(),
                    });
                }
            }
        }
        differing
    }

    /// By node, the leaves of these partitions, or all roots.
    async fn hashes(&mut self, partitions: Option<&[usize]>) -> Vec<Option<Vec<u64>>> {
        let expected = partitions.map_or(PARTITIONS, |partitions| partitions.len() * LEAVES_PER_PARTITION);
        let numbers = |partitions: &[usize]| partitions.iter().filter_map(|p| u16::try_from(*p).ok()).collect();
        let (coordinator, partitions) = (self.coordinator, &partitions.map(numbers));
        let query = |node| async move {
            let reply = coordinator.transport.hashes(node, Option::clone(partitions)).await.ok()?;
            (reply.standing == Standing::Voting && reply.hashes.len() == expected).then_some(reply.hashes)
        };
        self.query_all(query).await
    }

    /// Queries the nodes concurrently. Those that fail are removed from [`Self::responding`].
    pub(super) async fn query_all<T, F: Future<Output = Option<T>>>(
        &mut self,
        query: impl Fn(usize) -> F,
    ) -> Vec<Option<T>> {
        let nodes = self.responding.0.len();
        let mut calls = FuturesUnordered::new();
        for node in (0..nodes).filter(|node| self.responding.has(*node)) {
            let call = query(node);
            calls.push(async move { (node, call.await) });
        }
        let mut responses: Vec<Option<T>> = std::iter::repeat_with(|| None).take(nodes).collect();
        let (mut responded, mut deadline) = (AvailableNodes(vec![false; nodes]), None);
        loop {
            let next = match deadline {
                Some(deadline) => timeout_at(deadline, calls.next()).await.unwrap_or(None),
                None => calls.next().await,
            };
            let Some((node, response)) = next else { break };
            responded.0[node] = response.is_some();
            responses[node] = response;
            if let (None, Some(grace)) = (deadline, self.grace)
                && responded.has_quorums(&self.coordinator.ring)
            {
                deadline = Some(Instant::now() + grace);
            }
        }
        self.responding = responded;
        responses
    }
}
