//! The data of the fake server: the rules of the KV API on in-memory maps.

use std::collections::{BTreeMap, HashMap};
use std::ops::Bound;
use std::time::{Duration, Instant};

use kv_api::{
    AcquireQuery, BatchBody, BatchOp, CasAnswer, CasBody, CasRequest, DEFAULT_SCAN_LIMIT, IncrRequest, Item,
    KEY_NOT_FOUND, LockChange, MAX_SCAN_LIMIT, PutAnswer, PutBody, RawValue, ReleaseQuery, ScanAnswer, ScanQuery,
    Token, Version, WatchChange,
};
use register::Ballot;
use register::command::ExactJson;
use register::paxos::ballot::HlcTime;
use serde::Serialize;
use serde_json::value::to_raw_value;
use serde_json::{Value, json};
use tokio::sync::watch;

mod counting;
mod locks;

/// Number of copies that the fake reports.
const RF: usize = 2;

/// A response: status and body.
pub(super) type Reply = (u16, Value);

#[derive(Debug)]
struct Entry {
    value: Box<RawValue>,
    version: Version,
    expires: Option<Instant>,
}

#[derive(Debug)]
struct Lock {
    token: Token,
    owner: Option<String>,
    fence: u64,
    expires: Instant,
}

/// The keys and locks of a [`super::FakeKv`]. Changes made here are like another client's.
#[derive(Debug, Default)]
pub struct Store {
    pub(super) page_max: Option<usize>,
    entries: BTreeMap<String, Entry>,
    /// The highest fence of each key. It outlives the key.
    fences: BTreeMap<String, u64>,
    locks: BTreeMap<String, Lock>,
    /// The responses to changes that took effect, by request id.
    replies: HashMap<String, Reply>,
    /// Source of versions, tokens and fences.
    counter: u64,
    /// Every change, for watchers.
    log: Vec<Logged>,
    /// Number of changes that reconnecting watchers can no longer get.
    forgotten: usize,
    /// Incremented to end all open feeds.
    disconnects: u64,
    /// Wakes watchers.
    updates: watch::Sender<()>,
}

/// A change as watchers get it.
#[derive(Debug, Clone)]
pub(super) enum Logged {
    Key(WatchChange),
    Lock(LockChange),
}

impl Store {
    /// Writes `key` like another client, and returns its new version.
    ///
    /// # Panics
    /// If the value cannot be JSON, which is a mistake in the test.
    pub fn set<T: Serialize + ?Sized>(&mut self, key: &str, value: &T) -> Version {
        let value = to_raw_value(value).expect("a test puts JSON");
        self.write(key, value, None)
    }

    /// The value of `key`; `None` if it is absent.
    #[must_use]
    pub fn value(&self, key: &str) -> Option<Value> {
        let entry = self.live(key)?;
        serde_json::from_str(entry.value.get()).ok()
    }

    /// The version of `key`; `None` if it is absent.
    #[must_use]
    pub fn version(&self, key: &str) -> Option<Version> {
        self.live(key).map(|entry| entry.version.clone())
    }

    /// Deletes `key`. Returns whether it existed.
    pub fn remove(&mut self, key: &str) -> bool {
        let was = self.live(key).is_some();
        self.gone(key);
        was
    }

    /// Ends every open feed. Watchers may reconnect.
    pub fn cut_watches(&mut self) {
        self.disconnects += 1;
        self.updates.send_replace(());
    }

    /// Forgets all changes so far. Reconnecting watchers learn that they may have missed some.
    pub fn forget_changes(&mut self) {
        self.forgotten = self.log.len();
    }

    pub(super) fn subscribe(&self) -> watch::Receiver<()> {
        self.updates.subscribe()
    }

    /// How often all feeds were ended.
    pub(super) fn disconnects(&self) -> u64 {
        self.disconnects
    }

    /// The changes from number `from` on; `None` if some of them are forgotten.
    pub(super) fn logged(&self, from: usize) -> Option<&[Logged]> {
        self.log.get(from..).filter(|_| from >= self.forgotten)
    }

    /// Number of changes so far.
    pub(super) fn logged_len(&self) -> usize {
        self.log.len()
    }

