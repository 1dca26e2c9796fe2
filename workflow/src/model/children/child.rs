//! The rules of a workflow that has a parent, and the result of any workflow.

use std::time::Duration;

use expr::Json;
use workflow_api::{StepStatus, WorkflowStatus};
use workflow_document::size::check_size;

use super::messages::{Action, ChildCommand, ChildEvent, ChildState, Order, Report};
use crate::model::evaluate::StepError;
use crate::model::event::{Command, Event};
use crate::model::machine::{Machine, RESULTS_MAX};
use crate::model::step_state::WARNINGS_MAX;

impl Machine<'_> {
    /// How long the workflow may run.
    pub(in crate::model) fn timeout(&self) -> Duration {
        let limit = self.state.parent.as_ref().and_then(|parent| parent.timeout_ms);
        limit.map_or(Duration::MAX, Duration::from_millis).min(self.definition.timeout)
    }

    /// Whether an order is still valid. If it begins a turn, later reports belong to that turn.
    fn accept(&mut self, order: Order) -> bool {
        let Some(parent) = self.state.parent.as_mut().filter(|parent| parent.turn <= order.turn) else {
            return false;
        };
        if !matches!(order.action, Action::Retry | Action::Skip) {
            parent.turn = order.turn;
        }
        true
    }

    pub(super) fn handle_order(&mut self, order: Order) {
        use WorkflowStatus::{Cancelled, Completed, Failed, Pending, Running};
        // A person may cancel a child before its first order arrives. That order is no retry.
        let is_first = self.state.parent.as_ref().is_some_and(|parent| parent.turn == 0);
        if !self.accept(order) {
            return;
        }
        let deciding: Vec<usize> = self.summary().deciding.iter().collect();
        match (order.action, self.state.status) {
            (Action::Run, Pending) => {
                self.begin();
                self.check_item_condition();
            }
            (Action::Run, Failed | Cancelled) if !is_first => {
                self.restart();
                self.check_item_condition();
            }
            (Action::Cancel, Pending | Running) => self.begin_compensation(Cancelled, "its parent stopped it"),
            (Action::Undo, Completed) => {
                if (0..self.state.steps.len()).any(|step| self.is_undo_due(step)) {
                    self.reopen();
                }
            }
            (Action::Retry, _) => deciding.into_iter().for_each(|step| self.repeat(step)),
            (Action::Skip, _) => deciding.into_iter().for_each(|step| self.skip(step)),
            (Action::Run | Action::Cancel | Action::Undo, _) => {}
        }
    }

    /// The order cannot be carried out, but the parent waits for a report. A person decides before anything is undone.
    pub(super) fn order_abandoned(&mut self, order: Order, reason: &str) {
        if !self.accept(order) {
            return;
        }
        if order.action == Action::Undo && self.state.status == WorkflowStatus::Completed {
            self.reopen();
        }
        self.job_abandoned(None, reason);
    }

    /// Begins the compensation of a completed workflow.
    fn reopen(&mut self) {
        (self.state.ended_at, self.state.output) = (None, Json::Null);
        self.begin_compensation(WorkflowStatus::Cancelled, "its parent undid it");
    }

    /// Whether compensation would undo a step. A child without such a step stays completed.
    fn is_undo_due(&mut self, step: usize) -> bool {
        self.can_undo(step) && self.undo_condition_holds(step).unwrap_or(true)
    }

    /// Skips the steps of an item for which the condition of its `for_each` is false.
    fn check_item_condition(&mut self) {
        let Some(condition) = self.definition.item.as_ref().and_then(|item| item.condition.as_ref()) else {
            return;
        };
        let (first, values) = (self.definition.sorted[0], self.values());
        match self.evaluate(first, "condition", || condition.evaluate(&values)) {
            Ok(true) => {}
            Ok(false) => {
                let open: Vec<usize> = self.summary().open.iter().collect();
                open.into_iter().for_each(|step| self.end_step(step, StepStatus::Skipped));
                self.end(WorkflowStatus::Completed);
            }
            Err(error) => self.begin_compensation(WorkflowStatus::Failed, &error.to_string()),
        }
    }

    /// Completes the workflow once all steps have ended. It fails if it has no usable result.
    pub(in crate::model) fn finish(&mut self) {
        match self.output() {
            Ok(output) => {
                self.state.output = output;
                self.end(WorkflowStatus::Completed);
            }
            Err(error) => self.begin_compensation(WorkflowStatus::Failed, &error.to_string()),
        }
    }

    /// The value of `output`. Without one, a child has the results of its steps, and another workflow has none.
    fn output(&mut self) -> Result<Json, StepError> {
        let output = match &self.definition.output {
            Some(template) => {
                let values = self.values().with("result", &self.results());
                let last = self.state.steps.len() - 1;
                self.evaluate(last, "output", || template.render(&values))?
            }
            None if self.state.parent.is_some() => self.results(),
            None => return Ok(Json::Null),
        };
        check_size("output", &output, RESULTS_MAX)?;
        Ok(output)
    }

    fn results(&self) -> Json {
        if self.definition.item.as_ref().is_some_and(|item| item.is_one_step) {
            return self.state.steps[0].result.clone();
        }
        let steps = self.definition.steps.iter().zip(&self.state.steps);
        Json::Object(steps.map(|(step, state)| (step.id.to_string(), state.result.clone())).collect())
    }

    /// This workflow's state as its parent knows it before an event. `None` if the parent waits for a report, or there is no parent.
    pub(in crate::model) fn state_known_to_parent(&self, event: &Event) -> Option<ChildState> {
        let Event::Children(ChildEvent::Ordered(order) | ChildEvent::OrderAbandoned(order, _)) = event else {
            return self.child_state();
        };
        matches!(order.action, Action::Run | Action::Undo).then_some(ChildState::Open { failure: None, needs: None })
    }

    /// `None` if there is no parent.
    fn child_state(&self) -> Option<ChildState> {
        self.state.parent.as_ref()?;
        let reason = self.state.reason.clone();
        Some(match self.state.status {
            WorkflowStatus::Completed => ChildState::Completed {
                can_undo: (0..self.state.steps.len()).any(|step| self.can_undo(step)),
                result_bytes: self.state.output.to_string().len(),
            },
            WorkflowStatus::Failed => ChildState::Failed(reason.unwrap_or_default()),
            WorkflowStatus::Cancelled => ChildState::Cancelled(reason.unwrap_or_default()),
            WorkflowStatus::Pending | WorkflowStatus::Running | WorkflowStatus::Compensating => {
                let needs = self.summary().deciding.first().map(|step| {
                    let needs = self.state.steps[step].needs.as_deref().unwrap_or_default();
                    format!("step {:?}: {needs}", self.definition.steps[step].id)
                });
                ChildState::Open { failure: reason, needs }
            }
        })
    }

    /// As many warnings as the parent's step can keep.
    fn first_warnings(&self) -> Vec<String> {
        let steps = self.definition.steps.iter().zip(&self.state.steps);
        let all =
            steps.flat_map(|(step, state)| state.warnings.iter().map(|text| format!("step {:?}: {text}", step.id)));
        all.take(WARNINGS_MAX).collect()
    }

    /// Sends the parent a report if the state differs from `known`, or if an open child has a new warning.
    pub(in crate::model) fn report(&mut self, known: Option<&ChildState>) {
        let (Some(parent), Some(standing)) = (&self.state.parent, self.child_state()) else {
            return;
        };
        // A child may wait for days, so a warning does not wait for its end.
        let has_warned = self.commands.iter().any(|command| matches!(command, Command::Warn { .. }));
        if known == Some(&standing) && !(has_warned && matches!(standing, ChildState::Open { .. })) {
            return;
        }
        let report = Report {
            child: self.state.id.clone(),
            step: parent.step,
            run: parent.run,
            index: parent.index.unwrap_or(0),
            turn: parent.turn,
            standing,
            is_over_limit: self.state.is_over_limit,
            has_possible_effects: !self.state.possible_effects.is_empty(),
            warnings: self.first_warnings(),
        };
        let result = self.state.output.clone();
        self.command(ChildCommand::Report { report, result });
    }
}
