//! Each server's copy of all keys and sessions, so that a check needs no request to the KV.
//!
//! Whoever changes a record then writes `auth:revision`. The mirror reads that one key twice a second, and all records when it has
//! changed. It does not use `GET /watch`, because a single watcher makes kvfront follow every write of every node. A read also proves
//! that a quorum was reached, which a quiet stream does not.
//!
//! Reading all records takes longer the more there are. While the copy lags, a credential's own records are read directly, so a
//! revocation does not wait for the others. So they are while scans fail, which takes only one key without a quorum.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use kv_client::{KvError, RawValue, Version, Versioned};
use parking_lot::{Mutex, RwLock};
use serde::de::IgnoredAny;
use service::auth::Principal;
use service::http::ApiError;
use service::{Heartbeat, Shutdown};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout};

use crate::record::{KEYS, Record, key_of};
use crate::store::{AUTH_PREFIX, Store, unavailable};

/// A copy that was not confirmed for this long may hold revoked keys, and is not used.
pub(crate) const STALE_AFTER: Duration = Duration::from_secs(30);

/// Servers read all API keys again when this key of the KV is written.
pub const REVISION: &str = "auth:revision";
const POLL_EVERY: Duration = Duration::from_millis(500);
/// Requests with unknown keys cause extra reads, at least this far apart.
const READ_GAP: Duration = Duration::from_millis(25);
/// All records are read this often in any case, because a writer may die before it writes the revision.
const SCAN_EVERY: Duration = Duration::from_secs(20);
/// Longest wait of a request for such a read.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);
/// A record is read directly if it was not confirmed for this long. With a stream's recheck, a revocation then applies within 2 s.
const LAG_MAX: Duration = Duration::from_millis(1_250);
/// Longest wait for a direct read. After it, the server counts as cut off, and the copy decides.
const DIRECT_READ_TIMEOUT: Duration = Duration::from_millis(500);
/// Records that are read at a time.
const PAGE: usize = 1_000;

pub(crate) struct Entry {
    pub(crate) record: Record,
    pub(crate) principal: Principal,
    version: Version,
    /// The start of the last direct read that found this version.
    confirmed_at: Mutex<Option<Instant>>,
}

pub(crate) struct Mirror {
    store: Store,
    copy: RwLock<Snapshot>,
    /// Notified to request a read before the next poll.
    is_wanted: Notify,
    /// When the last read began, and how it ended.
    last_read: watch::Sender<(Instant, Result<(), KvError>)>,
}

#[derive(Default)]
struct Snapshot {
    /// By their key in the KV.
    entries: HashMap<String, Arc<Entry>>,
    /// The KV's keys of API keys that are not sealed with this server's secret.
    foreign: HashSet<String>,
    /// Unix seconds. The wall clock also counts the time that a machine was suspended.
    confirmed_at: u64,
    /// The last read found the revision, and then its scan failed.
    cannot_scan: bool,
}

/// The time of the last full scan, and the revision that was read before it.
type LastScan = Option<(Instant, Option<Version>)>;

impl Mirror {
    pub(crate) fn new(store: Store) -> Self {
        Self {
            store,
            copy: RwLock::default(),
            is_wanted: Notify::new(),
            last_read: watch::Sender::new((Instant::now(), Ok(()))),
        }
    }

    pub(crate) fn is_fresh(&self, now: u64) -> bool {
        now.abs_diff(self.copy.read().confirmed_at) < STALE_AFTER.as_secs()
    }

    /// The entry that accepts the token with this id and hash.
    pub(crate) fn find(&self, id: &str, sha256: &str, now: u64) -> Option<Arc<Entry>> {
        let copy = self.copy.read();
        let accepting = |id, sha256| copy.entries.get(&key_of(id)).filter(|entry| entry.record.accepts(sha256, now));
        let entry = accepting(id, sha256)?;
        if let Some(key_sha256) = &entry.record.key_sha256 {
            accepting(&entry.principal.id, key_sha256)?;
        }
        Some(Arc::clone(entry))
    }

    /// Whether the KV serves single keys, but no scans.
    pub(crate) fn cannot_scan(&self) -> bool {
        self.copy.read().cannot_scan
    }

    /// Like [`Self::find`], but from the KV itself.
    pub(crate) async fn find_directly(&self, id: &str, sha256: &str) -> Result<Option<Arc<Entry>>, ApiError> {
        let Some(entry) = self.read_accepting(id, sha256).await? else {
            return Ok(None);
        };
        match &entry.record.key_sha256 {
            Some(key_sha256) => Ok(self.read_accepting(&entry.principal.id, key_sha256).await?.and(Some(entry))),
            None => Ok(Some(entry)),
        }
    }

    async fn read_accepting(&self, id: &str, sha256: &str) -> Result<Option<Arc<Entry>>, ApiError> {
        let read = timeout(DIRECT_READ_TIMEOUT, self.store.kv.get(&key_of(id))).await;
        let read = read.map_err(|_| ApiError::unavailable("the key could not be read in time"))?;
        let entry = read.map_err(unavailable)?.and_then(|item| self.entry(item));
        Ok(entry.filter(|entry| entry.record.accepts(sha256, self.store.now())))
    }

    /// Whether the copy is behind although the KV responds.
    pub(crate) fn lags(&self) -> bool {
        matches!(*self.last_read.borrow(), (begun, Ok(())) if begun.elapsed() > LAG_MAX)
    }

