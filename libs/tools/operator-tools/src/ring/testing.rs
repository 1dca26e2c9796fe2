//! Statuses of a ring for tests.

use kv_api::{ChangeEnd, NodeRole, NodeStanding, NodesByZone, RingNode, RingPhase, RingStatus};

/// A ring of these nodes with two copies. `+d` joins, `-c` leaves, and either makes the phase `copying`. `east/a` has a zone.
pub(crate) fn ring(number: u64, nodes: &str) -> RingStatus {
    let is_changing = nodes.contains(['+', '-']);
    let node = |word: &str| {
        let name = word.rsplit(['+', '-', '/']).next().unwrap();
        RingNode {
            name: name.to_owned(),
            url: format!("http://{name}:9000"),
            role: match word.as_bytes()[0] {
                b'+' => NodeRole::Joining,
                b'-' => NodeRole::Leaving,
                _ => NodeRole::Member,
            },
            replaces: None,
            up: true,
            error: None,
            standing: Some(NodeStanding::Voting),
            disk: None,
            damage: None,
            records: Some(100),
            share: 0.25,
            next_share: is_changing.then_some(0.2),
        }
    };
    let zones_without = |role: char| {
        let mut zones = NodesByZone::new();
        for word in nodes.split(' ').filter(|word| !word.starts_with(role)) {
            if let Some((zone, name)) = word.trim_start_matches(['+', '-']).split_once('/') {
                zones.entry(zone.to_owned()).or_default().push(name.to_owned());
            }
        }
        zones
    };
    RingStatus {
        number,
        phase: if is_changing { RingPhase::Copying } else { RingPhase::Settled },
        rf: 2,
        next_rf: is_changing.then_some(2),
        nodes: nodes.split(' ').map(node).collect(),
        keys_copied: is_changing.then_some(400),
        keys_left: is_changing.then_some(600),
        seconds_left: is_changing.then_some(30),
        waiting_for: None,
        tidying: false,
        last_change: (number > 1 && !is_changing).then_some(ChangeEnd::Completed),
        began_at_ms: (number > 1).then_some(1_000),
        phases: Vec::new(),
        zones: zones_without('+'),
        next_zones: is_changing.then(|| zones_without('-')),
    }
}

pub(crate) fn with(mut ring: RingStatus, change: impl FnOnce(&mut RingStatus)) -> RingStatus {
    change(&mut ring);
    ring
}

pub(crate) fn waiting(ring: RingStatus, reason: &str) -> RingStatus {
    with(ring, |status| status.waiting_for = Some(reason.to_owned()))
}
