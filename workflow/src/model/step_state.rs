//! The state of one step. It is stored as JSON, so the names of its fields are fixed.

use std::ops::Not;

use clock::Timestamp;
use expr::{Json, Values};
use serde::{Deserialize, Serialize};
use workflow_api::StepStatus;
use workflow_document::definition::Step;

use super::children::tracker::ChildTracker;

/// Most warnings that are kept for one run of a step.
pub(crate) const WARNINGS_MAX: usize = 5;
/// Most bytes that the record of an attempt keeps of a body.
pub(super) const BODY_MAX: usize = 8 * 1024;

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
    /// If it has ended late, as after a downtime: when it would have ended.
    #[serde(skip_serializing_if = "Option::is_none", with = "clock::millis::option")]
    pub(crate) due_at: Option<Timestamp>,
    #[serde(skip_serializing_if = "Json::is_null")]
    pub(crate) result: Json,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) error: Option<String>,
    /// The step's position in completion order, from 1. Steps are undone in reverse order.
    #[serde(skip_serializing_if = "is_zero")]
    pub(crate) order: u32,
    /// The step is optional, and was skipped because its own condition was false.
    #[serde(skip_serializing_if = "Not::not")]
    pub(crate) is_waived: bool,
    /// The call took effect and has not been undone.
    #[serde(skip_serializing_if = "Not::not")]
    pub(crate) has_effect: bool,
    /// The effect stayed, because the condition of its undo did not hold. After a retry, that may change.
    #[serde(skip_serializing_if = "Not::not")]
    pub(crate) has_kept_effect: bool,
    /// The call took effect, but its result is not known.
    #[serde(skip_serializing_if = "Not::not")]
    pub(crate) has_lost_result: bool,
    /// Since when a call may have taken effect although there was no clear response.
    #[serde(skip_serializing_if = "Option::is_none", with = "clock::millis::option")]
    pub(crate) unclear_since: Option<Timestamp>,
    /// The status of an attempt that may have hidden an effect, until the step ends.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) server_error: Option<u16>,
    /// The step has failed, and its call is repeated only to learn whether it took effect, or it waits for its children to end.
    #[serde(skip_serializing_if = "Not::not")]
    pub(crate) seeks_outcome: bool,
    /// The step's undo is in progress.
    #[serde(skip_serializing_if = "Not::not")]
    pub(crate) is_undoing: bool,
    /// The number of undos that were rejected or failed.
    #[serde(skip_serializing_if = "is_zero")]
    pub(crate) undos: u32,
    /// Why a person has to decide.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) needs: Option<String>,
    /// The question of a human task.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) question: Option<String>,
    /// After a retry, the time from which events count for this step.
    #[serde(skip_serializing_if = "Option::is_none", with = "clock::millis::option")]
    pub(crate) events_since: Option<Timestamp>,
    /// The warnings of its expressions and its service.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) warnings: Vec<String>,
    /// Its items or its child workflow.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) children: Option<Box<ChildTracker>>,
    /// The size of its request, or of what its children were given. Only trees count it.
    #[serde(skip_serializing_if = "is_zero")]
    pub(crate) held_bytes: usize,
}

impl StepState {
    /// The size of its data other than the result. Of a request that has ended, only the record of the attempt remains.
    pub(super) fn other_bytes(&self) -> usize {
        let is_released = self.status.has_ended() && self.children.is_none();
        let held = if is_released { self.held_bytes.min(BODY_MAX) } else { self.held_bytes };
        let texts = self.warnings.iter().chain(&self.error).chain(&self.question);
        held + texts.map(String::len).sum::<usize>()
    }

    /// Whether a warning is new, and there is room for it.
    pub(crate) fn takes_warning(&self, text: &str) -> bool {
        self.warnings.len() < WARNINGS_MAX && self.warnings.iter().all(|known| known != text)
    }

    /// Whether the step has failed and its `on_failure` does not tolerate that.
    pub(super) fn has_failed(&self, step: &Step) -> bool {
        (self.status == StepStatus::Failed || self.seeks_outcome) && !step.may_fail
    }

    /// Whether the steps that depend on it can go on: it has completed, or was waived.
    pub(super) fn has_passed(&self) -> bool {
        self.status == StepStatus::Completed || self.is_waived
    }

    /// The value of `steps.ID` in expressions.
    pub(super) fn values(&self) -> Values {
        let result = Values::from_json(&self.result);
        let (status, error) = (Values::new(&self.status), Values::new(&self.error));
        Values::object([("status", status), ("error", error), ("output", result.clone()), ("result", result)])
    }
}

pub(super) fn is_zero<T: Default + PartialEq>(number: &T) -> bool {
    *number == T::default()
}
