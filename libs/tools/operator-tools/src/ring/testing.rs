//! Statuses of a ring for tests.

use kv_api::{ChangeEnd, NodeRole, NodeStanding, RingNode, RingPhase, RingStatus};

/// A ring of these nodes with two copies. `+d` joins, `-c` leaves, and either makes the phase `copying`.
pub(crate) fn ring(number: u64, nodes: &str) -> RingStatus {
    let is_changing = nodes.contains(['+', '-']);
    let node = |word: &str| {
        let name = word.trim_start_matches(['+', '-']);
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
    RingStatus {
        number,
        phase: if is_changing {
            RingPhase::Copying
        } else {
            RingPhase::Settled
        },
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
    }
}

pub(crate) fn waiting(status: RingStatus, reason: &str) -> RingStatus {
    let waiting_for = Some(reason.to_owned());
    RingStatus { waiting_for, ..status }
}
