//! An in-memory KV that can stop answering at any operation, and checks at every write that the transition is allowed.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use dispatcher::clock::Clock;
use dispatcher::store::Store;
use domain::control::stops::{Lift, Stop, StopKeys};
use domain::delivery::Delivery;
use domain::drone::Drone;
use domain::keys;
use kv_api::{LockAnswer, RawValue};
use kv_client::{BatchOp, KvError, OpResult, Page, Swap, Version, Versioned};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::clock::ManualClock;

/// What happens to the operation at which the KV stops answering.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CrashMode {
    /// It is not carried out.
    Before,
    /// It is carried out, but the caller gets no answer.
    After,
}

#[derive(Default)]
struct Inner {
    entries: BTreeMap<String, (Value, u64)>,
    /// The entries that are valid deliveries and drones. Every step checks all of them, so they are parsed only when written.
    deliveries: BTreeMap<String, Arc<Delivery>>,
    drones: BTreeMap<String, Drone>,
    locks: BTreeMap<String, (String, f64)>,
    counter: u64,
    /// Writes per key.
    writes: BTreeMap<String, usize>,
    ops: usize,
    /// The numbers of those that were not reads.
    write_ops: Vec<usize>,
    crash_at: Option<(usize, CrashMode)>,
    down: bool,
    /// Scans that are still to fail, of those that continue after a key.
    failing_pages: usize,
}

/// The KV.
pub(crate) struct MemoryKv {
    clock: Arc<ManualClock>,
    inner: Mutex<Inner>,
}

impl MemoryKv {
    pub(super) fn new(clock: Arc<ManualClock>) -> Self {
        Self { clock, inner: Mutex::default() }
    }

    /// Stops answering at the `at`-th operation from now (counted from 0), until [`Self::recover`].
    pub(crate) fn crash_at(&self, at: usize, mode: CrashMode) {
        let mut inner = self.inner.lock();
        inner.ops = 0;
        inner.write_ops.clear();
        inner.crash_at = Some((at, mode));
    }

    /// Fails the next scan that continues after a key.
    pub(crate) fn fail_later_page(&self) {
        self.inner.lock().failing_pages += 1;
    }

    /// Answers again; true when it had stopped.
    pub(crate) fn recover(&self) -> bool {
        let mut inner = self.inner.lock();
        inner.crash_at = None;
        std::mem::take(&mut inner.down)
    }

    pub(crate) fn set<T: Serialize>(&self, key: &str, value: &T) {
        let value = serde_json::to_value(value).unwrap();
        self.inner.lock().write(key, value);
    }

    pub(crate) fn set_at_version<T: Serialize>(&self, key: &str, value: &T, version: u64) {
        let value = serde_json::to_value(value).unwrap();
        self.inner.lock().entries.insert(key.to_owned(), (value, version));
    }

    /// The keys that concern the drone `id`.
    pub(crate) fn stop_keys(&self, id: &str) -> StopKeys {
        let read = |key: &str| self.inner.lock().versioned(key);
        StopKeys {
            own: read(&keys::stop_key(id)).map(|found| Stop::of_drone(&found.value, found.version.0)),
            fleet: read(keys::FLEET_OUT_OF_SERVICE).map(|found| Stop::of_fleet(&found.value, found.version.0)),
            lift: read(&keys::recall_key(id)).map(|found| Lift::of(&found.value, found.version.0)),
        }
    }

    pub(crate) fn value(&self, key: &str) -> Option<Value> {
        self.inner.lock().entries.get(key).map(|(value, _)| value.clone())
    }

    pub(crate) fn keys(&self, prefix: &str) -> Vec<String> {
        self.inner.lock().keys(prefix).cloned().collect()
    }

    pub(crate) fn delivery(&self, id: &str) -> Option<Arc<Delivery>> {
        self.inner.lock().deliveries.get(&keys::delivery(id)).cloned()
    }

    pub(crate) fn open_deliveries(&self) -> Vec<Arc<Delivery>> {
        let inner = self.inner.lock();
        let open = inner.deliveries.values().filter(|record| record.status.is_open());
        open.cloned().collect()
    }

    pub(crate) fn drone(&self, id: &str) -> Drone {
        self.inner.lock().drones[&keys::drone(id)].clone()
    }

