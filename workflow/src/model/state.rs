//! The state of a workflow and its steps. It is stored as JSON, so the names and the order of its fields are fixed.

use std::ops::Not;

use api_common::chain::Chain;
use clock::Timestamp;
use expr::{Json, Values};
use serde::{Deserialize, Serialize};
use workflow_api::{StepStatus, WorkflowId, WorkflowStatus};

use workflow_document::definition::Definition;

/// Most warnings that are kept for one run of a step.
pub(crate) const WARNINGS_MAX: usize = 5;

/// The state of one workflow.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct State {
    pub(crate) id: WorkflowId,
    pub(crate) status: WorkflowStatus,
    /// Whether the end of another workflow triggered this one. If so, its own end triggers none, which prevents endless chains.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(crate) follows: bool,
    /// The workflows that led to this one, and itself. Calls and notifications carry it.
    #[serde(default, skip_serializing_if = "Chain::is_empty")]
    pub(crate) chain: Chain,
    /// The final status once compensation has finished.
    pub(crate) ends_as: Option<WorkflowStatus>,
    /// Why it failed or was cancelled.
    pub(crate) reason: Option<String>,
    pub(crate) input: Json,
    /// When the event that triggered the workflow arrived.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "clock::millis::option")]
    pub(crate) triggered_at: Option<Timestamp>,
    #[serde(with = "clock::millis")]
    pub(crate) started_at: Timestamp,
    #[serde(default, with = "clock::millis::option")]
    pub(crate) ended_at: Option<Timestamp>,
    pub(crate) steps: Vec<StepState>,
}

/// The state of one step.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct StepState {
    pub(crate) status: StepStatus,
    /// Raised only when a person lets the step run again. It is part of the idempotency key.
    pub(crate) run: u32,
    #[serde(default, with = "clock::millis::option")]
    pub(crate) started_at: Option<Timestamp>,
    #[serde(default, with = "clock::millis::option")]
    pub(crate) ended_at: Option<Timestamp>,
    #[serde(skip_serializing_if = "Json::is_null")]
    pub(crate) result: Json,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) error: Option<String>,
    /// The step's position in completion order, from 1. Steps are undone in reverse order.
    #[serde(skip_serializing_if = "is_zero")]
    pub(crate) order: u32,
    /// The call took effect and has not been undone.
    #[serde(skip_serializing_if = "Not::not")]
    pub(crate) has_effect: bool,
    /// The effect stayed, because the condition of its undo did not hold. After a retry, that may change.
    #[serde(skip_serializing_if = "Not::not")]
    pub(crate) has_kept_effect: bool,
    /// Since when a call may have taken effect although there was no clear answer.
    #[serde(skip_serializing_if = "Option::is_none", with = "clock::millis::option")]
    pub(crate) unclear_since: Option<Timestamp>,
    /// The step has failed, and its call is repeated only to learn whether it took effect.
    #[serde(skip_serializing_if = "Not::not")]
    pub(crate) seeks_outcome: bool,
    /// The step's undo is in progress.
    #[serde(skip_serializing_if = "Not::not")]
    pub(crate) is_undoing: bool,
    /// The number of undos that were refused or failed.
    #[serde(skip_serializing_if = "is_zero")]
    pub(crate) undos: u32,
    /// Why a person has to decide.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) needs: Option<String>,
    /// After a retry, the time from which events count for this step.
    #[serde(skip_serializing_if = "Option::is_none", with = "clock::millis::option")]
    pub(crate) events_since: Option<Timestamp>,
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

impl State {
    /// A workflow that has not begun.
    pub(crate) fn new(id: WorkflowId, definition: &Definition, input: Json) -> Self {
        Self {
            id,
            status: WorkflowStatus::Pending,
            follows: false,
            chain: Chain::default(),
            ends_as: None,
            reason: None,
            input,
            triggered_at: None,
            started_at: Timestamp::EPOCH,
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
            (definition.steps[number].id.to_string(), Values::object(fields))
        };
        Values::object([
            ("input", Values::from_json(&self.input)),
            ("steps", Values::object(self.steps.iter().enumerate().map(step))),
            ("workflow", Values::object([("id", Values::new(&self.id))])),
        ])
    }

    /// The time from which events count for a step: the beginning of the workflow, unless a retry has set another.
    pub(crate) fn events_since(&self, step: usize) -> Timestamp {
        self.steps[step].events_since.unwrap_or_else(|| {
            let starts = self.steps.iter().filter_map(|step| step.started_at);
            starts.chain(self.triggered_at).fold(self.started_at, Timestamp::min)
        })
    }

    /// Whether a person has to decide something.
    pub(crate) fn needs_decision(&self) -> bool {
        self.steps.iter().any(|step| step.needs.is_some())
    }

    pub(crate) fn ended_steps(&self) -> usize {
        self.steps.iter().filter(|step| step.status.has_ended()).count()
    }

    /// Whether all running steps wait by design: for a time, an event, a person or a polled condition.
    pub(crate) fn is_waiting(&self, definition: &Definition) -> bool {
        let steps = self.steps.iter().zip(&definition.steps);
        let mut running = steps
            .filter(|(state, _)| state.status == StepStatus::Running)
            .peekable();
        running.peek().is_some() && running.all(|(_, step)| step.kind.is_wait())
    }
}
