//! Reading the holders of locks.

use http_client::Method;
use kv_api::{LockPage, LockStatus, MAX_SCAN_LIMIT, check_key, encode_key};

use crate::prefix::query;
use crate::transport::{Effect, NONE, missing_route};
use crate::{Kv, KvError};

impl Kv {
    /// Whether the lock `name` is held, and by whom. The read is linearizable.
    ///
    /// # Errors
    /// See [`KvError`]; never [`KvError::Unknown`].
    pub async fn lock_status(&self, name: &str) -> Result<LockStatus, KvError> {
        check_key(name)?;
        let path = format!("/lock/{}", encode_key(name));
        let response = self.transport.call(Effect::Read, Method::GET, &path, NONE).await?;
        response.ok_or_else(|| missing_route("GET /lock"))
    }

    /// One page of the held locks whose name starts with `prefix`, paged like [`Self::scan`].
    ///
    /// # Errors
    /// See [`KvError`]; never [`KvError::Unknown`].
    pub async fn locks(&self, prefix: &str, after: Option<&str>, limit: usize) -> Result<LockPage, KvError> {
        let path = format!("/locks?{}&limit={}", query(prefix, after), limit.clamp(1, MAX_SCAN_LIMIT));
        let response = self.transport.call(Effect::Read, Method::GET, &path, NONE).await?;
        response.ok_or_else(|| missing_route("GET /locks"))
    }
}
