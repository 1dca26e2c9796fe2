//! Checks whether a quorum of KV nodes is alive, even if they are slow.
//!
//! A node with a stalled disk makes writes wait but still responds to health checks. A node that is dead, paused
//! or cut off is silent.

use std::collections::BTreeSet;
use std::time::Duration;

use kv_api::{NodeRole, RawValue, Zones};
use kv_client::Kv;
use serde::Deserialize;
use tokio::time::timeout;

use super::coalesce::Coalesced;

/// Longest wait for kvfront's status, which it serves from memory.
const CHECK_TIMEOUT: Duration = Duration::from_millis(400);
/// When the KV is slow, every waiting request needs this check. They share one call per interval.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// A node counts as down after this silence, milliseconds. kvfront probes a suspicious node four times a
/// second.
const SILENT_AFTER_MS: u64 = 1_000;

/// The result of the last check, shared by all requests.
#[derive(Debug)]
pub(crate) struct Quorum(Coalesced<bool>);

/// The part of kvfront's `GET /cluster` that is used here.
#[derive(Deserialize)]
struct Cluster {
    quorum: usize,
    /// Absent with etcd, where every member holds every key.
    ring: Option<Ring>,
    /// etcd's active alarms. It accepts no writes while there is one.
    #[serde(default)]
    alarms: Vec<String>,
    nodes: Vec<Node>,
    /// Absent with etcd.
    change: Option<Change>,
}

#[derive(Deserialize)]
struct Change {
    nodes: Vec<Role>,
}

#[derive(Deserialize)]
struct Role {
    name: String,
    role: NodeRole,
}

#[derive(Deserialize)]
struct Ring {
    /// Nodes that may hold a key.
    list: usize,
}

#[derive(Deserialize)]
struct Node {
    #[serde(default)]
    name: String,
    /// Its availability zone.
    zone: Option<String>,
    up: bool,
    last_answer_ms_ago: Option<u64>,
}

impl Quorum {
    pub(crate) fn new() -> Self {
        Self(Coalesced::new(CHECK_INTERVAL))
    }

    /// Whether every key has a quorum of nodes that are alive. False when kvfront does not respond in time.
    pub(crate) async fn is_alive(&self, kv: &Kv) -> bool {
        self.0.recent(|| async { Ok(is_alive(kv).await) }).await.unwrap_or(false)
    }
}

async fn is_alive(kv: &Kv) -> bool {
    let response = timeout(CHECK_TIMEOUT, kv.cluster()).await;
    let cluster = response.ok().and_then(Result::ok);
    cluster.is_some_and(|cluster| has_quorum(&cluster))
}

/// Whether every key has a quorum of nodes that are alive, according to kvfront's `GET /cluster`.
pub(crate) fn has_quorum(cluster: &RawValue) -> bool {
    serde_json::from_str(cluster.get()).is_ok_and(|cluster: Cluster| cluster.has_quorum())
}

/// Why there is no quorum, according to kvfront's `GET /cluster`; `None` if there is one.
pub(crate) fn no_quorum_reason(cluster: &RawValue) -> Option<String> {
    let cluster: Cluster = serde_json::from_str(cluster.get()).ok()?;
    if !cluster.alarms.is_empty() {
        return Some(format!("etcd has raised the alarm {}", cluster.alarms.join(", ")));
    }
    if cluster.has_quorum() {
        return None;
    }
    let all = cluster.members().count();
    let up = cluster.members().filter(|node| node.up).count();
    // As many nodes could be missing from one zone without harm.
    let zones: BTreeSet<&str> =
        (cluster.members()).filter(|node| !node.up).filter_map(|node| node.zone.as_deref()).collect();
    let place = match zones.len() {
        0 | 1 => String::new(),
        _ => format!(", and the others are in several availability zones ({})", Vec::from_iter(zones).join(", ")),
    };
    Some(format!("only {up} of {all} KV nodes respond{place}"))
}

impl Cluster {
    fn has_quorum(&self) -> bool {
        let is_down = |node: &Node| !node.up && node.last_answer_ms_ago.is_none_or(|ms| ms >= SILENT_AFTER_MS);
        let members: Vec<&Node> = self.members().collect();
        let is_tolerated = match &self.ring {
            Some(ring) => {
                let zones = Zones::new(members.iter().map(|node| node.zone.as_deref()), ring.list);
                zones.tolerates(|node| is_down(members[node]))
            }
            None => members.iter().filter(|node| !is_down(node)).count() >= self.quorum,
        };
        !self.nodes.is_empty() && self.alarms.is_empty() && is_tolerated
    }

    /// A joining node does not count while keys are copied to it. If it is down in the joint phase, the ring change returns to copying.
    fn members(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(|node| !self.is_joining(&node.name))
    }

    fn is_joining(&self, name: &str) -> bool {
        let mut roles = self.change.iter().flat_map(|change| &change.nodes);
        roles.any(|node| node.name == name && node.role == NodeRole::Joining)
    }
}

#[cfg(test)]
mod tests {
    use kv_client::testing::{Call, FakeKv, Fault};

    use super::*;

    #[test]
    fn a_leaving_node_counts_for_the_quorum_and_a_joining_one_does_not() {
        let roles = [("a", "member"), ("b", "member"), ("c", "leaving"), ("d", "joining"), ("e", "joining")];
        for (down, expected) in [("de", true), ("ade", true), ("cd", true), ("ac", false), ("ab", false)] {
            let nodes =
                roles.map(|(name, role)| serde_json::json!({ "name": name, "role": role, "up": !down.contains(name) }));
            let cluster =
                serde_json::json!({ "quorum": 2, "ring": { "list": 3 }, "nodes": nodes, "change": { "nodes": nodes } });
            let cluster = serde_json::value::to_raw_value(&cluster).unwrap();
            assert_eq!(has_quorum(&cluster), expected, "{down} down");
        }
    }

    #[test]
    fn the_nodes_of_one_zone_may_all_be_down() {
        for (down, expected) in [("ad", true), ("b", true), ("ab", false), ("ade", false)] {
            let node = |(name, zone): (char, char)| serde_json::json!({ "name": name, "zone": zone, "up": !down.contains(name) });
            let nodes: Vec<_> = "abcdef".chars().zip("xyz".chars().cycle()).map(node).collect();
            let cluster = serde_json::json!({ "quorum": 2, "ring": { "list": 3 }, "nodes": nodes });
            let cluster = serde_json::value::to_raw_value(&cluster).unwrap();
            assert_eq!(has_quorum(&cluster), expected, "{down} down");
            let reason = no_quorum_reason(&cluster);
            assert_eq!(reason.is_none(), expected, "{down} down");
            assert!(reason.is_none_or(|reason| reason.ends_with("several availability zones (x, y)")));
        }
    }

    #[tokio::test]
    async fn the_kv_is_alive_while_a_quorum_responds() {
        let fake = FakeKv::start().await;
        let kv = fake.client();
        for (silent, expected) in [(0, true), (1, true), (2, false), (3, false)] {
            fake.silence_nodes(silent);
            assert_eq!(is_alive(&kv).await, expected, "{silent} of 3 silent");
        }
        fake.silence_nodes(0);
        fake.fail_next(Call::Cluster, 10, Fault::Unavailable);
        assert!(!is_alive(&kv).await);
    }
}
