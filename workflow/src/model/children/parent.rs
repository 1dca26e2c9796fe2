//! The rules of a step that has children.

use expr::{Json, Values};
use text::shorten;
use workflow_api::document::ITEMS_MAX;
use workflow_api::{StepStatus, WorkflowId};
use workflow_document::definition::{ChildWorkflow, ForEach, Kind};
use workflow_document::size::{INPUT_MAX, check_size, memory_bytes};

use super::limits::STEP_BYTES;
use super::messages::{Action, ChildCommand, ChildEvent, ChildState, Order, Report};
use super::scope::Scope;
use super::tracker::{ChildTracker, Phase, Stage};
use crate::model::evaluate::StepError;
use crate::model::event::Command;
use crate::model::machine::{Machine, RESULTS_MAX};
use crate::model::start::REQUESTS_MAX;
use crate::model::step_state::StepState;

/// Most characters of a value, or of a child's reason, that a message quotes.
const QUOTED_MAX: usize = 400;

impl Machine<'_> {
    pub(in crate::model) fn handle_child_event(&mut self, event: ChildEvent) {
        match event {
            ChildEvent::Ordered(order) => self.handle_order(order),
            ChildEvent::OrderAbandoned(order, reason) => self.order_abandoned(order, &reason),
            ChildEvent::Reported(report) => self.reported(report),
            ChildEvent::ScopeStored(step, _) if self.state.steps[step].status != StepStatus::Running => {}
            ChildEvent::ScopeStored(step, Ok(total)) => self.start_items(step, total),
            ChildEvent::ScopeStored(step, Err(error)) => self.fail(step, &error),
            ChildEvent::WorkflowStarted(step, Ok(child)) => {
                self.tracker(step).child = Some(child.id);
                child.warnings.into_iter().for_each(|text| self.warn(step, text));
            }
            ChildEvent::WorkflowStarted(step, Err(error)) => {
                self.tracker(step).phases.0[0] = Phase::Failed;
                self.child_failed(step, format!("its workflow did not start: {error}"));
                self.advance_children(step);
            }
            ChildEvent::Collected(step, results) => self.collected(step, Some(results)),
            ChildEvent::Rejected(step, error) => self.step_rejected(step, &error),
            ChildEvent::DataLimitExceeded(reason) => self.data_limit_exceeded(&reason),
        }
    }

    fn tracker(&mut self, step: usize) -> &mut ChildTracker {
        self.state.steps[step].children.get_or_insert_default()
    }

    pub(super) fn command(&mut self, command: ChildCommand) {
        self.commands.push(Command::Children(Box::new(command)));
    }

    fn order(&mut self, step: usize, index: usize, action: Action) {
        let turn = self.tracker(step).turn;
        let order = Order { turn, action };
        self.command(ChildCommand::Order { step, index, order });
    }

    /// Starts a `for_each`. If the step still has its children after a retry, their list is not evaluated again.
    pub(in crate::model) fn start_for_each(
        &mut self,
        step: usize,
        each: &ForEach,
        values: &Values,
    ) -> Result<(), StepError> {
        if let Some(total) = self.state.steps[step].children.as_ref().map(|tracker| tracker.total) {
            self.start_items(step, total);
            return Ok(());
        }
        let list = self.evaluate(step, "for_each", || each.list.render(values))?;
        check_size("for_each", &list, RESULTS_MAX)?;
        let list = match list {
            Json::Array(list) if list.len() <= ITEMS_MAX => list,
            Json::Array(list) => {
                let issue = format!("{} items; expected at most {ITEMS_MAX}", list.len());
                return Err(StepError::new("for_each", issue));
            }
            other => {
                let issue = format!("{}; expected a list", shortened(&other.to_string()));
                return Err(StepError::new("for_each", issue));
            }
        };
        let steps = self.definition.steps.iter().zip(&self.state.steps);
        let ended = steps.filter(|(_, state)| state.status.has_ended()).map(|(step, state)| {
            let readable = StepState {
                status: state.status,
                result: state.result.clone(),
                error: state.error.clone(),
                ..StepState::default()
            };
            (step.id.clone(), readable)
        });
        let (input, steps) = (self.state.input().clone(), ended.collect());
        let scope = Scope { list, input, scheduled_at: self.state.scheduled_at, steps };
        self.reserve("for_each", scope.memory_bytes())?;
        self.hold(step, || scope.stored_bytes() + scope.list.len() * each.body.steps.len() * STEP_BYTES);
        self.command(ChildCommand::StoreScope { step, scope });
        Ok(())
    }

    pub(in crate::model) fn start_workflow(
        &mut self,
        step: usize,
        child: &ChildWorkflow,
        values: &Values,
    ) -> Result<(), StepError> {
        let input = self.evaluate(step, "input", || child.input.render(values))?;
        check_size("input", &input, INPUT_MAX)?;
        self.reserve("input", memory_bytes(&input))?;
        self.hold(step, || input.to_string().len());
        let tracker = self.begin_run(step, 1);
        tracker.phases.0.push(Phase::Open);
        let turn = tracker.turn;
        self.command(ChildCommand::StartWorkflow { step, input, turn });
        Ok(())
    }

    /// Counts data that this event's transaction has to store.
    fn reserve(&mut self, field: &str, bytes: usize) -> Result<(), StepError> {
        if self.requests_bytes + bytes > REQUESTS_MAX {
            let issue = format!("the data of the steps that start together takes more than {REQUESTS_MAX} bytes");
            return Err(StepError::new(field, issue));
        }
        self.requests_bytes += bytes;
        Ok(())
    }

    fn start_items(&mut self, step: usize, total: usize) {
        self.begin_run(step, total);
        self.advance_children(step);
    }

    /// Begins a turn in which every child is ordered to run. One that completed in an earlier turn only reports that again.
    fn begin_run(&mut self, step: usize, total: usize) -> &mut ChildTracker {
        let tracker = self.tracker(step);
        *tracker = ChildTracker { total, turn: tracker.turn + 1, ..ChildTracker::default() };
        tracker
    }

    fn reported(&mut self, report: Report) {
        let (step, index) = (report.step, report.index);
        let state = &self.state.steps[step];
        let is_awaited =
            |tracker: &ChildTracker| tracker.turn == report.turn && tracker.phases.0.get(index) == Some(&Phase::Open);
        if state.run != report.run || !state.children.as_deref().is_some_and(is_awaited) {
            return;
        }
        if report.has_possible_effects {
            self.state.possible_effects.add(&self.definition.steps[step].id);
        }
        let name = self.child_name(step, index, &report.child);
        for text in report.warnings.iter().map(|text| shortened(text)) {
            // Items share their mistakes, so only the first one with each is named.
            if !self.state.steps[step].warnings.iter().any(|known| known.ends_with(&text)) {
                self.warn(step, format!("{name}: {text}"));
            }
        }
        let tracker = self.tracker(step);
        let is_running = tracker.stage == Stage::Run;
        tracker.blocked.remove(&index);
        let (phase, failure) = match report.standing {
            ChildState::Open { failure, needs } => {
                let needs = needs.map(|needs| (index, format!("{name}: {}", shortened(&needs))));
                tracker.blocked.extend(needs);
                (Phase::Open, failure)
            }
            ChildState::Completed { can_undo, result_bytes } => {
                tracker.result_bytes += result_bytes;
                (if can_undo { Phase::Undoable } else { Phase::Completed }, None)
            }
            ChildState::Cancelled(_) if !is_running => (Phase::Cancelled, None),
            ChildState::Failed(reason) | ChildState::Cancelled(reason) => (Phase::Failed, Some(reason)),
        };
        tracker.phases.0[index] = phase;
        self.state.steps[step].needs = tracker.needs();
        if let Some(reason) = failure {
            let error = format!("{name}: {}", shortened(&reason));
            if report.is_over_limit && is_running {
                self.fail_children(step, error.clone());
                self.fail_tree(&self.failure_reason(step, &error));
            } else {
                self.child_failed(step, error);
            }
        } else if is_running && !self.definition.steps[step].may_fail && !self.results_fit(step) {
            // Further items would only add to what has to be undone.
            self.fail_children(step, results_too_large());
        }
        self.advance_children(step);
    }

    /// Whether there is room for the results that the children of a step have reported.
    fn results_fit(&mut self, step: usize) -> bool {
        self.tracker(step).result_bytes + self.summary().results_bytes <= RESULTS_MAX
    }

    fn child_name(&self, step: usize, index: usize, child: &WorkflowId) -> String {
        match self.definition.steps[step].kind {
            Kind::ForEach(_) => format!("item {index} (workflow {child})"),
            _ => format!("workflow {child}"),
        }
    }

    fn child_failed(&mut self, step: usize, error: String) {
        let definition = &self.definition.steps[step];
        if definition.may_fail && matches!(definition.kind, Kind::ForEach(_)) {
            self.tracker(step).failure.get_or_insert(error);
        } else {
            self.fail_children(step, error);
        }
    }

    /// The step has failed from now on, but it ends only when its children have.
    pub(super) fn fail_children(&mut self, step: usize, error: String) {
        if self.cancel_open_children(step) {
            let state = &mut self.state.steps[step];
            (state.seeks_outcome, state.error) = (true, Some(error));
        }
    }

    /// Stops a running step: its open children are cancelled, and then its completed ones are undone.
    pub(in crate::model) fn stop_children(&mut self, step: usize) {
        if self.cancel_open_children(step) {
            self.advance_children(step);
        }
    }

    /// False if the step is being stopped already.
    fn cancel_open_children(&mut self, step: usize) -> bool {
        let tracker = self.tracker(step);
        if tracker.stage != Stage::Run {
            return false;
        }
        (tracker.stage, tracker.turn) = (Stage::Cancel, tracker.turn + 1);
        for index in tracker.open() {
            self.order(step, index, Action::Cancel);
        }
        true
    }

    /// Begins to undo the children of a step that has ended.
    pub(in crate::model) fn undo_children(&mut self, step: usize) {
        self.state.steps[step].is_undoing = true;
        self.begin_undo(step);
    }

    fn begin_undo(&mut self, step: usize) {
        let tracker = self.tracker(step);
        (tracker.stage, tracker.turn) = (Stage::Undo(tracker.phases.0.len()), tracker.turn + 1);
        self.advance_children(step);
    }

    /// Sends the orders that are due, or ends the stage.
    pub(super) fn advance_children(&mut self, step: usize) {
        let max_parallel = match &self.definition.steps[step].kind {
            Kind::ForEach(each) => each.max_parallel,
            _ => 1,
        };
        let tracker = self.tracker(step);
        let (open, started, turn) = (tracker.count(Phase::Open), tracker.phases.0.len(), tracker.turn);
        match tracker.stage {
            Stage::Run if open == 0 && started == tracker.total => {
                if self.results_fit(step) {
                    self.command(ChildCommand::Collect { step });
                } else {
                    self.collected(step, None);
                }
            }
            Stage::Run => {
                let end = tracker.total.min(started + max_parallel - open);
                tracker.phases.0.resize(end, Phase::Open);
                for index in started..end {
                    self.command(ChildCommand::StartItem { step, index, turn });
                }
            }
            Stage::Cancel | Stage::Undo(_) if open > 0 => {}
            Stage::Cancel => self.begin_undo(step),
            Stage::Undo(left) => {
                let last = tracker.phases.0[..left].iter().rposition(|phase| *phase == Phase::Undoable);
                let Some(index) = last else {
                    return self.children_undone(step);
                };
                (tracker.stage, tracker.phases.0[index]) = (Stage::Undo(index), Phase::Open);
                self.order(step, index, Action::Undo);
            }
        }
    }

    fn children_undone(&mut self, step: usize) {
        let has_undone = self.tracker(step).count(Phase::Cancelled) > 0;
        let state = &mut self.state.steps[step];
        if state.is_undoing {
            (state.is_undoing, state.has_effect, state.has_kept_effect) = (false, false, !has_undone);
            if has_undone {
                state.status = StepStatus::Compensated;
            }
        } else if state.seeks_outcome {
            self.end_step(step, StepStatus::Failed);
        } else {
            self.end_step(step, StepStatus::Cancelled);
        }
    }

    /// Ends a step whose children have all ended. `None`: their results are too large to be read.
    fn collected(&mut self, step: usize, results: Option<Vec<Json>>) {
        let tracker = self.tracker(step);
        // An earlier event of the same transaction may have stopped the step.
        if tracker.stage != Stage::Run {
            return;
        }
        let (failed, total, has_effect) =
            (tracker.count(Phase::Failed), tracker.total, tracker.count(Phase::Undoable) > 0);
        let failure = tracker.failure.take();
        match (results, &self.definition.steps[step].kind) {
            (Some(results), Kind::ForEach(_)) => self.complete_if_expected(step, Json::Array(results)),
            (Some(mut results), _) => self.complete_if_expected(step, results.pop().unwrap_or_default()),
            (None, _) => {
                // Completing the step gives it a position in the undo order.
                self.complete(step, Json::Null);
                self.fail(step, &results_too_large());
            }
        }
        self.state.steps[step].has_effect = has_effect;
        if let Some(first) = failure {
            let also = self.state.steps[step].error.as_ref().map(|error| format!("; {error}")).unwrap_or_default();
            self.fail(step, &format!("{failed} of {total} items failed; first {first}{also}"));
        }
    }

    /// Passes a person's decision about a step on to its children that need one. False if there are none.
    pub(in crate::model) fn forward_decision(&mut self, step: usize, action: Action) -> bool {
        let state = &mut self.state.steps[step];
        let Some(tracker) = state.children.as_mut().filter(|tracker| !tracker.blocked.is_empty()) else {
            return false;
        };
        let blocked = std::mem::take(&mut tracker.blocked);
        state.needs = None;
        for index in blocked.into_keys() {
            self.order(step, index, action);
        }
        true
    }
}

fn results_too_large() -> String {
    format!("the results of this workflow have more than {RESULTS_MAX} bytes; keep less with output")
}

/// Leaves out the middle, because a reason that has passed through many parents has its cause at the end.
fn shortened(text: &str) -> String {
    shorten::middle(text, QUOTED_MAX / 4, QUOTED_MAX * 3 / 4)
}
