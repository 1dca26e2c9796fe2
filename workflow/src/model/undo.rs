//! Compensation: undoes the effects of steps one at a time, the last completed first.

use std::time::Duration;

use expr::{Json, Path, Presence, Read, Values};
use workflow_api::{StepStatus, WorkflowStatus};
use workflow_document::definition::{Call, Compensation};

use super::evaluate::StepError;
use super::event::{CallPlan, CallResult, Command, JobKey, Purpose};
use super::machine::Machine;
use super::result_usage::{is_own_result, templates_of};

/// Attempts of an undo before a person has to decide.
const ATTEMPTS: u32 = 10;
/// How long an undo waits for an unavailable service before a person has to decide.
const UNDO_TIMEOUT: Duration = Duration::from_hours(31 * 24);

/// The origin of an undo. A person's retry confirms that a missing value is optional.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Initiator {
    Workflow,
    Person,
}

impl Machine<'_> {
    /// Begins the next undo once all calls have ended. Ends the workflow if nothing is left to undo.
    pub(super) fn undo_next(&mut self) {
        loop {
            if !self.summary().busy.is_empty() {
                return;
            }
            let last = self.summary().effects.last();
            match last {
                Some(last) => self.undo(last, Initiator::Workflow),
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
    pub(super) fn undo(&mut self, number: usize, initiator: Initiator) {
        if self.state.steps[number].children.is_some() {
            return self.undo_children(number);
        }
        match self.undo_plan(number, initiator) {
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
    fn undo_plan(&mut self, number: usize, initiator: Initiator) -> Result<Option<CallPlan>, StepError> {
        let Some(Compensation { call, .. }) = self.definition.steps[number].kind.compensation() else {
            return Ok(None);
        };
        if !self.undo_condition_holds(number)? {
            self.warn_of_kept_effect(number);
            return Ok(None);
        }
        let values = self.values().with("result", &self.state.steps[number].result);
        let request = self.request(number, "compensate.", call, &values)?;
        self.check_undo_values(number, initiator, call, &values)?;
        let state = &self.state.steps[number];
        Ok(Some(CallPlan {
            job: JobKey { step: number, run: state.run, purpose: Purpose::Undo(state.undos) },
            request,
            attempts: ATTEMPTS,
            has_fixed_pause: call.retry.has_fixed_pause,
            expires_at: self.now + UNDO_TIMEOUT,
        }))
    }

    /// Warns if an undo's false condition tests a value that the result lacks. The result may have an unexpected shape.
    fn warn_of_kept_effect(&mut self, number: usize) {
        let undo = self.definition.steps[number].kind.compensation();
        let Some(condition) = undo.and_then(|undo| undo.condition.as_ref()) else {
            return;
        };
        let result = &self.state.steps[number].result;
        let is_missing = |path: &Path| match path.segments() {
            [name] => name == "result" && result.is_null(),
            [name, fields @ ..] => {
                name == "result" && result.pointer(&format!("/{}", fields.join("/"))).is_none_or(Json::is_null)
            }
            [] => false,
        };
        if let Some(path) = condition.paths().into_iter().find(is_missing) {
            self.warn(
                number,
                format!("compensate.condition: it is false and {path} has no value, so the step was not undone"),
            );
        }
    }

    /// Fails if the step's result lacks what the undo needs to name the effect.
    fn check_undo_values(
        &mut self,
        number: usize,
        initiator: Initiator,
        call: &Call,
        values: &Values,
    ) -> Result<(), StepError> {
        let mut reads = Vec::new();
        for template in templates_of(call) {
            reads.extend(self.reads(number, "compensate", || template.reads(values))?);
        }
        let steps = &self.definition.steps;
        let is_own = |read: &&Read| is_own_result(&read.path, &steps[number]);
        let own = |presence| reads.iter().filter(is_own).find(|read| read.presence == presence);
        let issue = match (own(Presence::Missing), own(Presence::Empty), own(Presence::Present)) {
            (Some(read), _, None) => Some(format!("{} is missing", read.path)),
            (None, Some(read), None) => Some(format!("{} is empty", read.path)),
            (Some(read), ..) if initiator == Initiator::Workflow => {
                Some(format!("{} is missing; a retry sends the request without it", read.path))
            }
            _ => None,
        };
        issue.map_or(Ok(()), |issue| Err(StepError::new("compensate", issue)))
    }

    /// True if there is no condition. It fails if the condition may be false only for lack of the step's result.
    pub(super) fn undo_condition_holds(&mut self, number: usize) -> Result<bool, StepError> {
        let compensation = self.definition.steps[number].kind.compensation();
        let Some(condition) = compensation.and_then(|undo| undo.condition.as_ref()) else {
            return Ok(true);
        };
        let values = self.values().with("result", &self.state.steps[number].result);
        let (field, step) = ("compensate.condition", &self.definition.steps[number]);
        if self.evaluate(number, field, || condition.evaluate(&values))? {
            return Ok(true);
        }
        let missing = if self.state.steps[number].has_lost_result {
            condition.paths()
        } else {
            let reads = self.reads(number, field, || condition.reads(&values))?.into_iter();
            reads.filter(|read| read.presence == Presence::Missing).map(|read| read.path).collect()
        };
        match missing.iter().find(|path| is_own_result(path, step)) {
            Some(path) => Err(StepError::new(field, format!("{path} is missing"))),
            None => Ok(false),
        }
    }

    /// Applies the result of an undo.
    pub(super) fn undone(&mut self, job: JobKey, result: CallResult) {
        let state = &mut self.state.steps[job.step];
        if state.run != job.run || !state.is_undoing {
            return;
        }
        state.is_undoing = false;
        let error = match result {
            CallResult::Done(_) | CallResult::WithoutResult(_) | CallResult::Unusable(_) => {
                (state.status, state.has_effect, state.unclear_since) = (StepStatus::Compensated, false, None);
                if let CallResult::WithoutResult(why) = result {
                    self.warn(job.step, format!("compensate: counts as done, although it has no result: {why}"));
                }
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
