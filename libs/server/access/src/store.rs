//! Sealed records in the KV: `{"record": …, "hmac": …}`.
//!
//! The HMAC covers the record and its key. So a record does not count if somebody without the secret has written, changed or moved it,
//! for example while the store was open.

use std::time::Duration;

use kv_client::{Kv, KvError, PutOptions, RawValue, Version, Versioned};
use ring::hmac;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use service::clock::WallClock;
use service::http::ApiError;

use crate::secret::Secret;
use crate::token::is_same;

/// The KV's keys for API keys and sessions begin with this.
pub const AUTH_PREFIX: &str = "auth:";
/// The KV's keys for the audit log begin with this.
pub const AUDIT_PREFIX: &str = "audit:";

/// Seals, writes and reads records. Clones share the connections.
#[derive(Clone)]
pub(crate) struct Store {
    pub(crate) kv: Kv,
    pub(crate) clock: WallClock,
    key: hmac::Key,
}

impl Store {
    pub(crate) fn new(kv: Kv, secret: &Secret, clock: WallClock) -> Self {
        Self { kv, clock, key: secret.sealing_key() }
    }

    /// Unix seconds.
    pub(crate) fn now(&self) -> u64 {
        (self.clock)() / 1_000
    }

    /// Signs the canonical JSON (sorted fields, no spaces), so a tool that copies the KV may reformat the records.
    fn hmac(&self, key: &str, record: &Value) -> String {
        let text = serde_json::to_vec(&(key, record)).expect("JSON values can be written");
        base16ct::lower::encode_string(hmac::sign(&self.key, &text).as_ref())
    }

    fn seal(&self, key: &str, record: &impl Serialize) -> Value {
        let record = json!(record);
        Value::from_iter([("hmac", self.hmac(key, &record).into()), ("record", record)])
    }

    /// The record in a value of the KV; `None` unless we have sealed it under this key.
    pub(crate) fn open<T: DeserializeOwned>(&self, item: &Versioned<Box<RawValue>>) -> Option<T> {
        let sealed: Value = serde_json::from_str(item.value.get()).ok()?;
        let record = &sealed["record"];
        let is_ours = is_same(sealed["hmac"].as_str()?, &self.hmac(&item.key, record));
        is_ours.then(|| T::deserialize(record).ok())?
    }

    pub(crate) async fn get<T: DeserializeOwned>(&self, key: &str) -> Result<Option<(T, Version)>, ApiError> {
        let item = self.kv.get(key).await.map_err(unavailable)?;
        Ok(item.and_then(|item| Some((self.open(&item)?, item.version))))
    }

    pub(crate) async fn put(&self, key: &str, record: &impl Serialize, ttl: Option<Duration>) -> Result<(), ApiError> {
        let (sealed, options) = (self.seal(key, record), PutOptions { ttl, fence: None });
        self.kv.put_with(key, &sealed, options).await.map(drop).map_err(unavailable)
    }

    /// Writes a record if the key still has this version. Returns whether it had.
    pub(crate) async fn replace(
        &self,
        key: &str,
        version: &Version,
        record: &impl Serialize,
    ) -> Result<bool, ApiError> {
        let sealed = self.seal(key, record);
        let swap = self.kv.cas_version(key, Some(version), &sealed, None).await;
        swap.map(|swap| swap.is_done()).map_err(unavailable)
    }

    pub(crate) async fn delete(&self, key: &str) -> Result<(), ApiError> {
        self.kv.delete(key).await.map_err(unavailable)
    }
}

/// The answer when the KV fails.
pub(crate) fn unavailable(error: KvError) -> ApiError {
    match error {
        KvError::Unknown { detail } => ApiError::outcome_unknown(detail),
        error => ApiError::unavailable(error.to_string()).retry_after_sec(1),
    }
}
