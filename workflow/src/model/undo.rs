//! Compensation: undoes the effects of steps one at a time, the last completed first.

use std::time::Duration;

use workflow_api::{StepStatus, WorkflowStatus};
use workflow_document::definition::Compensation;

use super::evaluate::StepError;
use super::event::{CallPlan, CallResult, Command, JobKey, Purpose};
use super::machine::Machine;

/// Attempts of an undo before a person has to decide.
const ATTEMPTS: u32 = 10;
/// How long an undo waits for an unavailable service before a person has to decide.
const UNDO_TIMEOUT: Duration = Duration::from_hours(31 * 24);

impl Machine<'_> {
    /// Begins the next undo once all calls have ended. Ends the workflow if nothing is left to undo.
    pub(super) fn undo_next(&mut self) {
        loop {
            if !self.summary().busy.is_empty() {
                return;
            }
            let last = self.summary().effects.last();
            match last {
                Some(last) => self.undo(last),
                None => return self.end(self.state.ends_as.unwrap_or(WorkflowStatus::Failed)),
            }
        }
    }

    /// Whether a step has an effect, and a way to undo it.
    pub(super) fn can_undo(&self, number: usize) -> bool {
        let state = &self.state.steps[number];
        state.has_effect && (state.children.is_some() || self.definition.steps[number].kind.compensation().is_some())
    }

    /// Begins to undo a step.
    pub(super) fn undo(&mut self, number: usize) {
        if self.state.steps[number].children.is_some() {
            return self.undo_children(number);
        }
        match self.undo_plan(number) {
            Ok(Some(plan)) => {
                self.state.steps[number].is_undoing = true;
                self.commands.push(Command::Call(plan));
            }
            Ok(None) => {
                let has_undo = self.definition.steps[number].kind.compensation().is_some();
                let state = &mut self.state.steps[number];
                (state.has_effect, state.has_kept_effect) = (false, has_undo);
            }
            Err(error) => self.state.steps[number].needs = Some(format!("it cannot be undone: {error}")),
        }
    }

    /// The call that undoes a step. None: there is nothing to undo.
    fn undo_plan(&mut self, number: usize) -> Result<Option<CallPlan>, StepError> {
        let Some(Compensation { call, .. }) = self.definition.steps[number].kind.compensation() else {
            return Ok(None);
        };
        if !self.undo_condition_holds(number)? {
            return Ok(None);
        }
        let values = self.values().with("result", &self.state.steps[number].result);
        let request = self.request(number, "compensate.", call, &values)?;
        let state = &self.state.steps[number];
        Ok(Some(CallPlan {
            job: JobKey {
                step: number,
                run: state.run,
                purpose: Purpose::Undo(state.undos),
            },
            request,
            attempts: ATTEMPTS,
            has_fixed_pause: call.retry.has_fixed_pause,
            expires_at: self.now + UNDO_TIMEOUT,
        }))
    }

    /// True if there is no condition.
    pub(super) fn undo_condition_holds(&mut self, number: usize) -> Result<bool, StepError> {
        let compensation = self.definition.steps[number].kind.compensation();
        let Some(condition) = compensation.and_then(|undo| undo.condition.as_ref()) else {
            return Ok(true);
        };
        let values = self.values().with("result", &self.state.steps[number].result);
        self.evaluate(number, "compensate.condition", || condition.evaluate(&values))
    }

    /// Applies the result of an undo.
    pub(super) fn undone(&mut self, job: JobKey, result: CallResult) {
        let state = &mut self.state.steps[job.step];
        if state.run != job.run || !state.is_undoing {
            return;
        }
        state.is_undoing = false;
        let error = match result {
            CallResult::Done(_) | CallResult::Unusable(_) => {
                (state.status, state.has_effect, state.unclear_since) = (StepStatus::Compensated, false, None);
                return;
            }
            CallResult::Rejected(error) | CallResult::Failed(error) => {
                // The service may have cached its rejection under the idempotency key, so the next undo needs a new key.
                (state.undos, state.unclear_since) = (state.undos + 1, None);
                error
            }
            CallResult::Unclear(error) => error,
        };
        state.needs = Some(format!("it could not be undone: {error}"));
    }
}
