//! `/workflows/bulk` and the cleanup: requests about many workflows.

use api_common::CodedError;
use expr::Json;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::WorkflowId;
use crate::status::WorkflowStatus;
use crate::workflows::{Changed, Progress, StartBody, Started};

/// Most workflows of one request.
pub const BULK_MAX: usize = 1_000;
/// Largest `older_than_days`.
pub const AGE_MAX_DAYS: u32 = 36_600;

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct BulkStart {
    #[schemars(with = "Vec<StartBody>", length(min = 1, max = BULK_MAX))]
    pub workflows: Vec<Json>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct BulkSelection {
    #[schemars(length(min = 1, max = BULK_MAX))]
    pub workflow_ids: Vec<WorkflowId>,
    /// Only for a cancellation.
    pub reason: Option<String>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Results")]
pub struct BulkResults {
    /// One for each item of the request, in the same order.
    pub results: Vec<ItemResult>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
#[schemars(inline)]
pub enum ItemResult {
    Started(Started),
    Status(Progress),
    Cancelled(Changed),
    Error(CodedError),
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Cleanup {
    #[schemars(range(min = 0, max = AGE_MAX_DAYS))]
    pub older_than_days: f64,
    /// By default all three.
    #[schemars(extend("items" = {"enum": WorkflowStatus::ENDED}))]
    pub status_filter: Option<Vec<WorkflowStatus>>,
    /// Only count the workflows.
    #[serde(default)]
    pub dry_run: bool,
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CleanupResult {
    pub matched: usize,
    pub deleted: usize,
}
