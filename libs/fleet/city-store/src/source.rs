//! The part of the KV that a follower uses.

use async_trait::async_trait;
use kv_client::{Kv, KvError, RawValue, Version, Versioned};
use serde::de::IgnoredAny;
use serde_json::Value;

/// A value as text, so that an unchanged one is not parsed.
pub type Found = Versioned<Box<RawValue>>;

/// The KV as a [`Follower`](crate::Follower) sees it.
#[async_trait]
pub trait Source: Sync {
    /// Reads `key`; `None` if it is absent.
    async fn read(&self, key: &str) -> Result<Option<Found>, KvError>;

    /// Writes `new` if `key` has the version `expected`, or is absent for `None`. Returns whether it did.
    async fn swap(&self, key: &str, expected: Option<&Version>, new: &Value) -> Result<bool, KvError>;

    /// Whether any key begins with `prefix`.
    async fn has_keys(&self, prefix: &str) -> Result<bool, KvError>;
}

#[async_trait]
impl Source for Kv {
    async fn read(&self, key: &str) -> Result<Option<Found>, KvError> {
        self.get(key).await
    }

    async fn swap(&self, key: &str, expected: Option<&Version>, new: &Value) -> Result<bool, KvError> {
        Ok(self.cas_version(key, expected, new, None).await?.is_done())
    }

    async fn has_keys(&self, prefix: &str) -> Result<bool, KvError> {
        Ok(!self.scan::<IgnoredAny>(prefix, None, 1, false).await?.items.is_empty())
    }
}
