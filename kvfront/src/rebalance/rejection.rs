//! The errors of requests to change the ring.

use std::sync::Arc;

use register::reconfiguration::Obstacle;

use super::layout::LayoutError;
use crate::model::response::OpError;
use crate::ring::Backend;

/// Nothing was changed, unless it is [`Self::Undecided`] with an unknown outcome.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Rejection {
    #[error(transparent)]
    Layout(#[from] LayoutError),
    #[error(transparent)]
    Obstacle(#[from] Obstacle),
    #[error("if_number is {expected}, but the ring's number is {actual}; read its status again")]
    Outdated { expected: u64, actual: u64 },
    #[error("another change of the ring began at the same time; read the ring's status again")]
    Overtaken,
    #[error("the node {node} {problem}")]
    Node { node: Backend, problem: NodeProblem },
    #[error("{0} is down, and would have to receive keys; start it, or remove or replace it in the same request")]
    ReceiverDown(Arc<str>),
    #[error("the next ring would have no quorum without {}; start them, or remove or replace them in the same request", .0.join(", "))]
    NoNextQuorum(Vec<Arc<str>>),
    #[error(
        "{} do not vote; a change tolerates only as many nodes and availability zones as both the present and the next ring do. \
         Nodes that the request removes or replaces count for the present ring only",
        .0.join(", ")
    )]
    ZonesAway(Vec<Arc<str>>),
    #[error("no ring change is in progress")]
    NoChange,
    #[error("the change was completed before it could be abandoned")]
    Completed,
    #[error("the ring keeps changing; try again")]
    KeepsChanging,
    /// Consensus on the next ring document failed or timed out.
    #[error(transparent)]
    Undecided(#[from] OpError),
}

/// The reason why a node is unusable. Any server may be listening at a given URL, so no text here quotes its response.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum NodeProblem {
    #[error("does not answer ({0}); expected a running kvstore, without TLS like this kvfront")]
    Silent(String),
    #[error(
        "does not answer over TLS ({0}); expected a running kvstore with TLS_CERT, TLS_KEY and TLS_CA, whose certificate is from this \
         cluster's authority and names its host"
    )]
    SilentOverTls(String),
    #[error(
        "accepts requests without a key, and would serve its data to anyone; expected a kvstore with SECURE=1 and this cluster's secret"
    )]
    Open,
    #[error("cannot be used: {0}; expected a kvstore with this cluster's secret, certificates and time")]
    Rejects(String),
    #[error("is not empty: it has {0} record(s); expected a kvstore with an empty data folder")]
    NotEmpty(u64),
    #[error("belongs to another cluster; expected a kvstore with an empty data folder")]
    OtherCluster,
    #[error("is not the node that has this name now; give a new node a new name, and name the old one in `replaces`")]
    OtherNode,
}