    /// Whether the KV shows that a token which [`Self::find`] has accepted is revoked, or else the key of its session.
    pub(crate) async fn is_revoked(&self, id: &str, sha256: &str, entry: &Entry) -> bool {
        let confirmed_at = || entry.confirmed_at.lock();
        if confirmed_at().is_some_and(|at| at.elapsed() <= LAG_MAX) {
            return false;
        }
        let (begun, mut is_unchanged) = (Instant::now(), false);
        let key = entry.record.key_sha256.as_deref().map(|sha256| (entry.principal.id.as_str(), sha256));
        for (id, sha256) in std::iter::once((id, sha256)).chain(key) {
            match timeout(DIRECT_READ_TIMEOUT, self.store.get::<Record>(&key_of(id))).await {
                Ok(Ok(Some((record, version)))) if record.accepts(sha256, self.store.now()) => {
                    is_unchanged |= version == entry.version;
                }
                Ok(Ok(_)) => return true,
                Ok(Err(_)) | Err(_) => return false,
            }
        }
        // After a rotation, the verdict on one secret says nothing about the other.
        *confirmed_at() = is_unchanged.then_some(begun);
        false
    }

    /// Whether the API key with this id is stored, but not sealed with this server's secret.
    pub(crate) fn is_foreign(&self, id: &str) -> bool {
        self.copy.read().foreign.contains(&key_of(id))
    }

    /// The entries whose key in the KV begins with `prefix`, oldest first.
    pub(crate) fn list(&self, prefix: &str) -> Vec<(String, Arc<Entry>)> {
        let copy = self.copy.read();
        let found = copy.entries.iter().filter(|(key, _)| key.starts_with(prefix));
        let mut found: Vec<_> = found.map(|(key, entry)| (key.clone(), Arc::clone(entry))).collect();
        found.sort_by_cached_key(|(_, entry)| (entry.record.created_at, entry.version.0.clone()));
        found
    }

    /// Tells all mirrors that records have changed.
    pub(crate) async fn announce(&self) -> Result<(), ApiError> {
        let written = self.store.kv.put(REVISION, &rand::random::<u32>()).await;
        written
            .map_err(|error| ApiError::outcome_unknown(format!("not all servers know of the change yet: {error}")))?;
        self.is_wanted.notify_one();
        Ok(())
    }

    /// Returns when the copy has every change that was announced before this call.
    pub(crate) async fn catch_up(&self) -> Result<(), ApiError> {
        let (asked, mut last_read) = (Instant::now(), self.last_read.subscribe());
        // The background loop does the read, so that all waiters share it and none can cancel it.
        self.is_wanted.notify_one();
        match timeout(CATCH_UP_TIMEOUT, last_read.wait_for(|(begun, _)| *begun > asked)).await {
            Ok(Ok(read)) => read.1.clone().map_err(unavailable),
            _ => Err(ApiError::unavailable("the keys could not be read in time").retry_after_sec(1)),
        }
    }

    async fn read(&self, scanned: &mut LastScan) -> Result<(), KvError> {
        let now = self.store.now();
        let set_cannot_scan = |to| self.copy.write().cannot_scan = to;
        let revision = self.store.kv.get::<IgnoredAny>(REVISION).await;
        let revision = revision.inspect_err(|_| set_cannot_scan(false))?.map(|item| item.version);
        let is_current = matches!(scanned, Some((at, known)) if *known == revision && at.elapsed() < SCAN_EVERY);
        let found = if is_current { None } else { Some(self.scan().await.inspect_err(|_| set_cannot_scan(true))?) };
        let mut copy = self.copy.write();
        if let Some(found) = found {
            let count = found.foreign.len();
            if count > 0 && count != copy.foreign.len() {
                tracing::warn!(
                    "{count} stored API keys were made with another SECRET and are invalid; \
                     after a restore, start with the SECRET of the saved installation"
                );
            }
            *copy = found;
            *scanned = Some((Instant::now(), revision));
        }
        copy.confirmed_at = now;
        Ok(())
    }

    async fn scan(&self) -> Result<Snapshot, KvError> {
        let (mut found, mut after) = (Snapshot::default(), None);
        loop {
            let page = self.store.kv.scan::<Box<RawValue>>(AUTH_PREFIX, after.as_deref(), PAGE, false).await?;
            for item in page.items.into_iter().flatten() {
                let key = item.key.clone();
                if let Some(entry) = self.entry(item) {
                    found.entries.insert(key, entry);
                } else if key.starts_with(KEYS) {
                    found.foreign.insert(key);
                }
            }
            after = page.next;
            if after.is_none() {
                return Ok(found);
            }
        }
    }

    /// Most records have not changed, and need not be opened again.
    fn entry(&self, item: Versioned<Box<RawValue>>) -> Option<Arc<Entry>> {
        if let Some(known) = self.copy.read().entries.get(&item.key).filter(|known| known.version == item.version) {
            return Some(Arc::clone(known));
        }
        let record: Record = self.store.open(&item)?;
        Some(Arc::new(Entry {
            principal: record.identity.clone().into(),
            record,
            version: item.version,
            confirmed_at: Mutex::default(),
        }))
    }

    /// Keeps the copy current until `shutdown`.
    pub(crate) async fn follow(&self, beat: Heartbeat, shutdown: Shutdown) {
        let polling = async {
            let mut scanned = None;
            loop {
                let begun = Instant::now();
                let result = self.read(&mut scanned).await;
                if result.is_ok() || self.cannot_scan() {
                    beat.ok();
                }
                if let Err(error) = &result {
                    beat.failed(error);
                }
                self.last_read.send_modify(|last| *last = (begun, result));
                sleep(READ_GAP).await;
                let _ = timeout(POLL_EVERY - READ_GAP, self.is_wanted.notified()).await;
            }
        };
        shutdown.token().run_until_cancelled(polling).await;
    }
}
