//! The requests of the fake server that count: increments, and count and delete by prefix.

use std::time::Instant;

use kv_api::{CountAnswer, CountQuery, DeletePrefixAnswer, DeletePrefixQuery, IncrAnswer, IncrRequest};
use serde_json::json;
use serde_json::value::to_raw_value;

use super::{Reply, Store, invalid, ok};

/// Maximum keys that one request on a prefix handles. The real server has a time limit instead.
const KEYS_PER_REQUEST: usize = 100;
/// A prefix delete leaves these keys alone.
const RESERVED: [&str; 2] = ["auth:", "audit:"];

impl Store {
    pub(in crate::testing) fn incr(&mut self, body: &IncrRequest) -> Result<Reply, Reply> {
        let conflict = |reason: &str| (409, json!({"detail": format!("key {:?}: {reason}", body.key)}));
        body.ttl_sec.map(kv_api::ttl_ms).transpose().map_err(|error| invalid(&error))?;
        let (current, ttl_sec) = match self.live(&body.key) {
            Some(entry) => (
                entry.value.get().parse::<i64>().map_err(|_| conflict("its value is no integer"))?,
                entry.expires.map(|end| end.saturating_duration_since(Instant::now()).as_secs_f64()),
            ),
            None => (0, body.ttl_sec),
        };
        let sum = current.checked_add(body.by.unwrap_or(1));
        let sum = sum.ok_or_else(|| conflict("the sum would overflow"))?;
        if let Some(seen) = self.fenced(&body.key, body.fence) {
            return Ok((200, json!({"ok": false, "fence_seen": seen})));
        }
        let version = self.write(&body.key, to_raw_value(&sum).map_err(|error| invalid(&error))?, ttl_sec);
        Ok(ok(&IncrAnswer { ok: true, value: Some(sum), version: Some(version), fence_seen: None }))
    }

    pub(in crate::testing) fn count(&self, query: &CountQuery) -> Reply {
        let (keys, next) = self.keys_of_request(&query.prefix, query.after.as_ref());
        ok(&CountAnswer { count: keys.len() as u64, complete: next.is_none(), next })
    }

    /// Deletes at most `keys_max` keys.
    pub(in crate::testing) fn delete_prefix(&mut self, query: &DeletePrefixQuery, keys_max: usize) -> Reply {
        let is_reserved = |key: &str| RESERVED.iter().any(|reserved| key.starts_with(reserved));
        if query.prefix.is_empty() || is_reserved(&query.prefix) {
            return invalid(&format!("prefix: {:?} is empty or reserved", query.prefix));
        }
        let (mut keys, next) = self.keys_of_request(&query.prefix, query.after.as_ref());
        keys.retain(|key| !is_reserved(key));
        keys.truncate(keys_max);
        for key in &keys {
            self.gone(key);
        }
        ok(&DeletePrefixAnswer { ok: true, deleted: keys.len() as u64, complete: next.is_none(), next })
    }

    /// The keys that one request handles, and its `next`.
    fn keys_of_request(&self, prefix: &str, after: Option<&String>) -> (Vec<String>, Option<String>) {
        let mut rest = self.keys(prefix).into_iter().filter(|key| Some(key) > after);
        let keys: Vec<_> = rest.by_ref().take(KEYS_PER_REQUEST).collect();
        let next = rest.next().and(keys.last().cloned());
        (keys, next)
    }
}
