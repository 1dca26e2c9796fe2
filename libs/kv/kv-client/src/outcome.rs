//! The outcomes that single requests and the operations of a batch share.

use kv_api::{CasAnswer, IncrAnswer, PutAnswer, RawValue, Version};
use serde::de::DeserializeOwned;

use crate::KvError;

/// A value with its version, which is needed to change it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Versioned<T> {
    /// The value.
    pub value: T,
    /// Its version. Every change of the value changes it.
    pub version: Version,
    /// Its key.
    pub key: String,
}

/// The outcome of a put.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Put {
    /// Written.
    Done(Version),
    /// Rejected: the key has seen a higher fence.
    FenceTooLow {
        /// The highest fence seen.
        seen: u64,
    },
}

impl Put {
    pub(crate) fn of(what: &str, response: PutAnswer) -> Result<Self, KvError> {
        match (response.ok, response.version, response.fence_seen) {
            (true, Some(version), _) => Ok(Self::Done(version)),
            (false, _, Some(seen)) => Ok(Self::FenceTooLow { seen }),
            (true, None, _) => Err(KvError::decode(what, "`ok` is true, but `version` is missing")),
            (false, ..) => Err(KvError::decode(what, "`ok` is false, but no fence is given")),
        }
    }
}

/// The outcome of a compare-and-swap.
#[derive(Debug, Clone)]
pub enum Swap {
    /// Swapped.
    Done(Version),
    /// Not swapped: the key does not have the expected version.
    Refused {
        /// The current value; `None` (or the JSON text `null`) if the key is absent.
        current: Option<Box<RawValue>>,
        /// The current version; `None` if the key is absent.
        version: Option<Version>,
    },
    /// Rejected: the key has seen a higher fence.
    FenceTooLow {
        /// The highest fence seen.
        seen: u64,
    },
}

impl Swap {
    pub(crate) fn of(what: &str, response: CasAnswer) -> Result<Self, KvError> {
        match (response.ok, response.version, response.fence_seen) {
            (true, Some(version), _) => Ok(Self::Done(version)),
            (true, None, _) => Err(KvError::decode(what, "`ok` is true, but `version` is missing")),
            (false, _, Some(seen)) => Ok(Self::FenceTooLow { seen }),
            (false, version, None) => Ok(Self::Refused { current: response.current, version }),
        }
    }

    /// True if the value was swapped.
    #[must_use]
    pub fn is_done(&self) -> bool {
        matches!(self, Self::Done(_))
    }

    /// The current value after a rejection, parsed; `None` if the key is absent or if nothing was rejected.
    ///
    /// # Errors
    /// [`KvError::Decode`] if the value is not a `T`.
    pub fn found<T: DeserializeOwned>(&self, key: &str) -> Result<Option<Versioned<T>>, KvError> {
        let Self::Refused { current: Some(current), version: Some(version) } = self else {
            return Ok(None);
        };
        let value = serde_json::from_str(current.get()).map_err(|error| KvError::decode(key, error))?;
        Ok(Some(Versioned { value, version: version.clone(), key: key.to_owned() }))
    }
}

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

impl Incr {
    pub(crate) fn of(what: &str, response: IncrAnswer) -> Result<Self, KvError> {
        match (response.ok, response.value.zip(response.version), response.fence_seen) {
            (true, Some((value, version)), _) => Ok(Self::Done { value, version }),
            (true, None, _) => Err(KvError::decode(what, "`ok` is true, but `value` or `version` is missing")),
            (false, _, Some(seen)) => Ok(Self::FenceTooLow { seen }),
            (false, _, None) => Err(KvError::decode(what, "`ok` is false, but no fence is given")),
        }
    }
}
