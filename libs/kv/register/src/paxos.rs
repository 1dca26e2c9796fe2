//! CASPaxos (Rystsov 2018, arXiv 1802.07000): consensus on each key by itself, without a leader or a log.
//!
//! A [`proposer`] picks a [`ballot`] and needs a [`quorum`] of [`acceptor`]s twice:
//!
//! 1. *Prepare*: they promise to reject lower ballots, and return their states.
//! 2. *Accept*: the proposer applies the client's [command](crate::command) to the newest of those states, and they store the result.
//!
//! A state that a quorum has accepted is *chosen*. Any two quorums share a node, so every later prepare finds it or a successor.

pub mod acceptor;
pub mod ballot;
pub(crate) mod message;
pub mod proposer;
pub mod quorum;
