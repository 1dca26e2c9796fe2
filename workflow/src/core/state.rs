//! The state of a workflow and its steps.

use expr::{Json, Values};
use requests::chain::Chain;
use serde::{Deserialize, Serialize};

use super::document::Definition;

/// Most warnings that are kept for one run of a step.
pub(crate) const WARNINGS_MAX: usize = 5;

/// What a workflow is doing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Status {
    /// It has not begun.
    Pending,
    Running,
    /// The workflow is undoing its steps.
    Compensating,
    Completed,
    Failed,
    Cancelled,
}

impl Status {
    pub(crate) const ALL: [Self; 6] = [
        Self::Pending,
        Self::Running,
        Self::Compensating,
        Self::Completed,
        Self::Failed,
        Self::Cancelled,
    ];

    pub(crate) const ENDED: [Self; 3] = [Self::Completed, Self::Failed, Self::Cancelled];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Pending => "pending",
            Self::Running => "running",
            Self::Compensating => "compensating",
            Self::Completed => "completed",
            Self::Failed => "failed",
            Self::Cancelled => "cancelled",
        }
    }

    pub(crate) fn has_ended(self) -> bool {
        matches!(self, Self::Completed | Self::Failed | Self::Cancelled)
    }
}

/// The status of a step.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum StepStatus {
    #[default]
    Pending,
    Running,
    Completed,
    Failed,
    /// Its condition did not hold, or none of its dependencies completed.
    Skipped,
    /// Before the step ended, the workflow failed or was cancelled, or another branch won a `join: any`.
    Cancelled,
    /// The step took effect and was undone.
    Compensated,
}

/// The state of one workflow.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct State {
    pub(crate) id: String,
    pub(crate) status: Status,
    /// Whether the end of another workflow triggered this one. If so, its own end triggers none, which prevents endless chains.
    #[serde(default, skip_serializing_if = "is_false")]
    pub(crate) follows: bool,
    /// The workflows that led to this one, and itself. Calls and notifications carry it.
    #[serde(default, skip_serializing_if = "Chain::is_empty")]
    pub(crate) chain: Chain,
    /// The final status once compensation has finished.
    pub(crate) ends_as: Option<Status>,
    /// Why it failed or was cancelled.
    pub(crate) reason: Option<String>,
    pub(crate) input: Json,
    /// When the event that triggered the workflow arrived.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) triggered_at: Option<i64>,
    pub(crate) started_at: i64,
    pub(crate) ended_at: Option<i64>,
    pub(crate) steps: Vec<StepState>,
}

/// The state of one step.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct StepState {
    pub(crate) status: StepStatus,
    /// Raised only when a person lets the step run again. It is part of the idempotency key.
    pub(crate) run: u32,
    pub(crate) started_at: Option<i64>,
    pub(crate) ended_at: Option<i64>,
    #[serde(skip_serializing_if = "Json::is_null")]
    pub(crate) result: Json,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) error: Option<String>,
    /// The step's position in completion order, from 1. Steps are undone in reverse order.
    #[serde(skip_serializing_if = "is_zero")]
    pub(crate) order: u32,
    /// The call took effect and has not been undone.
    #[serde(skip_serializing_if = "is_false")]
    pub(crate) has_effect: bool,
    /// The effect stayed, because the condition of its undo did not hold. After a retry, that may change.
    #[serde(skip_serializing_if = "is_false")]
    pub(crate) has_kept_effect: bool,
    /// Since when a call may have taken effect although there was no clear answer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) unclear_since: Option<i64>,
    /// The step has failed, and its call is repeated only to learn whether it took effect.
    #[serde(skip_serializing_if = "is_false")]
    pub(crate) seeks_outcome: bool,
    /// The step's undo is in progress.
    #[serde(skip_serializing_if = "is_false")]
    pub(crate) is_undoing: bool,
    /// The number of undos that were refused or failed.
    #[serde(skip_serializing_if = "is_zero")]
    pub(crate) undos: u32,
    /// Why a person has to decide.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) needs: Option<String>,
    /// After a retry, the time from which events count for this step.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) events_since: Option<i64>,
    /// What its expressions and its service have warned of.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) warnings: Vec<String>,
}

impl StepState {
    /// Whether a warning is new, and there is room for it.
    pub(crate) fn takes_warning(&self, text: &str) -> bool {
        self.warnings.len() < WARNINGS_MAX && self.warnings.iter().all(|known| known != text)
    }
}

fn is_zero(number: &u32) -> bool {
    *number == 0
}

fn is_false(value: &bool) -> bool {
    !value
}

/// A request to a service. It is built once, so that repetitions are identical.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Request {
    pub(crate) service: String,
    pub(crate) method: String,
    pub(crate) path: String,
    /// The body; for `GET` the query.
    pub(crate) parameters: Option<Json>,
    /// The timeout of one attempt.
    pub(crate) timeout_ms: i64,
    /// Whether the service may answer 202 and report the result later by callback.
    #[serde(default, skip_serializing_if = "is_false")]
    pub(crate) calls_back: bool,
}

impl StepStatus {
    pub(crate) const ALL: [Self; 7] = [
        Self::Pending,
        Self::Running,
        Self::Completed,
        Self::Failed,
        Self::Skipped,
        Self::Cancelled,
        Self::Compensated,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Pending => "pending",
            Self::Running => "running",
            Self::Completed => "completed",
            Self::Failed => "failed",
            Self::Skipped => "skipped",
            Self::Cancelled => "cancelled",
            Self::Compensated => "compensated",
        }
    }

    pub(crate) fn has_ended(self) -> bool {
        !matches!(self, Self::Pending | Self::Running)
    }
}

impl State {
    /// A workflow that has not begun.
    pub(crate) fn new(id: &str, definition: &Definition, input: Json) -> Self {
        Self {
            id: id.to_owned(),
            status: Status::Pending,
            follows: false,
            chain: Chain::default(),
            ends_as: None,
            reason: None,
            input,
            triggered_at: None,
            started_at: 0,
            ended_at: None,
            steps: definition
                .steps
                .iter()
                .map(|_| StepState {
                    run: 1,
                    ..StepState::default()
                })
                .collect(),
        }
    }

    /// The values that expressions can read.
    pub(crate) fn values(&self, definition: &Definition) -> Values {
        let step = |(number, step): (usize, &StepState)| {
            let result = Values::from_json(&step.result);
            let status = Values::new(&step.status);
            let fields = [("status", status), ("output", result.clone()), ("result", result)];
            (definition.steps[number].id.clone(), Values::object(fields))
        };
        Values::object([
            ("input", Values::from_json(&self.input)),
            ("steps", Values::object(self.steps.iter().enumerate().map(step))),
            ("workflow", Values::object([("id", Values::new(&self.id))])),
        ])
    }

    /// The time from which events count for a step: the beginning of the workflow, unless a retry has set another.
    pub(crate) fn events_since(&self, step: usize) -> i64 {
        self.steps[step].events_since.unwrap_or_else(|| {
            let starts = self.steps.iter().filter_map(|step| step.started_at);
            starts.chain(self.triggered_at).fold(self.started_at, i64::min)
        })
    }

    /// Whether a person has to decide something.
    pub(crate) fn needs_decision(&self) -> bool {
        self.steps.iter().any(|step| step.needs.is_some())
    }
}
