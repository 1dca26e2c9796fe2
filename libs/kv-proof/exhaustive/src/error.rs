//! The violations that end an exploration.

use linearizability::Violation;
use register::Ballot;
use register::command::Answer;
use register::invariant::VIOLATED;
use register::reconfiguration::AdoptionError;

use crate::verb::Verb;

/// A violated safety property. Large details are boxed, because every transition returns a result with this error.
#[derive(Debug, Clone, thiserror::Error)]
pub(crate) enum SafetyError {
    #[error(transparent)]
    History(Box<Violation>),
    /// An invariant that `register` checks itself.
    #[error("{VIOLATED}: {0}")]
    Invariant(&'static str),
    #[error("two states under {0}")]
    CorruptOutcome(Ballot),
    #[error("a node was given two states under {0}")]
    CorruptReply(Ballot),
    #[error("two nodes hold different states under one ballot")]
    NodesDisagree,
    #[error("{verb} was answered with {found:?}")]
    UnexpectedResponse { verb: Verb, found: Box<Answer> },
    #[error("a value that nobody wrote: {value:?}")]
    UnwrittenValue { value: String },
    /// A ballot that may only grow has decreased.
    #[error("{field} fell")]
    Decreased { field: &'static str },
    #[error("a node takes again what it refused before")]
    PromiseLost,
    #[error("a node dropped a record and kept no floor for it")]
    DroppedWithoutFloor,
    #[error("a node's floor is below the ring's")]
    FloorBelowRing,
    #[error("a node went back to an older document")]
    OlderDocument,
    #[error("a node rejected a document of its own ring: {0}")]
    DocumentRejected(Box<AdoptionError>),
}
