//! Consul's keys on the store: `access` reads and writes one key, and `snapshot` reads a prefix with `listing` and `summary`.
//!
//! The other modules hold state of this adapter alone. It saves rounds and time, and no result depends on it.

mod access;
mod cache;
mod held;
mod listing;
mod snapshot;
mod summary;
mod write_queue;

pub(crate) use self::access::{Keys, PARALLEL_KEYS};
pub(crate) use self::listing::{Format, Listing};
pub(crate) use self::snapshot::Consistency;
