//! Commands, the change functions of CASPaxos: each maps a state and a ballot to the next state and a response.
//!
//! Shared by the proposer, which applies a command to the newest state a quorum knows, and by a kvstore's node-local calls.
//! Time is the ballot's: an expiry becomes visible only by committing a tombstone whose ballot is at or after it, so two coordinators
//! never disagree about it.

mod answer;
mod apply;
pub mod cas;
mod context;
pub mod counter;
mod exact;
pub mod fence;
mod holder;
pub mod lock;
pub mod lww;
mod precondition;
mod request;
#[cfg(test)]
mod tests;

pub use self::answer::RESULT_FORGOTTEN;
pub use self::answer::{Answer, Applied};
pub(crate) use self::apply::read;
pub(crate) use self::apply::timeless_rejection;
pub use self::apply::{apply, repeated};
pub use self::exact::ExactJson;
pub use self::holder::LockHolder;
pub use self::lww::blind_state;
pub use self::precondition::{Precondition, VersionSet};
pub use self::request::{Command, Expect};