    /// As [`Self::set`], without parsing the record again.
    pub(crate) fn set_drone(&self, drone: Drone) {
        let (key, mut inner) = (keys::drone(&drone.id), self.inner.lock());
        inner.write_entry(&key, serde_json::to_value(&drone).unwrap());
        inner.drones.insert(key, drone);
    }

    pub(crate) fn delete(&self, key: &str) {
        self.inner.lock().remove(key);
    }

    pub(super) fn drones(&self) -> Vec<Drone> {
        self.inner.lock().drones.values().cloned().collect()
    }

    /// The number of writes so far to keys with this prefix.
    pub(crate) fn writes(&self, prefix: &str) -> usize {
        let inner = self.inner.lock();
        let keys = inner.writes.iter().filter(|(key, _)| key.starts_with(prefix));
        keys.map(|(_, count)| count).sum()
    }

    /// Operations since the last [`Self::crash_at`].
    pub(crate) fn ops(&self) -> usize {
        self.inner.lock().ops
    }

    /// The crashes since the last [`Self::crash_at`] that leave different states: at the start, and before and after each write. Of
    /// several reads in a row, a crash at the first stands for all.
    pub(crate) fn distinct_crashes(&self) -> Vec<(usize, CrashMode)> {
        let inner = self.inner.lock();
        let is_write = |at: usize| inner.write_ops.contains(&at);
        let before = (0..inner.ops).filter(|&at| at == 0 || is_write(at) || is_write(at - 1));
        let after = inner.write_ops.iter().map(|&at| (at, CrashMode::After));
        before.map(|at| (at, CrashMode::Before)).chain(after).collect()
    }

    pub(crate) fn locks_held(&self) -> usize {
        let now = self.clock.now_unix_sec();
        self.inner.lock().locks.values().filter(|(_, until)| *until > now).count()
    }

    /// Makes `name` locked by somebody else for `seconds`.
    pub(crate) fn hold_lock(&self, name: &str, seconds: f64) {
        let until = self.clock.now_unix_sec() + seconds;
        self.inner.lock().locks.insert(name.to_owned(), ("somebody".to_owned(), until));
    }
}

impl Inner {
    fn keys(&self, prefix: &str) -> impl Iterator<Item = &String> {
        let keys = self.entries.range(prefix.to_owned()..).map(|(key, _)| key);
        keys.take_while(move |key| key.starts_with(prefix))
    }

    fn remove(&mut self, key: &str) {
        self.entries.remove(key);
        self.deliveries.remove(key);
        self.drones.remove(key);
    }

    fn write(&mut self, key: &str, value: Value) -> u64 {
        self.deliveries.remove(key);
        self.drones.remove(key);
        if key.starts_with(keys::DELIVERY_PREFIX)
            && let Ok(record) = Delivery::deserialize(&value)
        {
            self.deliveries.insert(key.to_owned(), Arc::new(record));
        }
        // The simulator would write a record under another drone's key to the wrong key.
        if key.starts_with(keys::DRONE_PREFIX)
            && let Ok(drone) = Drone::deserialize(&value)
            && key == keys::drone(&drone.id)
        {
            self.drones.insert(key.to_owned(), drone);
        }
        self.write_entry(key, value)
    }

    fn write_entry(&mut self, key: &str, value: Value) -> u64 {
        check_transition(key, self.entries.get(key).map(|(value, _)| value), &value);
        self.counter += 1;
        *self.writes.entry(key.to_owned()).or_default() += 1;
        self.entries.insert(key.to_owned(), (value, self.counter));
        self.counter
    }

    fn versioned(&self, key: &str) -> Option<Versioned<Value>> {
        let (value, version) = self.entries.get(key)?;
        Some(Versioned { value: value.clone(), version: Version(version.to_string()), key: key.to_owned() })
    }

