//! Counting and deleting all keys with a prefix. Neither is atomic: each request works through the keys for a few seconds.

use std::time::Duration;

use http_client::Method;
use kv_api::{CountAnswer, DeletePrefixAnswer, DeletePrefixFailure, encode_key};

use crate::transport::Effect;
use crate::{Kv, KvError};

/// How much longer than others such a request may take. kvfront starts no further work after about 3 s.
const EXTRA_TIME: Duration = Duration::from_secs(7);

/// The result of one request on a prefix.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Progress {
    /// The number of keys that this request counted or deleted.
    pub keys: u64,
    /// Pass it as `after` to continue; `None` at the end.
    pub next: Option<String>,
}

/// A request of a prefix delete has failed, possibly after it deleted some keys.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{error} ({deleted} keys were deleted)")]
pub struct InterruptedDelete {
    /// The number of keys that the request is known to have deleted. With [`KvError::Unknown`], there may be more.
    pub deleted: u64,
    /// The cause.
    pub error: KvError,
}

impl Kv {
    /// Counts keys that start with `prefix` and come after `after`. Repeat it until [`Progress::next`] is `None`, and add up.
    ///
    /// # Errors
    /// See [`KvError`]; never [`KvError::Unknown`].
    pub async fn count_prefix(&self, prefix: &str, after: Option<&str>) -> Result<Progress, KvError> {
        let path = format!("/count?{}", query(prefix, after));
        let response = self.transport.slow(Effect::Read, &Method::GET, &path, EXTRA_TIME).await;
        let CountAnswer { count, next, .. } = response.map_err(|failure| failure.error)?.parsed("GET /count")?;
        Ok(Progress { keys: count, next })
    }

    /// Deletes keys that start with `prefix` and come after `after`, except those under `auth:` and `audit:`. Repeat it until
    /// [`Progress::next`] is `None`, and add up. A request that may have deleted something is not retried, which would lose its count.
    ///
    /// # Errors
    /// [`InterruptedDelete`], with [`KvError::Invalid`] for an empty prefix.
    pub async fn delete_prefix(&self, prefix: &str, after: Option<&str>) -> Result<Progress, InterruptedDelete> {
        let failed = |error| InterruptedDelete { deleted: 0, error };
        if prefix.is_empty() {
            let detail = "prefix: it is empty, which would delete every key; at least one character is expected";
            return Err(failed(KvError::invalid(detail)));
        }
        let path = format!("/kv?{}", query(prefix, after));
        let response = self.transport.slow(Effect::Write, &Method::DELETE, &path, EXTRA_TIME).await;
        let response = response.map_err(|failure| InterruptedDelete {
            deleted: serde_json::from_slice::<DeletePrefixFailure>(&failure.body).map_or(0, |known| known.deleted),
            error: failure.error,
        })?;
        let DeletePrefixAnswer { deleted, next, .. } = response.parsed("DELETE /kv").map_err(failed)?;
        Ok(Progress { keys: deleted, next })
    }
}

/// The query for the names that start with `prefix` and come after `after`.
pub(crate) fn query(prefix: &str, after: Option<&str>) -> String {
    match after {
        Some(after) => format!("prefix={}&after={}", encode_key(prefix), encode_key(after)),
        None => format!("prefix={}", encode_key(prefix)),
    }
}
