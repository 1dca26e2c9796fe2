//! How many nodes may fail, and what to tell the operator when that is fewer than expected.

use kv_api::{NodeRole, NodeStanding, RingNode, RingStatus};

/// How many nodes of a ring may be down while every key has a quorum.
fn failures(nodes: usize, rf: usize) -> usize {
    rf.saturating_sub(1).min(nodes.saturating_sub(1) / 2)
}

fn members(status: &RingStatus) -> impl Iterator<Item = &RingNode> {
    status.nodes.iter().filter(|node| node.role != NodeRole::Joining)
}

/// The node's standing, if it responds and does not vote.
pub(super) fn standing_unless_voting(node: &RingNode) -> Option<NodeStanding> {
    node.standing
        .filter(|standing| node.up && *standing != NodeStanding::Voting)
}

/// The nodes of the settled ring that do not count, such as `a is down`.
fn absent(status: &RingStatus) -> Vec<String> {
    let describe = |node: &RingNode| match standing_unless_voting(node) {
        Some(standing) => Some(format!("{} does not vote yet ({})", node.name, standing.as_str())),
        None => (!node.up).then(|| format!("{} is down", node.name)),
    };
    members(status).filter_map(describe).collect()
}

/// The warning before a change to a ring that tolerates fewer failures.
pub(super) fn lowered(before: &RingStatus, nodes: usize, rf: usize) -> Option<String> {
    let (now, then) = (failures(members(before).count(), before.rf), failures(nodes, rf));
    // kvfront rejects more copies than nodes.
    (then < now && rf <= nodes).then(|| {
        format!(
            "Warning: the ring tolerates {now} failed node(s) now, and {then} after this change. Until it is complete, \
             `dronedispatch ring abandon` keeps the old ring."
        )
    })
}

/// The warning about a settled ring whose nodes do not all vote.
pub(super) fn used_up(status: &RingStatus) -> Option<String> {
    let absent = absent(status);
    let effect = match failures(members(status).count(), status.rf).checked_sub(absent.len()) {
        None => "some keys may be unavailable".to_owned(),
        Some(0) => "no further node may fail or be stopped".to_owned(),
        Some(left) => format!("only {left} further node(s) may fail or be stopped"),
    };
    (!absent.is_empty()).then(|| format!("Warning: {}. Until all nodes vote, {effect}.", absent.join(", ")))
}

/// What to do if too many nodes are absent for a change to begin.
pub(super) fn exceeded(status: &RingStatus) -> Option<String> {
    let absent = absent(status);
    let lost_disk = if status.rf == 1 {
        "With RF 1, the keys of a lost disk are gone: restore a backup, or start that node empty"
    } else {
        "If their disks are lost too, see docs/operations/operations.md, or restore a backup"
    };
    (absent.len() > failures(members(status).count(), status.rf)).then(|| {
        format!(
            "{}. Start the nodes that are down, and retry when they vote. {lost_disk}",
            absent.join(", ")
        )
    })
}
