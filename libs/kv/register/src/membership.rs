//! Voting membership: bootstrapping a cluster, and recovering a node whose disk was lost or rolled back.
//!
//! A node that has lost its database has forgotten its promises, and cannot detect that itself: its database is just as empty at a
//! cluster's first start. So nodes remember each other ([`Peer`]) by *incarnation*, the random id of a database, and by commit number.
//! Coordinators relay these entries; nodes do not talk to each other. A node with a new database is *blank*, and does not vote until a
//! coordinator has queried the others:
//!
//! - No other node remembers it: it is new. The others record it *first*, then it is admitted and votes.
//! - They remember another incarnation, or more commits than it has: its disk was lost, or is an old copy. It is *refilled*. It gets a
//!   *floor*, a minimum ballot above any that it can have promised. The others raise their floors to that, so that no proposal that counted
//!   on the lost votes can still be chosen ([`NodeRequest::Raise`]). Each key is copied to the node, or committed again above the floor
//!   ([`crate::repair::refill`]). Then it votes again.
//!
//! A node whose process ended and began again may have been given an old copy of its disk meanwhile. It has [`Standing::Returned`] until
//! its commit number was compared, which takes one exchange. An old copy is noticed when it is older than what the others, or the
//! coordinator that admits it, remember; coordinators refresh that memory every few seconds. The commits of a node that is being refilled
//! are not compared, though it counts for the keys that it has already been given. So a node that starts with such a disk is blank again,
//! and is filled from the beginning.
//!
//! [`plan`](crate::voting::plan) is the coordinator's part: a pure function of the nodes' statuses, run repeatedly until it returns no requests. Every request
//! may be lost, duplicated, late, or sent by several coordinators.

#[cfg(test)]
mod tests;

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::mutants::{Mutant, ScriptedMutant};
use crate::paxos::ballot::Ballot;

/// Identifies a ring configuration: nodes, replication factor and key placement. Messages with another epoch are rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct Epoch(pub u64);

/// Whether a node's responses count towards quorums.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub enum Standing {
    /// The node's database is new, its refill was interrupted, or it was found serving old files. It serves no key until a coordinator has
    /// admitted it as new, or started its refill.
    #[default]
    Blank,
    /// Its disk was lost. It counts only for keys whose record was accepted above this ballot.
    Filling {
        /// A ballot above any that the node can have promised or accepted before it lost its disk.
        above: Ballot,
    },
    /// The node has restarted, and its disk may be an old copy. It serves no key until a coordinator has compared its commit number with
    /// what the others remember, and admits it.
    Returned,
    /// The node's responses count for all keys.
    Voting,
}

/// One node's record of another node.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Peer {
    /// Its name in the ring.
    pub name: Arc<str>,
    /// 1 at the first start, and higher with each refill. Of two entries for one node, the one with the higher generation is newer.
    pub generation: u64,
    /// The random number that the node generated for this generation.
    pub incarnation: u64,
    /// The highest commit number that the node is known to have reached.
    pub commit: u64,
}

impl Peer {
    /// The entry for a node with this status.
    pub(crate) fn of(name: Arc<str>, status: &NodeStatus) -> Self {
        Self { name, generation: status.generation.max(1), incarnation: status.incarnation, commit: status.commit }
    }
}

/// The status that a node stores durably about itself.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct NodeStatus {
    /// See [`Peer::generation`]; 0 while it is new.
    pub generation: u64,
    /// Generated when the database was made, and again when it is to be filled.
    pub incarnation: u64,
    /// Whether it votes.
    pub standing: Standing,
    /// The ring it was admitted to.
    pub epoch: Option<Epoch>,
    /// An upper bound on the ballots of all records that the node has dropped.
    pub floor: Ballot,
    /// Number of its last commit.
    pub commit: u64,
    /// Its records of the other nodes.
    pub peers: Vec<Peer>,
}

impl NodeStatus {
    /// Whether no cluster relies on it: it was never admitted, or has left its ring, and it remembers nobody.
    #[must_use]
    pub fn is_unused(&self) -> bool {
        self.generation == 0 && self.peers.is_empty()
    }

    /// Whether it has a cluster's data: it votes, or did until its restart.
    #[must_use]
    pub fn has_data(&self) -> bool {
        matches!(self.standing, Standing::Voting | Standing::Returned)
    }

    /// The status after a restart, given the stored one. A voting node becomes [`Standing::Returned`] until it is admitted again. A node
    /// that was being refilled becomes [`Standing::Blank`], as if it had lost its disk again. Its disk may be an old copy from the middle
    /// of a refill, without the promises made since. That may go undetected, because the other nodes do not always record a node
    /// that is being refilled.
    #[must_use]
    pub fn after_restart(self) -> Self {
        match self.standing {
            Standing::Voting => Self { standing: standing_after_restart(), ..self },
            // It keeps its generation, which distinguishes it from a new node.
            Standing::Filling { .. } => Self { standing: Standing::Blank, ..self },
            _ => self,
        }
    }
}

