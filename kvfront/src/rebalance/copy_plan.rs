//! Decides which nodes need a copy during a ring change, from what the replicas report. One rule serves Merkle roots, leaves and ballots.

use register::Lists;

use super::merkle_diff::Reported;
use crate::ring::Preference;

/// The action for one key, leaf or partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum CopyPlan {
    /// Every node that should hold it does.
    Nothing,
    /// A quorum of the old preference list agrees, and other nodes need its state. Nodes are given by their rank in the list.
    Copy { holders: Vec<usize>, lacking: Vec<usize> },
    /// No quorum of the old preference list agrees.
    NoQuorum,
}

/// Evaluates the nodes' reports, skipping nodes that report `None`. A node that `is_bypassed` gets a copy only if the next ring has no
/// quorum otherwise.
pub(super) fn plan_copy<T: PartialEq>(
    preference: &Preference,
    reported: Reported<'_, T>,
    is_bypassed: impl Fn(usize) -> bool,
) -> CopyPlan {
    let lists = &preference.lists;
    if !lists.is_changing() {
        return CopyPlan::Nothing;
    }
    let by_rank: Vec<Option<T>> = preference.nodes.iter().map(|node| reported(*node)).collect();
    let holders_of = |one: &T| -> Vec<usize> {
        let voters = 0..lists.voters();
        voters.filter(|rank| by_rank[*rank].as_ref() == Some(one)).collect()
    };
    let mut candidates = by_rank[..lists.voters()].iter().flatten().map(holders_of);
    let Some(holders) = candidates.find(|holders| lists.is_quorum(holders.iter().copied())) else {
        return CopyPlan::NoQuorum;
    };
    let lacks = |rank: &usize| by_rank[*rank] != by_rank[holders[0]];
    let present = (0..lists.nodes()).filter(|rank| by_rank[*rank].is_some());
    let bypassed = present.clone().rev().filter(|rank| lacks(rank) && is_bypassed(preference.nodes[*rank]));
    let mut lacking = targets(lists, present.collect(), bypassed);
    lacking.retain(lacks);
    if lacking.is_empty() { CopyPlan::Nothing } else { CopyPlan::Copy { holders, lacking } }
}

/// The present ranks that should hold the key: the homes of both lists, and as many future spares as stand in for absent or `bypassed`
/// future homes. Without these, each key of such a node would have to be transferred while joint.
fn targets(lists: &Lists, mut ranks: Vec<usize>, bypassed: impl Iterator<Item = usize>) -> Vec<usize> {
    let spares = (0..lists.nodes()).rev().filter(|rank| !lists.is_any_home(*rank));
    for optional in bypassed.chain(spares) {
        if lists.is_future_quorum(ranks.iter().copied().filter(|rank| *rank != optional)) {
            ranks.retain(|rank| *rank != optional);
        }
    }
    ranks
}

#[cfg(test)]
mod tests {
    use register::paxos::quorum::List;

    use super::*;

    /// The plan when nodes 0 to 4 report this, the old list is 0, 1, 2, and each list has two homes. Ranks are given as nodes.
    fn planned(new: [usize; 3], reported: [Option<u8>; 5]) -> CopyPlan {
        planned_bypassing(&[], new, reported)
    }

    fn planned_bypassing(bypassed: &[usize], new: [usize; 3], reported: [Option<u8>; 5]) -> CopyPlan {
        let list = |nodes| List { nodes, homes: 2 };
        let (lists, nodes) = Lists::copying(list(&[0, 1, 2]), list(&new));
        let preference = Preference { nodes: nodes.clone(), names: Vec::new(), lists };
        let as_nodes = |ranks: Vec<usize>| ranks.into_iter().map(|rank| nodes[rank]).collect();
        match plan_copy(&preference, &|node| reported[node], |node| bypassed.contains(&node)) {
            CopyPlan::Copy { holders, lacking } => copy(as_nodes(holders), as_nodes(lacking)),
            other => other,
        }
    }

    fn copy(holders: Vec<usize>, lacking: Vec<usize>) -> CopyPlan {
        CopyPlan::Copy { holders, lacking }
    }

    const NEW: Option<u8> = Some(7);
    const EMPTY: Option<u8> = Some(0);

    #[test]
    fn a_chosen_state_is_copied_only_to_the_future_homes() {
        assert_eq!(planned([0, 3, 4], [NEW, NEW, EMPTY, EMPTY, EMPTY]), copy(vec![0, 1], vec![3]));
        assert_eq!(planned([0, 3, 4], [NEW, NEW, EMPTY, NEW, EMPTY]), CopyPlan::Nothing);
        assert_eq!(planned([1, 0, 2], [NEW, EMPTY, EMPTY, EMPTY, EMPTY]), CopyPlan::Nothing, "no change");
    }

    #[test]
    fn a_full_or_leaving_node_gets_a_copy_only_if_the_next_quorum_needs_it() {
        for (what, bypassed, new, lacking) in [
            ("it leaves", &[0][..], [3, 1, 2], vec![3]),
            ("a spare stands in", &[0], [0, 1, 3], vec![3]),
            ("a full holder still counts", &[0, 1, 2], [0, 3, 1], vec![3]),
            ("no way around", &[0, 3], [0, 1, 3], vec![0]),
        ] {
            let plan = planned_bypassing(bypassed, new, [EMPTY, NEW, NEW, EMPTY, EMPTY]);
            assert_eq!(plan, copy(vec![1, 2], lacking), "{what}");
        }
    }

    #[test]
    fn a_future_home_does_not_count_for_the_old_quorum() {
        assert_eq!(planned([0, 3, 4], [NEW, Some(5), EMPTY, NEW, NEW]), CopyPlan::NoQuorum);
    }

    #[test]
    fn the_keys_of_an_absent_home_need_the_old_spare_first() {
        assert_eq!(planned([1, 3, 2], [None, NEW, EMPTY, EMPTY, EMPTY]), CopyPlan::NoQuorum);
        assert_eq!(planned([1, 3, 2], [None, NEW, NEW, EMPTY, EMPTY]), copy(vec![1, 2], vec![3]));
    }

    #[test]
    fn a_future_spare_stands_in_for_an_absent_future_home() {
        assert_eq!(planned([0, 3, 4], [None, NEW, NEW, NEW, EMPTY]), copy(vec![1, 2], vec![4]));
    }
}
