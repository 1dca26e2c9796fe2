//! Status and readiness routes, for operators and probes.

use std::sync::Arc;

use axum::extract::State;
use axum::http::StatusCode;
use kv_api::DiskStatus;
use register::Standing;
use register::damage::DamageStatus;
use register::reconfiguration::Stage;
use serde::Serialize;
use service::Tasks;
use service::http::Json;

use crate::node::Node;

#[derive(Serialize)]
pub(super) struct Voting {
    status: &'static str,
}

/// `/ready/voting`: like `/ready`, but only while the node counts for quorums. A rolling restart waits for it before it stops the next
/// node. A node that has left its ring is in no quorum, so it need not vote.
pub(super) fn ready_and_voting(node: &Node, tasks: &Tasks) -> (StatusCode, Json<Voting>) {
    let readiness = tasks.readiness();
    let (code, status) = match node.store().progress().standing {
        Standing::Voting => (readiness.status_code(), readiness.status),
        _ if node.store().placement().has_left() => (readiness.status_code(), "left the ring"),
        _ => (StatusCode::SERVICE_UNAVAILABLE, "not voting"),
    };
    (code, Json(Voting { status }))
}

#[derive(Serialize)]
pub(super) struct Status {
    /// A node learns its name and its cluster from its first kvfront.
    name: Option<Arc<str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cluster_id: Option<String>,
    document: u64,
    phase: ReportedPhase,
    standing: ReportedStanding,
    /// Stale records included.
    records: u64,
    max_records: u64,
    sweeping: bool,
    stale_partitions: u32,
    disk: Option<DiskStatus>,
    #[serde(skip_serializing_if = "Option::is_none")]
    damage: Option<DamageStatus>,
}

#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
enum ReportedPhase {
    Settled,
    Copying,
    Joint,
}

#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
enum ReportedStanding {
    Blank,
    Filling,
    Returned,
    Voting,
    Left,
}

/// `GET /status`. It does not wait for the writer, so it also responds while the disk hangs.
pub(super) async fn status(State(node): State<Arc<Node>>) -> Json<Status> {
    let (store, placement) = (node.store(), node.store().placement());
    let (identity, in_ring) = (store.identity(), placement.place().map(|place| Arc::clone(&place.name)));
    Json(Status {
        cluster_id: identity.as_ref().map(|own| own.cluster.to_string()),
        name: in_ring.or(identity.and_then(|own| own.name)),
        document: placement.number(),
        phase: match placement.rules().stage {
            Stage::Settled => ReportedPhase::Settled,
            Stage::Copying => ReportedPhase::Copying,
            Stage::Joint => ReportedPhase::Joint,
        },
        standing: match store.progress().standing {
            _ if placement.has_left() => ReportedStanding::Left,
            Standing::Blank => ReportedStanding::Blank,
            Standing::Filling { .. } => ReportedStanding::Filling,
            Standing::Returned => ReportedStanding::Returned,
            Standing::Voting => ReportedStanding::Voting,
        },
        records: store.records(),
        max_records: store.memory().max_records,
        sweeping: placement.stale_partitions() > 0,
        stale_partitions: placement.stale_partitions(),
        disk: store.disk(),
        damage: Some(store.damage()).filter(|damage| *damage != DamageStatus::default()),
    })
}