/// A request about a node's own status.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodeRequest {
    /// Return the status.
    Status,
    /// Remember these nodes, unless something newer is remembered of them.
    Remember {
        /// The entries to merge.
        peers: Vec<Peer>,
    },
    /// To a blank or returned node of this incarnation: vote.
    Admit {
        /// The incarnation that the request is meant for.
        incarnation: u64,
        /// The commit number that the node reported and the coordinator checked. If the node's number is lower now, its disk was replaced
        /// by an older copy since, and it rejects.
        commit: u64,
    },
    /// To a node of this incarnation whose disk was lost: start a refill.
    Refill {
        /// The incarnation that the request is meant for.
        incarnation: u64,
        /// Only if its commit number is below this: the node may have committed more since the coordinator read its status.
        if_commit_below: Option<u64>,
        /// Its next generation.
        generation: u64,
        /// Its new floor.
        above: Ballot,
    },
    /// Raise the floor to this, and drop promises up to it.
    Raise {
        /// The floor.
        floor: Ballot,
    },
    /// To a node of this incarnation that is being filled above this ballot: all keys are there; drop what is older, and vote.
    Vote {
        /// The incarnation that the request is meant for.
        incarnation: u64,
        /// The ballot it was filled above.
        above: Ballot,
    },
}

/// The effect of a [`NodeRequest`], to be stored in one durable transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeDecision {
    /// False when the request does not fit the node, and nothing changes.
    pub done: bool,
    /// The node's new status; none when nothing changes.
    pub status: Option<NodeStatus>,
    /// Records to drop.
    pub drop: DropRecords,
}

/// Records that a [`NodeDecision`] drops.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DropRecords {
    /// None.
    None,
    /// Those that hold nothing accepted, and a promise not above this.
    Promises {
        /// Not above this.
        up_to: Ballot,
    },
    /// Those whose accepted ballot is not above this, and promise-only records. The copies of the refill with this floor stay.
    Accepted {
        /// Not above this.
        up_to: Ballot,
    },
}

impl DropRecords {
    /// Whether a record with these ballots is dropped.
    #[must_use]
    pub fn drops(self, accepted: Ballot, promised: Ballot) -> bool {
        match self {
            Self::None => false,
            Self::Promises { up_to } => accepted.is_zero() && promised <= up_to,
            Self::Accepted { up_to } => accepted <= up_to && !is_copy(accepted, promised, up_to),
        }
    }
}

/// Decides one request. `fresh_incarnation` is a random number that is used when the node has to start over; `epoch` the sender's ring.
#[must_use]
pub fn decide(node: &NodeStatus, request: &NodeRequest, fresh_incarnation: u64, epoch: Epoch) -> NodeDecision {
    let changed = |status: NodeStatus| NodeDecision {
        done: true,
        status: (status != *node).then_some(status),
        drop: DropRecords::None,
    };
    let rejected = NodeDecision { done: false, status: None, drop: DropRecords::None };
    match request {
        NodeRequest::Status => changed(node.clone()),
        NodeRequest::Remember { peers } => changed(NodeStatus { peers: remember(&node.peers, peers), ..node.clone() }),
        NodeRequest::Admit { incarnation, commit } => match node.standing {
            // A late request: these files have lost their vote since.
            Standing::Blank if node.generation > 0 => rejected,
            Standing::Blank | Standing::Returned if node.incarnation == *incarnation && node.commit >= *commit => {
                changed(NodeStatus {
                    generation: node.generation.max(1),
                    standing: Standing::Voting,
                    epoch: Some(epoch),
                    ..node.clone()
                })
            }
            // A repeated `Admit`: the node already votes.
            Standing::Voting if node.incarnation == *incarnation => changed(node.clone()),
            _ => rejected,
        },
        NodeRequest::Refill { incarnation, if_commit_below, generation, above } => {
            let behind = if_commit_below.is_none_or(|commit| node.commit < commit);
            // Several coordinators may request the same refill, and a request may arrive late. Without these checks, each would start the
            // refill over, or take the vote from a node that has finished it.
            if node.incarnation != *incarnation || node.generation >= *generation || !behind {
                return rejected;
            }
            let (standing, floor) = start_refill(node.floor, *above);
            changed(NodeStatus {
                generation: *generation,
                // Once the others have recorded the new incarnation, the former disk counts as an old copy if it returns. It would lack
                // what the node acknowledges from now on.
                incarnation: fresh_incarnation,
                standing,
                epoch: Some(epoch),
                floor,
                ..node.clone()
            })
        }
        NodeRequest::Raise { floor } => {
            // The node checks a key that has a record against that record's promise, not against its floor. So records that hold only a
            // promise up to the new floor are dropped, or they would still let a delayed accept through.
            let (floor, drop) = raise_floor(node.floor, *floor);
            NodeDecision { drop, ..changed(NodeStatus { floor, ..node.clone() }) }
        }
        NodeRequest::Vote { incarnation, above } => match node.standing {
            // The request must name this very refill. One from an earlier refill would let the node vote before it has its keys.
            Standing::Filling { above: mine } if node.incarnation == *incarnation && mine == *above => NodeDecision {
                drop: DropRecords::Accepted { up_to: *above },
                ..changed(NodeStatus { standing: Standing::Voting, floor: node.floor.max(*above), ..node.clone() })
            },
            // A repeated `Vote` must drop nothing. The node has served since the first, and a copy for which it has given a new promise
            // would now look like a record from before the refill.
            Standing::Voting if node.incarnation == *incarnation => changed(node.clone()),
            _ => rejected,
        },
    }
}