    fn gone(&mut self, key: &str) {
        if self.entries.remove(key).is_some() {
            let version = self.next_version();
            self.log(key, None, version);
        }
    }

    fn log(&mut self, key: &str, value: Option<Box<RawValue>>, version: Version) {
        self.announce(Logged::Key(WatchChange {
            key: key.to_owned(),
            deleted: value.is_none(),
            value: value.unwrap_or_else(|| RawValue::NULL.to_owned()),
            version,
            conflated: false,
        }));
    }

    fn announce(&mut self, change: Logged) {
        self.log.push(change);
        self.updates.send_replace(());
    }

    /// The keys that start with `prefix`, in order.
    #[must_use]
    pub fn keys(&self, prefix: &str) -> Vec<String> {
        self.with_prefix(prefix).map(|(key, _)| key.clone()).collect()
    }

    fn with_prefix(&self, prefix: &str) -> impl DoubleEndedIterator<Item = (&String, &Entry)> {
        let now = Instant::now();
        let from = (Bound::Included(prefix.to_owned()), Bound::Unbounded);
        let ours: Vec<_> = self
            .entries
            .range(from)
            .take_while(|(key, _)| key.starts_with(prefix))
            .filter(|(_, entry)| entry.expires.is_none_or(|end| end > now))
            .collect();
        ours.into_iter()
    }

    fn live(&self, key: &str) -> Option<&Entry> {
        self.entries.get(key).filter(|entry| entry.expires.is_none_or(|end| end > Instant::now()))
    }

    fn next(&mut self) -> u64 {
        self.counter += 1;
        self.counter
    }

    fn write(&mut self, key: &str, value: Box<RawValue>, ttl_sec: Option<f64>) -> Version {
        let version = self.next_version();
        let expires = ttl_sec.map(|sec| Instant::now() + Duration::from_secs_f64(sec));
        let entry = Entry { value, version: version.clone(), expires };
        self.log(key, Some(entry.value.clone()), version.clone());
        self.entries.insert(key.to_owned(), entry);
        version
    }

    fn next_version(&mut self) -> Version {
        Version::from(Ballot { time: HlcTime::from_bits(self.next()), incarnation: 1 })
    }

    /// Returns the key's fence if `fence` is lower; otherwise remembers `fence`.
    fn fenced(&mut self, key: &str, fence: Option<u64>) -> Option<u64> {
        let fence = fence?;
        let seen = self.fences.entry(key.to_owned()).or_default();
        if fence < *seen {
            return Some(*seen);
        }
        *seen = fence;
        None
    }

    /// Applies a change. If a change with this request id has taken effect before, only repeats its response.
    pub(super) fn once(&mut self, name: Option<&str>, change: impl FnOnce(&mut Self) -> Reply) -> Reply {
        if let Some(reply) = name.and_then(|name| self.replies.get(name)) {
            return reply.clone();
        }
        let reply = change(self);
        if let Some(name) = name
            && reply.0 == 200
            && reply.1["ok"] == true
        {
            self.replies.insert(name.to_owned(), reply.clone());
        }
        reply
    }

    pub(super) fn get(&self, key: &str) -> Reply {
        match self.live(key) {
            Some(entry) => ok(&item(key, entry)),
            None => (404, json!({"detail": KEY_NOT_FOUND})),
        }
    }

    pub(super) fn put(&mut self, key: &str, body: PutBody) -> Reply {
        if let Some(ttl_sec) = body.ttl_sec
            && let Err(error) = kv_api::ttl_ms(ttl_sec)
        {
            return invalid(&error);
        }
        if let Some(seen) = self.fenced(key, body.fence) {
            return ok(&PutAnswer { ok: false, written: 0, rf: RF, version: None, fence_seen: Some(seen) });
        }
        let version = self.write(key, body.value, body.ttl_sec);
        ok(&PutAnswer { ok: true, written: RF, rf: RF, version: Some(version), fence_seen: None })
    }

