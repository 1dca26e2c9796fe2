//! Statistics across workflows.

use clock::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::{DefinitionId, WorkflowId};

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct SlowWorkflows {
    pub count: usize,
    pub items: Vec<SlowWorkflow>,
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
    /// The share of the ended workflows that completed. The durations are theirs.
    pub success_rate: f64,
    pub median_sec: Option<f64>,
    pub p95_sec: Option<f64>,
}
