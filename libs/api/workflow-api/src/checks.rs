//! `/workflows/validate` and `dry_run`: checks of a document that change nothing.

use api_common::Finding;
use expr::Json;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::{DefinitionId, ServiceName, StepId};
use crate::workflows::Started;

/// What a check has found. Both lists are in the order of the text.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Validation")]
pub struct Report {
    /// Whether there is no error.
    pub valid: bool,
    /// Mistakes for which the document is rejected.
    pub errors: Vec<Finding>,
    /// Probable mistakes.
    pub warnings: Vec<Finding>,
}

impl Report {
    #[must_use]
    pub fn new(errors: Vec<Finding>, warnings: Vec<Finding>) -> Self {
        Self { valid: errors.is_empty(), errors, warnings }
    }
}

#[derive(Debug, Deserialize, JsonSchema)]
pub struct DryRunQuery {
    /// Only check the request: nothing is stored, and no service is called.
    pub dry_run: Option<bool>,
}

/// The response to a request to start a workflow.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
#[schemars(inline)]
pub enum StartOutcome {
    Started(Started),
    DryRun(DryRun),
}

/// How a workflow would begin.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct DryRun {
    /// Always true.
    pub dry_run: bool,
    pub definition: DefinitionId,
    pub version: String,
    /// With the defaults filled in.
    pub input: Json,
    /// In the order of the document.
    pub steps: Vec<PlannedStep>,
    /// Probable mistakes in the document and the input.
    pub warnings: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct PlannedStep {
    pub id: StepId,
    pub outcome: PlannedOutcome,
    /// What it would send.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request: Option<PlannedRequest>,
    /// Why it would fail.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

api_common::named_enum! {
    /// What happens to a step when the workflow starts. With `later`, that depends on other steps.
    pub enum PlannedOutcome {
        Starts = "starts",
        Skipped = "skipped",
        Fails = "fails",
        Later = "later",
    }
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct PlannedRequest {
    pub service: ServiceName,
    pub method: String,
    pub path: String,
    /// The body; for `GET` the query.
    #[serde(default, skip_serializing_if = "Json::is_null")]
    pub body: Json,
}
