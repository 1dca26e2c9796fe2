//! Sets and sums over all steps. They are updated with each change, so no event has to visit every step.

use std::collections::BTreeSet;

use workflow_api::StepStatus;
use workflow_document::definition::{Definition, Kind};

use super::graph::Graph;
use super::step_set::StepSet;
use super::step_state::StepState;

#[derive(Debug, Clone, Default)]
pub(super) struct Summary {
    pub(super) graph: Graph,
    /// The steps that have not ended.
    pub(super) open: StepSet,
    pub(super) running: StepSet,
    /// The running steps that do not wait by design.
    pub(super) working: StepSet,
    /// The steps that need a decision.
    pub(super) deciding: StepSet,
    /// The steps that the next undo has to wait for.
    pub(super) busy: StepSet,
    /// The steps that have started, by that time.
    pub(super) started: StepSet<i64>,
    /// The steps that have a position in completion order, by that position.
    pub(super) ordered: StepSet<u32>,
    /// The steps whose effect has not been undone, in completion order.
    pub(super) effects: StepSet<u32>,
    /// The length of all results as JSON.
    pub(super) results_bytes: usize,
    result_bytes: Vec<usize>,
    /// The size of all data of the steps, including their results.
    pub(super) data_bytes: usize,
    step_bytes: Vec<usize>,
    /// Whether the document has a `for_each` or a child workflow.
    pub(super) has_children: bool,
}

impl Summary {
    /// A summary that has yet to be updated with every step.
    pub(super) fn new(definition: &Definition) -> Self {
        Self {
            graph: Graph::new(definition),
            result_bytes: vec![0; definition.steps.len()],
            step_bytes: vec![0; definition.steps.len()],
            has_children: definition.steps.iter().any(|step| matches!(step.kind, Kind::ForEach(_) | Kind::Workflow(_))),
            ..Self::default()
        }
    }

    pub(super) fn update(&mut self, definition: &Definition, states: &[StepState], stale: BTreeSet<usize>) {
        for &number in &stale {
            let state = &states[number];
            let (is_running, is_deciding) = (state.status == StepStatus::Running, state.needs.is_some());
            let is_wait = definition.steps[number].kind.is_wait();
            self.open.include(number, !state.status.has_ended());
            self.running.include(number, is_running);
            self.working.include(number, is_running && !is_wait);
            self.deciding.include(number, is_deciding);
            self.busy.include(number, is_running || state.is_undoing || is_deciding);
            self.started.set(number, state.started_at.map(|at| at.as_millis()));
            self.ordered.set(number, (state.order > 0).then_some(state.order));
            self.effects.set(number, state.has_effect.then_some(state.order));
            let bytes = state.result.to_string().len();
            self.results_bytes = self.results_bytes + bytes - self.result_bytes[number];
            self.result_bytes[number] = bytes;
            let bytes = bytes + state.other_bytes();
            self.data_bytes = self.data_bytes + bytes - self.step_bytes[number];
            self.step_bytes[number] = bytes;
        }
        self.graph.update(definition, states, stale);
    }
}
