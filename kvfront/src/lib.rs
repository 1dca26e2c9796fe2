//! The KV coordinator: ring, proposer, hints, repair and scan, behind HTTP.
//!
//! Stateless: what it knows is learnt from the kvstores, and any number of kvfronts may run over the same ones. It is a thin shell around
//! `register::proposer`, which decides everything that matters for correctness.
//!
//! A call goes down this list, and its answer up:
//!
//! - `api`: the HTTP routes and their description. [`ops`]: checks calls and turns them into register commands. `scan`, `export`,
//!   `prefix` and `watch`: the calls on many keys. [`answers`]: turns the register's answer into an answer or error of the API.
//! - `locks`: who holds locks, and acquisitions that wait.
//! - `engine`: our own nodes, as below, or `on_etcd`, where `cells` runs the operations.
//! - [`fronts`]: the front of the newest ring document. `first_ring`: the document at the start.
//! - [`front`]: `admission`, and `turns` at a key; `driver`: runs a `command` to its end.
//! - [`ring`]: key → preference list. [`clocks`]: the hybrid clock.
//! - [`transport`]: messages to the nodes, batched, each answered exactly once, never sent twice; node health.
//!
//! Beside the calls, `upkeep` has the background workers. [`config`]: the settings. [`metrics`]: what is counted.

mod admission;
pub mod answers;
mod api;
mod cells;
mod change;
pub mod clocks;
mod cluster_report;
mod command;
pub mod config;
mod driver;
mod engine;
mod etcd_config;
mod export;
mod first_ring;
pub mod front;
pub mod fronts;
#[cfg(test)]
#[path = "../../tests/idle_clock.rs"]
mod idle_clock;
mod key_space;
mod locks;
pub mod metrics;
mod on_etcd;
pub mod ops;
mod prefix;
pub mod ring;
mod scan;
pub mod transport;
mod turns;
mod upkeep;
mod watch;

use std::sync::Arc;

use access::{Access, KeySource};
use service::http::serve_short_cuts;
use service::metrics::Metrics;
use service::program::Program;
use service::{Running, Shutdown, Tasks};
use tokio::net::TcpListener;

pub use config::Config;
pub use etcd_config::EtcdArgs;

use crate::engine::Engine;
use crate::locks::{MAX_LOCK_WAITERS, Waiters};
use crate::ops::Ops;

/// Serves until `shutdown`. Operations under way then are answered within the server's grace.
///
/// # Errors
/// A setting that cannot be used. Nodes that are away are no error: `/ready` and every 503 name them.
pub fn run(config: Config, listener: TcpListener, shutdown: Shutdown) -> Running {
    Box::pin(coordinate(config, listener, shutdown))
}

async fn coordinate(config: Config, listener: TcpListener, shutdown: Shutdown) -> anyhow::Result<()> {
    config.validate()?;
    let access = Access::new(Config::NAME, &config.door, KeySource::Itself(listener.local_addr()?))?;
    let metrics = Metrics::new(Config::NAME);
    let tasks = Tasks::new(shutdown.child());
    let tracer = config.traces.start(Config::NAME, &metrics, &tasks)?;
    let ops = Arc::new(Ops {
        engine: Engine::start(&config, access.credentials(), &metrics, &tasks).await?,
        default_consistency: config.default_consistency.into(),
        max_value_bytes: config.max_value_bytes,
    });
    let waiters = Waiters::new(Arc::clone(&ops), MAX_LOCK_WAITERS, &metrics, shutdown.child());
    let routes = api::routes(
        api::Api {
            ops: Arc::clone(&ops),
            waiters,
        },
        tasks.clone(),
        metrics,
        tracer,
        &access,
    );
    access.start(&tasks);
    serve_short_cuts(listener, routes, access.limits(), shutdown).await;
    tasks.stop().await;
    ops.engine.stop().await;
    Ok(())
}
