//! Watches: a resumable stream of every chosen change, in order per key.
//!
//! - `hub`: accepts clients, and polls the nodes while there are any.
//! - `feeds`, with a `tail` for each node: a cache of the nodes' latest commits, fetched once for all watchers. `pace`: how often.
//! - `merger`: derives chosen states from the nodes' acceptances, and argues why nothing is missed or goes backwards. `open_key`: a key's
//!   undecided versions; `delivered`: its last delivery.
//! - `watcher`: one sequence of events. It reads the tails, or a node's `backlog`, at the pace of its clients. Those that fall behind the
//!   nodes' retention get a gap event, so memory stays bounded. `position`: its resume token. `sink`: its output.
//! - `topic`: how the clients of one prefix share watchers.
//! - Also used on etcd: `event`, the format; `client`, a response's queue; `limit`; `memory`; `outage`; and `prefix_map`.
//!
//! Each ring document has feeds of its own, and a `ring_view`. A watcher moves on to the next ones without breaking its stream.
//!
//! kvfront stores nothing: a position holds the cursors at which the nodes' feeds resume.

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
mod outage;
mod pace;
mod position;
mod prefix_map;
mod ring_view;
mod sink;
mod tail;
#[cfg(test)]
mod tests;
mod topic;
mod watcher;

use std::time::Duration;

pub(crate) use client::{Client, Clients};
pub(crate) use hub::Hub;
pub(crate) use limit::WatcherLimit;
pub(crate) use position::{ParsePositionError, Position};
pub(crate) use prefix_map::PrefixMap;
pub(crate) use sink::Listener;

/// Something is sent at least this often, so that both sides know that the other is there, and where to resume.
pub(crate) const HEARTBEAT_EVERY: Duration = Duration::from_secs(10);
