//! One node of the KV cluster: the acceptor of [`register`] with durable storage (SQLite and files of records), an LRU cache and HTTP.
//!
//! A node does not know the other nodes. It serves the requests of coordinators (kvfront), durably and in order. It also serves the KV API
//! over its own data. [`storage`] says what coordinators may rely on; the protocol is in [`register::paxos::acceptor`].
//!
//! - [`config`] – settings.
//! - [`storage`] – the durable state.
//! - [`clock`] – the node's hybrid logical clock.
//! - [`clock_watch`] – detects that the node's clock is wrong.
//! - [`http`] – the `/internal` calls for coordinators, and the KV API over the node's own data.
//!
//! A node does not vote until a coordinator has admitted it: after its first start, after every restart, and after the loss of its disk
//! ([`register::membership`]). Its own KV API works regardless.
//!
//! **Outside the guarantee:** everything under `/kv` and `/lock` acts on this node alone. A put, CAS or lock made here changes only this
//! replica. The cluster sees it only as far as last-write-wins spreads it. Programs should talk to kvfront.

pub mod clock;
pub mod clock_watch;
pub mod config;
pub mod http;
mod node;
mod serve;
mod simulated_disk;
pub mod storage;
#[cfg(test)]
mod test_documents;

pub use config::Config;
pub use node::Node;
pub use serve::run;
pub use simulated_disk::{SIMULATED_DISK, SimulatedDisk};
