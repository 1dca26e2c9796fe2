//! Counters: keys that hold an integer.

use http_client::Method;
use kv_api::{IncrRequest, check_key};

use crate::transport::INCR_ROUTE;
use crate::{Incr, Kv, KvError, PutOptions};

impl Kv {
    /// Atomically adds `by` to the integer in `key`; an absent key counts as 0. The time to live applies only if this creates the key.
    ///
    /// # Errors
    /// [`KvError::Rejected`] with status 409 if the value is not an integer, or the sum would overflow. After [`KvError::Unknown`] the
    /// amount may have been added, so calling again may count twice; the retries of [`crate::Options::write_retries`] never do.
    pub async fn incr(&self, key: &str, by: i64, options: PutOptions) -> Result<Incr, KvError> {
        check_key(key)?;
        let body = IncrRequest { key: key.to_owned(), by: Some(by), ttl_sec: options.ttl_sec()?, fence: options.fence };
        let response = self.write(Method::POST, INCR_ROUTE, Some(&body)).await?;
        Incr::of(&format!("incr {key:?}"), response)
    }
}
