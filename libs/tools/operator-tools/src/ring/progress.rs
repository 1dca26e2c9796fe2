//! A change of the ring in words, for `ring`, `doctor` and `top`.

use kv_api::{NodeRole, RingNode, RingPhase, RingStatus, zone_in};

use super::preview::describe_zones;

/// What the change does, such as `d joins, c leaves, RF 2 to 3`.
pub(crate) fn plan(status: &RingStatus) -> String {
    let is_replaced = |name: &str| status.nodes.iter().any(|node| node.replaces.as_deref() == Some(name));
    let steps = status.nodes.iter().filter_map(|node| match (node.role, &node.replaces) {
        (NodeRole::Joining, Some(old)) => Some(format!("{} replaces {old}", node.name)),
        (NodeRole::Joining, None) => Some(format!("{} joins", node.name)),
        (NodeRole::Leaving, _) if !is_replaced(&node.name) => Some(format!("{} leaves", node.name)),
        (NodeRole::Leaving | NodeRole::Member, _) => None,
    });
    let rf = status.next_rf.filter(|next| *next != status.rf);
    let is_rezoned = |node: &RingNode| {
        node.role == NodeRole::Member && status.zone_of(&node.name) != zone_in(status.goal_zones(), &node.name)
    };
    let zones = status.nodes.iter().any(is_rezoned).then(|| match describe_zones(status.goal_zones()) {
        zones if zones.is_empty() => "the availability zones end".to_owned(),
        zones => format!("the availability zones become {zones}"),
    });
    let steps: Vec<_> = steps.chain(zones).chain(rf.map(|next| format!("RF {} to {next}", status.rf))).collect();
    if steps.is_empty() { "the ring changes".to_owned() } else { steps.join(", ") }
}

/// How much is copied, from 0 to 100. `None` until the keys are counted.
pub(crate) fn percent(status: &RingStatus) -> Option<usize> {
    if status.phase == RingPhase::Joint {
        return Some(100);
    }
    let (copied, left) = (u128::from(status.keys_copied?), u128::from(status.keys_left?));
    usize::try_from((copied * 100).checked_div(copied + left).unwrap_or(100)).ok()
}

/// The phase with its percentage, such as `copying 40 %`.
pub(crate) fn phase(status: &RingStatus) -> String {
    match percent(status) {
        Some(percent) if status.phase == RingPhase::Copying => format!("copying {percent} %"),
        _ => status.phase.as_str().to_owned(),
    }
}

/// The phase and the figures, without what the change waits for.
pub(crate) fn figures(status: &RingStatus) -> String {
    let details = match (status.phase, status.keys_copied, status.keys_left) {
        (RingPhase::Settled, ..) => return phase(status),
        (RingPhase::Joint, ..) => "both rings vote while the last keys are compared".to_owned(),
        (RingPhase::Copying, Some(copied), Some(left)) => {
            // An estimate from the earlier pace means nothing while the change stands still.
            let seconds = status.seconds_left.filter(|_| status.waiting_for.is_none());
            let time = seconds.map_or_else(String::new, |seconds| format!(", about {}", duration(seconds)));
            format!("{copied} keys copied, {left} left{time}")
        }
        (RingPhase::Copying, ..) => "the keys are being counted".to_owned(),
    };
    format!("{}: {details}", phase(status))
}

/// [`figures`], and what the change waits for.
pub(crate) fn line(status: &RingStatus) -> String {
    match &status.waiting_for {
        Some(reason) => format!("{}; waiting: {reason}", figures(status)),
        None => figures(status),
    }
}

fn duration(seconds: u64) -> String {
    match seconds {
        0..120 => format!("{seconds} s"),
        120..7_200 => format!("{} min", seconds / 60),
        _ => format!("{} h {} min", seconds / 3_600, seconds % 3_600 / 60),
    }
}
