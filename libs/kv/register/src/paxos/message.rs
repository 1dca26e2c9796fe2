//! The requests of a proposer to an acceptor about one key, and the replies.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::paxos::ballot::{Ballot, HlcTime};
use crate::state::State;

/// A request to an acceptor about one key. Each is served by one durable transaction.
///
/// Variants are encoded by index. Add new ones at the end, so that a node of the last release rejects them instead of misreading them.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Request {
    /// Return the accepted state.
    Read,
    /// Promise to accept nothing below `ballot`.
    Prepare {
        /// The ballot to promise.
        ballot: Ballot,
    },
    /// Store `state` at `ballot`.
    Accept {
        /// The ballot to store it at.
        ballot: Ballot,
        /// The proposed state.
        state: State,
        /// Reject it when the record has a higher fence than `state`. True for a blind write (put, delete without a read before), whose
        /// sender knows no fence, and for a copy of a state under its own ballot, which may be a blind write's. An accept that follows a
        /// prepare carries the highest fence of its quorum, and needs no such check.
        blind: bool,
        /// Also promise this ballot, so that the coordinator's next change needs no prepare.
        reserve: Option<Ballot>,
        /// For hinted handoff: the receiver is a fallback node (spare), and keeps the state for this primary replica (home).
        hint_for: Option<Arc<str>>,
    },
    /// Store a state known to be chosen, whatever is promised; the promise stays.
    Install {
        /// The ballot it was chosen at.
        ballot: Ballot,
        /// The chosen state.
        state: State,
    },
    /// Drop a hinted record after its handoff: all homes hold `ballot` or newer.
    Forget {
        /// Nothing newer than this is dropped.
        ballot: Ballot,
    },
    /// First step of collecting the tombstone accepted at `ballot`: a node that holds nothing of the key rejects everything up to it from
    /// now on.
    Retire {
        /// The tombstone's ballot.
        ballot: Ballot,
    },
    /// Second step, once every node holds the tombstone or rejects older states: drop it. Also drops a record that is only a promise up to
    /// `ballot`, which needs no first step.
    Collect {
        /// The tombstone's ballot; nothing newer is dropped.
        ballot: Ballot,
    },
    /// Like `Read`, but returns only a digest. Another node supplies the full state.
    ReadDigest,
    /// Like `Install`, but the floor does not stop it either: other keys may have raised that above any old key. Only while the ring
    /// changes, to a node of either list, and under the document under which a quorum was seen to hold the state.
    Copy {
        /// The ballot it was chosen at.
        ballot: Ballot,
        /// The chosen state.
        state: State,
    },
}

impl Request {
    /// True for a request that changes nothing.
    #[must_use]
    pub fn is_read(&self) -> bool {
        matches!(self, Self::Read | Self::ReadDigest)
    }

    /// The newest clock reading in the request: zero for a read.
    #[must_use]
    pub fn newest(&self) -> HlcTime {
        match self {
            Self::Read | Self::ReadDigest => HlcTime::ZERO,
            Self::Prepare { ballot }
            | Self::Install { ballot, .. }
            | Self::Copy { ballot, .. }
            | Self::Forget { ballot }
            | Self::Retire { ballot }
            | Self::Collect { ballot } => ballot.time,
            Self::Accept { ballot, reserve, .. } => ballot.time.max(reserve.unwrap_or_default().time),
        }
    }
}

/// An acceptor's reply. As in [`Request`], add new variants at the end.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Reply {
    /// To `Read`: the node's copy. Also to `ReadDigest`, when nothing is accepted.
    Holds(Held),
    /// To `Prepare`: the promise, with the node's copy.
    Promised(Held),
    /// To `Accept`: stored, now or by an earlier duplicate of the message.
    Accepted {
        /// The requested reservation is granted.
        reserved: bool,
    },
    /// To `Install` and `Copy`: the node holds this state or a newer one, or has ignored an `Install` that is not above the floor.
    Installed,
    /// To `Forget` and `Collect`: nothing at or below the ballot is held any more.
    Forgotten,
    /// To `Retire`: the node's copy compared with the tombstone.
    Retired(Retired),
    /// To `Prepare` and `Accept`: rejected because of the ballot `higher`.
    Refused {
        /// The conflicting promise, accepted ballot or floor.
        higher: Ballot,
    },
    /// To a blind `Accept`: the key has seen this fence, which the writer did not know. The node will never accept this ballot.
    Fenced {
        /// The fence seen.
        fence: u64,
    },
    /// The node could not serve this key durably (disk full, I/O error): nothing was changed, and it does not count.
    Failed {
        /// The cause, for the log and the 503. Code decides by [`Reply::failure`].
        reason: String,
    },
    /// Two different states under one ballot: corruption. Nothing was changed.
    Corrupt {
        /// The ballot that names two states.
        ballot: Ballot,
    },
    /// To `ReadDigest`: the [digest](crate::state::digest_of) of the node's copy.
    Digest(u64),
}

/// A node's copy compared with a tombstone that is to be collected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Retired {
    /// It holds exactly this tombstone.
    Holds,
    /// It holds nothing, and rejects everything up to the tombstone for good.
    Refuses,
    /// It holds something older: it has to be given the tombstone first.
    Older,
    /// It holds something newer: there is nothing to collect.
    Newer,
}

/// A node's copy of a key, as reported to a coordinator.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Held {
    /// Ballot of the accepted state; zero when none.
    pub accepted: Ballot,
    /// The accepted state.
    pub state: Option<State>,
    /// The highest ballot promised.
    pub promised: Ballot,
    /// An upper bound on the ballots that the node had dropped when it created the record, or by now if it has none. Zero once a state is
    /// accepted. If it is above the newest ballot in the other replies, this node may have dropped a newer state.
    pub floor: Ballot,
}
