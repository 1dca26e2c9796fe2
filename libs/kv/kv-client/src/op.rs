//! Constructors for the operations of a batch, from typed values. Build `lock` and `unlock` from [`BatchOp`] directly.

use std::time::Duration;

use kv_api::{BatchOp, RawValue, Version};
use serde::Serialize;

use crate::KvError;

/// Reads `key`.
#[must_use]
pub fn get(key: impl Into<String>) -> BatchOp {
    BatchOp::Get { key: key.into() }
}

/// Writes `value`, whatever the key holds.
///
/// # Errors
/// [`KvError::Invalid`] if the value cannot be JSON.
pub fn put<T: Serialize + ?Sized>(key: impl Into<String>, value: &T) -> Result<BatchOp, KvError> {
    let key = key.into();
    let value = raw(&key, value)?;
    Ok(BatchOp::Put { key, value, ttl_sec: None, fence: None })
}

/// Like [`put`], for a value that expires after `ttl`.
///
/// # Errors
/// [`KvError::Invalid`] if the value cannot be JSON.
pub fn put_expiring<T: Serialize + ?Sized>(
    key: impl Into<String>,
    value: &T,
    ttl: Duration,
) -> Result<BatchOp, KvError> {
    let mut op = put(key, value)?;
    if let BatchOp::Put { ttl_sec, .. } = &mut op {
        *ttl_sec = Some(ttl.as_secs_f64());
    }
    Ok(op)
}

/// Writes `new` if the key still has the version `expected`, or if it is absent when `expected` is `None`.
///
/// # Errors
/// [`KvError::Invalid`] if the value cannot be JSON.
pub fn cas<T: Serialize + ?Sized>(
    key: impl Into<String>,
    expected: Option<&Version>,
    new: &T,
) -> Result<BatchOp, KvError> {
    let key = key.into();
    let new = raw(&key, new)?;
    Ok(BatchOp::Cas { key, old: None, version: Some(expected.cloned()), new, fence: None })
}

/// Adds `by` to the integer in `key`.
#[must_use]
pub fn incr(key: impl Into<String>, by: i64) -> BatchOp {
    BatchOp::Incr { key: key.into(), by: Some(by), ttl_sec: None, fence: None }
}

/// Deletes `key`, whatever it holds.
#[must_use]
pub fn delete(key: impl Into<String>) -> BatchOp {
    BatchOp::Delete { key: key.into(), version: None }
}

/// Deletes `key` if it still has this version.
#[must_use]
pub fn delete_version(key: impl Into<String>, version: &Version) -> BatchOp {
    BatchOp::Delete { key: key.into(), version: Some(version.clone()) }
}

fn raw<T: Serialize + ?Sized>(key: &str, value: &T) -> Result<Box<RawValue>, KvError> {
    serde_json::value::to_raw_value(value)
        .map_err(|error| KvError::invalid(format!("value for {key:?} is not JSON: {error}")))
}
