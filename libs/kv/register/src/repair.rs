//! Background repair: how replicas converge after a failure, even for keys that nobody reads.
//!
//! | problem | remedy |
//! | --- | --- |
//! | a spare took a write while a home was down | [`hinted_handoff`] |
//! | two homes differ, and nobody knows in which keys | anti-entropy with a [`merkle`] tree |
//! | deleted keys still take space | [`tombstone_gc`] |
//! | a node lost its disk, or cannot read a record | [`refill`] |
//!
//! The jobs for one key share the interface in [`maintenance`]. Keys that are read get [read repair](crate::paxos::proposer::read_repair).

pub mod hinted_handoff;
pub mod maintenance;
pub mod merkle;
#[cfg(test)]
mod outage_tests;
pub mod refill;
pub mod tombstone_gc;
