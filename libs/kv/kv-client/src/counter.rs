//! Counters: keys that hold an integer.

use http_client::Method;
use kv_api::{IncrAnswer, IncrRequest, Version, check_key};

use crate::{Kv, KvError, PutOptions};

/// The outcome of an increment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Incr {
    /// The amount was added.
    Done {
        /// The sum.
        value: i64,
        /// Its version.
        version: Version,
    },
    /// Rejected: the key has seen a higher fence.
    FenceTooLow {
        /// The highest fence seen.
        seen: u64,
    },
}

impl Kv {
    /// Atomically adds `by` to the integer in `key`; an absent key counts as 0. The time to live applies only if this creates the key.
    ///
    /// # Errors
    /// [`KvError::Rejected`] with status 409 if the value is no integer, or the sum would overflow. After [`KvError::Unknown`] the amount
    /// may have been added, so calling again may count twice; the retries of [`crate::Options::write_retries`] never do.
    pub async fn incr(&self, key: &str, by: i64, options: PutOptions) -> Result<Incr, KvError> {
        check_key(key)?;
        let body = IncrRequest {
            key: key.to_owned(),
            by: Some(by),
            ttl_sec: options.ttl_sec()?,
            fence: options.fence,
        };
        let answer = self.write(Method::POST, "/kv/incr", Some(&body)).await?;
        Incr::of(&format!("incr {key:?}"), answer)
    }
}

impl Incr {
    pub(crate) fn of(what: &str, answer: IncrAnswer) -> Result<Self, KvError> {
        match (answer.ok, answer.value.zip(answer.version), answer.fence_seen) {
            (true, Some((value, version)), _) => Ok(Self::Done { value, version }),
            (true, None, _) => Err(KvError::decode(what, "ok, but without value and version")),
            (false, _, Some(seen)) => Ok(Self::FenceTooLow { seen }),
            (false, _, None) => Err(KvError::decode(what, "not ok, but without a fence that says why")),
        }
    }
}
