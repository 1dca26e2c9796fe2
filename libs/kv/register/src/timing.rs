//! Timing: the rules that keep a slow disk or link from being taken for a dead one. They serve progress; safety needs none of them.
//!
//! - [`NodeTiming`] measures one node. It detects failures, and limits the bytes that are on their way to the node.
//! - [`Comparison`] finds the nodes that lag behind the others.
//! - [`Window`] and [`RepairPace`] size the next part of a job by the speed of the last.
//! - [`Operation::paced`](crate::paxos::proposer::Operation::paced) times the rounds of one operation.
//!
//! All times are in milliseconds.

mod comparison;
mod node;
#[cfg(test)]
mod tests;
mod window;

pub use comparison::Comparison;
pub use node::{Access, Bottleneck, NodeTiming, Speed};
pub use window::{RepairPace, Window};

/// A message that is queued for this long fails as not delivered. Under overload, a longer queue would hold only messages that are too late.
pub const QUEUE_WAIT_MS: u64 = 600;
/// Admission keeps the queue of writes short, so a write also stays queued until its operation is this old. A slow commit may be ahead of it.
pub const WRITE_QUEUE_WAIT_MS: u64 = 1_500;
/// The longest wait of a write for [room](NodeTiming::has_room) on its nodes.
pub const ADMISSION_WAIT_MS: u64 = 1_000;
/// The shortest silence after which a node is suspected.
pub const SUSPECT_AFTER_MS: u64 = 250;
/// Differences below this are noise on a busy machine.
const SLOW_MS: u64 = 100;
