//! Consul's rules for writing one key, as a pure function of its record.

use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine as _};

use super::record::{Entry, Record, WriteTime};
use super::session::{Holder, SessionId};
use crate::error::{Error, Result};

/// Consul's limit for a value.
pub(crate) const MAX_VALUE_BYTES: usize = 512 << 10;

/// The part of a key that a client supplies.
#[derive(Debug, Clone)]
pub(crate) struct Content {
    base64: Arc<str>,
    flags: u64,
}

impl Content {
    pub(crate) fn new(value: &[u8], flags: u64) -> Result<Self> {
        match value.len() {
            ..=MAX_VALUE_BYTES => Ok(Self { base64: BASE64_STANDARD.encode(value).into(), flags }),
            // Terraform splits a state over several keys if it finds "too large" in the error.
            bytes => Err(Error::TooLarge(format!(
                "the value is too large: it has {bytes} bytes; at most {MAX_VALUE_BYTES} are allowed"
            ))),
        }
    }
}

#[derive(Debug, Clone)]
pub(crate) enum Write {
    Set(Content),
    /// Sets the key if it has this `ModifyIndex`; with 0, if it is absent.
    Cas(Content, u64),
    Acquire(Content, SessionId),
    Release(Content, SessionId),
    Delete,
    DeleteCas(u64),
}

/// A condition that does not hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rejection {
    StaleIndex,
    Held,
    NotHeld,
    LockDelay,
    SessionEnded,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Written(Record),
    /// A success that leaves the record as it is, so it keeps its index and wakes nobody.
    Unchanged(Record),
    Rejected(Rejection),
}

impl Write {
    pub(crate) fn session(&self) -> Option<SessionId> {
        match self {
            Self::Acquire(_, session) | Self::Release(_, session) => Some(*session),
            _ => None,
        }
    }

    /// The holder of `current`, if any, must be live. `writer` is this write's session if that is live.
    pub(crate) fn apply(&self, current: &Record, writer: Option<Holder>, at: WriteTime) -> Outcome {
        match self.next_entry(current, writer, at) {
            Err(rejection) => Outcome::Rejected(rejection),
            Ok(entry) if entry == current.entry => Outcome::Unchanged(current.clone()),
            Ok(entry) => Outcome::Written(current.with_entry(entry, at)),
        }
    }

    fn next_entry(
        &self,
        current: &Record,
        writer: Option<Holder>,
        at: WriteTime,
    ) -> std::result::Result<Option<Entry>, Rejection> {
        let (old, holder) = (current.entry.as_ref(), current.holder());
        let (index, locks) = old.map_or((0, 0), |old| (current.modify_index, old.lock_index));
        let is_delayed = current.delayed_until_ms.is_some_and(|until| at.now_ms < until);
        let is_held_by = |session: &SessionId| holder.is_some_and(|holder| holder.session == *session);
        let entry = |content: &Content, lock_index, holder| {
            Ok(Some(Entry {
                base64: Arc::clone(&content.base64),
                flags: content.flags,
                create_index: old.map_or(at.index, |old| old.create_index),
                lock_index,
                holder,
            }))
        };
        match self {
            Self::Cas(_, expected) if *expected != index => Err(Rejection::StaleIndex),
            // Locks are advisory, so anybody may write a held key. Consul then resets its `LockIndex`.
            Self::Set(content) | Self::Cas(content, _) => entry(content, 0, holder),
            Self::Acquire(..) if is_delayed => Err(Rejection::LockDelay),
            Self::Acquire(..) if writer.is_none() => Err(Rejection::SessionEnded),
            Self::Acquire(content, session) if is_held_by(session) => entry(content, locks, holder),
            Self::Acquire(..) if holder.is_some() => Err(Rejection::Held),
            Self::Acquire(content, _) => entry(content, locks.saturating_add(1), writer),
            Self::Release(content, session) if is_held_by(session) => entry(content, locks, None),
            Self::Release(..) => Err(Rejection::NotHeld),
            Self::DeleteCas(expected) if old.is_some() && *expected != index => Err(Rejection::StaleIndex),
            Self::Delete | Self::DeleteCas(_) => Ok(None),
        }
    }
}
