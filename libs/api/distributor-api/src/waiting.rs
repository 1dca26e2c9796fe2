//! Why a message waits.

use api_common::named_enum;
use clock::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Why a message has not arrived yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Waiting {
    pub reason: WaitingReason,
    /// The reason as a sentence, with the receiver's error if there is one.
    pub detail: String,
    /// The earliest time of its next attempt. Null if that depends on something other than time.
    pub next_attempt_at: Option<Timestamp>,
}

named_enum! {
    pub enum WaitingReason {
        /// An attempt is in flight.
        Sending = "sending",
        /// It is due, and waits for its turn.
        Queued = "queued",
        /// Its last attempt failed.
        Backoff = "backoff",
        /// The receiver is down or overloaded, so all its messages wait.
        ReceiverPaused = "receiver_paused",
        /// The destination's status is `maintenance`.
        Maintenance = "maintenance",
        /// An earlier distribution of its sequential batch has not ended.
        SequentialBatch = "sequential_batch",
        /// The destination's rate limit is used up.
        RateLimit = "rate_limit",
        /// An earlier message about the same order has not ended.
        Ordering = "ordering",
        /// The tenant is suspended.
        TenantSuspended = "tenant_suspended",
    }
}
