//! Watching: every change of a quorum state, per key in order, as a stream that can be resumed.
//!
//! - `hub`: takes new clients, and follows the nodes while there are any.
//! - `feeds`, of a `tail` for each node: what the nodes committed last, asked for once for all watchers, and only while there are any.
//! - `merger`: from what single nodes accepted to what was chosen; argues why nothing is missed and nothing goes backwards. `open_key`:
//!   what is not decided yet of a key; `delivered`: what was delivered last.
//! - `watcher`: one sequence of events. It takes from the tails, or from a node's `backlog`, at the pace of its clients; those that are
//!   slower than the nodes remember get a gap instead of growing memory. `position`: where it stands. `sink`: where its events go.
//! - `topic`: how the clients of one prefix share watchers.
//! - Also used on etcd: `event`, the format; `client`, a response's queue; `limit`; `memory`; and `prefix_map`.
//!
//! Each ring document has feeds of its own, and a `ring_view`. A watcher moves on to the next ones without breaking its stream.
//!
//! kvfront keeps nothing: a position names what the nodes have to show again.

mod backlog;
mod client;
mod delivered;
pub(crate) mod event;
mod feeds;
mod hub;
mod limit;
mod memory;
mod merger;
mod open_key;
mod position;
mod prefix_map;
mod ring_view;
mod sink;
mod tail;
#[cfg(test)]
mod tests;
mod topic;
mod watcher;

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

pub(crate) use client::{Client, Clients};
pub(crate) use hub::Hub;
pub(crate) use limit::WatcherLimit;
pub(crate) use position::{ParsePositionError, Position};
pub(crate) use prefix_map::PrefixMap;
pub(crate) use sink::Listener;

/// Something is sent at least this often, so that both sides know that the other is there, and where to resume.
pub(crate) const HEARTBEAT_EVERY: Duration = Duration::from_secs(10);

/// Locks data that is consistent after every change, so that poisoning does not matter.
fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
