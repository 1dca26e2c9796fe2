//! Consul's KV and session API, as an adapter on a [`Store`] with linearizable keys.
//!
//! Consul orders all writes in one Raft log. The store orders only the writes of each key, so the adapter replaces what the log provides:
//!
//! | in Consul | here | module |
//! | --- | --- | --- |
//! | a write is a log entry | a compare-and-swap (CAS) of the key's record | `keys`, `model::write` |
//! | an index is a log position | a timestamp for a key, a digest for a list | `model::index` |
//! | a list reads one state of the database | scans are repeated until two agree | `keys::snapshot` |
//! | a session ends together with its locks | each read or write first releases a key whose session has ended | `sessions`, `keys`, `reaper` |
//! | a blocking query waits for an index | it reads again when the store reports a change | `queries` |
//!
//! All durable state is in the store, so any number of adapters serve the same keys and sessions. Nothing can replace transactions over
//! several keys, and `api` rejects them.

mod adapter;
mod api;
mod error;
mod keys;
mod model;
mod queries;
mod reaper;
mod sessions;
mod store;
#[cfg(test)]
mod tests;

pub use self::adapter::{Adapter, Options};
pub use self::api::serve;
pub use self::model::SESSION_PREFIX;
pub use self::model::record::{is_delete_marker, with_ended_holder};
pub use self::store::{Observer, Page, Store, StoreError, Swap, Version, Versioned};