    pub(super) fn cas(&mut self, body: CasRequest) -> Reply {
        if let Some(Err(error)) = body.ttl_sec.map(kv_api::ttl_ms) {
            return invalid(&error);
        }
        let (current, version) = match self.live(&body.key) {
            Some(entry) => (entry.value.clone(), Some(entry.version.clone())),
            None => (RawValue::NULL.to_owned(), None),
        };
        let expected = match &body.version {
            Some(expected) => *expected == version,
            None => ExactJson::new(body.old.as_deref().map_or("null", RawValue::get)).equals(current.get()),
        };
        let rejected = |fence_seen| CasAnswer { ok: false, current: Some(current), version, fence_seen };
        if !expected {
            return ok(&rejected(None));
        }
        if let Some(seen) = self.fenced(&body.key, body.fence) {
            return ok(&rejected(Some(seen)));
        }
        let version = self.write(&body.key, body.new, body.ttl_sec);
        ok(&CasAnswer { ok: true, current: None, version: Some(version), fence_seen: None })
    }

    pub(super) fn delete(&mut self, key: &str, expected: Option<&Version>) -> Reply {
        if let (Some(expected), Some(entry)) = (expected, self.live(key))
            && entry.version != *expected
        {
            let current = Some(entry.value.clone());
            let version = Some(entry.version.clone());
            return ok(&CasAnswer { ok: false, current, version, fence_seen: None });
        }
        self.gone(key);
        (200, json!({"ok": true}))
    }

    pub(super) fn scan(&self, query: &ScanQuery) -> Reply {
        let limit = query.limit.unwrap_or(DEFAULT_SCAN_LIMIT).clamp(1, MAX_SCAN_LIMIT);
        let limit = limit.min(self.page_max.unwrap_or(limit));
        let mut all: Vec<_> = self.with_prefix(&query.prefix).collect();
        if query.reverse {
            all.reverse();
        }
        let beyond = |key: &String| match &query.after {
            Some(after) if query.reverse => key < after,
            Some(after) => key > after,
            None => true,
        };
        all.retain(|(key, _)| beyond(key));
        let more = all.len() > limit;
        all.truncate(limit);
        let next = if more { all.last().map(|(key, _)| (*key).clone()) } else { None };
        ok(&ScanAnswer { items: all.into_iter().map(|(key, entry)| item(key, entry)).collect(), next })
    }

    pub(super) fn batch(&mut self, body: BatchBody) -> Reply {
        let mut results = Vec::with_capacity(body.ops.len());
        let mut stopped = false;
        for named in body.ops {
            let (status, mut result) = if stopped {
                (424, json!({"detail": "not run: an earlier operation failed"}))
            } else {
                let name = named.request_id.as_deref();
                self.once(name, |store| store.run(named.op))
            };
            stopped |= body.ordered && (status != 200 || result["ok"] == Value::Bool(false));
            result["status"] = status.into();
            results.push(result);
        }
        (200, json!({"results": results}))
    }

    fn run(&mut self, op: BatchOp) -> Reply {
        match op {
            BatchOp::Get { key } => self.get(&key),
            BatchOp::Put { key, value, ttl_sec, fence } => self.put(&key, PutBody { value, ttl_sec, fence }),
            BatchOp::Cas { key, old, version, new, fence } => {
                self.cas(CasRequest::from(CasBody { key, old, version, new, fence }))
            }
            BatchOp::Incr { key, by, ttl_sec, fence } => {
                self.incr(&IncrRequest { key, by, ttl_sec, fence }).unwrap_or_else(|reply| reply)
            }
            BatchOp::Delete { key, version } => self.delete(&key, version.as_ref()),
            BatchOp::Lock { key, ttl_sec, owner } => self.acquire(&key, &AcquireQuery { ttl_sec, owner }),
            BatchOp::Unlock { key, token } => self.release(&key, &ReleaseQuery { token }),
        }
    }
}

fn item(key: &str, entry: &Entry) -> Item {
    Item { key: key.to_owned(), value: entry.value.clone(), version: Some(entry.version.clone()) }
}

pub(super) fn ok(response: &impl Serialize) -> Reply {
    // Goes through text, because a `RawValue` cannot be put into a `Value` directly.
    let text = serde_json::to_string(response).unwrap_or_default();
    (200, serde_json::from_str(&text).unwrap_or_default())
}

pub(super) fn invalid(error: &impl ToString) -> Reply {
    (422, json!({"detail": error.to_string()}))
}
