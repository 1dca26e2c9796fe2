//! A workflow and all its items and children are a *tree*, and share its limits. The workflow that exceeds one fails, and so does
//! each ancestor, whatever its `on_failure` says: all further items would fail too, and the root would complete without them.

use expr::Json;
use workflow_api::{StepStatus, WorkflowStatus};
use workflow_document::definition::{Definition, Kind};

use super::tracker::Phase;
use crate::model::machine::Machine;
use crate::model::state::State;

/// The approximate size of a step's state without its data, in bytes.
pub(super) const STEP_BYTES: usize = 100;
/// A workflow's data is rounded down to this, so that most transitions do not lock the count that their tree shares.
const UNIT_BYTES: usize = 4 * 1024;

impl State {
    pub(crate) fn is_in_tree(&self, definition: &Definition) -> bool {
        self.parent.is_some() || self.steps.summary(definition).has_children
    }

    /// The bytes that this workflow adds to the data of its tree. Its input, and the steps of an item, count for its parent, which stores
    /// them.
    pub(crate) fn tree_bytes(&self, definition: &Definition) -> usize {
        if !self.is_in_tree(definition) {
            return 0;
        }
        let steps = if self.is_item() { 0 } else { self.steps.len() };
        // The output is stored a second time, for the parent to collect.
        let output = 2 * self.output.to_string().len();
        let bytes = steps * STEP_BYTES + output + self.steps.summary(definition).data_bytes;
        bytes - bytes % UNIT_BYTES
    }
}

impl Machine<'_> {
    /// Notes the size of what a step stores outside the state.
    pub(in crate::model) fn hold(&mut self, step: usize, bytes: impl FnOnce() -> usize) {
        if self.state.is_in_tree(self.definition) {
            self.state.steps[step].held_bytes = bytes();
        }
    }

    /// The request, list or child workflow of a step was not stored.
    pub(super) fn step_rejected(&mut self, step: usize, error: &str) {
        let state = &mut self.state.steps[step];
        state.held_bytes = 0;
        if let Some(tracker) = &mut state.children {
            tracker.phases.0.fill(Phase::Failed);
            self.fail_children(step, error.to_owned());
            self.advance_children(step);
        } else if state.status == StepStatus::Running {
            self.fail(step, error);
        }
        self.fail_tree(&self.failure_reason(step, error));
    }

    /// The last event has taken the tree's data over its limit. Results of calls stay, because their compensations read them.
    pub(super) fn data_limit_exceeded(&mut self, reason: &str) {
        if self.state.status == WorkflowStatus::Completed {
            (self.state.status, self.state.ended_at, self.state.output) = (WorkflowStatus::Running, None, Json::Null);
        }
        // One event can reach thousands of items before their parent stops them.
        for (number, step) in self.definition.steps.iter().enumerate() {
            let state = &self.state.steps[number];
            if matches!(step.kind, Kind::Event { .. }) && state.ended_at == Some(self.now) && !state.result.is_null() {
                self.state.steps[number].result = Json::Null;
                self.fail(number, reason);
            }
        }
        self.fail_tree(reason);
    }

    /// Fails the workflow, unless it has stopped already. Its report makes the parent do the same.
    pub(super) fn fail_tree(&mut self, reason: &str) {
        if self.state.status == WorkflowStatus::Running {
            self.state.is_over_limit = true;
            self.begin_compensation(WorkflowStatus::Failed, reason);
        }
    }
}
