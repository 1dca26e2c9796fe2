//! The replicated register: what keeps reads, CAS, deletes and locks of one key linearizable on any two of three nodes.
//!
//! Sans-I/O: messages go in, messages come out, time is passed in. There are no sockets, no disk, no `async` and no clock here, so the
//! very same code runs behind HTTP and SQLite and under a seeded simulator.
//!
//! - [`ballot`]: hybrid logical clock readings that are LWW timestamp and Paxos ballot in one.
//! - [`state`]: what a key holds, and what an acceptor keeps of it.
//! - [`lists`]: the nodes of a key, and which of them are a quorum.
//! - [`message`]: what coordinator and acceptor say to each other.
//! - [`acceptor`]: the node's side, a pure decision per request.
//! - [`proposer`]: the coordinator's side, one small state machine per operation.
//! - [`maintenance`]: background jobs of coordinators. [`handover`] moves a spare's record to its homes, [`collect`] removes a tombstone
//!   from all nodes, and [`refill`] restores one key on a node whose disk was lost.
//! - [`membership`]: which nodes vote, and how a node rejoins after its disk was lost.
//! - [`ring`]: how nodes join and leave while the keys are served.
//! - [`hashing`]: where keys belong, and the hash tree that compares replicas.
//! - [`scan`]: pages of scans. [`expiry`]: how coordinators learn of expired values.
//! - [`teeth`]: deliberately wrong protocols, for the simulator only.
//! - [`words`]: messages as readable text.
//! - [`change`]: how a command turns one state into the next (CAS, locks, TTL), shared by proposer and the node-local API.
//!
//! The protocol is CASPaxos (Rystsov 2018, arXiv 1802.07000) over two homes and a spare, with blind writes, hand-over and forgetting.

pub mod acceptor;
pub mod ballot;
pub mod change;
pub mod collect;
pub mod expiry;
pub mod handover;
pub mod hashing;
pub mod lists;
pub mod maintenance;
pub mod membership;
pub mod message;
pub mod proposer;
pub mod refill;
pub mod ring;
pub mod scan;
pub mod state;
pub mod teeth;
pub mod words;

pub use ballot::{Ballot, HlcTime};
pub use lists::Lists;
pub use membership::{Epoch, Standing};
pub use message::{Envelope, EnvelopeReply, Reply, Request};
pub use state::{Key, Lineage, Record, RequestId, State};

/// The former names of [`maintenance`] and its trait.
pub mod errand {
    pub use crate::maintenance::{Action, Ended, Maintenance as Errand};
}
