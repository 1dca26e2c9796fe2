//! The transition function: what an event changes, and what has to be done next.

use clock::Timestamp;
use error::{Error, Result};
use expr::Json;
use workflow_api::{StepStatus, WorkflowStatus};
use workflow_document::definition::{CallStep, Definition, Kind, Step};

use super::attempt::until_timeout_error;
use super::event::{CallResult, Command, Event, JobKey, Purpose};
use super::machine::Machine;
use super::state::State;

/// Applies an event.
///
/// # Errors
/// The present state does not allow it. Then nothing has changed.
pub(crate) fn apply(definition: &Definition, state: &mut State, event: Event, now: Timestamp) -> Result<Vec<Command>> {
    let mut machine = Machine::new(definition, state, now);
    let known = machine.state_known_to_parent(&event);
    machine.handle(event)?;
    machine.advance();
    machine.report(known.as_ref());
    Ok(machine.commands)
}

impl Machine<'_> {
    fn handle(&mut self, event: Event) -> Result<()> {
        match event {
            Event::Started => self.begin(),
            Event::CallEnded(job, result) => self.job_ended(job, result),
            Event::CalledBack(job, result) => {
                if !self.is_current(job) {
                    return Err(Error::conflict("this step does not wait for a result"));
                }
                self.commands.push(Command::DeleteJob(job));
                self.call_ended(job, result);
            }
            Event::OutcomeUnknown { job, since } => {
                let state = &mut self.state.steps[job.step];
                if state.run == job.run && (state.status == StepStatus::Running || state.is_undoing) {
                    state.unclear_since.get_or_insert(since);
                }
            }
            Event::ServerFailed(job, status) => {
                if self.is_current(job) {
                    self.state.steps[job.step].server_error = Some(status);
                }
            }
            Event::RetryRejected(job) => {
                if self.is_current(job) && self.state.steps[job.step].server_error.is_none() {
                    self.warn_of_effect(job.step, "no clear response, its retry was rejected");
                }
            }
            Event::AttemptsExhausted(job, error) => {
                if self.is_current(job) {
                    let state = &mut self.state.steps[job.step];
                    (state.seeks_outcome, state.error) = (true, Some(error));
                }
            }
            Event::Polled { job, error, warnings } => {
                if self.is_current(job) {
                    self.state.steps[job.step].error = error;
                    for text in warnings {
                        self.warn(job.step, text);
                    }
                }
            }
            Event::JobAbandoned { job, reason } => self.job_abandoned(job, &reason),
            Event::Warned(_) => {}
            Event::StepWarned(step, text) => self.warn(step, text),
            Event::Withdrawn(job) => {
                if self.is_current(job) {
                    self.end_step(job.step, StepStatus::Cancelled);
                }
            }
            Event::TimerFired(job) => self.timer_fired(job),
            Event::Arrived(job, data) => {
                if self.is_current(job) {
                    self.commands.push(Command::DeleteJob(job));
                    self.complete_if_expected(job.step, data);
                }
            }
            Event::ArrivalErased(job) => {
                if self.is_current(job) {
                    self.commands.push(Command::DeleteJob(job));
                    self.fail(job.step, "its event was erased before the step could read it");
                }
            }
            Event::Decided { step, option, by, data } => self.decided(step, &option, &by, data)?,
            Event::TimedOut => {
                // Calls that have lost a `join: any` end by themselves, so a timeout while only they run must not undo the winner.
                if self.state.status == WorkflowStatus::Running && self.has_needed_step_left() {
                    self.begin_compensation(WorkflowStatus::Failed, "it took longer than its timeout");
                }
            }
            Event::Cancelled(reason) => match self.state.status {
                WorkflowStatus::Pending | WorkflowStatus::Running => {
                    self.begin_compensation(WorkflowStatus::Cancelled, &reason)
                }
                status => return Err(Error::conflict(format!("it is {status} already"))),
            },
            Event::Retried(step) => self.retried(step)?,
            Event::Skipped(step) => self.skipped(step)?,
            Event::Children(event) => self.handle_child_event(event),
        }
        Ok(())
    }

    pub(super) fn begin(&mut self) {
        (self.state.status, self.state.started_at) = (WorkflowStatus::Running, self.now);
        // A late child's timers normally count from when it was due. A call cannot be made in the past, so a child that begins with a call
        // counts from now.
        let is_first_call = |step: &Step| step.depends_on.is_empty() && matches!(step.kind, Kind::Call(_));
        self.state.due_at.take_if(|_| self.definition.steps.iter().any(is_first_call));
        let begin = self.state.due_at.unwrap_or(self.now);
        self.commands.push(Command::SetDeadline(begin + self.timeout()));
    }

    /// Starts the steps that are ready, advances compensation, and ends the workflow when nothing is left.
    fn advance(&mut self) {
        while self.state.status == WorkflowStatus::Running {
            let failed = self.summary().graph.failed.first();
            if let Some(failed) = failed {
                let error = self.state.steps[failed].error.clone().unwrap_or_default();
                let reason = self.failure_reason(failed, &error);
                self.begin_compensation(WorkflowStatus::Failed, &reason);
                break;
            }
            self.cancel_losers();
            if !self.start_next() {
                if self.summary().open.is_empty() {
                    self.finish();
                }
                break;
            }
        }
        if self.state.status == WorkflowStatus::Compensating {
            self.undo_next();
        }
    }

    /// Applies the end of a call, a poll or an undo.
    fn job_ended(&mut self, job: JobKey, result: CallResult) {
        match job.purpose {
            Purpose::Undo(_) => self.undone(job, result),
            _ => self.call_ended(job, result),
        }
    }

    fn call_ended(&mut self, job: JobKey, result: CallResult) {
        let Kind::Call(work) = &self.definition.steps[job.step].kind else {
            return;
        };
        if !self.is_current(job) {
            return;
        }
        match result {
            CallResult::Done(result) => self.succeeded(job, work, result),
            CallResult::WithoutResult(why) => {
                self.state.steps[job.step].has_lost_result = true;
                self.warn(job.step, format!("done, but without a result: {why}"));
                self.succeeded(job, work, Json::Null);
            }
            CallResult::Unusable(error) => {
                self.state.steps[job.step].has_lost_result = true;
                self.complete(job.step, Json::Null);
                self.state.steps[job.step].has_effect = work.until.is_none();
                self.fail(job.step, &error);
            }
            CallResult::Unclear(error) if work.compensate.is_some() => {
                let state = &mut self.state.steps[job.step];
                (state.seeks_outcome, state.error) = (true, Some(error.clone()));
                state.needs = Some(format!("its outcome is unknown: {error}"));
            }
            CallResult::Rejected(error) | CallResult::Failed(error) | CallResult::Unclear(error) => {
                self.fail(job.step, &error)
            }
        }
    }

    fn succeeded(&mut self, job: JobKey, work: &CallStep, result: Json) {
        if let Some(until) = &work.until {
            let values = self.values().with("result", &result);
            if let Err(error) = self.evaluate(job.step, "until", || until.condition.evaluate(&values)) {
                return self.fail(job.step, &error.to_string());
            }
        }
        self.complete_if_expected(job.step, result);
        // An unexpected result still means that the call took effect, so it is undone like any other.
        self.state.steps[job.step].has_effect = work.until.is_none();
    }

    /// Ends a step with its result. It fails if the result does not satisfy `expect`.
    pub(super) fn complete_if_expected(&mut self, step: usize, result: Json) {
        let Some(expect) = &self.definition.steps[step].expect else {
            return self.complete(step, result);
        };
        let values = self.values().with("result", &result);
        self.complete(step, result);
        if self.state.steps[step].status != StepStatus::Completed {
            return;
        }
        match self.evaluate(step, "expect", || expect.evaluate(&values)) {
            Ok(true) => {}
            Ok(false) => self.fail(step, "its result is not the expected one"),
            Err(error) => self.fail(step, &error.to_string()),
        }
    }

    fn timer_fired(&mut self, job: JobKey) {
        if !self.is_current(job) {
            return;
        }
        match &self.definition.steps[job.step].kind {
            Kind::Wait(_) => self.complete(job.step, Json::Null),
            Kind::Event { .. } => {
                self.commands.push(Command::DeleteJob(job));
                self.fail(job.step, "the event did not come in time");
            }
            Kind::HumanTask { .. } => {
                self.commands.push(Command::DeleteJob(job));
                self.fail(job.step, "nobody decided in time");
            }
            Kind::Call(_) if job.purpose == Purpose::Poll => {
                let error = until_timeout_error(self.state.steps[job.step].error.as_deref());
                self.fail(job.step, &error);
            }
            Kind::Call(_) | Kind::ForEach(_) | Kind::Workflow(_) => {}
        }
    }

    fn decided(&mut self, step: usize, option: &str, by: &str, data: Json) -> Result<()> {
        let Kind::HumanTask { options, .. } = &self.definition.steps[step].kind else {
            return Err(Error::conflict(if self.state.steps[step].children.is_some() {
                "this step is not an approval; the list of approvals names the items and child workflows that wait for one"
            } else {
                "this step is not an approval"
            }));
        };
        if !options.iter().any(|known| known == option) {
            let issue = format!("{option:?}; expected {}", options.join(" or "));
            return Err(Error::invalid("decision", issue));
        }
        let state = &self.state.steps[step];
        if self.state.is_behind && self.state.overdue_since.is_none() && !state.status.has_ended() {
            let why =
                "an overdue timer of this workflow comes first, and waits for a poll or for other timers; retry later";
            return Err(Error::unavailable(why));
        }
        if state.status != StepStatus::Running {
            return Err(Error::conflict(format!("this step is {}", state.status)));
        }
        if self.state.overdue_since.is_some() {
            return Err(Error::conflict("the workflow's timeout has passed"));
        }
        let (run, purpose) = (state.run, Purpose::Timer);
        self.commands.push(Command::DeleteJob(JobKey { step, run, purpose }));
        let result = Json::object([("decision", option.into()), ("by", by.into()), ("data", data)]);
        if options.first().is_some_and(|first| first != option) {
            self.complete(step, result);
            self.fail(step, &format!("{by} decided: {option}"));
        } else {
            self.complete_if_expected(step, result);
        }
        Ok(())
    }

    /// Begins compensation: no more steps start. Calls that may have been sent must end before any undo.
    pub(super) fn begin_compensation(&mut self, ends_as: WorkflowStatus, reason: &str) {
        self.state.status = WorkflowStatus::Compensating;
        self.state.ends_as = Some(ends_as);
        self.state.reason = Some(reason.to_owned());
        for step in 0..self.state.steps.len() {
            let (state, kind) = (&self.state.steps[step], &self.definition.steps[step].kind);
            if state.status != StepStatus::Running || kind.is_wait() {
                self.cancel(step);
            } else if state.unclear_since.is_none() || kind.compensation().is_none() {
                let (run, purpose) = (state.run, Purpose::Call);
                self.commands.push(Command::Withdraw(JobKey { step, run, purpose }));
            }
        }
    }

    /// Stops the workflow because one of its jobs cannot run. A person decides before anything is undone.
    pub(super) fn job_abandoned(&mut self, job: Option<JobKey>, reason: &str) {
        if let Some(job) = job {
            self.end_dead_job(job, reason);
        }
        if matches!(self.state.status, WorkflowStatus::Pending | WorkflowStatus::Running) {
            self.begin_compensation(WorkflowStatus::Failed, reason);
        }
        let is_undoing = self.state.steps.iter().any(|step| step.is_undoing);
        if self.state.status != WorkflowStatus::Compensating || self.state.needs_decision(self.definition) || is_undoing
        {
            return;
        }
        let undoable = (0..self.state.steps.len()).filter(|step| self.can_undo(*step));
        if let Some(last) = undoable.max_by_key(|step| self.state.steps[*step].order) {
            self.state.steps[last].needs = Some(format!("it has not been undone: {reason}"));
        }
    }

    /// Ends the step of a dead job. The job of a call whose outcome matters is kept, so that a person can repeat it.
    fn end_dead_job(&mut self, job: JobKey, reason: &str) {
        let is_current = self.is_current(job);
        let has_undo = self.definition.steps[job.step].kind.compensation().is_some();
        let state = &mut self.state.steps[job.step];
        let is_kept = match job.purpose {
            Purpose::Undo(_) => state.run == job.run && state.is_undoing,
            Purpose::Call => is_current && has_undo,
            Purpose::Poll | Purpose::Timer => false,
        };
        if is_kept {
            state.unclear_since.get_or_insert(self.now);
            return self.job_ended(job, CallResult::Unclear(reason.to_owned()));
        }
        self.commands.push(Command::DeleteJob(job));
        if is_current {
            self.fail(job.step, reason);
        }
    }
}
