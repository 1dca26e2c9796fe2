//! Receives every change of orders and drones, and reports as soon as something is wrong.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use domain::keys;
use kv_client::{Kv, KvError, WatchEvent};
use parking_lot::Mutex;
use serde_json::Value;
use tokio::task::JoinSet;

use super::REPAIRED_WITHIN;
use super::inconsistencies::{Inconsistency, inconsistencies};
use super::mirror::Mirror;
use crate::process::Deadline;

/// How often inconsistencies are checked.
const POLL_EVERY: Duration = Duration::from_millis(200);
/// Pause before the KV is read again.
const RETRY_AFTER: Duration = Duration::from_millis(500);
/// Most records in a listing: far more than there are.
const RECORDS_MAX: usize = 50_000;
/// The prefixes that are watched.
const PREFIXES: [&str; 3] = [keys::OPEN_PREFIX, keys::DELIVERY_PREFIX, keys::DRONE_PREFIX];

/// The state that the tasks share.
#[derive(Debug, Default)]
struct Observations {
    mirror: Mirror,
    /// The current inconsistencies, and how long each has lasted.
    durations: BTreeMap<Inconsistency, Duration>,
    /// For each kind of inconsistency: the longest time one lasted.
    longest: BTreeMap<&'static str, Duration>,
    changes: u64,
    gaps: u64,
    /// The first violation.
    violation: Option<String>,
}

/// Watches until dropped.
pub(super) struct Watcher {
    task: WatchTask,
    _tasks: JoinSet<()>,
}

/// The data that each task needs.
#[derive(Clone)]
struct WatchTask {
    kv: Kv,
    begun: Instant,
    seen: Arc<Mutex<Observations>>,
}

impl Watcher {
    pub(super) fn start(kv: &Kv, begun: Instant) -> Self {
        let task = WatchTask { kv: kv.clone(), begun, seen: Arc::default() };
        let mut tasks = JoinSet::new();
        for prefix in PREFIXES {
            let task = task.clone();
            tasks.spawn(async move { task.follow(prefix).await });
        }
        Self { task, _tasks: tasks }
    }

    /// Waits until something is wrong, and returns a description.
    pub(super) async fn violation(&self) -> String {
        let mut clock = Deadline::new(Duration::ZERO);
        loop {
            for inconsistency in self.task.overdue(clock.step()) {
                // The watch may report a change late, so read the KV for its current state.
                if self.task.still_exists(&inconsistency).await {
                    let timeline = self.task.seen.lock().mirror.timeline(inconsistency.order());
                    return format!("{inconsistency}, for more than {REPAIRED_WITHIN:?}\n{timeline}");
                }
            }
            if let Some(violation) = self.task.seen.lock().violation.take() {
                return violation;
            }
            tokio::time::sleep(POLL_EVERY).await;
        }
    }

    /// Waits until these orders have ended.
    ///
    /// # Errors
    /// The events of the orders that did not end in time.
    pub(super) async fn ended(&self, ids: &[&str], within: Duration) -> Result<(), String> {
        let mut deadline = Deadline::new(within);
        loop {
            let open: Vec<&&str> = {
                let seen = self.task.seen.lock();
                let is_open = |id: &&&str| seen.mirror.status(id).is_none_or(|status| status.is_open());
                ids.iter().filter(is_open).collect()
            };
            if open.is_empty() {
                return Ok(());
            }
            if deadline.is_over() {
                let seen = self.task.seen.lock();
                let timelines: Vec<_> = open.iter().map(|id| format!("{id}:\n{}", seen.mirror.timeline(id))).collect();
                return Err(format!(
                    "{} orders have not ended within {within:?}:\n{}",
                    open.len(),
                    timelines.join("\n")
                ));
            }
            tokio::time::sleep(RETRY_AFTER).await;
            for id in open {
                // If the KV does not respond, the next check retries.
                let _ = self.task.read(&keys::delivery(id)).await;
            }
        }
    }

    /// The open orders, busy drones and inconsistencies that the KV has at this moment.
    pub(super) async fn unfinished(&self) -> Vec<String> {
        for prefix in PREFIXES {
            if let Err(error) = self.task.list(prefix).await {
                return vec![error.to_string()];
            }
        }
        let seen = self.task.seen.lock();
        let listed = seen.mirror.listed().map(|id| format!("order {id} is listed as open"));
        let held = seen.mirror.drones.values().filter_map(|known| {
            let order = known.record.current_delivery.as_deref()?;
            Some(format!("{} holds order {order}", known.record.id))
        });
        let found = inconsistencies(&seen.mirror);
        listed.chain(held).chain(found.iter().map(Inconsistency::to_string)).collect()
    }

    /// How an order ended, in words.
    pub(super) fn outcome(&self, id: &str) -> String {
        let seen = self.task.seen.lock();
        let Some(known) = seen.mirror.orders.get(id) else {
            return "unknown".to_owned();
        };
        let status = known.record.status.name();
        known.record.reason.as_ref().map_or(status.to_owned(), |reason| format!("{status} ({reason})"))
    }

