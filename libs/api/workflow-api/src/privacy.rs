//! The deletion of one workflow, and the export and erasure of what is stored about a person.

use clock::Timestamp;
use expr::Json;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::attempts::Attempt;
use crate::ids::{EventId, StepId, WorkflowId};
use crate::search_key::SearchKey;
use crate::workflows::Details;

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct DeletedWorkflow {
    pub deleted: WorkflowId,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ExportRequest {
    /// The person, as the `data_subject` of workflows and events names them.
    #[schemars(with = "SearchKey")]
    pub data_subject: Json,
    /// The `next` of the previous page.
    pub after: Option<String>,
}

/// One page of what is stored about a person: first the workflows, oldest first, and then the events.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Export {
    pub data_subject: String,
    /// Items and child workflows have entries of their own.
    pub workflows: Vec<Details>,
    /// The requests of their steps, with the responses.
    pub attempts: Vec<StepAttempts>,
    pub events: Vec<ExportedEvent>,
    /// The `after` of the next page, or null on the last one.
    pub next: Option<String>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct StepAttempts {
    pub workflow_id: WorkflowId,
    pub step: StepId,
    pub attempts: Vec<Attempt>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ExportedEvent {
    pub id: EventId,
    pub event: String,
    pub key: String,
    pub data: Json,
    pub received_at: Timestamp,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct EraseRequest {
    /// The person, as the `data_subject` of workflows and events names them.
    #[schemars(with = "SearchKey")]
    pub data_subject: Json,
    /// Only count.
    #[serde(default)]
    pub dry_run: bool,
}

/// A workflow counts once with all its items and child workflows.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Erased {
    /// The workflows about the person.
    pub matched: usize,
    /// Those that were deleted.
    pub erased: usize,
    /// Those that were kept because they have not ended. Cancel them or wait, and repeat the request.
    pub running: usize,
    /// Up to 1,000 of them.
    pub running_ids: Vec<WorkflowId>,
    /// The events that name the person. They are deleted unless this is a dry run.
    pub events: usize,
}
