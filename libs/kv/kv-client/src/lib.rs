//! Typed client of the KV API: get, put, cas, batch, scan, watch, counters, locks, leaders and registrations.
//!
//! Guarantees:
//! - Every error says what happened to the operation: either nothing was changed ([`KvError::Unavailable`], [`KvError::Unreachable`],
//!   [`KvError::Rejected`], [`KvError::Invalid`]), or it is unknown ([`KvError::Unknown`]).
//! - By default a write is sent once. Only if no connection to a kvfront could be made, so that nothing was sent, the next kvfront of the
//!   list is tried. With [`Options::write_retries`] writes carry a request id and are retried, and still take effect only once. Reads (get,
//!   scan, health) are retried a few times. Retries use backoff and jitter, except the first one after a kvfront has died.
//! - Later calls avoid a kvfront that stops responding or returns 503.
//! - Locks, elections and counters fail with [`KvError::Invalid`] at a kvstore's URL. The first lock at each URL takes one more request
//!   for that, with its own timeout.
//! - Every call ends within a bounded time: [`Options::request_timeout`], or about twice that with retries. Waiting for a
//!   lock and working through a prefix add their own time. A batch or a page whose kvfront is ready, and a response that keeps
//!   arriving, are not retried but awaited for up to five timeouts.
//! - One unreadable record never hides the others: scans report errors per item.
//!
//! The feature `testing` adds `testing::FakeKv`, an in-memory server with the same API, for tests of programs that use this client.

mod acquire;
mod batch;
mod client;
mod counter;
mod error;
mod fronts;
mod leader;
mod lock;
mod lock_status;
mod moment;
pub mod op;
mod options;
mod outcome;
mod prefix;
mod probe;
mod range;
mod read_gate;
mod registration;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
mod transport;
mod watch;

/// The default URL of kvfront.
pub const DEFAULT_URL: &str = "http://127.0.0.1:9000";

/// The key that exists while `dronedispatch restore` has not finished.
pub const RESTORE_UNFINISHED: &str = "restore:unfinished";

pub use acquire::{Acquisition, Holder, LockRequest};
pub use batch::OpResult;
pub use client::{BadItem, Expected, Kv, Page, PutOptions, check_url, key_of};
pub use error::KvError;
pub use http_client::{Credentials, bearer};
pub use kv_api::{BatchOp, LockChange, LockPage, LockStatus, RawValue, Version};
pub use leader::{Leader, LeaderEvent, LeaderWatch};
pub use lock::{Acquired, Held, LockGuard};
pub use options::Options;
pub use outcome::{Incr, Put, Swap, Versioned};
pub use prefix::{InterruptedDelete, Progress};
pub use probe::{Probe, kvfront_client, probe};
pub use range::KeyRange;
pub use read_gate::ReadGate;
pub use registration::{Refreshed, Registration};
pub use watch::{Change, Watch, WatchEvent};