    /// All events of an order.
    pub(super) fn timeline(&self, id: &str) -> String {
        self.task.seen.lock().mirror.timeline(id)
    }

    /// A summary of all orders and drones.
    pub(super) fn summary(&self) -> String {
        let seen = self.task.seen.lock();
        let longest: Vec<_> = seen.longest.iter().map(|(kind, span)| format!("{kind} {span:.1?}")).collect();
        format!(
            "{} changes seen, {} gaps, lowest battery {:.0} %\nlongest inconsistencies: {}",
            seen.changes,
            seen.gaps,
            seen.mirror.least_battery_pct.unwrap_or(f64::NAN),
            longest.join(", ")
        )
    }
}

impl WatchTask {
    /// Applies every change of the keys with this prefix.
    async fn follow(&self, prefix: &str) {
        let mut watch = self.kv.watch(prefix);
        let mut is_listed = false;
        loop {
            match watch.next().await {
                Ok(WatchEvent::Change(change)) => {
                    let value = change.value.as_ref().map(|value| serde_json::from_str::<Value>(value.get()));
                    match value.transpose() {
                        Ok(value) => self.apply(&change.key, &change.version, value.as_ref()),
                        Err(error) => self.found(format!("{} cannot be read: {error}", change.key)),
                    }
                }
                Ok(WatchEvent::Alive) => {}
                Ok(WatchEvent::Gap { .. }) => {
                    self.seen.lock().gaps += 1;
                    is_listed = false;
                }
                // The watch continues where it stopped.
                Err(_) => continue,
            }
            // Keys that existed before the watch, or whose changes may have been missed.
            if !is_listed {
                is_listed = self.list(prefix).await.is_ok();
            }
        }
    }

    fn apply(&self, key: &str, version: &kv_client::Version, value: Option<&Value>) {
        let mut seen = self.seen.lock();
        seen.changes += 1;
        let result = seen.mirror.apply(self.begun.elapsed(), key, version, value);
        drop(seen);
        if let Err(violation) = result {
            self.found(violation);
        }
    }

    fn found(&self, violation: String) {
        self.seen.lock().violation.get_or_insert(violation);
    }

    /// Reads all keys with this prefix.
    async fn list(&self, prefix: &str) -> Result<(), KvError> {
        let before: Vec<String> = match prefix {
            keys::OPEN_PREFIX => self.seen.lock().mirror.listed().map(str::to_owned).collect(),
            _ => Vec::new(),
        };
        let page = self.kv.scan_all::<Value>(prefix, RECORDS_MAX).await?;
        let found: Vec<_> = page.into_good().collect();
        for item in &found {
            self.apply(&item.key, &item.version, Some(&item.value));
        }
        for id in before {
            // The entry may have been added meanwhile. Only a read of the single key proves that it does not exist.
            self.read(&keys::open(&id)).await?;
        }
        Ok(())
    }

    /// Reads a key.
    async fn read(&self, key: &str) -> Result<(), KvError> {
        match self.kv.get::<Value>(key).await? {
            Some(found) => self.apply(key, &found.version, Some(&found.value)),
            None => {
                if let Some(id) = keys::open_id(key) {
                    self.seen.lock().mirror.mark_unlisted(id);
                }
            }
        }
        Ok(())
    }

    /// The inconsistencies that have lasted too long, after another `step` has passed.
    fn overdue(&self, step: Duration) -> Vec<Inconsistency> {
        let mut seen = self.seen.lock();
        let mut durations = BTreeMap::new();
        for inconsistency in inconsistencies(&seen.mirror) {
            // An inconsistency begins when it is first seen.
            let span = seen.durations.get(&inconsistency).map_or(Duration::ZERO, |span| *span + step);
            let longest = seen.longest.entry(inconsistency.kind()).or_default();
            *longest = (*longest).max(span);
            durations.insert(inconsistency, span);
        }
        seen.durations = durations;
        let is_overdue = |(_, span): &(&Inconsistency, &Duration)| **span > REPAIRED_WITHIN;
        seen.durations.iter().filter(is_overdue).map(|(inconsistency, _)| inconsistency.clone()).collect()
    }

    /// Whether the inconsistency exists in the KV too. Reads all records that it depends on twice.
    async fn still_exists(&self, inconsistency: &Inconsistency) -> bool {
        for _ in 0..2 {
            let order = inconsistency.order();
            let read = async {
                self.read(&keys::delivery(order)).await?;
                self.read(&keys::open(order)).await?;
                self.list(keys::DRONE_PREFIX).await
            };
            // If the KV does not respond, this is unknown.
            if read.await.is_err() || !inconsistencies(&self.seen.lock().mirror).contains(inconsistency) {
                return false;
            }
        }
        true
    }
}
