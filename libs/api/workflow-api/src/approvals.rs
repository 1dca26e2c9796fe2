//! `/workflows/approvals`: the human tasks that wait for a decision.

use clock::Timestamp;
use expr::Json;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::children::Parent;
use crate::document::Role;
use crate::ids::{DefinitionId, StepId, WorkflowId};

/// The largest and the default page size.
pub const APPROVALS_MAX: usize = 100;

#[derive(Debug, Deserialize, JsonSchema)]
pub struct ApprovalQuery {
    #[schemars(range(min = 1, max = APPROVALS_MAX), extend("default" = APPROVALS_MAX))]
    pub limit: Option<i64>,
    /// The `next` of the previous page.
    pub after: Option<String>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Approvals")]
pub struct ApprovalList {
    /// The number of tasks on this page. A page of large workflows has fewer than `limit`.
    pub count: usize,
    /// The number of tasks on all pages.
    pub total: usize,
    /// Oldest first.
    pub items: Vec<Approval>,
    /// The `after` of the next page, or null on the last one.
    pub next: Option<String>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Approval {
    pub workflow_id: WorkflowId,
    pub step: StepId,
    pub definition: DefinitionId,
    pub business_key: Option<String>,
    pub parent: Option<Parent>,
    #[serde(flatten)]
    pub task: HumanTask,
    /// Whether the sender of this request has the role.
    pub may_decide: bool,
    pub input: Json,
    /// The element of the list, if the task is part of a `for_each`.
    pub item: Option<Json>,
    pub since: Timestamp,
    /// The step fails if there is no decision by then.
    pub expires_at: Timestamp,
}

/// What a human task asks.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct HumanTask {
    pub question: Option<String>,
    /// Any but the first fails the step.
    pub options: Vec<String>,
    pub role: Role,
}
