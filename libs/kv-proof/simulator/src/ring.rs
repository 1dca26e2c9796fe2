//! Worlds whose ring changes. Nodes and coordinators follow `register::reconfiguration` as kvstore and kvfront do.
//!
//! - `documents`: the ring configurations chosen so far, at least one. `view`: the keys' preference lists under each.
//! - `node`: a node adopts documents, rejects messages under other ones, and sweeps stale partitions.
//! - `propagation`: a coordinator learns documents and moves its operations. `state`: what it knows.
//! - `driver`: a coordinator advances a change. `verification`: its verification of the keys while joint.
//! - `operator`: which change is requested. `changes`: within which limits.
//! - `kinds`: the kinds of such worlds. `counts`: what happened in them.

mod changes;
mod counts;
mod documents;
mod driver;
mod event;
mod kinds;
mod node;
mod operator;
mod propagation;
mod state;
mod verification;
mod view;

pub use changes::Changes;
pub use counts::RingCounts;
pub(crate) use event::{AtFront, AtNode, Under};
pub(crate) use kinds::KINDS;
pub(crate) use state::{DriverStep, RingState};
pub(crate) use view::{DocumentId, KeyPlacement, NodeSet, View};
