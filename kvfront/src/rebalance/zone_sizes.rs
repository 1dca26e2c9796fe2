//! The condition on a ring with availability zones: every node has one, and each has fewer than half of the nodes.
//!
//! A zone is then a minority of the ring and of every list. So the rules that need a majority of the nodes know nothing of zones.

use kv_api::nodes_by_zone;
use register::reconfiguration::Member;

/// The reason for rejecting these zones, with sizes that would be accepted.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum ZoneProblem {
    #[error(
        "{} would have no availability zone, unlike the other nodes; expected a zone for every node, or for none. A new node gets \
         one with `ring add ZONE/NAME=URL`. If the present nodes have none, begin with `ring zones ZONE/NAME …`",
        .0.join(", ")
    )]
    Missing(Vec<String>),
    #[error("the availability zones {0} and {1} differ only in case; expected one spelling")]
    Spelling(String, String),
    #[error(
        "the availability zones would have these numbers of nodes: {sizes}; expected at least three zones, each with fewer than half of \
         the nodes, so that no zone's outage takes a quorum. Either have {} more node(s) in smaller or new zones (`ring add` and \
         `ring replace` take several nodes at once), or do without zones (`--no-zones` of `ring zones` and `ring remove`; in PUT /ring, a \
         `/` before each name).{}",
        2 * .largest + 1 - .nodes, even_split(*.nodes)
    )]
    TooLarge { sizes: String, largest: usize, nodes: usize },
}

pub(super) fn check(nodes: &[Member]) -> Result<(), ZoneProblem> {
    let zones = nodes_by_zone(nodes);
    let Some(largest) = zones.values().map(Vec::len).max() else {
        return Ok(());
    };
    let without = nodes.iter().filter(|node| node.zone().is_none());
    let without: Vec<String> = without.map(|node| node.name.to_string()).collect();
    if !without.is_empty() {
        return Err(ZoneProblem::Missing(without));
    }
    // One zone that passed for two would be given a quorum.
    for zone in zones.keys() {
        if let Some(other) = zones.keys().find(|other| *other > zone && other.eq_ignore_ascii_case(zone)) {
            return Err(ZoneProblem::Spelling(zone.clone(), other.clone()));
        }
    }
    if 2 * largest >= nodes.len() {
        let sizes = zones.iter().map(|(zone, nodes)| format!("{zone} {}", nodes.len()));
        let (sizes, nodes) = (Vec::from_iter(sizes).join(", "), nodes.len());
        return Err(ZoneProblem::TooLarge { sizes, largest, nodes });
    }
    Ok(())
}

/// The advice for so many nodes, if they can be spread at all. It comes last, because new names alone would pass the check and protect nothing.
fn even_split(nodes: usize) -> String {
    let sizes = match nodes {
        0..=2 => return String::new(),
        4 => "1+1+1+1".to_owned(),
        _ => format!("{}+{}+{}", nodes.div_ceil(3), (nodes + 1) / 3, nodes / 3),
    };
    format!(
        " {sizes} would do too, but only if the machines really stand that way: nodes that fail together need the same zone"
    )
}
