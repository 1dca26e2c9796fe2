//! `/workflows`: starting, showing and changing a workflow.

use std::collections::BTreeMap;

use api_common::checks::{KEY_MAX, NAME_MAX};
use clock::Timestamp;
use expr::Json;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::children::{ItemCounts, Parent};
use crate::document::Document;
use crate::ids::{DefinitionId, LINE_PATTERN, NAME_PATTERN, StepId, WorkflowId};
pub use crate::page::{LIMIT_DEFAULT, LIMIT_MAX};
use crate::retry::RetryProgress;
use crate::search_key::SearchKey;
use crate::status::{StatusFilter, StepStatus, WorkflowStatus};

/// Longest reason for a cancellation, in characters.
pub const REASON_MAX: usize = 1_000;

#[derive(Debug, JsonSchema)]
#[schemars(inline)]
pub struct IdempotencyKey(#[schemars(length(min = 1, max = KEY_MAX), pattern("^[!-~]+$"))] pub String);

/// The name of a stored definition, or a document to run once.
#[derive(Debug, JsonSchema)]
#[serde(untagged)]
#[schemars(inline)]
pub enum StartBody {
    Named(NamedStart),
    Inline(Box<Document>),
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Start")]
pub struct NamedStart {
    #[schemars(length(max = NAME_MAX), pattern(NAME_PATTERN), example = &"two-legs")]
    pub workflow_definition_id: DefinitionId,
    /// By default the newest active one.
    #[schemars(with = "Option<crate::document::TextOrNumber>")]
    pub version: Option<String>,
    #[serde(default)]
    pub input: Json,
    /// Overrides the document's `business_key`.
    #[serde(default, skip_serializing_if = "Json::is_null")]
    #[schemars(with = "Option<SearchKey>")]
    pub business_key: Json,
    /// Overrides the document's `data_subject`.
    #[serde(default, skip_serializing_if = "Json::is_null")]
    #[schemars(with = "Option<SearchKey>")]
    pub data_subject: Json,
    /// Only check the request, and say how the workflow would begin.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dry_run: Option<bool>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Started {
    pub workflow_id: WorkflowId,
    pub status: WorkflowStatus,
    /// Probable mistakes in the document and the input.
    pub warnings: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Changed {
    pub workflow_id: WorkflowId,
    pub status: WorkflowStatus,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct Cancellation {
    #[schemars(length(max = REASON_MAX))]
    pub reason: Option<String>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Decision {
    /// One of the step's options.
    #[schemars(example = &"approve")]
    pub decision: String,
    /// Becomes `result.data` of the step.
    #[serde(default)]
    pub data: Json,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Progress {
    pub workflow_id: WorkflowId,
    pub status: WorkflowStatus,
    pub definition: DefinitionId,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub business_key: Option<String>,
    /// The share of the steps that have ended.
    #[schemars(range(min = 0, max = 1))]
    pub progress: f64,
    pub current_step: Option<StepId>,
    /// The tick of the schedule that started it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scheduled_at: Option<Timestamp>,
    pub started_at: Timestamp,
    pub completed_at: Option<Timestamp>,
    /// Estimated from recent runs of the same definition.
    pub estimated_completion: Option<Timestamp>,
    /// Why it failed or was cancelled. In any status, it begins with a warning if the effect of a step may remain.
    pub reason: Option<String>,
    /// The steps that are being retried, or wait for their service.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub retries: BTreeMap<StepId, RetryProgress>,
    /// The step that started it, if it is an item or a child workflow.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parent: Option<Parent>,
    /// Its result once it has completed, if it has a parent or its document has `output`.
    #[serde(default, skip_serializing_if = "Json::is_null")]
    pub output: Json,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Status")]
pub struct StatusResponse {
    #[serde(flatten)]
    pub workflow: Progress,
    pub steps: BTreeMap<StepId, StepProgress>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct StepProgress {
    pub status: StepStatus,
    pub started_at: Option<Timestamp>,
    pub completed_at: Option<Timestamp>,
    #[serde(default, skip_serializing_if = "Json::is_null")]
    pub result: Json,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// What a human task asks, once it has started.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub question: Option<String>,
    /// The choices of a human task, while it waits for a decision.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub options: Vec<String>,
    /// Present while the step is being retried, or waits for its service.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retry: Option<RetryProgress>,
    /// Why a person has to retry or skip the step.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub needs_decision: Option<String>,
    /// The workflow that a step of type `workflow` has started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub child: Option<WorkflowId>,
    /// The items of a `for_each` that has started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub items: Option<ItemCounts>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Details {
    #[serde(flatten)]
    pub workflow: Progress,
    pub steps: BTreeMap<StepId, StepProgress>,
    pub document: Json,
    /// Probable mistakes in the document.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// For an item of a `for_each`, that of its parent.
    pub input: Json,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data_subject: Option<String>,
    /// The value of an item of a `for_each`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub item: Option<Json>,
    /// The latest entries, oldest first.
    pub log: Vec<LogEntry>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct LogEntry {
    pub at: Timestamp,
    pub event: LogEvent,
    pub step: Option<StepId>,
    pub details: Option<String>,
    /// The name of the key whose request caused the entry. There are keys only with `SECURE=1`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub actor: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum LogEvent {
    Begun,
    Done,
    NotDone,
    Undone,
    NotUndone,
    NoClearAnswer,
    AttemptsUsedUp,
    Withdrawn,
    TimeCame,
    EventArrived,
    Decided,
    TimedOut,
    Cancelled,
    Retried,
    Skipped,
    GivenUp,
    Warning,
}

#[derive(Debug, Deserialize, JsonSchema)]
pub struct ListQuery {
    // Text, so that the error for an unknown status can name the parameter and list the choices.
    #[schemars(extend("enum" = StatusFilter::names()))]
    pub status: Option<String>,
    pub definition: Option<DefinitionId>,
    #[schemars(length(min = 1, max = KEY_MAX), pattern(LINE_PATTERN))]
    pub business_key: Option<String>,
    /// Only the items and child workflows of this workflow. Without it, items appear only as `stuck`.
    pub parent: Option<WorkflowId>,
    /// Only those that this step of `parent` has started.
    pub step: Option<StepId>,
    #[schemars(range(min = 1, max = LIMIT_MAX), extend("default" = LIMIT_DEFAULT))]
    pub limit: Option<i64>,
    /// The `next` of the previous page.
    pub after: Option<WorkflowId>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Workflows")]
pub struct WorkflowList {
    pub count: usize,
    pub items: Vec<WorkflowSummary>,
    /// The `after` of the next page, or null on the last one.
    pub next: Option<WorkflowId>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct WorkflowSummary {
    pub workflow_id: WorkflowId,
    pub definition: DefinitionId,
    pub version: String,
    pub status: WorkflowStatus,
    pub needs_decision: bool,
    pub started_at: Timestamp,
    pub completed_at: Option<Timestamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub business_key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub parent: Option<Parent>,
    /// Present if the effect of a step may remain.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}
