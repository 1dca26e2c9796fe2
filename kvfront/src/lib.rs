//! The coordinator of the key-value store: it takes HTTP requests and runs them on the kvstores that hold the key.
//!
//! It is stateless, so any number of kvfronts may run over the same kvstores. The `register` crate holds the replication protocol, without
//! I/O. This crate chooses the nodes, carries the messages and runs the background repair.
//!
//! | concept | here | in `libs/kv/register/src` |
//! | --- | --- | --- |
//! | consistent hashing | `ring/consistent_hashing.rs` | |
//! | last write wins (LWW) | `ops.rs`, `clocks.rs` | `command/lww.rs` |
//! | compare-and-swap (CAS) | `ops.rs` | `command/cas.rs` |
//! | locks | `locks/` | `command/lock.rs` |
//! | quorum reads and writes | `coordinator/` | `paxos/` |
//! | read repair | `coordinator/driver.rs` | `paxos/proposer/read_repair.rs` |
//! | hinted handoff | `background/hinted_handoff.rs` | `repair/hinted_handoff.rs` |
//! | anti-entropy | `background/anti_entropy.rs` | `repair/merkle.rs` |
//! | tombstone garbage collection | `background/tombstone_gc.rs` | `repair/tombstone_gc.rs` |
//! | rebalancing | `rebalance/` | `reconfiguration/` |
//! | failure detection, a node's states | `transport/view.rs`, `transport/state.rs` | `timing/`, `voting.rs` |
//! | load shedding | `coordinator/admission.rs`, `memory/` | |
//! | range scans | `scan/` | |
//! | change feeds | `watch/` | |
//!
//! A put passes through these files, and its response returns the same way:
//!
//! 1. `api/routes.rs` and `api/kv.rs` route and parse the HTTP request.
//! 2. `ops.rs` validates it and builds a command of the [`model`].
//! 3. `engine.rs` passes that to the [`coordinator`], or to `etcd/` if etcd stores the keys.
//! 4. `coordinator/execute/` waits in the `key_queue.rs` and finds the key's nodes on the [`ring`]. `driver.rs` runs CASPaxos on them.
//! 5. `transport/send_queue.rs` batches the messages for each node, and `exchange.rs` posts them to its `/internal/exchange`.

mod api;
mod background;
pub mod clocks;
mod cluster_report;
pub mod config;
#[cfg(feature = "consul")]
mod consul;
pub mod coordinator;
mod engine;
mod etcd;
mod locks;
mod memory;
pub mod metrics;
pub mod model;
pub mod ops;
mod prefix;
mod rebalance;
pub mod ring;
mod scan;
pub mod transport;
mod watch;
mod workers;

use std::sync::Arc;

use access::{Access, KeySource};
use service::http::serve_fast_paths;
use service::metrics::Metrics;
use service::program::Program;
use service::{Running, Shutdown, Tasks};
use tokio::net::TcpListener;

pub use self::config::Config;
pub use self::config::etcd::EtcdArgs;

use crate::engine::Engine;
use crate::locks::{MAX_LOCK_WAITERS, Waiters};
use crate::ops::Ops;
use crate::watch::WatcherLimit;

/// Serves until `shutdown`. Operations in progress may finish within the server's grace period.
///
/// # Errors
/// A setting that cannot be used. Nodes that are down are no error: `/ready` and every 503 name them.
pub fn run(config: Config, listener: TcpListener, shutdown: Shutdown) -> Running {
    Box::pin(coordinate(config, listener, shutdown))
}

async fn coordinate(config: Config, listener: TcpListener, shutdown: Shutdown) -> anyhow::Result<()> {
    config.validate()?;
    let access = Access::new(Config::NAME, &config.door, KeySource::Itself(listener.local_addr()?))?;
    let metrics = Metrics::new(Config::NAME);
    let tasks = Tasks::new(shutdown.child());
    let tracer = config.traces.start(Config::NAME, &metrics, &tasks)?;
    let watchers = WatcherLimit::new(config.max_watchers, service::file_budget::FileBudget::of_process());
    #[cfg(feature = "consul")]
    let consul = consul::ConsulPort::open(&config, watchers).await?;
    let ops = Arc::new(Ops {
        engine: Engine::start(&config, watchers, access.credentials(), &metrics, &tasks).await?,
        default_consistency: config.default_consistency.into(),
        max_value_bytes: config.max_value_bytes,
    });
    let waiters = Waiters::new(Arc::clone(&ops), MAX_LOCK_WAITERS, &metrics, shutdown.child());
    let api = api::Api { ops: Arc::clone(&ops), waiters };
    let server = api::server(&api, tasks.clone(), metrics.clone(), tracer, &access);
    let routes = api::routes(api, &server, &access);
    access.start(&tasks);
    // Each watcher keeps a connection, which other requests must not have to wait for.
    let mut limits = access.limits();
    limits.max_connections += watchers.get();
    tokio::join!(serve_fast_paths(listener, routes, limits, shutdown.clone()), async {
        #[cfg(feature = "consul")]
        if let Some(consul) = consul {
            consul.serve(&ops, server, &access, &metrics, &tasks, shutdown).await;
        }
    });
    tasks.stop().await;
    ops.engine.stop().await;
    Ok(())
}
