//! Records that a node cannot read: `POST /internal/damage`.
//!
//! With its record the node has lost its promise, so it *abstains* for that key: it fails every request, and never reports the key absent
//! or older. It votes again once it is given a state that the others chose above anything that it could have promised.
//!
//! | request | a damaged key |
//! |---|---|
//! | exchange | fails with [`Failure::Damaged`] |
//! | scan | is listed without a value, under a random digest that agrees with no other copy |
//! | hashes | makes its leaf and its root random |
//! | page in key order | fails the page, unless the request has the query [`LIST_DAMAGED`] |
//! | page of hints or ended records | is left out: these lists name work, and prove nothing |

use serde::{Deserialize, Serialize};

use crate::failure::Failure;
use crate::membership::{Epoch, Standing};
use crate::mutants::Mutant;
use crate::paxos::ballot::{Ballot, HlcTime};
use crate::state::Key;

/// The failure reason for a damaged key.
pub const ABSTAINS: &str = Failure::Damaged.reason();

/// The query with which `POST /internal/page` names damaged keys instead of failing. If there are any, they follow the
/// [`PageReply`](crate::message::PageReply) as a `Vec<Key>` in the order of the list. They count towards the limit, so the next page begins
/// after the last record or the last of them, whichever is later.
pub const LIST_DAMAGED: &str = "damaged=list";

/// A request for a node's damaged keys.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct DamageRequest {
    /// The sender's clock.
    pub clock: HlcTime,
    /// The sending coordinator's incarnation, used only to distinguish senders.
    pub sender: u64,
    /// The sender's ring.
    pub epoch: Epoch,
    /// Keys to mark as damaged first.
    pub abstain: Option<Abstain>,
    /// The last key already seen.
    pub after: Option<Key>,
    /// At most this many keys. The node has a limit of its own.
    pub limit: u32,
}

/// Keys that a refill cannot restore. The node durably marks those that it has not been given as damaged, so that it can vote for all
/// others.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Abstain {
    /// The request fails unless the node is being refilled under this incarnation.
    pub incarnation: u64,
    /// The keys.
    pub keys: Vec<Key>,
}

/// The response to a [`DamageRequest`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct DamageReply {
    /// The node's clock.
    pub clock: HlcTime,
    /// Whether the node votes.
    pub standing: Standing,
    /// The totals.
    pub status: DamageStatus,
    /// In key order, without those of stale partitions.
    pub keys: Vec<DamagedKey>,
    /// True when there is nothing after the last key.
    pub end: bool,
}

/// A key for which a node abstains.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DamagedKey {
    /// The key.
    pub key: Key,
    /// No ballot that the node promised or accepted for the key is above this one. A restart of the node may raise it.
    pub above: Ballot,
}

/// The damage on one node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DamageStatus {
    /// The keys for which it abstains.
    pub keys: u64,
    /// The number of times that it has found a damaged file since its start, repaired ones included.
    pub found: u64,
    /// It could not name the damaged keys, so it counts as a lost disk until it is refilled. Its records serve only a rescue.
    pub salvaged: bool,
    /// The folders in which it keeps damaged files for a rescue.
    pub kept_folders: Vec<String>,
}

/// Rule: a node that cannot read a key's record abstains: it fails every request for that key, also after a restart, and never reports the
/// key absent. Otherwise it could form a quorum with a node that missed the last write, and that write would be lost.
pub(crate) fn must_abstain() -> bool {
    !Mutant::DamagedIsAbsent.is_active()
}

/// Rule: a node replaces a damaged record only with a state whose ballot is above both the node's floor and every ballot that the record
/// may have held. Otherwise a late repair could undo a promise or a vote that was in the lost record.
pub(crate) fn restore_above(highest_possible: Ballot) -> Ballot {
    if Mutant::RestoredBelowPromise.is_active() {
        return Ballot::ZERO;
    }
    highest_possible
}
