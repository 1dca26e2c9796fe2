//! Quorums: majorities of a key's nodes. Any two share a node, so a read meets every completed write.
//!
//! A key has one preference list, or two while the ring changes. Either way its nodes are numbered once: first the primary replicas
//! (*homes*), then the fallback nodes (*spares*), then the nodes that do not vote yet. That number is a node's *rank*.

use std::sync::Arc;

use crate::mutants::Mutant;

/// A preference list as a ring gives it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct List<'a, N> {
    /// Distinct nodes, homes first.
    pub nodes: &'a [N],
    /// The number of homes.
    pub homes: usize,
}

impl<N: Copy + PartialEq> List<'_, N> {
    fn home_nodes(&self) -> &[N] {
        &self.nodes[..self.homes]
    }

    /// Whether both lists have the same homes and the same spares, in whatever order.
    fn has_same_roles(&self, other: &Self) -> bool {
        let same = |a: &[N], b: &[N]| a.len() == b.len() && a.iter().all(|node| b.contains(node));
        same(self.nodes, other.nodes) && same(self.home_nodes(), other.home_nodes())
    }
}

/// The roles of one key's nodes, by rank. Cheap to clone.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Lists {
    homes: usize,
    voters: usize,
    change: Option<Arc<ListChange>>,
}

/// Two lists, as ranks.
#[derive(Debug, PartialEq, Eq, Hash)]
struct ListChange {
    /// Both lists vote. Otherwise only the old one does.
    is_joint: bool,
    nodes: usize,
    old: Vec<usize>,
    new: Vec<usize>,
    /// The homes of the new list that are not homes of the old one.
    future_homes: Vec<usize>,
}

impl Lists {
    /// One list of `nodes`, the first `homes` of which are homes.
    #[must_use]
    pub const fn one(homes: usize, nodes: usize) -> Self {
        Self { homes, voters: nodes, change: None }
    }

    /// The old list votes, and the new one is being filled. Also returns the nodes by rank: the old list, then the rest of the new one.
    #[must_use]
    pub fn copying<N: Copy + PartialEq>(old: List<'_, N>, new: List<'_, N>) -> (Self, Vec<N>) {
        let nodes = distinct(&[old.nodes, new.nodes]);
        Self::one(old.homes, old.nodes.len()).changing(nodes, old, new, false)
    }

    /// Both lists vote. Also returns the nodes by rank: the homes of either list, then the other nodes.
    #[must_use]
    pub fn joint<N: Copy + PartialEq>(old: List<'_, N>, new: List<'_, N>) -> (Self, Vec<N>) {
        let homes = distinct(&[old.home_nodes(), new.home_nodes()]);
        let nodes = distinct(&[&homes, old.nodes, new.nodes]);
        Self::one(homes.len(), nodes.len()).changing(nodes, old, new, true)
    }

    fn changing<N: Copy + PartialEq>(
        self,
        nodes: Vec<N>,
        old: List<'_, N>,
        new: List<'_, N>,
        is_joint: bool,
    ) -> (Self, Vec<N>) {
        if old.has_same_roles(&new) {
            return (self, nodes);
        }
        let ranks = |wanted: &dyn Fn(&N) -> bool| (0..nodes.len()).filter(|rank| wanted(&nodes[*rank])).collect();
        let change = ListChange {
            is_joint,
            nodes: nodes.len(),
            old: ranks(&|node| old.nodes.contains(node)),
            new: ranks(&|node| new.nodes.contains(node)),
            future_homes: ranks(&|node| new.home_nodes().contains(node) && !old.home_nodes().contains(node)),
        };
        let change = Some(Arc::new(change));
        (Self { change, ..self }, nodes)
    }

    /// The ranks below this are homes: every operation contacts them.
    #[must_use]
    pub const fn homes(&self) -> usize {
        self.homes
    }

    /// The ranks below this vote: homes and spares.
    #[must_use]
    pub const fn voters(&self) -> usize {
        self.voters
    }

    /// The number of ranks, including those that do not vote yet.
    #[must_use]
    pub fn nodes(&self) -> usize {
        self.change.as_ref().map_or(self.voters, |change| change.nodes)
    }

    /// Whether the key gets other homes or other spares in the change that is under way.
    #[must_use]
    pub const fn is_changing(&self) -> bool {
        self.change.is_some()
    }

    /// Whether two lists vote.
    #[must_use]
    pub fn is_joint(&self) -> bool {
        self.change.as_ref().is_some_and(|change| change.is_joint)
    }

    /// The ranks that the change makes homes.
    #[must_use]
    pub fn future_homes(&self) -> &[usize] {
        self.change.as_ref().map_or(&[], |change| &change.future_homes)
    }

    /// Whether the node of this rank keeps the key at rest, now or after the change.
    #[must_use]
    pub fn is_any_home(&self, rank: usize) -> bool {
        rank < self.homes || self.future_homes().contains(&rank)
    }

