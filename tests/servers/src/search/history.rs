//! The operations on each key, for the linearizability checker.

use std::cell::{RefCell, RefMut};
use std::collections::BTreeMap;
use std::time::Duration;

use linearizability::{Entry, NEVER, Op, Value, check, one_holder, shrink};
use virtual_time::secs;

use crate::client::Response;

pub const LOCK_TTL: Duration = secs(3);

#[derive(Default)]
pub struct KeyHistory {
    pub entries: Vec<Entry>,
    /// For each value or lock with a TTL, the earliest and the latest time of its expiry.
    pub expiries: BTreeMap<u32, (Duration, Duration)>,
    /// The versions that responses have shown to be stored, and when they first did, by value.
    pub versions: BTreeMap<u32, (String, Duration)>,
    /// When a watcher first received each value.
    pub announced: BTreeMap<u32, Duration>,
    /// The last acknowledged write. It is the current value if the key has one writer, and nothing is in doubt.
    pub last_written: Value,
    /// A change has had an unknown outcome since the key was last at rest.
    pub is_in_doubt: bool,
}

impl KeyHistory {
    pub fn with_expiries(&self) -> Vec<Entry> {
        let expiries = self.expiries.iter().map(|(&id, &(from, to))| entry(from, to, Op::End(id)));
        self.entries.iter().copied().chain(expiries).collect()
    }

    /// When the change that wrote this value was sent.
    pub fn sent_at(&self, id: u32) -> Option<Duration> {
        let writes_it = |entry: &&Entry| matches!(entry.op, Op::Write(new) | Op::Cas { new, .. } if new == Some(id));
        self.entries.iter().find(writes_it).map(|entry| Duration::from_micros(entry.called))
    }
}

pub struct History {
    keys: RefCell<BTreeMap<String, KeyHistory>>,
    skew: Duration,
}

fn micros(time: Duration) -> u64 {
    time.as_micros().try_into().unwrap_or(NEVER)
}

/// An operation that lasted from `sent` to `received`, which is `Duration::MAX` for an unknown outcome.
pub fn entry(sent: Duration, received: Duration, op: Op) -> Entry {
    Entry::new(0, 0, micros(sent), micros(received), op)
}

impl History {
    pub fn new(skew: Duration) -> Self {
        Self { keys: RefCell::default(), skew }
    }

    pub fn of(&self, key: &str) -> RefMut<'_, KeyHistory> {
        RefMut::map(self.keys.borrow_mut(), |keys| keys.entry(key.to_owned()).or_default())
    }

    /// The keys that were ever used, without locks.
    pub fn keys(&self, prefix: &str) -> Vec<String> {
        let is_wanted = |key: &&String| key.starts_with(prefix) && key.contains('/');
        self.keys.borrow().keys().filter(is_wanted).cloned().collect()
    }

    pub fn add(&self, key: &str, entry: Entry) {
        let mut history = self.of(key);
        history.entries.push(entry);
        match entry.op {
            _ if entry.returned == NEVER => history.is_in_doubt = true,
            Op::Write(value) => history.last_written = value,
            _ => {}
        }
    }

    /// Adds an unconditional write, unless its response says that nothing has changed.
    pub fn add_write(&self, key: &str, response: &Response, value: Value) {
        if response.status == 200 || response.is_unknown() {
            self.add(key, entry(response.sent, response.latest_effect(), Op::Write(value)));
        }
    }

    /// Records that a response has shown this value to be stored.
    pub fn add_version(&self, key: &str, id: u32, response: &Response) {
        let version = response.body["version"].as_str().unwrap().to_owned();
        self.of(key).versions.entry(id).or_insert((version, response.received));
    }

    /// Records that a request has set or extended a TTL, or may have.
    pub fn add_expiry(&self, key: &str, id: u32, response: &Response, ttl: Duration) {
        if response.body["ok"] == true || response.is_unknown() {
            let (earliest, mut history) = ((response.sent + ttl).saturating_sub(self.skew), self.of(key));
            let (_, latest) = history.expiries.entry(id).or_insert((earliest, earliest));
            *latest = response.latest_effect().saturating_add(ttl + self.skew).max(*latest);
        }
    }

    /// When all values have expired, also those with an unknown outcome.
    pub fn last_expiry(&self) -> Duration {
        let keys = self.keys.borrow();
        let end = |&(earliest, latest): &(Duration, Duration)| {
            let by_deadline = earliest + 2 * self.skew + secs(2);
            // A kvfront that sleeps may store a value long after the deadline.
            if latest == Duration::MAX { by_deadline } else { by_deadline.max(latest) }
        };
        keys.values().flat_map(|key| key.expiries.values()).map(end).max().unwrap_or_default()
    }

    pub fn check(&self) {
        for (key, history) in self.keys.borrow().iter() {
            let mut entries = history.with_expiries();
            // An event is a read at some time between its write and its arrival.
            for (&id, &received) in &history.announced {
                entries.push(entry(history.sent_at(id).unwrap_or(received), received, Op::Read(Some(id))));
            }
            if check(&entries).is_err() {
                panic!("{key}: {}", check(&shrink(&entries)).unwrap_err());
            }
            if let Err(violation) = one_holder(&entries, micros(LOCK_TTL - self.skew)) {
                panic!("{key}: {violation}");
            }
        }
    }
}
