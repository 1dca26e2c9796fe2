//! The body and the response of `POST /kv/incr`.

use register::command::Answer;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::answers::AnswerError;
use crate::bodies::Version;
use crate::schema::{Count, Fence, Key, TtlSec};

/// The default of `by`.
pub const DEFAULT_INCREMENT: i64 = 1;

/// Body of `POST /kv/incr`.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Incr", extend("examples" = [{"key": "visits", "by": 1}]))]
pub struct IncrRequest {
    /// The key. If it is absent, it counts as 0.
    #[schemars(with = "Key")]
    pub key: String,
    /// What is added. It may be negative.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(with = "Option<Count>", extend("default" = DEFAULT_INCREMENT))]
    pub by: Option<i64>,
    /// Seconds until the key expires, if this request creates it. An existing key keeps its expiry, or has none.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(with = "Option<TtlSec>")]
    pub ttl_sec: Option<f64>,
    /// The fence of a lock. The change is rejected if the key has seen a higher one.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub fence: Option<u64>,
}

/// The response to an increment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct IncrAnswer {
    /// False only if the key has seen a higher fence.
    pub ok: bool,
    /// The value right after this increment, also in the response to a retry.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(with = "Count")]
    pub value: Option<i64>,
    /// The version of that value.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(with = "Version")]
    pub version: Option<Version>,
    /// If rejected: the fence that the key has seen.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(with = "Fence")]
    pub fence_seen: Option<u64>,
}

impl IncrAnswer {
    /// The response to an increment that took effect or was rejected by its fence.
    ///
    /// # Errors
    /// See [`AnswerError`].
    pub fn of_incr(answer: Answer) -> Result<Self, AnswerError> {
        let (value, version, fence_seen) = match answer {
            Answer::Incremented { value, version } => (Some(value), Some(version.into()), None),
            Answer::FenceTooLow { seen } => (None, None, Some(seen)),
            other => return Err(AnswerError::unexpected(&other)),
        };
        Ok(Self { ok: fence_seen.is_none(), value, version, fence_seen })
    }
}
