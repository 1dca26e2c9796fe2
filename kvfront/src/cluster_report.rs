//! The body of `GET /cluster`, for both engines.

use std::collections::BTreeSet;

use kv_api::{DiskStatus, MemoryStatus, NodeDamage, RingPhase, RingStatus};
use register::timing::Bottleneck;
use schemars::JsonSchema;
use serde::Serialize;

use crate::background::{CollectionCounts, RefillProgress, RepairCounts};
use crate::metrics::Totals;
use crate::transport::NodeStatus;

/// A suspected node that has not responded for so long is called down.
const DOWN_AFTER_MS: u64 = 3_000;

/// The nodes and their upkeep, as one kvfront sees them.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Cluster {
    pub(crate) engine: EngineName,
    pub(crate) status: Phase,
    /// The number of nodes; during a change, those of both rings.
    pub(crate) backends: usize,
    /// The number of nodes that respond.
    pub(crate) up: usize,
    /// Copies of each key.
    pub(crate) rf: usize,
    /// Nodes that must respond.
    pub(crate) quorum: usize,
    /// Changes at each start of this kvfront.
    pub(crate) incarnation: String,
    /// Copies that spares keep for their homes.
    pub(crate) hints_waiting: usize,
    pub(crate) counters: Totals,
    pub(crate) nodes: Vec<Member>,
    /// On etcd: `NOSPACE` or `CORRUPT`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "BTreeSet<String>")]
    pub(crate) alarms: Option<BTreeSet<String>>,
    #[serde(flatten)]
    pub(crate) own: Option<OwnEngine>,
}

// The fields that etcd lacks.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct OwnEngine {
    /// The id that the nodes store. Missing until this kvfront has found it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub(crate) cluster_id: Option<String>,
    /// Identifies the ring. kvfronts and nodes of different rings reject each other.
    pub(crate) epoch: String,
    /// The share of the keys that have a quorum, from 0 to 1.
    pub(crate) quorum_share: f64,
    pub(crate) collection: CollectionCounts,
    pub(crate) repair: RepairCounts,
    pub(crate) ring: RingSize,
    /// How far a change of the ring has come.
    pub(crate) phase: RingPhase,
    pub(crate) change: RingStatus,
    /// During a change: `quorum` in the next ring.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "usize")]
    pub(crate) next_quorum: Option<usize>,
}

#[derive(Debug, Serialize, JsonSchema)]
#[schemars(inline)]
pub(crate) struct RingSize {
    pub(crate) partitions: usize,
    pub(crate) vnodes_per_node: usize,
    /// Nodes in a key's preference list: its homes, then spares.
    pub(crate) list: usize,
    /// During a change: the same in the next ring.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "usize")]
    pub(crate) next_list: Option<usize>,
}

#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
pub(crate) enum EngineName {
    Kvstore,
    Etcd,
}

#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
pub(crate) enum Phase {
    Serving,
    Starting,
}

#[derive(Debug, Serialize, JsonSchema)]
#[serde(untagged)]
#[schemars(inline)]
pub(crate) enum Member {
    Node(Box<Node>),
    Etcd(EtcdMember),
}

/// A kvstore.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Node {
    /// Its name in the ring, or else its URL.
    pub(crate) name: String,
    pub(crate) url: String,
    /// Its availability zone; for a joining node, the one in the next ring. Missing without zones.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub(crate) zone: Option<String>,
    /// False while it is suspected or down.
    pub(crate) up: bool,
    pub(crate) state: NodeState,
    /// Only `voting` nodes count for quorums. A `filling` one has lost its disk; the others are not admitted yet.
    pub(crate) standing: Option<Standing>,
    /// 0 until the node is first admitted, then 1, and higher with each refill.
    pub(crate) generation: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "RefillProgress")]
    pub(crate) filling: Option<RefillProgress>,
    /// Why it is suspected, or does not vote.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub(crate) error: Option<String>,
    /// `clock_set_back` while it has versions that are ahead of its clock.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub(crate) code: Option<&'static str>,
    pub(crate) last_answer_ms_ago: Option<u64>,
    /// The median time of its last three batches of reads; missing before the first.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "u64")]
    pub(crate) read_ms: Option<u64>,
    /// The same for writes, which include a sync.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "u64")]
    pub(crate) write_ms: Option<u64>,
    /// The part that is slow or hangs, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "SlowPart")]
    pub(crate) slow: Option<SlowPart>,
    /// How far its clock was ahead of this kvfront's at its last response.
    pub(crate) clock_ahead_ms: Option<i64>,
    /// Messages rejected, by it or by this kvfront, because the clocks were too far apart.
    pub(crate) clock_refusals: u64,
    /// Changes when its database is replaced.
    pub(crate) incarnation: Option<String>,
    /// The number of its newest change.
    pub(crate) commit: Option<u64>,
    /// The time since this kvfront found it voting after a rollback, if it ever has. Reads before that may have been stale.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "u64")]
    pub(crate) rollback_sec_ago: Option<u64>,
    /// The version below which it has forgotten what was deleted.
    pub(crate) floor: Option<String>,
    /// Copies that it keeps for other nodes.
    pub(crate) hints_waiting: Option<usize>,
    /// The space on its disk; null if it has not told.
    pub(crate) disk: Option<DiskStatus>,
    /// Its budget of records; missing until two thirds are spent.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "MemoryStatus")]
    pub(crate) memory: Option<MemoryStatus>,
    /// The damage on its disk; missing if it has reported none.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "NodeDamage")]
    pub(crate) damage: Option<NodeDamage>,
    /// Messages of this kvfront that wait to be sent to it.
    pub(crate) queued: usize,
    /// Partitions that it is a home of in the settled ring.
    pub(crate) home_partitions: usize,
}

/// A member of etcd.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct EtcdMember {
    /// Its host and port.
    pub(crate) name: String,
    pub(crate) url: String,
    /// It responds and has a leader.
    pub(crate) up: bool,
    pub(crate) state: NodeState,
    /// `voting` while it is up.
    pub(crate) standing: Option<Standing>,
    /// Why it is not up.
    pub(crate) error: Option<String>,
    pub(crate) last_answer_ms_ago: Option<u128>,
    pub(crate) leader: bool,
    /// etcd's version.
    pub(crate) version: String,
    /// The size of its database.
    #[schemars(range(min = 0))]
    pub(crate) db_bytes: i64,
    /// The size at which it raises `NOSPACE`.
    pub(crate) quota_bytes: Option<u64>,
}

#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
pub(crate) enum NodeState {
    Up,
    Suspected,
    Down,
}

#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
pub(crate) enum SlowPart {
    Disk,
    Link,
}

impl From<Bottleneck> for SlowPart {
    fn from(bottleneck: Bottleneck) -> Self {
        if bottleneck == Bottleneck::Disk { Self::Disk } else { Self::Link }
    }
}

impl From<&NodeStatus> for NodeState {
    fn from(status: &NodeStatus) -> Self {
        match status.last_answer_ms_ago {
            _ if !status.suspected => Self::Up,
            Some(ms) if ms < DOWN_AFTER_MS => Self::Suspected,
            _ => Self::Down,
        }
    }
}

#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
pub(crate) enum Standing {
    Voting,
    Filling,
    Returned,
    Blank,
}

impl From<register::Standing> for Standing {
    fn from(standing: register::Standing) -> Self {
        match standing {
            register::Standing::Blank => Self::Blank,
            register::Standing::Filling { .. } => Self::Filling,
            register::Standing::Returned => Self::Returned,
            register::Standing::Voting => Self::Voting,
        }
    }
}
