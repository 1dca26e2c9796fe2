//! The holder of a lock: its stored form, and its public form without the token.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::state::State;

/// The value of a lock's register, as JSON. The expiry is the state's own.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct StoredHolder {
    pub(super) token: Arc<str>,
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub(super) owner: Option<Arc<str>>,
    /// The state's own fence may rise above this one, to that of an acquisition that reached one node and was never chosen. Locks that
    /// early releases have stored lack it.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub(super) fence: Option<u64>,
}

impl StoredHolder {
    /// `None` for a tombstone.
    pub(super) fn of(state: &State) -> Option<Self> {
        let value = state.value.as_ref()?;
        // Only `lock` writes lock registers. One that cannot be read counts as held, by a holder that no token matches.
        Some(serde_json::from_str(value).unwrap_or_else(|_| Self {
            token: Arc::from(""),
            owner: Some(Arc::from("?")),
            fence: None,
        }))
    }

    pub(super) fn to_json(&self) -> Arc<str> {
        // Strings and a number: writing them as JSON cannot fail.
        serde_json::to_string(self).unwrap_or_default().into()
    }
}

/// The holder of a lock, without its token.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct LockHolder {
    /// The name that it gave, if any.
    pub owner: Option<Arc<str>>,
    /// The fence of its acquisition.
    pub fence: u64,
    /// The lease's expiry, in Unix milliseconds.
    pub expires_at_ms: u64,
}

impl LockHolder {
    /// The holder in the state of a lock's register, even if the lock [has expired](State::is_expired). `None` for a tombstone.
    #[must_use]
    pub fn of(state: &State) -> Option<Self> {
        let StoredHolder { owner, fence, .. } = StoredHolder::of(state)?;
        Some(Self {
            owner,
            fence: fence.unwrap_or(state.fence),
            expires_at_ms: state.expires_at_ms.unwrap_or(u64::MAX),
        })
    }
}
