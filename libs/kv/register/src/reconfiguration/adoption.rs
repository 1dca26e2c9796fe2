//! A node's adoption of a newer ring document (cluster configuration), and the ring state that it stores.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::document::Document;
use crate::membership::{Epoch, NodeStatus, Standing, remember};
use crate::mutants::Mutant;
use crate::partition::partition_of;
use crate::scan::Partitions;
use crate::state::Key;

/// A chosen document, as it is sent to one node.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Adoption {
    /// The document; never document 1.
    pub document: Document,
    /// The receiver's name, whether it is still a member or not.
    pub name: Arc<str>,
    /// The partitions whose lists in [`Document::ring`] name the receiver, as a home or as a spare.
    pub keeps: Partitions,
}

/// A node's durable ring state, from the first ring change on.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct NodeRingState {
    /// The newest document that it has adopted.
    pub document: Document,
    /// Its own name.
    pub name: Arc<str>,
    /// Partitions that it no longer owns, but may still hold records of. These records are ignored: they are in no page, scan or hash, and
    /// every request for such a partition fails. The node drops them without raising its floor, then empties this set.
    pub stale: Partitions,
}

impl NodeRingState {
    /// Whether this key is in a stale partition. The ring's own keys belong to no partition.
    #[must_use]
    pub fn is_stale(&self, key: &Key) -> bool {
        !key.is_ring() && self.stale.contains(partition_of(key))
    }

    /// Whether the document names this node.
    #[must_use]
    pub fn is_member(&self) -> bool {
        self.document.has_member(&self.name)
    }
}

/// The result of an adoption, to be stored in one transaction. The same transaction drops all records of the ring's own keys
/// ([`Key::is_ring`]), which belong to the previous document.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Adopted {
    /// Its new status. The commit number is unchanged.
    pub status: NodeStatus,
    /// Its new ring state.
    pub place: NodeRingState,
}

/// The reason why a node rejects a document. Adopting it could drop the node's records, so a wrong address must not go unnoticed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum AdoptionError {
    /// The node serves another cluster.
    #[error("this node belongs to another cluster")]
    OtherCluster,
    /// The sender mistakes it for another node of the same cluster.
    #[error("this node is {own}, but was addressed as {addressed}; check the URLs")]
    OtherName {
        /// Its name.
        own: Arc<str>,
        /// The name in the message.
        addressed: Arc<str>,
    },
    /// The document removes the node, but it never was a member.
    #[error("this node is not the one that left the ring")]
    Stranger,
    /// No coordinator sends this.
    #[error("malformed request: it has the initial ring document, or an incomplete set of partitions")]
    Malformed,
}

/// Decides whether a node adopts a document, and what that changes. `Ok(None)` when it has this one or a newer one. `fresh_incarnation` is
/// a random number, used when the node leaves.
///
/// # Errors
/// The document is not meant for this node.
pub fn adopt(
    node: &NodeStatus,
    place: Option<&NodeRingState>,
    adoption: &Adoption,
    fresh_incarnation: u64,
) -> Result<Option<Adopted>, AdoptionError> {
    let Adoption { document, name, keeps } = adoption;
    if document.number < 2 || !keeps.is_complete() {
        return Err(AdoptionError::Malformed);
    }
    let own_number = match place {
        Some(own) if own.document.cluster == document.cluster => own.document.number,
        _ => 1,
    };
    check_identity(node, place, adoption)?;
    if own_number >= document.number {
        return Ok(None);
    }

    let mut status = NodeStatus { epoch: Some(document.epoch), floor: node.floor.max(document.floor), ..node.clone() };
    let mut stale = place.map(|own| own.stale.clone()).unwrap_or_default();
    if own_number < document.settled_at {
        mark_moved_partitions_stale(&mut stale, keeps);
        // A name that has left may be given to another node.
        status.peers.retain(|peer| document.ring.member(&peer.name).is_some());
    }
    let has_missed_a_ring = own_number < document.formed_from;
    if must_forget_peers(has_missed_a_ring) {
        status.peers.clear();
    }
    if document.has_member(name) {
        let others = document.peers.iter();
        let others = others.filter(|peer| peer.name != *name && document.has_member(&peer.name));
        status.peers = remember(&status.peers, &others.cloned().collect::<Vec<_>>());
        if must_be_refilled(has_missed_a_ring) {
            // A blank node that once voted is refilled.
            status.standing = Standing::Blank;
        }
    } else if place.is_none_or(NodeRingState::is_member) {
        // From now on it is a new node, which may join again.
        (status.standing, status.generation) = (Standing::Blank, 0);
        status.incarnation = fresh_incarnation;
        status.peers = Vec::new();
    }
    let place = NodeRingState { document: document.clone(), name: Arc::clone(name), stale };
    Ok(Some(Adopted { status, place }))
}

fn check_identity(node: &NodeStatus, place: Option<&NodeRingState>, adoption: &Adoption) -> Result<(), AdoptionError> {
    let Adoption { document, name, .. } = adoption;
    let listed_as = document.peers.iter().find(|peer| peer.incarnation == node.incarnation);
    let is_same_cluster = |own: &NodeRingState| own.document.cluster == document.cluster;
    let fits = |epoch: Epoch| epoch == document.origin || epoch == document.epoch;
    let is_foreign = match place {
        // A node that has left a cluster may join another one.
        Some(own) => !is_same_cluster(own) && (own.is_member() || listed_as.is_none()),
        None => node.epoch.is_some_and(|epoch| !fits(epoch)),
    };
    if is_foreign {
        return Err(AdoptionError::OtherCluster);
    }
    let own_name = match place.filter(|own| own.is_member()) {
        Some(own) => Some(&own.name),
        None => listed_as.map(|peer| &peer.name),
    };
    match own_name {
        Some(own) if own != name => Err(AdoptionError::OtherName { own: Arc::clone(own), addressed: Arc::clone(name) }),
        None if place.is_none() && !document.has_member(name) => Err(AdoptionError::Stranger),
        _ => Ok(()),
    }
}

/// Rule: a node treats a partition that a ring change has taken from it as empty at once, and drops its records before it serves that
/// partition again. Otherwise deleted keys would come back if the partition returned to the node.
fn mark_moved_partitions_stale(stale: &mut Partitions, keeps: &Partitions) {
    if !Mutant::OldPartitionsKept.is_active() {
        stale.insert_all_but(keeps);
    }
}

/// Rule: a node that has missed a whole ring forgets its records of the other nodes. Otherwise it would take a node that has rejoined under
/// an old name for a lost disk.
fn must_forget_peers(has_missed_a_ring: bool) -> bool {
    has_missed_a_ring && !Mutant::SleeperRemembers.is_active()
}

/// Rule: a node that has missed a whole ring is refilled. Otherwise deleted keys could come back, because the node cannot know which of its
/// records it should have dropped.
fn must_be_refilled(has_missed_a_ring: bool) -> bool {
    has_missed_a_ring && !Mutant::SleeperVotes.is_active()
}
