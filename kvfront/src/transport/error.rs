//! The reasons for which a node gives no usable response.

use std::time::Duration;

use super::post_error::PostError;
use super::view::{NodeView, NotVoting};

/// A request to one node failed, or was not sent. The message leaves naming the node to the caller.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum NodeError {
    #[error(transparent)]
    Post(#[from] PostError),
    /// A failure that `register`'s events carry as text.
    #[error("{reason}")]
    Failed { reason: String },
    #[error("no answer within {} s", .0.as_secs())]
    Timeout(Duration),
    #[error(transparent)]
    NotVoting(#[from] NotVoting),
    #[error("suspected to be down")]
    Suspected,
    #[error("it is joining the ring")]
    Joining,
    #[error("the node or a quorum is unavailable")]
    Unavailable,
    #[error("{}", register::damage::ABSTAINS)]
    DamagedRecord,
    /// A salvaged node stays out of a ring with one copy of each key.
    #[error(
        "its database was damaged, and no other node has copies of its keys: save all nodes with `dronedispatch backup --from-nodes`, then restore that file into a new, empty cluster"
    )]
    SalvagedOnlyCopies,
}

/// Fails unless the node [is a source](NodeView::is_source).
pub(crate) fn check_source(view: NodeView) -> Result<(), NodeError> {
    match view.why_not_voting() {
        _ if view.is_source() => Ok(()),
        Some(reason) if view.responds() => Err(reason.into()),
        _ => Err(NodeError::Suspected),
    }
}
