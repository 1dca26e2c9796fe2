//! The starts and steps of workflows, which the workflow service publishes through the distributor.

use api_common::chain::Chain;
use api_common::checks::KEY_MAX;
use clock::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::{DefinitionId, LINE_PATTERN, StepId, WorkflowId};

/// Most events in one request to the distributor.
pub const BATCH_MAX: usize = 250;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ProgressType {
    #[serde(rename = "workflow_started")]
    Started,
    #[serde(rename = "workflow_step_started")]
    StepStarted,
    #[serde(rename = "workflow_step_completed")]
    StepCompleted,
    #[serde(rename = "workflow_step_failed")]
    StepFailed,
    #[serde(rename = "workflow_step_skipped")]
    StepSkipped,
    #[serde(rename = "workflow_step_cancelled")]
    StepCancelled,
    #[serde(rename = "workflow_step_compensated")]
    StepCompensated,
}

impl ProgressType {
    pub const ALL: [Self; 7] = [
        Self::Started,
        Self::StepStarted,
        Self::StepCompleted,
        Self::StepFailed,
        Self::StepSkipped,
        Self::StepCancelled,
        Self::StepCompensated,
    ];
    /// In the order of the variants.
    pub const NAMES: [&str; 7] = [
        "workflow_started",
        "workflow_step_started",
        "workflow_step_completed",
        "workflow_step_failed",
        "workflow_step_skipped",
        "workflow_step_cancelled",
        "workflow_step_compensated",
    ];

    #[must_use]
    pub fn name(self) -> &'static str {
        Self::NAMES[self as usize]
    }

    #[must_use]
    pub fn description(self) -> &'static str {
        match self {
            Self::Started => "A workflow has started, or a person has retried it",
            Self::StepStarted => "A step has started",
            Self::StepCompleted => "A step has completed",
            Self::StepFailed => "A step has failed; `reason` says why",
            Self::StepSkipped => "A step was skipped",
            Self::StepCancelled => "A running step was cancelled",
            Self::StepCompensated => "A step was undone",
        }
    }
}

/// What receivers get as `data`.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct ProgressData {
    pub id: WorkflowId,
    pub workflow: DefinitionId,
    pub business_key: Option<String>,
    /// Null in `workflow_started`.
    pub step: Option<StepId>,
    /// Why the step failed.
    pub reason: Option<String>,
    /// Rises with each of these events of one workflow, with gaps. Messages can arrive in another order.
    pub sequence: i64,
    /// For an item or a child: the workflow that started it.
    pub parent: Option<WorkflowId>,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct ProgressEvent {
    #[serde(rename = "type")]
    pub kind: ProgressType,
    /// When it happened, in Unix milliseconds.
    #[serde(rename = "timestamp_ms", with = "clock::millis")]
    #[schemars(with = "i64")]
    pub at: Timestamp,
    pub data: ProgressData,
    /// The person that the workflow is about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = KEY_MAX), pattern(LINE_PATTERN))]
    pub data_subject: Option<String>,
    /// The workflow's `DroneDispatch-Chain`.
    #[serde(default, skip_serializing_if = "Chain::is_empty")]
    #[schemars(with = "String", example = &"0")]
    pub chain: Chain,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(extend("examples" = [{"events": []}]))]
pub struct ProgressBatch {
    #[schemars(length(max = BATCH_MAX))]
    pub events: Vec<ProgressEvent>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ProgressReceipt {
    /// False if nobody names any of the events, so that nothing was stored.
    pub has_subscribers: bool,
}
