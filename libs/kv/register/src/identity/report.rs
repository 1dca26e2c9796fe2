//! A node's report of its identity, and comparisons of two reports. An *incarnation* is the random id of a node's database.

use std::sync::Arc;

use super::{ClusterId, Identity};
use crate::membership::NodeStatus;
use crate::mutants::IdentityMutant;
use crate::reconfiguration::Document;

/// A random id per start of a node, never stored. It distinguishes two addresses of one node from two nodes with copies of the same files.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ProcessId(pub u64);

/// A node's response to an identity query.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct IdentityReport {
    /// None until a coordinator has assigned one.
    pub identity: Option<Identity>,
    /// Its present run.
    pub process: ProcessId,
    /// Its incarnation, and those that it remembers.
    pub status: NodeStatus,
    /// Its ring document; none until the ring changes.
    pub document: Option<Document>,
}

impl IdentityReport {
    /// The id that it stores.
    #[must_use]
    pub fn cluster(&self) -> Option<ClusterId> {
        self.identity.as_ref().map(|identity| identity.cluster)
    }

    /// The name that it stores.
    #[must_use]
    pub fn name(&self) -> Option<&Arc<str>> {
        self.identity.as_ref()?.name.as_ref()
    }

    /// Whether it was removed from the ring of its document. Leaving makes a node unused, under a new incarnation.
    #[must_use]
    pub fn has_left(&self) -> bool {
        self.status.is_unused() && self.document.is_some()
    }

    /// Whether both come from one running node.
    #[must_use]
    pub fn is_same_node(&self, other: &Self) -> bool {
        self.status.incarnation == other.status.incarnation && self.process == other.process
    }

    /// Whether they come from two processes, of which one has a copy of the other's files.
    #[must_use]
    pub fn is_twin_of(&self, other: &Self) -> bool {
        self.status.incarnation == other.status.incarnation && self.process != other.process
    }

    /// Rule: a copy of a cluster to which an operator gave its own id counts as another cluster. Otherwise the copy would be taken for a
    /// part of the original, because its files still remember the original's nodes.
    #[must_use]
    pub fn is_separated_from(&self, other: &Self) -> bool {
        let ids = [self.cluster(), other.cluster()];
        ids[0] != ids[1]
            && ids.iter().any(|id| matches!(id, Some(ClusterId::Copied(_))))
            && !IdentityMutant::CopyIsOriginal.is_active()
    }

    /// Rule: two nodes count as one cluster only if they share a cluster id, a stored ring or a recorded incarnation. Otherwise a wrong
    /// address would bring a stranger into the cluster.
    ///
    /// Incarnations are random, so nodes that know the same one have met, even if they have no id or were given different ones.
    #[must_use]
    pub fn is_related_to(&self, other: &Self) -> bool {
        let ring = |report: &Self| report.document.as_ref()?.cluster;
        let share_id = self.cluster().is_some() && self.cluster() == other.cluster();
        let share_ring = ring(self).is_some() && ring(self) == ring(other);
        let have_met = || self.incarnations().any(|own| other.incarnations().any(|its| its == own));
        !self.is_separated_from(other)
            && (share_id || share_ring || have_met() || IdentityMutant::StrangerIsMember.is_active())
    }

    fn incarnations(&self) -> impl Iterator<Item = u64> {
        let peers = self.status.peers.iter().map(|peer| peer.incarnation);
        peers.chain([self.status.incarnation])
    }
}
