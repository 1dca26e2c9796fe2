//! The messages between parents, children and the engine. The serialized names are stored.

use std::ops::Not;

use expr::Json;
use serde::{Deserialize, Serialize};
use workflow_api::children::Parent;
use workflow_api::{StepId, WorkflowId};

use super::scope::Scope;
use crate::model::key_prefix::KeyPrefix;

/// A child's link to the step that started it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ParentLink {
    pub(crate) workflow: WorkflowId,
    /// The ancestor that has no parent.
    pub(crate) root: WorkflowId,
    pub(crate) step: usize,
    pub(crate) step_id: StepId,
    pub(crate) run: u32,
    /// The position of an item in its list.
    pub(crate) index: Option<usize>,
    /// The step's limit for a child workflow, beside that of the child's document.
    pub(crate) timeout_ms: Option<u64>,
    /// The turn of the latest order; 0 before the first.
    pub(crate) turn: u32,
    /// The prefix of the step, until an item has read its list and derived its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) list_prefix: Option<KeyPrefix>,
}

impl From<&ParentLink> for Parent {
    fn from(link: &ParentLink) -> Self {
        Self { workflow_id: link.workflow.clone(), step: link.step_id.clone(), index: link.index }
    }
}

/// A command from a parent to a child.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Order {
    pub(crate) turn: u32,
    pub(crate) action: Action,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Action {
    /// Begin. After a retry of the parent, go on as a retried workflow does.
    Run,
    /// Stop and compensate, unless it has ended.
    Cancel,
    /// Compensate although it has completed.
    Undo,
    /// A person's decision about the parent's step, for the steps of the child that need one. It begins no turn.
    Retry,
    Skip,
}

/// A child's report of its state to its parent. A later report replaces one that has not arrived.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Report {
    pub(crate) child: WorkflowId,
    pub(crate) step: usize,
    pub(crate) run: u32,
    /// 0 for a child workflow.
    pub(crate) index: usize,
    pub(crate) turn: u32,
    pub(crate) standing: ChildState,
    /// It fails because the tree has reached a limit.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(crate) is_over_limit: bool,
    /// The effect of one of its steps may remain.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(crate) has_possible_effects: bool,
    /// The first warnings of its steps.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) warnings: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ChildState {
    Open {
        /// Why it will not complete, if that is certain.
        failure: Option<String>,
        /// Why a person has to decide.
        needs: Option<String>,
    },
    Completed {
        can_undo: bool,
        result_bytes: usize,
    },
    Failed(String),
    Cancelled(String),
}

/// The events of parents and children.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum ChildEvent {
    /// An order of the parent has arrived.
    Ordered(Order),
    /// The queue has abandoned the job of an order, with this reason.
    OrderAbandoned(Order, String),
    /// A report of a child has arrived.
    Reported(Report),
    /// The reply to [`ChildCommand::StoreScope`]: the number of items, or why they may not start.
    ScopeStored(usize, Result<usize, String>),
    /// The reply to [`ChildCommand::StartWorkflow`]: the child, or why it may not start.
    WorkflowStarted(usize, Result<StartedChild, String>),
    /// The reply to [`ChildCommand::Collect`]: a result for each child in order, null for one that failed.
    Collected(usize, Vec<Json>),
    /// A limit of the tree keeps this step from starting. This event replaces the reply to its command, or its call.
    Rejected(usize, String),
    /// The previous event has taken the data of the tree over its limit.
    DataLimitExceeded(String),
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct StartedChild {
    pub(crate) id: WorkflowId,
    /// Probable mistakes in its input.
    pub(crate) warnings: Vec<String>,
}

/// The commands of parents and children. Those with a reply get it within the same transaction.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum ChildCommand {
    StoreScope {
        step: usize,
        scope: Scope,
    },
    /// Create the item, unless this run of the step has it already, and order it to run.
    StartItem {
        step: usize,
        index: usize,
        turn: u32,
    },
    /// The same for a child workflow.
    StartWorkflow {
        step: usize,
        input: Json,
        turn: u32,
    },
    Order {
        step: usize,
        index: usize,
        order: Order,
    },
    Collect {
        step: usize,
    },
    /// Report to the parent. If the child has ended, keep `result` for [`Self::Collect`].
    Report {
        report: Report,
        result: Json,
    },
}