/// Merges `updates` into `known`, keeping the newest entry for each name.
pub(crate) fn remember(known: &[Peer], updates: &[Peer]) -> Vec<Peer> {
    let mut known = known.to_vec();
    for peer in updates {
        match known.iter_mut().find(|old| old.name == peer.name) {
            None => known.push(peer.clone()),
            Some(old) if old.generation < peer.generation => old.clone_from(peer),
            Some(old) if old.generation == peer.generation && old.incarnation == peer.incarnation => {
                // Entries arrive out of order. A late one must not lower the number, or an old copy of the disk would pass for current.
                old.commit = old.commit.max(peer.commit);
            }
            // An outdated entry; or two nodes of one name, which `plan` resolves by a new generation.
            Some(_) => {}
        }
    }
    known.sort_by(|a, b| a.name.cmp(&b.name));
    known
}

/// A node as a coordinator sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObservedNode {
    /// Its name in the ring.
    pub name: Arc<str>,
    /// Its last reported status; `None` if it does not respond.
    pub status: Option<NodeStatus>,
}

/// Rule: once a coordinator has seen a voting node or a changed ring, it names and admits an empty node only while a node with the
/// cluster's data responds. Otherwise nodes that all restart without their volumes, or the wiped nodes of a former ring, would serve as an
/// empty cluster.
///
/// `knows_cluster` says whether it has seen either, and `members` are the statuses of the nodes that respond.
pub fn may_set_up<'a>(
    node: &NodeStatus,
    knows_cluster: bool,
    mut members: impl Iterator<Item = &'a NodeStatus>,
) -> bool {
    node.generation > 0
        || !knows_cluster
        || members.any(NodeStatus::has_data)
        || Mutant::EmptyClusterFounded.is_active()
}

/// Hides the nodes that [may not be set up](may_set_up) from [`plan`](crate::voting::plan). Returns whether there are any.
pub fn hide_empty_nodes(nodes: &mut [ObservedNode], knows_cluster: bool) -> bool {
    let members: Vec<NodeStatus> = nodes.iter().filter_map(|node| node.status.clone()).collect();
    let hide = |node: &mut ObservedNode| node.status.take_if(|own| !may_set_up(own, knows_cluster, members.iter()));
    nodes.iter_mut().filter_map(hide).count() > 0
}

/// Rule: a restarted node does not vote until a coordinator has compared its commit number with the other nodes' records. Otherwise it
/// could vote with an old copy of its disk, which lacks promises and acknowledged writes.
fn standing_after_restart() -> Standing {
    if Mutant::OldDiskVotes.is_active() {
        return Standing::Voting;
    }
    Standing::Returned
}

/// Rule: a node that has lost its disk stops voting, and gets a floor above every ballot that it could have promised. Otherwise it would
/// break its promises, and deny writes that it had acknowledged.
fn start_refill(floor: Ballot, above: Ballot) -> (Standing, Ballot) {
    if Mutant::LostDiskVotes.is_active() {
        return (Standing::Voting, floor);
    }
    (Standing::Filling { above }, floor.max(above))
}

/// Rule: the other nodes raise their floors to that of a node that is being refilled. Otherwise a delayed accept could form a quorum with a
/// vote of the lost disk.
fn raise_floor(floor: Ballot, up_to: Ballot) -> (Ballot, DropRecords) {
    if Mutant::RefillWithoutFloor.is_active() {
        return (floor, DropRecords::None);
    }
    (floor.max(up_to), DropRecords::Promises { up_to })
}

/// Rule: when a refilled node starts to vote, it drops every record below the refill's floor except the refill's copies. Otherwise its old
/// files would bring deleted keys back.
///
/// A copy is recognised by having that floor as its promise, which is above all earlier promises.
pub(crate) fn is_copy(accepted: Ballot, promised: Ballot, above: Ballot) -> bool {
    !accepted.is_zero() && accepted < above && (promised == above || ScriptedMutant::EarlierRecordsKept.is_active())
}
