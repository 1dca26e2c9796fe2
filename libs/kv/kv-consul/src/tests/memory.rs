//! A store in memory with seeded delays, torn scans, gaps in watches, and writes with unknown outcomes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::sync::broadcast;
use tokio::time::{Instant, sleep};

use crate::store::{Observer, Page, Store, StoreError, Swap, Version, Versioned};

const START_UNIX_MS: u64 = 1_800_000_000_000;

pub(super) struct Memory {
    values: BTreeMap<String, Versioned>,
    /// Every change, in the order in which it took effect.
    pub(super) log: Vec<(String, Option<Arc<str>>)>,
    pub(super) changes: broadcast::Sender<(String, bool)>,
    pub(super) fault_rate: f64,
    /// Reads of keys with this prefix fail.
    pub(super) unreadable: Option<&'static str>,
    /// Gets and scans with this prefix fail only after a timeout, as behind a partition.
    pub(super) unreachable: Option<String>,
    pub(super) gets: usize,
    /// Added to each page of a scan, so that a few keys take as long as a large prefix.
    pub(super) page_delay: Duration,
    rng: StdRng,
    started: Instant,
}

impl Memory {
    pub(super) fn new(seed: u64) -> Arc<Mutex<Self>> {
        Arc::new(Mutex::new(Self {
            values: BTreeMap::new(),
            log: Vec::new(),
            changes: broadcast::Sender::new(8),
            fault_rate: 0.0,
            unreadable: None,
            unreachable: None,
            gets: 0,
            page_delay: Duration::ZERO,
            rng: StdRng::seed_from_u64(seed),
            started: Instant::now(),
        }))
    }

    pub(super) fn contains(&self, key: &str) -> bool {
        self.values.contains_key(key)
    }

    fn swap(&mut self, key: &str, expected: Option<Version>, new: Option<Arc<str>>) -> Swap {
        let current = self.values.get(key);
        if current.map(|current| current.version) != expected {
            return Swap::Conflict(current.cloned());
        }
        let version = Version((self.log.len() as u128).to_be_bytes());
        let _ = self.changes.send((key.to_owned(), new.is_none()));
        self.log.push((key.to_owned(), new.clone()));
        match new {
            Some(json) => self.values.insert(key.to_owned(), Versioned { json, version }),
            None => self.values.remove(key),
        };
        Swap::Done(version)
    }
}

/// One adapter's access to the store, with its own clock.
#[derive(Clone)]
pub(super) struct Connection {
    pub(super) memory: Arc<Mutex<Memory>>,
    pub(super) clock_ahead_ms: u64,
}

impl Connection {
    /// Delays a message, and returns whether it is lost.
    async fn is_lost(&self) -> bool {
        let (delay_ms, is_lost) = {
            let Memory { rng, fault_rate, .. } = &mut *self.memory.lock();
            let max_ms = if rng.random_bool(*fault_rate) { 200 } else { 3 };
            (rng.random_range(1..=max_ms), rng.random_bool(*fault_rate))
        };
        sleep(Duration::from_millis(delay_ms)).await;
        is_lost
    }

    async fn travel(&self) -> Result<(), StoreError> {
        if self.is_lost().await { Err(StoreError::Unavailable("lost".to_owned())) } else { Ok(()) }
    }

    async fn reach(&self, key: &str) -> Result<(), StoreError> {
        if self.memory.lock().unreachable.as_ref().is_some_and(|prefix| key.starts_with(prefix)) {
            sleep(Duration::from_secs(2)).await;
            return Err(StoreError::Unavailable("timed out".to_owned()));
        }
        self.travel().await
    }

    async fn apply(
        self,
        key: String,
        expected: Option<Version>,
        new: Option<Arc<str>>,
        ttl: Option<Duration>,
    ) -> Option<Swap> {
        self.travel().await.ok()?;
        let swap = self.memory.lock().swap(&key, expected, new);
        if let (&Swap::Done(version), Some(ttl)) = (&swap, ttl) {
            tokio::spawn(async move {
                sleep(ttl).await;
                self.memory.lock().swap(&key, Some(version), None);
            });
        }
        Some(swap)
    }
}

#[async_trait]
impl Store for Connection {
    async fn get(&self, key: &str) -> Result<Option<Versioned>, StoreError> {
        self.reach(key).await?;
        let found = {
            let mut memory = self.memory.lock();
            if memory.unreadable.is_some_and(|prefix| key.starts_with(prefix)) {
                return Err(StoreError::Unavailable("no quorum".to_owned()));
            }
            memory.gets += 1;
            memory.values.get(key).cloned()
        };
        self.travel().await.map(|()| found)
    }

    async fn swap(
        &self,
        key: &str,
        expected: Option<Version>,
        new: Option<Arc<str>>,
        ttl: Option<Duration>,
    ) -> Result<Swap, StoreError> {
        // The write is on its own, so it can take effect before the error, after it, or never.
        let write = tokio::spawn(self.clone().apply(key.to_owned(), expected, new, ttl));
        let swap = if self.is_lost().await { None } else { write.await.unwrap() };
        swap.ok_or_else(|| StoreError::Unknown("no response".to_owned()))
    }

    /// One key a page, so that every scan can be torn.
    async fn scan(&self, prefix: &str, after: Option<String>) -> Result<Page, StoreError> {
        self.reach(prefix).await?;
        let delay = self.memory.lock().page_delay;
        if !delay.is_zero() {
            sleep(delay).await;
        }
        let memory = self.memory.lock();
        let found = memory
            .values
            .range(after.clone().unwrap_or_else(|| prefix.to_owned())..)
            .find(|(key, _)| Some(*key) > after.as_ref())
            .filter(|(key, _)| key.starts_with(prefix));
        Ok(Page {
            items: Vec::from_iter(found.map(|(key, value)| (key.clone(), value.clone()))),
            next: found.map(|(key, _)| key.clone()),
        })
    }

    async fn watch(&self, _: &str, observer: Arc<dyn Observer>) {
        sleep(Duration::from_millis(100)).await;
        let mut changes = self.memory.lock().changes.subscribe();
        observer.resync();
        loop {
            match (changes.recv().await, self.is_lost().await) {
                (Ok((key, is_absent)), false) => observer.changed(&key, is_absent),
                _ => observer.resync(),
            }
        }
    }

    fn now_ms(&self) -> u64 {
        START_UNIX_MS + self.clock_ahead_ms + u64::try_from(self.memory.lock().started.elapsed().as_millis()).unwrap()
    }
}
