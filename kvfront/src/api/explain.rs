//! `GET /explain/{key}`: where a key lives, which version each of its nodes holds, and where its hints wait.
//!
//! This inspects the nodes and is not a quorum read: a version that fewer than a quorum hold may never be chosen.

use axum::extract::State;
use futures_util::future::join_all;
use kv_api::{RawValue, RingPhase, Version};
use register::message::{List, PageRecord};
use register::partition::partition_of;
use register::paxos::quorum;
use register::{Ballot, Key};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use service::auth::Principal;
use service::http::{ApiError, Json, Query};

use super::errors::{not_started, rule_error};
use super::kv::PathKey;
use super::rights::{self, Action};
use super::state::Api;
use crate::cluster_report::NodeState;
use crate::coordinator::Coordinator;
use crate::ring::quorum_of;
use crate::transport::NodeError;

#[derive(Debug, Deserialize, JsonSchema)]
pub(super) struct ExplainQuery {
    /// Whether each copy comes with its value.
    #[serde(default)]
    values: bool,
}

/// The copies of a key.
#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct Explained {
    key: String,
    partition: usize,
    epoch: String,
    /// How many of the first nodes are homes; the others are spares.
    homes: usize,
    quorum: usize,
    /// How far a change of the ring has come.
    phase: RingPhase,
    /// During a change: `quorum` in the next ring.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "usize")]
    next_quorum: Option<usize>,
    /// The newest version that was found.
    version: Option<Version>,
    /// How many nodes hold it.
    copies: usize,
    /// In the order of the settled ring's preference list; then those that only the next ring's list has.
    nodes: Vec<NodeCopy>,
}

/// What one node of the list holds.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(inline)]
struct NodeCopy {
    name: String,
    url: String,
    role: Role,
    /// Its role in the next ring; null if it has none there, or no change is under way.
    next_role: Option<Role>,
    state: NodeState,
    has: Held,
    version: Option<Version>,
    /// When that version was made, Unix seconds.
    written_at: Option<f64>,
    /// It is a tombstone: the key was deleted.
    deleted: bool,
    /// Bytes of the value as JSON.
    value_bytes: Option<usize>,
    /// The value, if it was asked for.
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<Box<RawValue>>,
    /// The home for which this node keeps it as a hint.
    hint_for: Option<String>,
    /// Why it did not respond.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    error: Option<String>,
    /// For comparing.
    #[serde(skip)]
    ballot: Option<Ballot>,
}

#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
enum Role {
    Home,
    /// Keeps what a home misses.
    Spare,
    /// It is only in the next ring's list.
    Joining,
}

impl Role {
    fn of(node: usize, list: quorum::List<'_, usize>) -> Option<Self> {
        let rank = list.nodes.iter().position(|&listed| listed == node)?;
        Some(if rank < list.homes { Self::Home } else { Self::Spare })
    }
}

#[derive(Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
enum Held {
    Newest,
    Older,
    Absent,
    /// The node did not respond.
    Unknown,
}

pub(super) async fn explain(
    State(api): State<Api>,
    principal: Principal,
    PathKey(name): PathKey,
    Query(query): Query<ExplainQuery>,
) -> Result<Json<Explained>, ApiError> {
    rights::check(&principal, &name, Action::Read)?;
    kv_api::check_key(&name).map_err(|e| rule_error(&e))?;
    let coordinator = &api.coordinator()?;
    let _permit = coordinator.admit(1).await.map_err(|e| not_started(&e))?;
    let key = Key::data(&name);
    let partition = partition_of(&key);
    let (settled, next) = (coordinator.ring.settled_list(partition), coordinator.ring.next_list(partition));
    let next_nodes = next.iter().flat_map(|next| next.nodes);
    let joining = next_nodes.filter(|node| !settled.nodes.contains(node));
    let reads = settled.nodes.iter().chain(joining).map(|&node| {
        let role = Role::of(node, settled).unwrap_or(Role::Joining);
        let next_role = next.and_then(|next| Role::of(node, next));
        copy_of(coordinator, &key, node, (role, next_role), query.values)
    });
    let mut nodes = join_all(reads).await;
    let newest = nodes.iter().filter_map(|copy| copy.ballot).max();
    for copy in &mut nodes {
        if copy.ballot.is_some() {
            copy.has = if copy.ballot == newest { Held::Newest } else { Held::Older };
        }
    }
    Ok(Json(Explained {
        partition,
        epoch: format!("{:016x}", coordinator.ring.epoch().0),
        homes: settled.homes,
        quorum: quorum_of(settled.nodes.len()),
        phase: coordinator.ring.stage().into(),
        next_quorum: next.map(|next| quorum_of(next.nodes.len())),
        version: newest.map(Version::from),
        copies: nodes.iter().filter(|copy| copy.has == Held::Newest).count(),
        key: name,
        nodes,
    }))
}

/// Reads one node's replica.
async fn copy_of(
    coordinator: &Coordinator,
    key: &Key,
    node: usize,
    (role, next_role): (Role, Option<Role>),
    with_value: bool,
) -> NodeCopy {
    let backend = &coordinator.ring.backends()[node];
    let mut copy = NodeCopy {
        name: backend.name.to_string(),
        url: backend.url.to_string(),
        role,
        next_role,
        state: NodeState::Down,
        has: Held::Absent,
        version: None,
        written_at: None,
        deleted: false,
        value_bytes: None,
        value: None,
        hint_for: None,
        error: None,
        ballot: None,
    };
    match read_record(coordinator, key, node).await {
        Ok(Some(record)) => copy.take(record, with_value),
        Ok(None) => {}
        Err(error) => {
            copy.has = Held::Unknown;
            copy.error = Some(error.to_string());
        }
    }
    // Taken after the request, because its result updates the node's health.
    copy.state = NodeState::from(&coordinator.transport.status(node).0);
    copy
}

/// The record of exactly this key, as the node holds it.
async fn read_record(coordinator: &Coordinator, key: &Key, node: usize) -> Result<Option<PageRecord>, NodeError> {
    // The key sorts before all others that begin with it. Unlike a read, a page also names a hint's target node.
    let list = List::Keys { prefix: key.as_text().to_owned(), after: None, reverse: false };
    let page = coordinator.transport.key_page(node, list, 1).await?;
    if page.damaged.contains(key) {
        return Err(NodeError::DamagedRecord);
    }
    Ok(page.readable.records.into_iter().find(|record| record.key == *key))
}

impl NodeCopy {
    fn take(&mut self, record: PageRecord, with_value: bool) {
        self.hint_for = record.hint_for.map(|home| home.to_string());
        // A record without a state holds only a promise.
        let Some(state) = record.held.state else { return };
        self.ballot = Some(state.version);
        self.version = Some(state.version.into());
        self.written_at = Some(state.version.time.unix_sec());
        self.deleted = state.value.is_none();
        self.value_bytes = state.value.as_ref().map(|value| value.len());
        self.value = state.value.filter(|_| with_value).and_then(|value| RawValue::from_string(value.to_string()).ok());
    }
}
