//! `/workflows/{id}/steps/{step}`: what a step has sent and received.

use std::collections::BTreeMap;

use api_common::named_enum;
use clock::Timestamp;
use expr::Json;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::ServiceName;
pub use crate::retry::RetryProgress;
use crate::workflows::StepProgress;

/// How many attempts of a step are kept: the latest ones.
pub const ATTEMPTS_KEPT: u32 = 20;

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct StepDetails {
    #[serde(flatten)]
    pub step: StepProgress,
    /// The latest request, also if none of its attempts has ended.
    pub request: Option<SentRequest>,
    /// The latest attempts that have ended, oldest first.
    #[schemars(length(max = ATTEMPTS_KEPT))]
    pub attempts: Vec<Attempt>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Attempt {
    /// Counts all calls, polls and undos of the step, from 1.
    pub number: u32,
    pub purpose: AttemptPurpose,
    pub started_at: Timestamp,
    pub duration_ms: u64,
    pub request: SentRequest,
    /// Null if there was none.
    pub response: Option<ReceivedResponse>,
    pub error: Option<String>,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct SentRequest {
    pub service: ServiceName,
    pub method: String,
    /// Below the service's URL, with the query.
    pub path: String,
    /// Those of the document, with credentials masked, and `Idempotency-Key`.
    pub headers: BTreeMap<String, String>,
    pub body: Json,
    /// Whether only the beginning of the path, a header or the body is shown. Such a body is a string.
    pub is_truncated: bool,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ReceivedResponse {
    pub status: u16,
    pub body: Json,
    /// Whether the body is only a string with its beginning, or is no longer stored.
    pub is_truncated: bool,
}

named_enum! {
    pub enum AttemptPurpose {
        Call = "call",
        Poll = "poll",
        Undo = "undo",
    }
}
