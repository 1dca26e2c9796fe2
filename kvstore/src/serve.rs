//! Runs a node: its HTTP interface, its health checks, its sweep and its scrub.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context;
use kv_api::MemoryStatus;
use kv_api::check_codes::{CLOCK_SET_BACK, DAMAGED, DISK_FAILING, DISK_HANGING};
use service::clock::{since_epoch, system_clock};
use service::http::serve_fast_paths;
use service::{Running, Shutdown, Tasks};
use tokio::net::TcpListener;

use crate::clock::NodeClock;
use crate::config::Config;
use crate::http;
use crate::node::Node;
use crate::simulated_disk::run_blocking;
use crate::storage::{SALVAGED, Trouble};

/// How often the health checks are updated, disk space is checked, and a failing disk is tried again.
const CHECK_EVERY_MS: u32 = 250;

/// The storage's health check fails if it is not updated for this long.
const STORAGE_HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(1);

/// The clock's health check fails if it is not updated for this long.
const CLOCK_HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(1);

/// A starting node waits at most this long for the wall clock to reach its own.
const MAX_START_DELAY: Duration = Duration::from_secs(2);

impl Node {
    /// Serves until `shutdown`, then finishes the requests in progress and closes the database.
    pub(crate) async fn serve(self, listener: TcpListener, shutdown: Shutdown) {
        wait_out_brief_lead(self.store.clock()).await;
        let tasks = Tasks::new(shutdown.child());
        self.watch_storage(&tasks);
        self.watch_clock(&tasks);
        self.access.start(&tasks);
        let (store, stopping) = (self.store.clone(), shutdown.clone());
        tokio::spawn(async move {
            stopping.stopped().await;
            store.end_waits();
        });
        let (store, stopping) = (self.store.clone(), shutdown.clone());
        tokio::spawn(async move { store.keep_sweeping(stopping).await });
        if let Some(pause) = self.scrub_pause {
            let (store, stopping) = (self.store.clone(), shutdown.clone());
            tokio::spawn(async move { store.keep_scrubbing(pause, stopping).await });
        }
        let routes = http::all_routes(Arc::new(self.clone()), tasks.clone(), self.metrics.clone());
        serve_fast_paths(listener, routes, self.access.limits(), shutdown).await;
        tasks.stop().await;
        self.store.close().await;
    }

    fn watch_storage(&self, tasks: &Tasks) {
        let store = self.store.clone();
        tasks.spawn("storage", STORAGE_HEARTBEAT_TIMEOUT, move |heartbeat, shutdown| async move {
            let mut logged = None;
            loop {
                store.check_space();
                log_memory(store.memory(), &mut logged);
                // Without writes nothing else would notice that the disk has recovered.
                let health = match store.trouble() {
                    None => Ok(()),
                    Some(Trouble::Failing(_)) => store.probe().await.map_err(|error| (DISK_FAILING, error.to_string())),
                    Some(hanging @ Trouble::Hanging(_)) => Err((DISK_HANGING, hanging.to_string())),
                };
                match health {
                    Ok(()) => {
                        // Damage shows as the check's error, but the node stays ready: it has to be reachable to be repaired.
                        heartbeat.ok();
                        let damage = store.damage();
                        if damage.salvaged {
                            heartbeat.failed_as(DAMAGED, SALVAGED.to_owned());
                        } else if damage.keys > 0 {
                            let message = format!("damaged keys that are not restored yet: {}", damage.keys);
                            heartbeat.failed_as(DAMAGED, message);
                        }
                    }
                    Err((code, message)) => heartbeat.failed_as(code, message),
                }
                if !shutdown.sleep(until_next_check()).await {
                    return;
                }
            }
        });
    }

    fn watch_clock(&self, tasks: &Tasks) {
        let (watch, clock) = (Arc::clone(&self.clock_watch), self.store.clock().clone());
        tasks.spawn("clock", CLOCK_HEARTBEAT_TIMEOUT, move |heartbeat, shutdown| async move {
            loop {
                match (clock.set_back(), watch.evaluate(Instant::now())) {
                    (None, None) => heartbeat.ok(),
                    (None, Some(trouble)) => heartbeat.failed_as(trouble.code(), trouble.to_string()),
                    // The wall clock may be what is wrong, which the watch is about to report.
                    (Some(_), None) if watch.is_disputed() => heartbeat.ok(),
                    (Some(set_back), None) => heartbeat.failed_as(CLOCK_SET_BACK, set_back.to_string()),
                    (Some(set_back), Some(trouble)) => {
                        heartbeat.failed_as(CLOCK_SET_BACK, format!("{set_back}; {trouble}"))
                    }
                }
                if !shutdown.sleep(until_next_check()).await {
                    return;
                }
            }
        });
    }
}

/// Logs when the memory becomes low, full or sufficient. Collection makes the number of records waver, so it must have moved by 1 %.
fn log_memory(memory: MemoryStatus, logged: &mut Option<MemoryStatus>) {
    let MemoryStatus { records, max_records } = memory;
    let level = |memory: MemoryStatus| (memory.needs_warning(), memory.is_full());
    let is_news = logged.map_or(memory.needs_warning(), |logged| {
        level(memory) > level(logged) || level(memory) < level(logged) && records + max_records / 100 < logged.records
    });
    match level(memory) {
        _ if !is_news => return,
        (_, true) => tracing::error!(records, max_records, "the memory is full; new keys are rejected"),
        (true, _) => tracing::warn!(
            records,
            max_records,
            "memory is low; all writes are accepted, but reads can fill it while another node is down"
        ),
        _ => tracing::info!(records, max_records, "there is enough memory again"),
    }
    *logged = Some(memory);
}

/// Checks are due at fixed times of each second, so that all those of a process share one wake-up.
fn until_next_check() -> Duration {
    let every = Duration::from_millis(CHECK_EVERY_MS.into());
    every - Duration::from_micros((since_epoch().subsec_micros() % (CHECK_EVERY_MS * 1_000)).into())
}

/// A refill's floor is ahead of all clocks on purpose, and a node's clock resumes at its stored floor. Coordinators would adopt that time,
/// so locks and values would expire early or late.
async fn wait_out_brief_lead(clock: &NodeClock) {
    let lead = Duration::from_millis(clock.last().unix_ms().saturating_sub(clock.now_unix_ms()));
    if !lead.is_zero() && lead <= MAX_START_DELAY {
        tokio::time::sleep(lead).await;
    }
}

/// Runs a node until `shutdown`.
///
/// # Errors
/// When its database cannot be used, or was closed and `SECURE` is not set.
pub fn run(config: Config, listener: TcpListener, shutdown: Shutdown) -> Running {
    Box::pin(async move {
        service::auth::keep_closed(&config.door.security, &config.db_file)?;
        let node = run_blocking(move || Node::open(&config, system_clock())).await;
        let node = node.context("the task that opens the database failed")??;
        node.serve(listener, shutdown).await;
        Ok(())
    })
}
