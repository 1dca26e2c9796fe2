//! The stored form of a session, and the form that clients get.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{SESSION_PREFIX, duration};
use crate::error::{Error, Result};

/// The node of all sessions. They belong to no single kvfront.
pub(crate) const NODE: &str = "dronedispatch";
/// Consul accepts a longer `LockDelay`, but applies only this much.
const MAX_LOCK_DELAY: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct SessionId(pub(crate) Uuid);

impl SessionId {
    /// No session ever has this id.
    pub(crate) const UNKNOWN: Self = Self(Uuid::nil());

    pub(crate) fn from_stored(key: &str) -> Option<Self> {
        key.strip_prefix(SESSION_PREFIX)?.parse().ok().map(Self)
    }

    pub(crate) fn stored(self) -> String {
        format!("{SESSION_PREFIX}{}", self.0)
    }
}

/// The effect of a session's end on the keys that it holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Behavior {
    Release,
    Delete,
}

/// The part of a session that is copied into its keys, because it is needed when the session is gone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Holder {
    pub(crate) session: SessionId,
    pub(crate) behavior: Behavior,
    pub(crate) lock_delay_ms: u64,
}

/// The API key or JWT subject that created a session.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Owner {
    pub(crate) tenant: String,
    pub(crate) id: String,
}

/// The sessions that a request may see and use.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum Scope {
    All,
    OwnedBy(Box<Owner>),
}

impl Scope {
    pub(crate) fn includes(&self, session: &Session) -> bool {
        match self {
            Self::All => true,
            Self::OwnedBy(owner) => **owner == session.spec.owner,
        }
    }

    pub(crate) fn check(&self, session: &Session) -> Result<()> {
        if self.includes(session) {
            return Ok(());
        }
        Err(Error::Forbidden(format!("the session {} belongs to another API key", session.id.0)))
    }
}

/// The properties that a session is created with.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct SessionSpec {
    pub(crate) name: String,
    pub(crate) owner: Owner,
    pub(crate) behavior: Behavior,
    pub(crate) lock_delay: Duration,
    /// The TTL as the client wrote it.
    pub(crate) ttl: String,
    /// The time from a renewal to the session's end; `None` if it does not expire.
    pub(crate) lifetime: Option<Duration>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Session {
    pub(crate) id: SessionId,
    pub(crate) index: u64,
    /// Only a hint for when to check it. The store's expiry decides when it ends.
    pub(crate) renewed_at_ms: u64,
    pub(crate) spec: SessionSpec,
}

impl Session {
    pub(crate) fn holder(&self) -> Holder {
        Holder {
            session: self.id,
            behavior: self.spec.behavior,
            lock_delay_ms: duration::millis(self.spec.lock_delay.min(MAX_LOCK_DELAY)),
        }
    }

    pub(crate) fn time_left(&self, now_ms: u64) -> Option<Duration> {
        let age = Duration::from_millis(now_ms.saturating_sub(self.renewed_at_ms));
        Some(self.spec.lifetime?.saturating_sub(age))
    }

    pub(crate) fn info(&self) -> SessionInfo<'_> {
        SessionInfo {
            id: self.id,
            name: &self.spec.name,
            node: NODE,
            lock_delay: self.spec.lock_delay.as_nanos(),
            behavior: self.spec.behavior,
            ttl: &self.spec.ttl,
            node_checks: [],
            service_checks: (),
            create_index: self.index,
            modify_index: self.index,
        }
    }
}

/// A session in a response.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct SessionInfo<'a> {
    #[serde(rename = "ID")]
    id: SessionId,
    name: &'a str,
    node: &'a str,
    lock_delay: u128,
    behavior: Behavior,
    #[serde(rename = "TTL")]
    ttl: &'a str,
    node_checks: [(); 0],
    service_checks: (),
    create_index: u64,
    modify_index: u64,
}
