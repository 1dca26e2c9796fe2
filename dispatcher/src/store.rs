//! The part of the KV that the dispatcher uses, batches and scans, as a trait. [`kv_client::Kv`] is the real one; tests use one that fails on command.

use async_trait::async_trait;
use city_store::{Found, Source};
use domain::fleet_kind::FleetKind;
use kv_client::{BatchOp, Kv, KvError, OpResult, Page, Version, op};
use serde_json::Value;

/// The KV as the dispatcher sees it.
#[async_trait]
pub trait Store: Send + Sync + 'static {
    /// As [`Kv::batch`].
    async fn batch(&self, ops: Vec<BatchOp>, ordered: bool) -> Result<Vec<OpResult>, KvError>;

    /// As [`Kv::scan`], in key order.
    async fn scan(&self, prefix: &str, after: Option<&str>, limit: usize) -> Result<Page<Value>, KvError>;

    /// Reads `key` as text. [`Kv`] does so without parsing it.
    async fn get_text(&self, key: &str) -> Result<Option<Found>, KvError> {
        let result = self.batch(vec![op::get(key)], false).await?.pop();
        result.map_or(Ok(None), OpResult::into_got)
    }
}

#[async_trait]
impl Store for Kv {
    async fn batch(&self, ops: Vec<BatchOp>, ordered: bool) -> Result<Vec<OpResult>, KvError> {
        Self::batch(self, ops, ordered).await
    }

    async fn scan(&self, prefix: &str, after: Option<&str>, limit: usize) -> Result<Page<Value>, KvError> {
        Self::scan(self, prefix, after, limit, false).await
    }

    async fn get_text(&self, key: &str) -> Result<Option<Found>, KvError> {
        self.get(key).await
    }
}

/// A store as the source of the city.
pub(crate) struct CitySource<'a>(pub(crate) &'a dyn Store);

#[async_trait]
impl Source for CitySource<'_> {
    async fn read(&self, key: &str) -> Result<Option<Found>, KvError> {
        self.0.get_text(key).await
    }

    async fn swap(&self, key: &str, expected: Option<&Version>, new: &Value) -> Result<bool, KvError> {
        let result = self.0.batch(vec![op::cas(key, expected, new)?], false).await?.pop();
        result.map_or(Ok(false), |result| Ok(result.into_swap()?.is_done()))
    }

    async fn has_keys(&self, prefix: &str) -> Result<bool, KvError> {
        Ok(!self.0.scan(prefix, None, 1).await?.items.is_empty())
    }
}

/// A store as the source of the data's kind.
pub(crate) struct KindSource<'a>(pub(crate) &'a dyn Store);

#[async_trait]
impl kind_store::Store for KindSource<'_> {
    async fn read(&self, key: &str) -> Result<Option<Found>, KvError> {
        self.0.get_text(key).await
    }

    async fn page(&self, prefix: &str, after: Option<&str>, limit: usize) -> Result<Page<Value>, KvError> {
        self.0.scan(prefix, after, limit).await
    }

    async fn swap(&self, key: &str, expected: Option<&Version>, new: FleetKind) -> Result<bool, KvError> {
        CitySource(self.0).swap(key, expected, &serde_json::json!(new)).await
    }
}
