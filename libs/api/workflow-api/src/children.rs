//! The workflows that a step starts: the items of a `for_each`, and child workflows.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::{StepId, WorkflowId};
use crate::page::{LIMIT_DEFAULT, LIMIT_MAX};
use crate::status::{StatusFilter, WorkflowStatus};

/// The step that started an item or a child workflow.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Parent {
    pub workflow_id: WorkflowId,
    pub step: StepId,
    /// The item's position in the list, from 0. A child workflow has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub index: Option<usize>,
}

/// How many items of a `for_each` are in each state. All but `needs_decision` add up to `total`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ItemCounts {
    pub total: usize,
    /// Not started.
    pub pending: usize,
    /// Running, waiting, or being undone.
    pub running: usize,
    pub completed: usize,
    pub failed: usize,
    /// Stopped or undone by the parent.
    pub cancelled: usize,
    /// Those of `running` that a person has to retry or skip.
    pub needs_decision: usize,
}

#[derive(Debug, Deserialize, JsonSchema)]
pub struct ItemsQuery {
    // Text, so that the error for an unknown status can name the parameter and list the choices.
    #[schemars(extend("enum" = ItemsQuery::statuses()))]
    pub status: Option<String>,
    #[schemars(range(min = 1, max = LIMIT_MAX), extend("default" = LIMIT_DEFAULT))]
    pub limit: Option<i64>,
    /// The `next` of the previous page.
    pub after: Option<u16>,
}

impl ItemsQuery {
    #[must_use]
    pub fn statuses() -> Vec<&'static str> {
        let filters = StatusFilter::all().filter(|filter| *filter != StatusFilter::Stuck);
        filters.map(StatusFilter::name).collect()
    }
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Items")]
pub struct ItemList {
    /// The items that have started, in the order of the list.
    pub items: Vec<ItemSummary>,
    /// The `after` of the next page, or null on the last one.
    pub next: Option<usize>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ItemSummary {
    pub index: usize,
    pub workflow_id: WorkflowId,
    pub status: WorkflowStatus,
    pub needs_decision: bool,
    /// Why it failed or was cancelled.
    pub reason: Option<String>,
}
