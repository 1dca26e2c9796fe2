//! The stored form of a Consul key, and the form that clients get.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::session::{Behavior, Holder, SessionId};
use super::{KEY_PREFIX, decode, encode};
use crate::error::{Error, Result};

/// The longest name that fits into a key of the store.
const MAX_NAME_BYTES: usize = kv_api::MAX_KEY_BYTES - KEY_PREFIX.len();

/// A Consul key or prefix. It holds the store's key, which begins with [`KEY_PREFIX`].
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Key(Arc<str>);

impl Key {
    /// A name that every route can address, and so the only kind that may be created.
    pub(crate) fn new(name: &str) -> Result<Self> {
        let expected = if name.contains(char::is_control) {
            "text without control characters"
        } else if name.split_terminator('/').any(|segment| matches!(segment, "" | "." | "..")) {
            "a path without a leading or double slash, and without . or .. as a segment"
        } else {
            return Self::existing(name);
        };
        Err(Error::invalid("key", name, expected))
    }

    /// Any name that fits. Transactions of earlier releases have stored such keys, and must still read and remove them.
    pub(crate) fn existing(name: &str) -> Result<Self> {
        match name.len() {
            ..=MAX_NAME_BYTES => Ok(Self([KEY_PREFIX, name].concat().into())),
            bytes => Err(Error::Invalid(format!("key: it has {bytes} bytes; at most {MAX_NAME_BYTES} are allowed"))),
        }
    }

    /// For the result of a scan within [`KEY_PREFIX`].
    pub(crate) fn from_stored(key: &str) -> Self {
        Self(key.into())
    }

    pub(crate) fn stored(&self) -> &str {
        &self.0
    }

    pub(crate) fn name(&self) -> &str {
        &self.0[KEY_PREFIX.len()..]
    }
}

/// The state of a key. The default is that of a key that is not stored.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Record {
    pub(crate) modify_index: u64,
    /// `None` in a delete marker, which keeps the index and the lock delay until it expires.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) entry: Option<Entry>,
    /// The key cannot be acquired before this time, in Unix milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) delayed_until_ms: Option<u64>,
    /// See [`Self::holder_index`]. `None` stands for `modify_index`, which is also safe after a write by a release without this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    holder_index: Option<u64>,
}

/// A key that exists.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Entry {
    pub(crate) base64: Arc<str>,
    pub(crate) flags: u64,
    pub(crate) create_index: u64,
    pub(crate) lock_index: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) holder: Option<Holder>,
}

/// The time of a write, and an even index above that of the record that it replaces.
#[derive(Debug, Clone, Copy)]
pub(crate) struct WriteTime {
    pub(crate) now_ms: u64,
    pub(crate) index: u64,
}

impl Record {
    pub(crate) fn holder(&self) -> Option<Holder> {
        self.entry.as_ref()?.holder
    }

    /// The index since which the key has existed with the same holder, or without one. A comparison of holders would miss a session that
    /// came and went, and `lock_index` is reset by every put.
    pub(crate) fn holder_index(&self) -> u64 {
        self.holder_index.unwrap_or(self.modify_index)
    }

    /// The record that replaces this one. A lock delay outlasts puts and deletes.
    pub(crate) fn with_entry(&self, entry: Option<Entry>, at: WriteTime) -> Self {
        let keeps_holder = matches!((&self.entry, &entry), (Some(old), Some(new)) if old.holder == new.holder);
        Self {
            holder_index: keeps_holder.then(|| self.holder_index()),
            modify_index: at.index | u64::from(entry.is_none()),
            entry,
            delayed_until_ms: self.delayed_until_ms.filter(|until| *until > at.now_ms),
        }
    }

    /// The record after its holder's session has ended. The lock delay counts from this write, which is late and therefore safe.
    pub(crate) fn freed(&self, holder: Holder, at: WriteTime) -> Self {
        let kept = self.entry.clone().filter(|_| holder.behavior == Behavior::Release);
        Self {
            delayed_until_ms: (holder.lock_delay_ms > 0).then(|| at.now_ms.saturating_add(holder.lock_delay_ms)),
            ..self.with_entry(kept.map(|entry| Entry { holder: None, ..entry }), at)
        }
    }

    /// An estimate of its memory in a collection.
    pub(crate) fn size_bytes(&self, key: &Key) -> usize {
        size_of::<(Key, Self)>() + key.stored().len() + self.entry.as_ref().map_or(0, |entry| entry.base64.len())
    }

    pub(crate) fn without_value(mut self) -> Self {
        if let Some(entry) = &mut self.entry {
            entry.base64 = Arc::default();
        }
        self
    }

    pub(crate) fn pair<'a>(&'a self, key: &'a Key) -> Option<Pair<'a>> {
        self.entry.as_ref().map(|entry| Pair {
            lock_index: entry.lock_index,
            key: key.name(),
            flags: entry.flags,
            value: Some(&*entry.base64).filter(|value| !value.is_empty()),
            session: entry.holder.map(|holder| holder.session),
            create_index: entry.create_index,
            modify_index: self.modify_index,
        })
    }
}

/// The value to restore for a held key: its holder is a session that never existed. The real one may be live, but have released the key
/// since the backup. `None` for any other key of the store.
#[must_use]
pub fn with_ended_holder(key: &str, json: &str) -> Option<String> {
    let mut record: Record = decode(key.strip_prefix(KEY_PREFIX)?, json).ok()?;
    record.entry.as_mut()?.holder.as_mut()?.session = SessionId::UNKNOWN;
    Some(encode(&record))
}

/// Whether a key of the store only marks that a Consul key was deleted a moment ago.
#[must_use]
pub fn is_delete_marker(key: &str, json: &str) -> bool {
    key.starts_with(KEY_PREFIX) && decode::<Record>(key, json).is_ok_and(|record| record.entry.is_none())
}

/// A key in a response.
#[derive(Default, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Pair<'a> {
    lock_index: u64,
    key: &'a str,
    flags: u64,
    value: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    session: Option<SessionId>,
    create_index: u64,
    modify_index: u64,
}

impl<'a> Pair<'a> {
    /// A key that does not exist.
    pub(crate) fn empty(key: &'a Key) -> Self {
        Self { key: key.name(), ..Self::default() }
    }
}

/// A key in the response to a transaction.
#[derive(Serialize)]
pub(crate) struct TxnResult<'a> {
    #[serde(rename = "KV")]
    pub(crate) kv: Pair<'a>,
}
