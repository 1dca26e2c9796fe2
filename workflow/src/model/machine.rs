//! A workflow while an event is applied, and the basic changes of its steps.

use std::cell::Ref;

use clock::Timestamp;
use expr::{Json, Values};
use workflow_api::{StepStatus, WorkflowStatus};
use workflow_document::definition::{Definition, Kind};

use super::event::{Command, JobKey, Purpose};
use super::state::State;
use super::summary::Summary;

/// Largest total size of a workflow's results, in bytes.
pub(super) const RESULTS_MAX: usize = 1024 * 1024;

/// The state that an event changes, and the commands that it has produced so far.
pub(super) struct Machine<'a> {
    pub(super) definition: &'a Definition,
    pub(super) state: &'a mut State,
    pub(super) now: Timestamp,
    pub(super) commands: Vec<Command>,
    /// The cached values for expressions. Cleared when a step ends.
    values: Option<Values>,
    /// The memory that the requests in `commands` take.
    pub(super) requests_bytes: usize,
    /// The work of the expressions that were evaluated so far.
    pub(super) work: usize,
}

impl<'a> Machine<'a> {
    pub(super) fn new(definition: &'a Definition, state: &'a mut State, now: Timestamp) -> Self {
        Self { definition, state, now, commands: Vec::new(), values: None, requests_bytes: 0, work: 0 }
    }

    /// Whether a job is about the present run of a step that is running.
    pub(super) fn is_current(&self, job: JobKey) -> bool {
        let step = &self.state.steps[job.step];
        step.run == job.run && step.status == StepStatus::Running
    }

    /// Whether a step has failed and its `on_failure` does not tolerate that.
    pub(super) fn has_failed(&self, step: usize) -> bool {
        self.state.steps[step].has_failed(&self.definition.steps[step])
    }

    pub(super) fn summary(&self) -> Ref<'_, Summary> {
        self.state.steps.summary(self.definition)
    }

    pub(super) fn values(&mut self) -> Values {
        let (state, definition) = (&self.state, self.definition);
        self.values.get_or_insert_with(|| state.values(definition).at(self.now.as_millis())).clone()
    }

    /// Ends a step with its result. It fails if there is no room for that.
    pub(super) fn complete(&mut self, step: usize, result: Json) {
        let fits = result.to_string().len() + self.summary().results_bytes <= RESULTS_MAX;
        let last = self.summary().ordered.last();
        let order = last.map_or(0, |last| self.state.steps[last].order) + 1;
        let state = &mut self.state.steps[step];
        (state.order, state.error, state.server_error) = (order, None, None);
        if fits {
            state.result = result;
            self.end_step(step, StepStatus::Completed);
        } else {
            state.has_lost_result = true;
            self.fail(step, &format!("the results of this workflow have more than {RESULTS_MAX} bytes"));
        }
    }

    pub(super) fn fail(&mut self, step: usize, error: &str) {
        self.state.steps[step].error = Some(error.to_owned());
        self.end_step(step, StepStatus::Failed);
    }

    /// The reason of a workflow that fails because of a step.
    pub(super) fn failure_reason(&self, step: usize, error: &str) -> String {
        format!("step {:?} failed: {error}", self.definition.steps[step].id)
    }

    pub(super) fn end_step(&mut self, step: usize, status: StepStatus) {
        let state = &mut self.state.steps[step];
        (state.status, state.ended_at, state.due_at) = (status, Some(self.now), self.state.due_at);
        (state.unclear_since, state.seeks_outcome, state.needs) = (None, false, None);
        self.values = None;
        if let Some(code) = state.server_error.take() {
            self.warn_of_effect(step, &code.to_string());
        }
    }

    /// Other warnings must not crowd this one out, so their limit does not apply.
    pub(super) fn warn_of_effect(&mut self, step: usize, response: &str) {
        let text = format!("its effect may remain: an attempt got {response}, and the step is not compensated");
        self.state.steps[step].warnings.insert(0, text.clone());
        self.commands.push(Command::Warn { step, text });
        self.state.possible_effects.add(&self.definition.steps[step].id);
    }

    /// Cancels a step that has not started or that waits. One that has ended stays as it is.
    pub(super) fn cancel(&mut self, step: usize) {
        let state = &self.state.steps[step];
        if state.status.has_ended() {
            return;
        }
        if state.status == StepStatus::Running {
            if state.children.is_some() {
                return self.stop_children(step);
            }
            let purpose = match self.definition.steps[step].kind {
                Kind::Call(_) => Purpose::Poll,
                _ => Purpose::Timer,
            };
            let run = state.run;
            self.commands.push(Command::DeleteJob(JobKey { step, run, purpose }));
        }
        self.end_step(step, StepStatus::Cancelled);
    }

    pub(super) fn end(&mut self, status: WorkflowStatus) {
        self.state.status = status;
        self.state.ended_at = Some(self.now);
        self.commands.push(Command::ClearDeadline);
    }
}