    /// Whether these distinct ranks include a majority of each list that votes.
    #[must_use]
    pub fn is_quorum(&self, ranks: impl Iterator<Item = usize> + Clone) -> bool {
        match &self.change {
            Some(change) if change.is_joint => is_joint_quorum(change, ranks),
            _ => ranks.filter(|rank| *rank < self.voters).count() >= majority(self.voters),
        }
    }

    /// Whether these distinct ranks include a majority of the list that votes after the change.
    #[must_use]
    pub fn is_future_quorum(&self, ranks: impl Iterator<Item = usize> + Clone) -> bool {
        match &self.change {
            Some(change) => has_majority(&change.new, ranks),
            None => self.is_quorum(ranks),
        }
    }

    /// The minimum size of a quorum. With two lists, not every set of this size is one: see [`Self::is_quorum`].
    #[must_use]
    pub fn fewest_for_quorum(&self) -> usize {
        match &self.change {
            Some(change) if change.is_joint => majority(change.old.len().max(change.new.len())),
            _ => majority(self.voters),
        }
    }
}

/// Rule: in the joint phase, a quorum is a majority of the old list and a majority of the new list. Otherwise a write could be chosen
/// without the new list, which would lack it once the old ring is gone.
fn is_joint_quorum(change: &ListChange, ranks: impl Iterator<Item = usize> + Clone) -> bool {
    has_majority(&change.old, ranks.clone())
        && (has_majority(&change.new, ranks) || Mutant::OldQuorumWhileJoint.is_active())
}

/// Rule: a quorum is more than half of the nodes in a key's list. Otherwise two quorums need not share a node, and an operation could miss
/// a completed write.
pub(crate) fn majority(nodes: usize) -> usize {
    if Mutant::SmallQuorum.is_active() {
        return nodes / 2;
    }
    nodes / 2 + 1
}

fn has_majority(list: &[usize], ranks: impl Iterator<Item = usize>) -> bool {
    ranks.filter(|rank| list.contains(rank)).count() >= majority(list.len())
}

/// The nodes of all parts in their order, each once.
fn distinct<N: Copy + PartialEq>(parts: &[&[N]]) -> Vec<N> {
    let mut nodes = Vec::new();
    for node in parts.iter().copied().flatten() {
        if !nodes.contains(node) {
            nodes.push(*node);
        }
    }
    nodes
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn list(nodes: &[u8]) -> List<'_, u8> {
        List { nodes, homes: nodes.len().div_ceil(2) }
    }

    fn is_quorum((lists, nodes): &(Lists, Vec<u8>), of: &[u8]) -> bool {
        lists.is_quorum((0..nodes.len()).filter(|rank| of.contains(&nodes[*rank])))
    }

    #[test]
    fn while_copying_the_new_nodes_have_ranks_and_no_votes() {
        let copying = Lists::copying(list(&[1, 2, 3]), list(&[4, 3, 5]));
        let (lists, nodes) = &copying;
        assert_eq!(nodes, &[1, 2, 3, 4, 5]);
        assert_eq!((lists.homes(), lists.voters(), lists.nodes()), (2, 3, 5));
        assert_eq!(lists.future_homes(), [2, 3]);
        assert!(is_quorum(&copying, &[1, 3]) && !is_quorum(&copying, &[3, 4, 5]));
        assert!(lists.is_future_quorum([2, 4].into_iter()) && !lists.is_future_quorum(0..3));
    }

    #[test]
    fn while_joint_the_homes_of_both_lists_come_first_and_both_need_a_majority() {
        let joint = Lists::joint(list(&[1, 2, 3]), list(&[1, 4, 2]));
        assert_eq!((joint.0.homes(), &joint.1), (3, &vec![1, 2, 4, 3]));
        assert!(is_quorum(&joint, &[1, 2]) && is_quorum(&joint, &[2, 3, 4]));
        assert!(!is_quorum(&joint, &[1, 3]) && !is_quorum(&joint, &[1, 4]));
    }

    #[test]
    fn a_list_that_only_changes_its_order_stays_one() {
        let (old, new) = (list(&[1, 2, 3]), list(&[2, 1, 3]));
        for lists in [Lists::copying(old, new), Lists::joint(old, new)] {
            assert_eq!(lists, (Lists::one(2, 3), vec![1, 2, 3]));
        }
    }

    fn any_list() -> impl Strategy<Value = Vec<u8>> {
        proptest::sample::subsequence((0..7).collect::<Vec<u8>>(), 1..=5).prop_shuffle()
    }

    proptest! {
        #[test]
        fn a_joint_quorum_is_exactly_a_quorum_of_each_list(old in any_list(), new in any_list(), contacted in any_list()) {
            let alone = |nodes: &[u8]| is_quorum(&Lists::copying(list(nodes), list(nodes)), &contacted);
            let joint = Lists::joint(list(&old), list(&new));
            prop_assert_eq!(is_quorum(&joint, &contacted), alone(&old) && alone(&new));
            prop_assert!(!is_quorum(&joint, &contacted) || contacted.len() >= joint.0.fewest_for_quorum());
        }
    }
}
