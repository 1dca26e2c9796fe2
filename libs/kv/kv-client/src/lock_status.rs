//! Who holds which lock.

use http_client::Method;
use kv_api::{LockPage, LockStatus, MAX_SCAN_LIMIT, check_key, encode_key};

use crate::prefix::query;
use crate::transport::{Effect, NONE, no_such_call};
use crate::{Kv, KvError};

impl Kv {
    /// Whether the lock `name` is held, and by whom. The read is linearizable.
    ///
    /// # Errors
    /// See [`KvError`]; never [`KvError::Unknown`].
    pub async fn lock_status(&self, name: &str) -> Result<LockStatus, KvError> {
        check_key(name)?;
        let path = format!("/lock/{}", encode_key(name));
        let answer = self.transport.call(Effect::Read, Method::GET, &path, NONE).await?;
        answer.ok_or_else(|| no_such_call("GET /lock"))
    }

    /// One page of the held locks whose name starts with `prefix`, paged like [`Self::scan`].
    ///
    /// # Errors
    /// See [`KvError`]; never [`KvError::Unknown`].
    pub async fn locks(&self, prefix: &str, after: Option<&str>, limit: usize) -> Result<LockPage, KvError> {
        let path = format!(
            "/locks?{}&limit={}",
            query(prefix, after),
            limit.clamp(1, MAX_SCAN_LIMIT)
        );
        let answer = self.transport.call(Effect::Read, Method::GET, &path, NONE).await?;
        answer.ok_or_else(|| no_such_call("GET /locks"))
    }
}
