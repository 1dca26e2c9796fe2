//! The locks of the fake server.

use std::time::{Duration, Instant};

use kv_api::{
    AcquireQuery, DEFAULT_LOCK_TTL_SEC, DEFAULT_SCAN_LIMIT, LockAnswer, LockChange, LockPage, LockStatus, LocksQuery,
    ReleaseQuery, RenewQuery, Token,
};
use serde_json::json;

use super::{Lock, Logged, Reply, Store, invalid, ok};

impl Store {
    /// True while somebody holds the lock `name`.
    #[must_use]
    pub fn is_locked(&self, name: &str) -> bool {
        self.held(name).is_some()
    }

    /// Ends the lock `name` as if it had expired, and notifies watchers.
    pub fn expire_lock(&mut self, name: &str) {
        if self.locks.remove(name).is_some() {
            self.log_lock(name);
        }
    }

    /// When the lock `name` expires; `None` if it is free.
    pub(crate) fn locked_until(&self, name: &str) -> Option<Instant> {
        self.held(name).map(|lock| lock.expires)
    }

    pub(crate) fn acquire(&mut self, name: &str, query: &AcquireQuery) -> Reply {
        let ttl = match lock_ttl(query.ttl_sec) {
            Ok(ttl) => ttl,
            Err(reply) => return reply,
        };
        if self.is_locked(name) {
            let holder = self.lock_status(name);
            return ok(&LockAnswer {
                expires_at: holder.expires_at,
                expires_in_sec: holder.expires_in_sec,
                fence: holder.fence,
                owner: holder.owner,
                ..LockAnswer::default()
            });
        }
        let fence = self.next();
        let lock = Lock {
            token: Token::from(format!("token-{fence}")),
            owner: query.owner.clone().filter(|owner| !owner.is_empty()),
            fence,
            expires: Instant::now() + ttl,
        };
        let reply = granted(&lock, ttl);
        self.locks.insert(name.to_owned(), lock);
        self.log_lock(name);
        reply
    }

    pub(in crate::testing) fn renew(&mut self, name: &str, query: &RenewQuery) -> Reply {
        let ttl = match lock_ttl(query.ttl_sec) {
            Ok(ttl) => ttl,
            Err(reply) => return reply,
        };
        let now = Instant::now();
        match self.locks.get_mut(name) {
            Some(lock) if lock.expires > now && lock.token == query.token => {
                lock.expires = now + ttl;
                let reply = granted(lock, ttl);
                self.log_lock(name);
                reply
            }
            _ => (200, json!({"ok": false})),
        }
    }

    pub(in crate::testing) fn release(&mut self, name: &str, query: &ReleaseQuery) -> Reply {
        let released = match (self.held(name), &query.token) {
            (None, token) => token.is_none(),
            (Some(lock), None) => lock.owner.is_none(),
            (Some(lock), Some(token)) => lock.token == *token,
        };
        if released {
            self.expire_lock(name);
        }
        (200, json!({"ok": released}))
    }

    pub(in crate::testing) fn lock_status(&self, name: &str) -> LockStatus {
        let lock = self.held(name);
        let left = lock.map(|lock| lock.expires.saturating_duration_since(Instant::now()));
        LockStatus {
            name: name.to_owned(),
            held: lock.is_some(),
            owner: lock.and_then(|lock| lock.owner.clone()),
            fence: lock.map(|lock| lock.fence),
            expires_at: left.map(unix_sec_in),
            expires_in_sec: left.map(|left| left.as_secs_f64()),
        }
    }

    pub(in crate::testing) fn list_locks(&self, query: &LocksQuery) -> Reply {
        let limit = query.limit.unwrap_or(DEFAULT_SCAN_LIMIT);
        let names = self.locks.keys();
        let names = names.filter(|name| name.starts_with(&query.prefix) && Some(*name) > query.after.as_ref());
        let mut held = names.map(|name| self.lock_status(name)).filter(|status| status.held);
        let items: Vec<_> = held.by_ref().take(limit).collect();
        let next = held.next().and(items.last()).map(|last| last.name.clone());
        ok(&LockPage { items, next })
    }

    fn held(&self, name: &str) -> Option<&Lock> {
        self.locks.get(name).filter(|lock| lock.expires > Instant::now())
    }

    fn log_lock(&mut self, name: &str) {
        let status = self.lock_status(name);
        let change = LockChange {
            name: status.name,
            held: status.held,
            owner: status.owner,
            fence: status.fence,
            expires_at: status.expires_at,
            version: self.next_version(),
            conflated: false,
        };
        self.announce(Logged::Lock(change));
    }
}

fn lock_ttl(ttl_sec: Option<f64>) -> Result<Duration, Reply> {
    kv_api::ttl_ms(ttl_sec.unwrap_or(DEFAULT_LOCK_TTL_SEC)).map(Duration::from_millis).map_err(|error| invalid(&error))
}

fn granted(lock: &Lock, ttl: Duration) -> Reply {
    ok(&LockAnswer {
        ok: true,
        expires_at: Some(unix_sec_in(ttl)),
        expires_in_sec: Some(ttl.as_secs_f64()),
        token: Some(lock.token.clone()),
        fence: Some(lock.fence),
        ..LockAnswer::default()
    })
}

fn unix_sec_in(time: Duration) -> f64 {
    (clock::since_epoch() + time).as_secs_f64()
}
