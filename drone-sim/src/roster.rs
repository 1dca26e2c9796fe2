//! A cache of the records of this process's drones, scanned when another process may have changed one, or followed by a watch.
//!
//! A watched copy may lag behind the KV, but never behind this process's confirmed writes. A write from an outdated copy loses its CAS.

use std::collections::{BTreeMap, BTreeSet};

use domain::drone::{Drone, number_of};
use domain::keys;
use kv_client::{Change, Kv, KvError, ReadGate, Versioned, WatchEvent};
use tokio::sync::mpsc;

use crate::fleet::MAX_RECORDS;
use crate::shard::Part;

/// Events that wait for the next tick. Further ones wait in the KV's feed.
const EVENTS_MAX: usize = MAX_RECORDS;

/// Seconds between two scans while the watch is down.
const SCAN_EVERY_SEC: f64 = 1.0;

#[derive(Debug)]
pub(crate) struct Roster {
    part: Part,
    drones: BTreeMap<String, Versioned<Drone>>,
    /// Keys whose records are not valid drones.
    unreadable: BTreeSet<String>,
    events: Option<mpsc::Receiver<Result<WatchEvent, KvError>>>,
    feed: Feed,
    /// Decides when to scan if there is no watch.
    pub(crate) gate: ReadGate,
    pub(crate) scanned_sec: f64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Feed {
    /// Not open yet, or not used.
    Closed,
    Broken,
    /// Open, but earlier changes may be missing.
    AfterGap,
    Complete,
}

impl Roster {
    pub(crate) fn new(part: Part) -> Self {
        Self {
            part,
            drones: BTreeMap::new(),
            unreadable: BTreeSet::new(),
            events: None,
            feed: Feed::Closed,
            gate: ReadGate::default(),
            scanned_sec: f64::NEG_INFINITY,
        }
    }

    /// Follows the records by a watch, in a task that ends with this roster.
    pub(crate) fn watch(&mut self, kv: &Kv) {
        let (sender, events) = mpsc::channel(EVENTS_MAX);
        let mut watch = kv.watch(keys::DRONE_PREFIX);
        self.events = Some(events);
        tokio::spawn(async move {
            tokio::select! {
                () = sender.closed() => {}
                () = async { while sender.send(watch.next().await).await.is_ok() {} } => {}
            }
        });
    }

    pub(crate) async fn refresh(&mut self, kv: &Kv, steady_sec: f64) -> Result<(), KvError> {
        self.take_events();
        let is_due = match self.feed {
            _ if self.events.is_none() => self.gate.is_due_for(|change| is_newer(change, &self.part, &self.drones)),
            Feed::Closed | Feed::Broken => steady_sec - self.scanned_sec >= SCAN_EVERY_SEC,
            Feed::AfterGap => true,
            Feed::Complete => false,
        };
        if is_due {
            self.scan(kv).await?;
            self.gate.done();
            self.scanned_sec = steady_sec;
            if self.feed == Feed::AfterGap {
                self.feed = Feed::Complete;
            }
        }
        Ok(())
    }

    fn take_events(&mut self) {
        for _ in 0..EVENTS_MAX {
            let Some(Ok(event)) = self.events.as_mut().map(mpsc::Receiver::try_recv) else {
                return;
            };
            match event {
                Ok(WatchEvent::Change(change)) if self.feed == Feed::Complete => self.apply(change),
                Ok(WatchEvent::Alive) if self.feed == Feed::Complete => {}
                Ok(_) => self.feed = Feed::AfterGap,
                Err(error) => {
                    if std::mem::replace(&mut self.feed, Feed::Broken) != Feed::Broken {
                        tracing::warn!(%error, "cannot watch the drones; using scans until the watch is back");
                    }
                }
            }
        }
    }

    fn apply(&mut self, change: Change) {
        if !is_newer(&change, &self.part, &self.drones) {
            return;
        }
        let Change { key, value, version } = change;
        match value.map(|value| serde_json::from_str(value.get())) {
            Some(Ok(value)) => self.put(Versioned { value, version, key }),
            Some(Err(error)) => self.put_unreadable(&key, &error.to_string()),
            None => self.remove(&key),
        }
    }

    async fn scan(&mut self, kv: &Kv) -> Result<(), KvError> {
        let expected = if self.part.is_whole() {
            MAX_RECORDS
        } else {
            // Records beyond the pool are kept, so the last number of drones counts too.
            self.part.numbers().len().max(self.drones.len())
        };
        let page = kv.scan_range::<Drone>(keys::DRONE_PREFIX, self.part.range(), expected, MAX_RECORDS).await?;
        self.drones.clear();
        let mut gone = self.unreadable.clone();
        for item in page.items {
            gone.remove(kv_client::key_of(&item));
            match item {
                Ok(found) => self.put(found),
                Err(bad) => self.put_unreadable(&bad.key, &bad.reason),
            }
        }
        self.unreadable.retain(|key| !gone.contains(key));
        Ok(())
    }

    /// Caches a record that the KV has just returned or confirmed.
    pub(crate) fn put(&mut self, found: Versioned<Drone>) {
        let id = &found.value.id;
        if keys::drone_id(&found.key) != Some(id) {
            // It would be written to the wrong key.
            self.put_unreadable(&found.key, &format!("its id is {id:?}"));
        } else if self.drones.len() < MAX_RECORDS || self.drones.contains_key(id) {
            self.unreadable.remove(&found.key);
            self.drones.insert(id.clone(), found);
        }
    }

    pub(crate) fn put_unreadable(&mut self, key: &str, reason: &str) {
        self.drones.remove(keys::drone_id(key).unwrap_or_default());
        if self.unreadable.len() < MAX_RECORDS && self.unreadable.insert(key.to_owned()) {
            tracing::warn!(key, reason, "ignoring a record that is not a drone");
        }
    }

    pub(crate) fn remove(&mut self, key: &str) {
        self.drones.remove(keys::drone_id(key).unwrap_or_default());
        self.unreadable.remove(key);
    }

    pub(crate) fn get(&self, id: &str) -> Option<&Versioned<Drone>> {
        self.drones.get(id)
    }

    pub(crate) fn records(&self) -> impl ExactSizeIterator<Item = &Versioned<Drone>> + Clone {
        self.drones.values()
    }

    pub(crate) fn drones(&self) -> impl ExactSizeIterator<Item = &Drone> + Clone {
        self.records().map(|found| &found.value)
    }

    /// Whether a drone of the pool has no record. Unreadable ones count as existing, because registration would not replace them.
    pub(crate) fn lacks_drones(&self) -> bool {
        let unreadable = self.unreadable.iter().filter_map(|key| keys::drone_id(key));
        let numbers = (self.drones.keys().map(String::as_str).chain(unreadable)).filter_map(number_of);
        let pool = self.part.numbers();
        numbers.filter(|number| pool.binary_search(number).is_ok()).count() < pool.len()
    }
}

/// Whether `change` concerns `part`, and is newer than the record in `drones`.
fn is_newer(change: &Change, part: &Part, drones: &BTreeMap<String, Versioned<Drone>>) -> bool {
    let known = keys::drone_id(&change.key).and_then(|id| drones.get(id));
    part.range().contains(&change.key) && known.is_none_or(|known| known.version.0 < change.version.0)
}
