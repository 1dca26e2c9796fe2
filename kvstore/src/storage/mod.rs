//! The durable state of a node: the records of keys, the node's floor (an upper bound on the ballots of dropped records), and its counters.
//!
//! The store guarantees:
//! - A change is acknowledged only after the fsync that covers it. SQLite runs in WAL mode with `synchronous=FULL`. A single writer thread
//!   commits all queued requests in one transaction (group commit).
//! - A change is atomic. If the disk is full or fails, the batch's requests get `Failed`, nothing has changed, and the node continues.
//! - Readers see committed records only, and never an older record after a newer one.
//! - After a restart, clean or not, everything that was acknowledged is there: records, promises, floor, incarnation, commit number,
//!   standing, ring document and peers. The node's clock resumes above every ballot it knows.
//! - A coordinator gets responses according to the node's standing (whether it may vote), and never a record of one moment together with
//!   the standing of another.
//! - A record that the disk has damaged is never returned, and its key is never reported absent or older.
//! - A request is decided under the ring document that it was sent under, or not at all.
//!
//! Every change of a record gets its own number (`commit`), which grows by one. A transaction takes as many numbers as it changes records,
//! so that a page of a list can end anywhere and resume by number alone.
//!
//! | module | subject |
//! |---|---|
//! | `store` | [`Store`], the entry point; with `error`, `health` and `metrics` |
//! | `write` | the writer's thread: queue, batches, group commit |
//! | `commit_log` | the redo log, where a commit becomes durable |
//! | `heap` | the segment files that hold the records from then on, and their index |
//! | `database` | the SQLite file: tables, checksums, opening, WAL checkpoints |
//! | `read` | the committed state: LRU cache, lists, Merkle tree, change feed, expired keys |
//! | `cluster` | the node's identity, membership and ring document |
//! | `space` | serving on a full disk |
//! | `damage` | detecting and repairing corruption |
//!
//! A put arrives as a Paxos accept in `http/node_api/exchange.rs`. It passes `store.rs`, `write/thread.rs`, `write/writer.rs`,
//! `write/batch.rs` and `write/commit.rs`, is synced in `commit_log/`, and later moves to `heap/segment.rs`.

mod cluster;
mod commit_log;
mod damage;
mod database;
mod error;
mod health;
mod heap;
mod metrics;
mod read;
mod space;
mod store;
#[cfg(test)]
mod tests;
mod write;

pub use cluster::identity::StoppedNode;
pub(crate) use cluster::membership::MAX_PEERS;
pub use cluster::placement::Placement;
pub use database::open::{OpenError, is_database};
pub use database::rows::Stored;
pub use error::{RingError, StoreError};
pub(crate) use health::Trouble;
pub use metrics::StoreMetrics;
pub use read::cache::CacheLimits;
pub(crate) use read::expiry::ExpiredQuery;
pub(crate) use read::pages::MAX_PAGE_BYTES;
pub use read::pages::{Page, ScanPage};
pub use read::view::Progress;
pub use register::identity::ClusterId;
pub(crate) use space::FULL_CACHE_BYTES;
pub(crate) use store::SALVAGED;
pub use store::{Store, StoreOptions};
