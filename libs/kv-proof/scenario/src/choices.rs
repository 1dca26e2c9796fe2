//! The lines that the dashboard offers after a step. Each can run in that state.

use register::Key;

use crate::cluster::Cluster;
use crate::history::{LEASE_MS, MAX_KEYS};
use crate::names::{Lane, NodeId, ProposerId};
use crate::script::{Action, ClientRequest, Goal, Job, MAX_VALUE, Verb};
use crate::trace::Fate;

/// Only the latest writes are offered for a replay. A script can name any request.
const MAX_REPLAYS: usize = 4;

/// The requests that these goals name, and the puts of the values that they expect. They are offered whatever was written before.
pub(crate) fn goal_requests(goals: &[Goal]) -> Vec<ClientRequest> {
    let mut requests = Vec::new();
    for goal in goals {
        let (key, value) = match goal {
            Goal::Returns { target, response, .. } => {
                requests.push(target.clone());
                (&target.key, response.parse().ok())
            }
            Goal::Holds { key, value, .. } => (key, Some(*value)),
            Goal::Violation => continue,
        };
        let value = value.filter(|value| key.is_data() && *value <= MAX_VALUE);
        requests.extend(value.map(|value| ClientRequest { key: key.clone(), verb: Verb::Put(value) }));
    }
    requests
}

pub(crate) fn choices(cluster: &Cluster, goal_requests: &[ClientRequest]) -> Vec<String> {
    let mut actions = Vec::new();
    for (id, _) in cluster.network.with_fate(Fate::InFlight) {
        actions.extend([Action::Deliver(id), Action::Drop(id)]);
    }
    let run = (!actions.is_empty()).then(|| "run".to_owned());
    add_faults(cluster, &mut actions);
    for id in ProposerId::ALL {
        if cluster.proposers[id.0].is_busy() {
            actions.extend([Action::Timeout(id), Action::Deadline(id), Action::Crash(Lane::Proposer(id))]);
        } else if id == ProposerId::REPAIR {
            add_jobs(cluster, &mut actions);
        } else if !cluster.history.is_full() {
            add_requests(cluster, id, goal_requests, &mut actions);
        }
    }
    actions.iter().map(Action::to_string).chain(run).collect()
}

fn add_faults(cluster: &Cluster, actions: &mut Vec<Action>) {
    let writes = cluster.network.with_fate(Fate::Delivered).filter(|(_, packet)| {
        packet.reply.is_none() && !packet.request.is_read() && !cluster.nodes[packet.node.0].is_down
    });
    let latest = writes.rev().filter(|(id, _)| cluster.network.replayable(*id).is_ok());
    actions.extend(latest.take(MAX_REPLAYS).map(|(id, _)| Action::Replay(id)));
    for id in NodeId::ALL {
        let node = &cluster.nodes[id.0];
        actions.push(if node.is_down { Action::Restart(id) } else { Action::Crash(Lane::Node(id)) });
        let intact = cluster.history.keys.iter().filter(|key| node.record(key).is_some());
        actions.extend(intact.map(|key| Action::Damage(id, key.clone())));
    }
    actions.push(Action::Wait { ms: LEASE_MS });
}

fn add_jobs(cluster: &Cluster, actions: &mut Vec<Action>) {
    for key in &cluster.history.keys {
        for job in [Job::Handoff, Job::Collect].into_iter().chain(NodeId::ALL.map(Job::Restore)) {
            if cluster.job(job, key).is_some() {
                actions.push(Action::Repair(job, key.clone()));
            }
        }
    }
}

fn add_requests(cluster: &Cluster, client: ProposerId, goal_requests: &[ClientRequest], actions: &mut Vec<Action>) {
    let history = &cluster.history;
    let mut keys = history.keys.clone();
    for ClientRequest { key, .. } in goal_requests {
        if history.keys.len() < MAX_KEYS && !keys.contains(key) {
            keys.push(key.clone());
        }
    }
    if history.keys.len() < MAX_KEYS && !keys.iter().any(Key::is_data) {
        keys.push(Key::data("x"));
    }
    // An unused value shows which write a later read has found.
    let new = history.highest_value() % MAX_VALUE + 1;
    for key in keys {
        let expected = newest_value(cluster, &key);
        let mut verbs = if key.is_data() {
            vec![Verb::Get, Verb::Put(new), Verb::Cas { expected, new }, Verb::Incr, Verb::Delete, Verb::FencedPut(new)]
        } else {
            vec![Verb::Lock, Verb::Unlock]
        };
        for request in goal_requests.iter().filter(|request| request.key == key) {
            verbs.push(request.verb);
            match request.verb {
                // A challenge may allow only a cas, or need a fence.
                Verb::Put(new) => verbs.extend([Verb::Cas { expected, new }, Verb::FencedPut(new)]),
                Verb::Cas { expected, .. } => verbs.extend(expected.map(Verb::Put)),
                _ => {}
            }
        }
        for (index, &verb) in verbs.iter().enumerate() {
            let can_run = match verb {
                Verb::FencedPut(_) => history.last_grant(client, None).is_some(),
                Verb::Unlock => history.last_grant(client, Some(&key)).is_some(),
                _ => true,
            };
            if can_run && !verbs[..index].contains(&verb) {
                actions.push(Action::Request(client, ClientRequest { key: key.clone(), verb }));
            }
        }
    }
    if history.can_retry(client) {
        actions.push(Action::Retry(client));
    }
}

fn newest_value(cluster: &Cluster, key: &Key) -> Option<u32> {
    let copies = cluster.nodes.iter().filter_map(|node| node.accepted(key));
    let (_, state) = copies.max_by_key(|(ballot, _)| *ballot)?;
    state.value?.parse().ok().filter(|value| *value <= MAX_VALUE)
}
