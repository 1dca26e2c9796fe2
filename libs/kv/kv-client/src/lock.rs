//! Locks: held until they are released, dropped or expired.

use std::time::{Duration, Instant};

use http_client::Method;
use kv_api::{LockAnswer, OkAnswer, Token, encode_key, ttl_ms};

use crate::moment::Moment;
use crate::transport::NONE;
use crate::{Kv, KvError};

/// The outcome of a call of [`Kv::lock`].
#[derive(Debug)]
#[must_use = "a lock that is dropped is released"]
pub enum Acquired {
    /// The caller holds it.
    Yes(LockGuard),
    /// Somebody else holds the lock.
    No(Held),
}

impl Acquired {
    /// The guard, if the lock was acquired.
    #[must_use]
    pub fn guard(self) -> Option<LockGuard> {
        match self {
            Self::Yes(guard) => Some(guard),
            Self::No(_) => None,
        }
    }
}

/// Somebody else holds the lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Held {
    /// The longest time the lock lasts unless it is renewed; `None` if the server did not report it.
    pub expires_in: Option<Duration>,
}

/// A lock that is held. Dropping it without [`LockGuard::release`] starts a best-effort release in the background. If that fails too, the
/// lock expires by itself.
#[derive(Debug)]
pub struct LockGuard {
    kv: Kv,
    name: String,
    token: Token,
    /// The fence. It grows with each acquisition. Pass it to `cas` and `put`, so that writes of a holder who lost the lock are
    /// rejected.
    pub fence: u64,
    /// When the lock expires unless it is renewed. Counted from before the request was sent. An `Instant` stops while the machine
    /// sleeps, so only [`LockGuard::remaining`] shows whether the lock is still held.
    pub expires: Instant,
    /// Before the request that acquired or last renewed the lock.
    requested_at: Moment,
    released: bool,
}

impl LockGuard {
    pub(crate) fn new(kv: Kv, name: String, token: Token, fence: u64, requested_at: Moment, expires: Instant) -> Self {
        Self { kv, name, token, fence, expires, requested_at, released: false }
    }

    /// The lock's name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// How long the lock is certainly still held; zero if it may have expired. Time that the machine slept counts.
    #[must_use]
    pub fn remaining(&self) -> Duration {
        self.requested_at.time_left(Moment::now(), self.expires)
    }

    /// Extends the lock to `ttl` from now. Returns whether it was still held; if not, somebody else or nobody holds it.
    ///
    /// # Errors
    /// See [`KvError`]. The lock then lasts at least until its previous end or its new one, whichever is earlier.
    pub async fn renew(&mut self, ttl: Duration) -> Result<bool, KvError> {
        let ttl_sec = checked_ttl_sec(ttl)?;
        let (name, token) = (encode_key(&self.name), encode_key(&self.token));
        let requested_at = Moment::now();
        let path = format!("/lock/renew/{name}?token={token}&ttl_sec={ttl_sec}");
        // A shorter time may take effect although no response arrives.
        self.expires = self.expires.min(requested_at.instant + ttl);
        let response: LockAnswer = self.kv.write(Method::POST, &path, NONE).await?;
        if response.ok {
            self.expires = requested_at.instant + ttl;
            self.requested_at = requested_at;
        } else {
            // The lock is lost, so the drop has nothing to release.
            self.released = true;
            self.expires = requested_at.instant;
        }
        Ok(response.ok)
    }

    /// Releases the lock. Returns `false` if somebody else holds it, or a renewal was rejected. An expired, free lock gives `true`.
    ///
    /// # Errors
    /// See [`KvError`]. The lock then expires by itself.
    pub async fn release(mut self) -> Result<bool, KvError> {
        if self.released {
            return Ok(false);
        }
        self.released = true;
        release(&self.kv, &self.name, &self.token).await
    }
}

impl Drop for LockGuard {
    fn drop(&mut self) {
        if self.released || self.expires <= Instant::now() {
            return;
        }
        // Outside a runtime, or while the runtime shuts down, the lock expires by itself.
        let Ok(runtime) = tokio::runtime::Handle::try_current() else {
            return;
        };
        let (kv, name, token) = (self.kv.clone(), std::mem::take(&mut self.name), self.token.clone());
        runtime.spawn(async move {
            if let Err(error) = release(&kv, &name, &token).await {
                tracing::warn!(lock = name, %error, "a dropped lock was not released; it will expire");
            }
        });
    }
}

pub(crate) async fn release(kv: &Kv, name: &str, token: &str) -> Result<bool, KvError> {
    let path = format!("/lock/release/{}?token={}", encode_key(name), encode_key(token));
    let response: OkAnswer = kv.write(Method::POST, &path, NONE).await?;
    Ok(response.ok)
}

pub(crate) fn checked_ttl_sec(ttl: Duration) -> Result<f64, KvError> {
    let ttl_sec = ttl.as_secs_f64();
    ttl_ms(ttl_sec)?;
    Ok(ttl_sec)
}
