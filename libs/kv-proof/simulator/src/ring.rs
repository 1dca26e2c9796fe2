//! Worlds whose ring changes. Nodes and coordinators follow `register::ring` as kvstore and kvfront do.
//!
//! - `view`: the documents chosen so far, and the lists that each gives the keys. Every world has at least the first.
//! - `node`: a node takes documents, rejects messages under other ones, and sweeps stale partitions.
//! - `follow`: a coordinator learns documents and moves its operations.
//! - `drive`: a coordinator advances a change. `look`: its look at the keys while joint. `operator`: which change is requested.
//! - `kinds`: the kinds of such worlds. `counts`: what happened in them.

mod counts;
mod drive;
mod event;
mod follow;
mod kinds;
mod look;
mod node;
mod operator;
mod view;

pub use counts::RingCounts;
pub(crate) use drive::Step;
pub(crate) use event::{AtFront, AtNode, Under};
pub(crate) use follow::Following;
pub(crate) use kinds::KINDS;
pub use operator::Changes;
pub(crate) use view::{DocumentId, NodeSet, View};
