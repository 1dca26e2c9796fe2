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
    /// The longest time the lock lasts unless it is renewed; `None` if the server did not say.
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
    /// refused.
    pub fence: u64,
    /// When the lock expires unless it is renewed. Counted from before the request was sent. An `Instant` stops while the machine
    /// sleeps, so only [`LockGuard::remaining`] tells whether the lock is still held.
    pub expires: Instant,
    /// Before the request that acquired or last renewed the lock.
    asked: Moment,
    released: bool,
}

impl LockGuard {
    pub(crate) fn new(kv: Kv, name: String, token: Token, fence: u64, asked: Moment, expires: Instant) -> Self {
        Self {
            kv,
            name,
            token,
            fence,
            expires,
            asked,
            released: false,
        }
    }

    /// The lock's name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// How long the lock is certainly still held; zero if it may have expired. Time that the machine slept counts.
    #[must_use]
    pub fn remaining(&self) -> Duration {
        self.asked.time_left(Moment::now(), self.expires)
    }

    /// Extends the lock to `ttl` from now. Returns whether it was still held; if not, somebody else or nobody holds it.
    ///
    /// # Errors
    /// See [`KvError`]. The lock then lasts at least until its previous end or its new one, whichever is earlier.
    pub async fn renew(&mut self, ttl: Duration) -> Result<bool, KvError> {
        let ttl_sec = checked_ttl_sec(ttl)?;
        let (name, token) = (encode_key(&self.name), encode_key(&self.token));
        let asked = Moment::now();
        let path = format!("/lock/renew/{name}?token={token}&ttl_sec={ttl_sec}");
        // A shorter time may take effect although no answer arrives.
        self.expires = self.expires.min(asked.instant + ttl);
        let answer: LockAnswer = self.kv.write(Method::POST, &path, NONE).await?;
        if answer.ok {
            self.expires = asked.instant + ttl;
            self.asked = asked;
        } else {
            // The lock is lost, so the drop has nothing to release.
            self.released = true;
            self.expires = asked.instant;
        }
        Ok(answer.ok)
    }

    /// Releases the lock. Returns `false` if somebody else holds it, or a renewal was refused. An expired, free lock gives `true`.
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
    let answer: OkAnswer = kv.write(Method::POST, &path, NONE).await?;
    Ok(answer.ok)
}

pub(crate) fn checked_ttl_sec(ttl: Duration) -> Result<f64, KvError> {
    let ttl_sec = ttl.as_secs_f64();
    ttl_ms(ttl_sec)?;
    Ok(ttl_sec)
}