    fn run(&mut self, op: BatchOp, now: f64) -> OpResult {
        match op {
            BatchOp::Get { key } => OpResult::Got(self.versioned(&key)),
            BatchOp::Cas { key, version, new, .. } => {
                let expected = version.expect("the dispatcher swaps by version").map(|version| version.0);
                let current = self.entries.get(&key).map(|(_, version)| version.to_string());
                if expected == current {
                    let new = serde_json::from_str(new.get()).unwrap();
                    return OpResult::Cas(Swap::Done(Version(self.write(&key, new).to_string())));
                }
                let current = self.entries.get(&key);
                OpResult::Cas(Swap::Refused {
                    current: current.map(|(value, _)| RawValue::from_string(value.to_string()).unwrap()),
                    version: current.map(|(_, version)| Version(version.to_string())),
                })
            }
            BatchOp::Delete { key, version } => {
                let current = self.entries.get(&key).map(|(_, version)| Version(version.to_string()));
                if version.is_some() && current.is_some() && version != current {
                    return OpResult::DeleteRefused { version: current };
                }
                self.remove(&key);
                OpResult::Deleted
            }
            BatchOp::Lock { key, ttl_sec, .. } => {
                if self.locks.get(&key).is_some_and(|(_, until)| *until > now) {
                    return OpResult::Lock(LockAnswer::default());
                }
                self.counter += 1;
                let token = self.counter.to_string();
                self.locks.insert(key, (token.clone(), now + ttl_sec.unwrap()));
                OpResult::Lock(LockAnswer { ok: true, token: Some(token.into()), ..LockAnswer::default() })
            }
            BatchOp::Unlock { key, token } => {
                let held = self.locks.get(&key).is_some_and(|(holder, _)| token.as_deref() == Some(holder.as_str()));
                if held {
                    self.locks.remove(&key);
                }
                OpResult::Unlocked(held)
            }
            BatchOp::Put { .. } => panic!("the dispatcher never writes blindly"),
            BatchOp::Incr { .. } => panic!("the dispatcher keeps no counters"),
        }
    }
}

fn down() -> KvError {
    KvError::Unknown { detail: "the test stopped the KV here".to_owned() }
}

#[async_trait]
impl Store for MemoryKv {
    async fn batch(&self, ops: Vec<BatchOp>, ordered: bool) -> Result<Vec<OpResult>, KvError> {
        // Lets other engines in between any two calls.
        tokio::task::yield_now().await;
        let now = self.clock.now_unix_sec();
        let mut inner = self.inner.lock();
        let mut results = Vec::new();
        let mut stopped = false;
        for op in ops {
            if inner.down {
                return Err(down());
            }
            if stopped {
                results.push(OpResult::NotRun);
                continue;
            }
            let number = inner.ops;
            inner.ops += 1;
            if !matches!(op, BatchOp::Get { .. }) {
                inner.write_ops.push(number);
            }
            let crash = inner.crash_at.filter(|(at, _)| *at == number).map(|(_, mode)| mode);
            if crash == Some(CrashMode::Before) {
                inner.down = true;
                return Err(down());
            }
            let result = inner.run(op, now);
            stopped = ordered && (!result.is_done() || matches!(result, OpResult::Got(None)));
            results.push(result);
            if crash == Some(CrashMode::After) {
                inner.down = true;
                return Err(down());
            }
        }
        Ok(results)
    }

    async fn scan(&self, prefix: &str, after: Option<&str>, limit: usize) -> Result<Page<Value>, KvError> {
        tokio::task::yield_now().await;
        let mut inner = self.inner.lock();
        if inner.down {
            return Err(down());
        }
        if after.is_some() && inner.failing_pages > 0 {
            inner.failing_pages -= 1;
            return Err(down());
        }
        let mut keys = inner.keys(prefix).filter(|key| after.is_none_or(|after| key.as_str() > after));
        let some: Vec<String> = keys.by_ref().take(limit).cloned().collect();
        let next = keys.next().and(some.last().cloned());
        Ok(Page { items: some.iter().filter_map(|key| inner.versioned(key)).map(Ok).collect(), next })
    }
}

/// No write may skip a step of the life of a delivery, or move a drone from one delivery straight to another.
fn check_transition(key: &str, old: Option<&Value>, new: &Value) {
    let Some(old) = old else { return };
    if key.starts_with(keys::DRONE_PREFIX) {
        let (old, new) = (&old["current_delivery"], &new["current_delivery"]);
        assert!(old.is_null() || new.is_null() || old == new, "{key}: from {old} straight to {new}");
    }
    if key.starts_with(keys::DELIVERY_PREFIX) {
        let status = |value: &Value| value["status"].as_str().unwrap_or("?").to_owned();
        let ended = ["delivered", "cancelled", "failed"];
        assert!(!ended.contains(&status(old).as_str()), "{key}: ended as {old}, then written as {new}");
        let (from, to) = (&old["drone_id"], &new["drone_id"]);
        assert!(from.is_null() || to.is_null() || from == to, "{key}: from drone {from} straight to {to}");
    }
}
