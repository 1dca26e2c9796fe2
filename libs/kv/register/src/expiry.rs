//! The long poll with which coordinators find expired values: `POST /internal/expired`.
//!
//! A node names the keys whose values have expired in its own copy. That decides nothing: the coordinator reads each key, which commits
//! the tombstone if the value has indeed expired.

use serde::{Deserialize, Serialize};

use crate::membership::Epoch;
use crate::paxos::ballot::HlcTime;
use crate::scan::Partitions;
use crate::state::Key;

/// A request for expired keys. The node responds as soon as it has some, or after `wait_ms`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ExpiredRequest {
    /// The sender's clock.
    pub clock: HlcTime,
    /// The sending coordinator's incarnation, used only to distinguish senders.
    pub sender: u64,
    /// The sender's ring.
    pub epoch: Epoch,
    /// The sender's wall clock in Unix milliseconds. Expiry is evaluated by it, as the sender's reads will be.
    pub now_ms: u64,
    /// The partitions that this node reports at once. For the others it first gives another node time to report them.
    pub own: Partitions,
    /// At most this many keys. The node has a limit of its own.
    pub limit: u32,
    /// The maximum wait for an expiry, in milliseconds. The node has a limit of its own.
    pub wait_ms: u32,
}

/// The response to an [`ExpiredRequest`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ExpiredReply {
    /// The node's clock.
    pub clock: HlcTime,
    /// These keys are briefly withheld from other coordinators. Those that keep their expired value are reported again.
    pub keys: Vec<Key>,
}
