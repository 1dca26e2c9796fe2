//! The expected state of replicas, as pure functions: all homes agree, and all other nodes hold nothing.
//!
//! Unless `may_drop` is set, records on the other nodes are ignored.

use register::Ballot;

use crate::ring::Preference;

/// Whether the nodes' hashes of the same keys of one partition call for a repair; `None` if a node of the list is missing.
pub(super) fn differs(preference: &Preference, sums: &[Option<u64>], may_drop: bool) -> Option<bool> {
    let of_list: Option<Vec<u64>> = preference.voters().iter().map(|&node| sums[node]).collect();
    let (homes, spares) = of_list.as_ref()?.split_at(preference.homes());
    let homes_differ = homes.windows(2).any(|pair| pair[0] != pair[1]);
    let non_homes = sums.iter().enumerate();
    let non_homes = non_homes.filter(|(node, _)| preference.rank_of(*node).is_none());
    let strays = non_homes.filter_map(|(_, sum)| *sum).any(|sum| sum != 0);
    Some(homes_differ || may_drop && (spares.iter().any(|sum| *sum != 0) || strays))
}

/// The differences between one key's replicas.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Differences {
    /// The homes hold different ballots.
    pub(super) homes_differ: bool,
    /// Ranks of spares that hold something.
    pub(super) spares: Vec<usize>,
    /// Nodes outside of the list that hold something.
    pub(super) strays: Vec<usize>,
}

/// Compares the nodes' accepted ballots of a key. Zero means no record.
pub(super) fn find_differences(preference: &Preference, accepted: &[Ballot], may_drop: bool) -> Differences {
    let (homes, spares) = preference.nodes.split_at(preference.homes());
    let holds = |node: usize| may_drop && !accepted[node].is_zero();
    Differences {
        homes_differ: homes.windows(2).any(|pair| accepted[pair[0]] != accepted[pair[1]]),
        spares: (preference.homes()..).zip(spares).filter(|(_, node)| holds(**node)).map(|(rank, _)| rank).collect(),
        strays: (0..accepted.len()).filter(|&node| preference.rank_of(node).is_none() && holds(node)).collect(),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use register::HlcTime;

    use super::*;

    /// Homes 2 and 0, spare 3; node 1 is not in the list.
    fn preference() -> Preference {
        Preference {
            nodes: vec![2, 0, 3],
            names: ["c", "a", "d"].map(Arc::from).to_vec(),
            lists: register::Lists::one(2, 3),
        }
    }

    #[test]
    fn homes_must_agree_and_other_nodes_must_be_empty() {
        let differs = |sums: [Option<u64>; 4]| differs(&preference(), &sums, true);
        assert_eq!(differs([Some(7), Some(0), Some(7), Some(0)]), Some(false));
        assert_eq!(differs([Some(7), Some(0), Some(8), Some(0)]), Some(true), "homes");
        assert_eq!(differs([Some(7), Some(0), Some(7), Some(7)]), Some(true), "a spare");
        assert_eq!(differs([Some(7), Some(7), Some(7), Some(0)]), Some(true), "a stray");
        assert_eq!(differs([Some(7), None, Some(7), Some(0)]), Some(false), "no matter to this list");
        assert_eq!(differs([Some(7), Some(0), Some(7), None]), None, "no node reveals it");
    }

    #[test]
    fn only_the_homes_count_while_nothing_may_be_dropped() {
        let differs = |sums: [u64; 4]| differs(&preference(), &sums.map(Some), false);
        assert_eq!((differs([7, 7, 7, 7]), differs([7, 0, 8, 0])), (Some(false), Some(true)));
    }

    #[test]
    fn a_key_is_compared_by_its_preference_list() {
        let ballot = |n| Ballot { time: HlcTime::from_unix_ms(n), incarnation: 1 };
        let find_differences = |held: [u64; 4]| {
            let accepted = held.map(|n| if n == 0 { Ballot::ZERO } else { ballot(n) });
            find_differences(&preference(), &accepted, true)
        };
        let no_differences = Differences { homes_differ: false, spares: vec![], strays: vec![] };
        assert_eq!(find_differences([5, 0, 5, 0]), no_differences);
        assert_eq!(find_differences([0, 0, 0, 0]), no_differences);
        assert!(find_differences([5, 0, 0, 0]).homes_differ);
        assert_eq!(find_differences([5, 0, 5, 4]).spares, [2]);
        assert_eq!(find_differences([5, 6, 5, 0]).strays, [1]);
    }
}
