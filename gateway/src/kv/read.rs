//! Reads that several features share.

use bytes::Bytes;
use kv_client::{Kv, KvError, OpResult, op};
use serde::Serialize;
use serde_json::Value;
use service::http::ApiError;

use super::error::api_error;
use super::retry::Budget;

/// Repeats a read until it succeeds or the request's time is up.
pub(crate) async fn read<T, F, Fut>(attempt: F) -> Result<T, ApiError>
where
    F: FnMut() -> Fut,
    Fut: Future<Output = Result<T, KvError>>,
{
    read_within(Budget::start(), attempt).await
}

/// [`read`] with this budget.
pub(crate) async fn read_within<T, F, Fut>(budget: Budget<'_>, attempt: F) -> Result<T, ApiError>
where
    F: FnMut() -> Fut,
    Fut: Future<Output = Result<T, KvError>>,
{
    budget.run(attempt).await.map_err(|failure| match failure.error {
        // A read changes nothing, so an unknown outcome only means "not available now".
        KvError::Unknown { detail } => api_error(&KvError::Unavailable { detail }),
        error => api_error(&error),
    })
}

/// The values of those keys that exist.
pub(crate) async fn get_all(kv: &Kv, keys: Vec<String>) -> Result<Vec<(String, Value)>, KvError> {
    let results = kv.batch(keys.into_iter().map(op::get).collect(), false).await?;
    let found = results.into_iter().filter_map(|result| match result {
        OpResult::Failed(error) => Some(Err(error)),
        result => result.into_got::<Value>().transpose(),
    });
    found.map(|item| item.map(|item| (item.key, item.value))).collect()
}

/// Serializes a list inside a read, so that the requests that share the read also share this work.
pub(crate) fn json_body(list: &impl Serialize) -> Result<Bytes, KvError> {
    serde_json::to_vec(list)
        .map(Bytes::from)
        .map_err(|error| KvError::Decode { detail: format!("a list cannot be written as JSON: {error}") })
}
