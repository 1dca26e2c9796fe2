//! The state of a step between two attempts.

use clock::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A call, poll or undo whose last attempt has failed, or that waits for its service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RetryProgress {
    /// The attempts that have ended. It is 0 if the service was unavailable before the first one.
    pub attempts: u32,
    pub last_error: String,
    /// The earliest time of the next attempt, or null while that is under way.
    pub next_attempt_at: Option<Timestamp>,
}
