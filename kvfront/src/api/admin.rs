//! `/health`, `/cluster` and `/ring`: what people and dashboards look at.

use axum::extract::State;
use schemars::JsonSchema;
use serde::Serialize;
use service::http::{ApiError, Json};

use super::state::Api;
use crate::cluster_report::{Cluster, EngineName, Member, Node, OwnEngine, Phase, RingSize};
use crate::engine::Engine;
use crate::ring::{PARTITIONS, VNODES_PER_NODE};

#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct Health {
    #[serde(flatten)]
    alive: service::http::Health,
    /// The number of nodes.
    backends: usize,
    /// Copies of each key.
    rf: usize,
}

/// The nodes of each partition. They change only with `BACKENDS` and `RF`.
#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct Ring {
    /// Identifies the ring. kvfronts and nodes of different rings reject each other.
    epoch: String,
    #[schemars(extend("const" = PARTITIONS))]
    partitions: usize,
    vnodes_per_node: usize,
    /// Copies of each key.
    rf: usize,
    /// The names of the nodes.
    nodes: Vec<String>,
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

pub(super) async fn health(State(api): State<Api>) -> Json<Health> {
    Json(Health {
        alive: service::http::Health::OK,
        backends: api.ops.engine.backends(),
        rf: api.ops.engine.rf(),
    })
}

pub(super) async fn cluster(State(api): State<Api>) -> Json<Cluster> {
    let (front, upkeep) = match &api.ops.engine {
        Engine::Nodes { fronts, upkeep, .. } => (fronts.current(), upkeep),
        Engine::Etcd(etcd) => return Json(etcd.report()),
    };
    let upkeep = upkeep.of(&front);
    let (ring, home_partitions) = (&front.ring, front.ring.home_partitions());
    let (members, hints) = (upkeep.members.snapshot(), upkeep.hints.snapshot());
    let refills = upkeep.refills.snapshot();
    let nodes: Vec<_> = ring
        .backends()
        .iter()
        .enumerate()
        .map(|(node, backend)| {
            let (status, queued) = front.transport.status(node);
            Node {
                name: backend.name.to_string(),
                url: backend.url.to_string(),
                up: !status.suspected,
                state: (&status).into(),
                standing: status.standing.map(Into::into),
                filling: refills[node],
                generation: members[node].as_ref().map(|status| status.generation),
                error: status.error,
                last_answer_ms_ago: status.last_answer_ms_ago,
                clock_ahead_ms: status.clock_ahead_ms,
                clock_refusals: status.clock_refusals,
                incarnation: status.incarnation.map(|i| format!("{i:016x}")),
                commit: status.commit,
                floor: status.floor.map(|f| f.to_string()),
                hints_waiting: hints[node],
                queued,
                home_partitions: home_partitions[node],
            }
        })
        .collect();
    Json(Cluster {
        engine: EngineName::Kvstore,
        status: if front.is_learnt() {
            Phase::Serving
        } else {
            Phase::Starting
        },
        backends: nodes.len(),
        up: nodes.iter().filter(|node| node.up).count(),
        rf: ring.rf(),
        quorum: ring.quorum(),
        incarnation: format!("{:016x}", front.clocks.incarnation()),
        hints_waiting: hints.iter().flatten().sum(),
        counters: front.metrics.totals(),
        nodes: nodes.into_iter().map(Member::Node).collect(),
        alarms: None,
        own: Some(OwnEngine {
            epoch: format!("{:016x}", ring.epoch().0),
            collection: upkeep.collection.snapshot(),
            repair: upkeep.repair.snapshot(),
            ring: RingSize {
                partitions: PARTITIONS,
                vnodes_per_node: VNODES_PER_NODE,
                list: ring.list_len(),
            },
        }),
    })
}

pub(super) async fn ring(State(api): State<Api>) -> Result<Json<Ring>, ApiError> {
    let ring = &api.front()?.ring;
    let ranges = ring.ranges().into_iter().map(|(from, list)| Range {
        from,
        nodes: list.nodes.clone(),
    });
    Ok(Json(Ring {
        epoch: format!("{:016x}", ring.epoch().0),
        partitions: PARTITIONS,
        vnodes_per_node: VNODES_PER_NODE,
        rf: ring.rf(),
        nodes: ring.backends().iter().map(|backend| backend.name.to_string()).collect(),
        ranges: ranges.collect(),
    }))
}
