//! Statistics across workflows.

use clock::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::{DefinitionId, WorkflowId};
use crate::page::LIMIT_MAX;

#[derive(Debug, Deserialize, JsonSchema)]
pub struct SlowQuery {
    #[schemars(range(min = 1, max = LIMIT_MAX), extend("default" = LIMIT_MAX))]
    pub limit: Option<i64>,
    /// The `next` of the previous page.
    pub after: Option<String>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct SlowWorkflows {
    pub count: usize,
    /// By definition, oldest first.
    pub items: Vec<SlowWorkflow>,
    /// The `after` of the next page, or null on the last one. A page can be short or empty and still have one.
    pub next: Option<String>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct SlowWorkflow {
    pub workflow_id: WorkflowId,
    pub definition: DefinitionId,
    pub started_at: Timestamp,
    pub running_sec: f64,
    /// The 95th percentile of the recent runs of its definition.
    pub usual_sec: f64,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Performance {
    /// The period before now that the figures cover.
    pub hours: u64,
    pub definitions: Vec<DefinitionPerformance>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct DefinitionPerformance {
    pub definition: DefinitionId,
    pub ended: usize,
    pub per_minute: f64,
    /// The share of the ended workflows that completed. The durations are theirs, or beyond 20,000 in all, those of the latest.
    pub success_rate: f64,
    pub median_sec: Option<f64>,
    pub p95_sec: Option<f64>,
}
