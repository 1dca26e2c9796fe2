//! The engine for `BACKENDS=etcd://…`. etcd replicates, and [`cells`] runs the operations.
//!
//! - `engine`: runs a command. The settings are in `config/etcd.rs`.
//! - `layout`: the keys in etcd. `store`: reads and swaps. `group_commit`: how they share transactions.
//! - `scan`, `watch`: the calls on many keys.
//! - `tombstone_gc`: expires values and removes tombstones. `health`: `/ready`, `/cluster` and metrics.

mod cells;
mod engine;
mod group_commit;
mod health;
mod layout;
mod scan;
mod store;
mod tombstone_gc;
mod watch;

use std::sync::Arc;
use std::time::Duration;

use service::Tasks;
use service::metrics::Metrics;

pub(crate) use self::engine::EtcdEngine;
use crate::clocks::Clocks;
use crate::config::Config;
use crate::config::etcd::EtcdTarget;
use crate::watch::WatcherLimit;

impl EtcdEngine {
    /// Starts the background loops. An unreachable etcd is not an error.
    pub(crate) fn start(
        target: EtcdTarget,
        config: &Config,
        watchers: WatcherLimit,
        clocks: Arc<Clocks>,
        registry: &Metrics,
        tasks: &Tasks,
    ) -> Arc<Self> {
        let engine = Arc::new(Self::new(target, config, watchers, clocks, registry));
        let gauges = health::Gauges::new(registry);
        tasks.spawn("quorum", health::MAX_SILENCE, |beat, stop| Arc::clone(&engine).keep_checking(gauges, beat, stop));
        tasks.spawn("collect", Duration::MAX, |beat, stop| {
            Arc::clone(&engine).keep_collecting(config.collect_every(), beat, stop)
        });
        engine
    }
}
