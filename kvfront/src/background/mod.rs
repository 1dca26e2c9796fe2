//! Background work: membership, repair and garbage collection, each job in its own [worker](worker::Worker). [`crate::workers`] starts them.
//!
//! | module | in `/ready` | job |
//! | --- | --- | --- |
//! | [`discovery`] | `identity` | find out which URL leads to which node |
//! | [`clock_check`] | `clock` | have this machine's time confirmed, and empty a node whose clock was set back |
//! | [`ring_sync`] | `ring` | fetch newer ring documents, and push them to the nodes |
//! | [`quorum`] | `quorum`, `room` | detect the loss of a quorum, or of one with room |
//! | [`membership`] | `membership` | decide with the nodes who votes |
//! | [`hinted_handoff`] | `hint_flush` | move records that spares keep for a home back to it |
//! | [`refill`] | `refill` | fill a node whose disk was lost |
//! | [`damage`] | `damage` | restore records that a node cannot read |
//! | [`expiry`] | `expiry` | replace expired values with tombstones |
//! | [`tombstone_gc`] | `collect` | drop tombstones, and promises without a value |
//! | [`anti_entropy`] | `repair` | compare replicas, and repair those that differ |
//! | [`disks`] | `disks` | learn which nodes are short of disk space |
//! | [`rebalance`](crate::rebalance) | `ring_change` | drive a change of the ring, and clean up after it |
//!
//! Every kvfront does all of it, and several may do the same at the same time: no step needs a lock or a leader. Only a refill and a change of the
//! ring have one driver, to save work. Each worker works under one ring document, and is replaced with the next. While the nodes
//! report that all is clear, most workers [poll less often](poll_backoff).

pub(crate) mod anti_entropy;
mod backlog;
pub(crate) mod clock_check;
pub(crate) mod damage;
pub(crate) mod discovery;
pub(crate) mod disks;
pub(crate) mod expiry;
pub(crate) mod hinted_handoff;
pub(crate) mod hints_first;
pub(crate) mod maintenance;
pub(crate) mod membership;
mod poll_backoff;
pub(crate) mod quorum;
pub(crate) mod refill;
pub(crate) mod report;
pub(crate) mod ring_progress;
pub(crate) mod ring_sync;
mod status_poll;
pub(crate) mod throttle;
pub(crate) mod tombstone_gc;
pub(crate) mod worker;

pub(crate) use self::anti_entropy::RepairCounts;
pub(crate) use self::refill::RefillProgress;
pub(crate) use self::tombstone_gc::CollectionCounts;
