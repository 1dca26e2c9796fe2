//! The request with which a coordinator assigns a name and a cluster id to a node.

use serde::{Deserialize, Serialize};

use super::Identity;
use crate::membership::NodeStatus;
use crate::mutants::IdentityMutant;

/// Gives a node its identity: `POST /internal/identity`. It is a compare-and-swap, so it may be late, repeated or concurrent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Assignment {
    /// The identity to store.
    pub identity: Identity,
    /// The identity that the sender saw on the node.
    pub replaces: Option<Identity>,
    /// The incarnation that the sender saw.
    pub incarnation: u64,
    /// The sender saw it [unused](NodeStatus::is_unused).
    pub was_unused: bool,
}

impl Assignment {
    /// Rule: a node takes an identity only if the node is still as the sender saw it, or has that identity already. Otherwise a late
    /// assignment, meant for the node that had this address before, would rename it.
    #[must_use]
    pub fn fits(&self, own: Option<&Identity>, status: &NodeStatus) -> bool {
        let is_as_seen = own == self.replaces.as_ref()
            && status.incarnation == self.incarnation
            && status.is_unused() == self.was_unused;
        is_as_seen || own == Some(&self.identity) || IdentityMutant::AssignedBlindly.is_active()
    }
}
