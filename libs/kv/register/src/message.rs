//! The wire messages between coordinators and storage nodes.
//!
//! Between kvfront and kvstore these travel as postcard (compact, schema in these types) in `POST /internal/exchange`, many at a time.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::membership::{Epoch, NodeRequest, NodeStatus, Standing};
use crate::paxos::ballot::{Ballot, HlcTime};
pub use crate::paxos::message::{Held, Reply, Request, Retired};
use crate::reconfiguration::{Adoption, AdoptionError, Document};
use crate::state::{Key, State};

/// Many requests to one node, with the sender's clock.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Envelope {
    /// The sender's clock, merged by the receiver or rejected as skewed.
    pub clock: HlcTime,
    /// The sending coordinator's incarnation, used only to distinguish senders.
    pub sender: u64,
    /// The sender's ring; another one than the receiver's is rejected.
    pub epoch: Epoch,
    /// The requests, served in this order.
    pub requests: Vec<(Key, Request)>,
}

/// The response to an [`Envelope`]: one reply per request, in order.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct EnvelopeReply {
    /// The node's clock.
    pub clock: HlcTime,
    /// The node's incarnation: changes when its database is new.
    pub incarnation: u64,
    /// Number of the node's last commit.
    pub commit: u64,
    /// The node's floor: an upper bound on the ballots of the records that it has dropped.
    pub floor: Ballot,
    /// Whether the node votes.
    pub standing: Standing,
    /// One reply per request.
    pub replies: Vec<Reply>,
}

/// One page of a node's records in key order, or of its hints in the order they were taken: `POST /internal/page`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct PageRequest {
    /// The sender's clock.
    pub clock: HlcTime,
    /// The sending coordinator's incarnation, used only to distinguish senders.
    pub sender: u64,
    /// The sender's ring.
    pub epoch: Epoch,
    /// The records to list.
    pub list: List,
    /// At most this many records. The node has a limit of its own.
    pub limit: u32,
}

/// A selection of records.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum List {
    /// Records of keys whose text form starts with `prefix`, in key order (or reverse), strictly after `after`.
    Keys {
        /// Text form of the prefix, namespace letter included.
        prefix: String,
        /// Text form of the last key already seen.
        after: Option<String>,
        /// From the end.
        reverse: bool,
    },
    /// Records that are hints, in the order of the commits that made them, strictly after this commit number.
    Hints {
        /// Commit number of the last hint already seen.
        after_commit: u64,
    },
    /// Records without a live value: tombstones, promise-only records, and values that end at or before `expired_at_ms`. In the order of
    /// the commits that made them, strictly after this commit number.
    Ended {
        /// Commit number of the last record already seen.
        after_commit: u64,
        /// Unix milliseconds.
        expired_at_ms: u64,
    },
    /// Records of keys in these leaves of the [Merkle tree](crate::repair::merkle), in key order, strictly after `after`. Their states are
    /// left out: the ballots say what differs.
    Leaves {
        /// Numbers of the leaves, ascending.
        leaves: Vec<u32>,
        /// Text form of the last key already seen.
        after: Option<String>,
    },
}

/// The response to a [`PageRequest`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct PageReply {
    /// The node's clock.
    pub clock: HlcTime,
    /// The node's floor: a page is requested again if it rose between pages of one scan.
    pub floor: Ballot,
    /// The node's incarnation.
    pub incarnation: u64,
    /// Whether the node votes: the records of one that does not are no evidence of anything.
    pub standing: Standing,
    /// The records, each with the number of the commit that last wrote it.
    pub records: Vec<PageRecord>,
    /// True when there is nothing after the last record.
    pub end: bool,
}

/// One record of a page.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct PageRecord {
    /// The key.
    pub key: Key,
    /// Number of the commit that last wrote it.
    pub commit: u64,
    /// The node's copy.
    pub held: Held,
    /// For hints: the home it is kept for.
    pub hint_for: Option<Arc<str>>,
}

