//! The stored record of a key, a session or a log-in link. Times are Unix seconds.

use serde::{Deserialize, Serialize};
use service::auth::Identity;

use crate::token::{self, LINK, SESSION};

/// The KV's keys for API keys begin with this.
pub(crate) const KEYS: &str = "auth:key:";
/// The KV's keys for sessions and log-in links begin with this.
const SESSIONS: &str = "auth:session:";

/// The KV's key for the token with this id.
pub(crate) fn key_of(id: &str) -> String {
    let is_session = id.starts_with(SESSION) || id.starts_with(LINK);
    [if is_session { SESSIONS } else { KEYS }, id].concat()
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Record {
    #[serde(flatten)]
    pub(crate) identity: Identity,
    pub(crate) created_at: u64,
    pub(crate) expires_at: Option<u64>,
    /// The hash of the token.
    pub(crate) sha256: String,
    /// The token before the last rotation.
    pub(crate) previous: Option<Previous>,
    /// For a session that a stored key has opened: the hash of that key. The session ends with it.
    pub(crate) key_sha256: Option<String>,
}

/// A rotated token that stays valid for a while.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Previous {
    pub(crate) sha256: String,
    pub(crate) expires_at: u64,
}

impl Record {
    /// Generates a token with this id, and returns its record and the token.
    pub(crate) fn new(id: &str, identity: Identity, now: u64, expires_at: Option<u64>) -> (Self, String) {
        let token = token::generate(id);
        let sha256 = token::sha256(&token);
        (Self { identity, created_at: now, expires_at, sha256, previous: None, key_sha256: None }, token)
    }

    /// Whether the token with this hash is valid at `now`.
    pub(crate) fn accepts(&self, sha256: &str, now: u64) -> bool {
        let is_previous = |previous: &Previous| now < previous.expires_at && token::is_same(&previous.sha256, sha256);
        self.expires_at.is_none_or(|end| now < end)
            && (token::is_same(&self.sha256, sha256) || self.previous.as_ref().is_some_and(is_previous))
    }
}
