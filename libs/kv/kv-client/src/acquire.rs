//! Acquiring a lock, with or without waiting for it.

use std::time::Duration;

use kv_api::{LockAnswer, MAX_LOCK_WAIT_SEC, RequestName, check_key, check_name, encode_key};

use crate::lock::{checked_ttl_sec, release};
use crate::moment::Moment;
use crate::{Acquired, Held, Kv, KvError, LockGuard};

/// The arguments of [`Kv::acquire`].
#[derive(Debug, Clone, Copy)]
pub struct LockRequest<'a> {
    /// The lock's name.
    pub name: &'a str,
    /// The holder's public description, such as a leader's address. If it is not empty, only the token releases the lock.
    pub owner: &'a str,
    /// How long the lock lasts once it is granted, unless it is renewed.
    pub ttl: Duration,
    /// How long the server may wait for the lock to become free: at most [`MAX_LOCK_WAIT_SEC`]. A kvfront that hangs is noticed only after
    /// this time, so prefer several short waits to a long one.
    pub wait: Duration,
}

/// The outcome of [`Kv::acquire`].
#[derive(Debug)]
#[must_use = "a lock that is dropped is released"]
pub enum Acquisition {
    /// The caller holds the lock.
    Granted(LockGuard),
    /// Somebody else holds it.
    Held(Holder),
}

/// The holder of a requested lock.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Holder {
    /// The holder's owner, if it gave one.
    pub owner: Option<String>,
    /// The holder's fence. Nobody else may write with it.
    pub fence: Option<u64>,
    /// How long the lock lasts unless it is renewed.
    pub expires_in: Option<Duration>,
}

impl Kv {
    /// Requests the lock `name` for `ttl`. `owner` is information for people who inspect the lock; if it is not empty, the lock can only be
    /// released with its token. After [`KvError::Unknown`] the lock may be held without anybody knowing its token, until `ttl` is over.
    ///
    /// # Errors
    /// See [`KvError`]. It is not an error if somebody else holds the lock; [`Self::acquire`] can wait for it, and reports the holder.
    pub async fn lock(&self, name: &str, owner: &str, ttl: Duration) -> Result<Acquired, KvError> {
        let request = LockRequest { name, owner, ttl, wait: Duration::ZERO };
        Ok(match self.acquire(request).await? {
            Acquisition::Granted(guard) => Acquired::Yes(guard),
            Acquisition::Held(holder) => Acquired::No(Held { expires_in: holder.expires_in }),
        })
    }

    /// Requests a lock. [`Acquisition::Held`] can come before `wait` is over, for example after a retry, so a caller
    /// that tries again must pace itself.
    ///
    /// # Errors
    /// See [`KvError`]. After [`KvError::Unknown`] the lock may be held without anybody knowing its token, until `ttl` is over.
    pub async fn acquire(&self, request: LockRequest<'_>) -> Result<Acquisition, KvError> {
        self.acquire_as(self.transport.new_request_id(), request).await
    }

    /// Like [`Self::acquire`], but returns `None` once `cancelled` completes. With [`crate::Options::write_retries`], it tries to release a
    /// lock that may have been granted unnoticed: at that very moment, or with an unknown outcome.
    ///
    /// # Errors
    /// Like [`Self::acquire`].
    pub async fn acquire_unless(
        &self,
        request: LockRequest<'_>,
        cancelled: impl Future<Output = ()>,
    ) -> Result<Option<Acquisition>, KvError> {
        /// Bounds how long a cancellation waits for an unresponsive kvfront.
        const RELEASE_WITHIN: Duration = Duration::from_secs(1);
        let name = self.transport.new_request_id();
        let result = tokio::select! {
            biased;
            acquisition = self.acquire_as(name, request) => acquisition.map(Some),
            () = cancelled => Ok(None),
        };
        let may_be_granted = matches!(result, Ok(None) | Err(KvError::Unknown { .. }));
        if let Some(token) = name.filter(|_| may_be_granted).map(|name| name.lock_token()) {
            // If this fails, the lock expires by itself.
            let _ = tokio::time::timeout(RELEASE_WITHIN, release(self, request.name, &token)).await;
        }
        result
    }

    async fn acquire_as(&self, id: Option<RequestName>, request: LockRequest<'_>) -> Result<Acquisition, KvError> {
        let LockRequest { name, owner, ttl, wait } = request;
        check_key(name)?;
        check_name("owner", owner)?;
        if wait.as_secs_f64() > MAX_LOCK_WAIT_SEC {
            return Err(KvError::invalid(format!("wait: got {wait:?}; at most {MAX_LOCK_WAIT_SEC} s are expected")));
        }
        let route = format!("/lock/acquire/{}", encode_key(name));
        let path = format!("{route}?ttl_sec={}&owner={}", checked_ttl_sec(ttl)?, encode_key(owner));
        let requested_at = Moment::now();
        let response = self.transport.acquire(id, &path, wait).await?;
        let body: LockAnswer = response.parsed(&format!("POST {route}"))?;
        let expires_in = duration(body.expires_in_sec);
        if !body.ok {
            return Ok(Acquisition::Held(Holder {
                owner: body.owner.filter(|owner| !owner.is_empty()),
                fence: body.fence,
                expires_in,
            }));
        }
        let (Some(token), Some(fence)) = (body.token, body.fence) else {
            return Err(KvError::decode(&format!("lock {name:?}"), "`ok` is true, but `token` or `fence` is missing"));
        };
        // The time to live began no earlier than this. The response to a retry has the remaining time.
        let waited = duration(body.waited_sec).unwrap_or_default().min(response.sent_at.elapsed());
        let expires = response.sent_at + waited + expires_in.map_or(ttl, |left| left.min(ttl));
        let guard = LockGuard::new(self.clone(), name.to_owned(), token, fence, requested_at, expires);
        Ok(Acquisition::Granted(guard))
    }
}

fn duration(sec: Option<f64>) -> Option<Duration> {
    Duration::try_from_secs_f64(sec?).ok()
}
