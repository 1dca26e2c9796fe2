//! The state of the mover.

use register::Ballot;
use register::reconfiguration::Verification;

use crate::topology::MAX_NODES;

/// The documents written so far, and what the verification under the last one has seen.
#[derive(Debug, Clone, Default)]
pub(crate) struct Mover {
    /// By their numbers in the engine, from document 1 on.
    pub(super) written: Vec<u32>,
    pub(super) verification: Verification,
    /// The accepted ballot that each node has shown last.
    pub(super) shown: [Option<Ballot>; MAX_NODES],
}
