//! The reasons for which a pass of a refill ends early.

use register::Key;
use register::membership::NodeRequest;

use crate::ring::Backend;
use crate::transport::NodeError;

/// The failure of one pass.
#[derive(Debug, thiserror::Error)]
pub(super) enum RefillError {
    /// A failure of the node that is being filled.
    #[error(transparent)]
    Target(#[from] NodeError),
    #[error("{peer}: {cause}")]
    Peer { peer: Backend, cause: NodeError },
    #[error("{peer} rejected the request: {request:?}")]
    Rejected { peer: Backend, request: NodeRequest },
    #[error("too many nodes have lost their disks: {}", .nodes.join(", "))]
    TooManyLost { nodes: Vec<String> },
    #[error("its refill was restarted in the meantime")]
    Restarted,
    #[error("cannot mark the keys whose other copies are damaged as unreadable on this node: {0}")]
    CannotAbstain(NodeError),
    #[error("{0}")]
    NoRoom(&'static str),
    #[error("{count} keys could not be filled")]
    TooManyFailedKeys { count: usize },
    #[error("{count} keys could not be filled, among them {first:?}")]
    RetriesExhausted { count: usize, first: Key },
}

impl RefillError {
    pub(super) fn of_peer(peer: &Backend, cause: NodeError) -> Self {
        let peer = peer.clone();
        Self::Peer { peer, cause }
    }
}
