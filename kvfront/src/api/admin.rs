//! The status routes for operators and dashboards: `/health`, `/cluster` and `/ring`.

use axum::extract::State;
use http::HeaderMap;
use http_client::identity::cluster_headers;
use kv_api::check_codes::CLOCK_SET_BACK;
use register::paxos::quorum::List;
use register::reconfiguration::Layout;
use register::timing::Access;
use schemars::JsonSchema;
use serde::Serialize;
use service::http::{ApiError, Json};
use tokio::time::Instant;

use super::ring_change;
use super::state::Api;
use crate::cluster_report::{Cluster, EngineName, Member, Node, OwnEngine, Phase, RingSize};
use crate::engine::Engine;
use crate::ring::{PARTITIONS, VNODES_PER_NODE, quorum_of};

#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct Health {
    #[serde(flatten)]
    alive: service::http::Health,
    /// The number of nodes.
    backends: usize,
    /// Copies of each key.
    rf: usize,
}

/// The nodes of each partition in the settled ring.
#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct Ring {
    /// Identifies the ring. kvfronts and nodes of different rings reject each other.
    epoch: String,
    #[schemars(extend("const" = PARTITIONS))]
    partitions: usize,
    vnodes_per_node: usize,
    /// Copies of each key.
    rf: usize,
    /// The names of the nodes; during a change, those of both rings.
    nodes: Vec<String>,
    ranges: Vec<Range>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "NextRing")]
    next: Option<NextRing>,
}

/// During a change: the ring that it leads to.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(inline)]
struct NextRing {
    /// Copies of each key.
    rf: usize,
    ranges: Vec<Range>,
}

#[derive(Debug, Serialize, JsonSchema)]
#[schemars(inline)]
struct Range {
    /// The first partition. The range ends where the next one begins.
    from: usize,
    /// Indexes into the ring's `nodes`, homes first.
    nodes: Vec<usize>,
}

pub(super) async fn health(State(api): State<Api>) -> (HeaderMap, Json<Health>) {
    let health =
        Health { alive: service::http::Health::OK, backends: api.ops.engine.backends(), rf: api.ops.engine.rf() };
    (cluster_headers(api.ops.engine.cluster_id()), Json(health))
}

pub(super) async fn cluster(State(api): State<Api>) -> Json<Cluster> {
    let (coordinator, workers) = match &api.ops.engine {
        Engine::Nodes { coordinators, workers, .. } => (coordinators.current(), workers),
        Engine::Etcd(etcd) => return Json(etcd.report()),
    };
    let change = ring_change::status(&coordinator, workers.progress(&coordinator));
    let next_list = coordinator.ring.document().next_ring().map(Layout::list_len);
    let reports = workers.of(&coordinator);
    let (ring, home_partitions) = (&coordinator.ring, coordinator.ring.home_partitions());
    let (members, hints) = (reports.members.snapshot(), reports.hints.snapshot());
    let refills = reports.refills.snapshot();
    let (_, bypassed) = coordinator.transport.compare(&Vec::from_iter(0..ring.backends().len()));
    let nodes: Vec<_> = ring
        .backends()
        .iter()
        .enumerate()
        .map(|(node, backend)| {
            let state = coordinator.transport.state(node);
            let mut status = state.status(Instant::now(), coordinator.clocks.is_confirmed());
            let (timing, bottleneck) = (&state.link.timing, state.link.bottleneck());
            if bypassed[node] && !status.suspected && bottleneck.is_some() {
                status.suspected = true;
                status.error = Some("it is far slower than the other nodes, so requests do not wait for it".to_owned());
            }
            Node {
                name: backend.name.to_string(),
                url: backend.url.to_string(),
                zone: change.zone_of(&backend.name).map(str::to_owned),
                up: !status.suspected,
                state: (&status).into(),
                standing: status.standing.map(Into::into),
                filling: refills[node],
                generation: members[node].as_ref().map(|status| status.generation),
                error: coordinator.transport.why_not_refillable(node).filter(|_| !status.suspected).or(status.error),
                code: coordinator.transport.set_back(node).map(|_| CLOCK_SET_BACK),
                last_answer_ms_ago: status.last_answer_ms_ago,
                read_ms: timing.typical_ms(Access::Read),
                write_ms: timing.typical_ms(Access::Write).filter(|_| !timing.is_disk_hung()),
                slow: bottleneck.map(Into::into),
                clock_ahead_ms: status.clock_ahead_ms,
                clock_refusals: status.clock_refusals,
                incarnation: status.incarnation.map(|i| format!("{i:016x}")),
                commit: status.commit,
                rollback_sec_ago: state.rollback_reported_at.map(|at| at.elapsed().as_secs()),
                floor: status.floor.map(|f| f.to_string()),
                hints_waiting: hints[node],
                disk: state.capacity.disk,
                memory: state.capacity.memory,
                damage: state.damage(),
                queued: coordinator.transport.queued(node),
                home_partitions: home_partitions[node],
            }
        })
        .collect();
    Json(Cluster {
        engine: EngineName::Kvstore,
        status: if coordinator.is_ready() { Phase::Serving } else { Phase::Starting },
        backends: nodes.len(),
        up: nodes.iter().filter(|node| node.up).count(),
        rf: ring.rf(),
        quorum: ring.quorum(),
        incarnation: format!("{:016x}", coordinator.clocks.incarnation()),
        hints_waiting: hints.iter().flatten().sum(),
        counters: coordinator.metrics.totals(),
        nodes: nodes.into_iter().map(Box::new).map(Member::Node).collect(),
        alarms: None,
        own: Some(OwnEngine {
            cluster_id: coordinator.transport.own_cluster().id().map(|id| id.to_string()),
            epoch: format!("{:016x}", ring.epoch().0),
            quorum_share: coordinator.metrics.ring.quorum_share.get(),
            collection: reports.collection.snapshot(),
            repair: reports.repair.snapshot(),
            ring: RingSize {
                partitions: PARTITIONS,
                vnodes_per_node: VNODES_PER_NODE,
                list: ring.list_len(),
                next_list,
            },
            phase: change.phase,
            change,
            next_quorum: next_list.map(quorum_of),
        }),
    })
}

pub(super) async fn ring(State(api): State<Api>) -> Result<Json<Ring>, ApiError> {
    let ring = &api.coordinator()?.ring;
    let next = ring.document().next_ring().map(|next| NextRing {
        rf: next.rf,
        ranges: ranges((0..PARTITIONS).filter_map(|partition| ring.next_list(partition))),
    });
    Ok(Json(Ring {
        epoch: format!("{:016x}", ring.epoch().0),
        partitions: PARTITIONS,
        vnodes_per_node: VNODES_PER_NODE,
        rf: ring.rf(),
        nodes: ring.backends().iter().map(|backend| backend.name.to_string()).collect(),
        ranges: ranges((0..PARTITIONS).map(|partition| ring.settled_list(partition))),
        next,
    }))
}

/// Runs of partitions with the same list.
fn ranges<'a>(lists: impl Iterator<Item = List<'a, usize>>) -> Vec<Range> {
    let mut ranges: Vec<Range> = Vec::new();
    for (from, list) in lists.enumerate() {
        if ranges.last().is_none_or(|last| last.nodes != list.nodes) {
            let nodes = list.nodes.to_vec();
            ranges.push(Range { from, nodes });
        }
    }
    ranges
}