/// A request to a node about itself: `POST /internal/node`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct NodeEnvelope {
    /// The sender's clock.
    pub clock: HlcTime,
    /// The sending coordinator's incarnation, used only to distinguish senders.
    pub sender: u64,
    /// The sender's ring.
    pub epoch: Epoch,
    /// The request.
    pub request: NodeRequest,
}

/// The response to a [`NodeEnvelope`], from durable state.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct NodeEnvelopeReply {
    /// The node's clock.
    pub clock: HlcTime,
    /// False when the request did not fit the node's standing or incarnation, and changed nothing.
    pub done: bool,
    /// The node after the request.
    pub status: NodeStatus,
}

/// Reads a node's ring document, or delivers a newer one: `POST /internal/ring`. The only message that is accepted under any epoch.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct RingRequest {
    /// The sender's clock.
    pub clock: HlcTime,
    /// The sending coordinator's incarnation, used only to distinguish senders.
    pub sender: u64,
    /// The sender's ring.
    pub epoch: Epoch,
    /// The document to adopt.
    pub adoption: Option<Adoption>,
}

/// The response to a [`RingRequest`], from durable state.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct RingReply {
    /// The node's clock.
    pub clock: HlcTime,
    /// The reason why it did not adopt the document.
    pub rejected: Option<AdoptionError>,
    /// The node after the request.
    pub status: NodeStatus,
    /// Its document, unless it has none or that is the sender's.
    pub document: Option<Document>,
    /// The number of stored records, including those that it is about to drop.
    pub records: u64,
    /// The number of [stale](crate::reconfiguration::NodeRingState::stale) partitions.
    pub stale_partitions: u32,
    /// It has accepted a proposal for the next document. That may be chosen, though its proposer has not announced it.
    pub has_proposal: bool,
}

/// A request for hashes of a node's Merkle tree: `POST /internal/hashes`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct HashRequest {
    /// The sender's clock.
    pub clock: HlcTime,
    /// The sending coordinator's incarnation, used only to distinguish senders.
    pub sender: u64,
    /// The sender's ring.
    pub epoch: Epoch,
    /// The partitions whose leaves are wanted; none: the root of every partition.
    pub partitions: Option<Vec<u16>>,
}

/// The response to a [`HashRequest`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct HashReply {
    /// The node's clock.
    pub clock: HlcTime,
    /// Whether the node votes.
    pub standing: Standing,
    /// One root per partition; or the leaves of the requested partitions, in their order.
    pub hashes: Vec<u64>,
}

/// A long poll of a node's change feed: `POST /internal/changes`. The node responds when it has changes, or after `wait_ms`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ChangesRequest {
    /// The sender's clock.
    pub clock: HlcTime,
    /// The sending coordinator's incarnation, used only to distinguish senders.
    pub sender: u64,
    /// The sender's ring.
    pub epoch: Epoch,
    /// The incarnation that `after_commit` refers to. If it is not the node's, the reply has [`ChangesReply::lost`].
    pub incarnation: u64,
    /// Changes after this commit number are wanted.
    pub after_commit: u64,
    /// At most this many. The node has a limit of its own.
    pub limit: u32,
    /// The maximum wait for a change, in milliseconds. The node has a limit of its own.
    pub wait_ms: u32,
}

/// The response to a [`ChangesRequest`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ChangesReply {
    /// The node's clock.
    pub clock: HlcTime,
    /// The node's incarnation.
    pub incarnation: u64,
    /// Whether the node votes.
    pub standing: Standing,
    /// Everything up to this commit number has been reported, in this response or before.
    pub commit: u64,
    /// True if the node no longer has all requested changes, or has a new incarnation. The caller must then list the node's records.
    pub lost: bool,
    /// Accepted states in the order of their commits. Dropping a record is not reported.
    pub changes: Vec<AcceptedChange>,
}

/// One accepted state in a node's feed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AcceptedChange {
    /// Number of the commit that made it durable.
    pub commit: u64,
    /// The key.
    pub key: Key,
    /// The ballot it was accepted at.
    pub accepted: Ballot,
    /// The accepted state.
    pub state: State,
}
