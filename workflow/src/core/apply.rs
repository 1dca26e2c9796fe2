//! What an event changes, and what has to be done next.

use expr::Values;
use requests::Refusal;
use serde_json::{Value, json};

use super::document::{Definition, Kind, Work};
use super::event::{Answer, Command, Event, Job, Purpose};
use super::state::{State, Status, StepState, StepStatus};

/// Largest total size of a workflow's results, in bytes.
const RESULTS_MAX: usize = 1024 * 1024;

/// Applies an event.
///
/// # Errors
/// The present state does not allow it. Then nothing has changed.
pub(crate) fn apply(
    definition: &Definition,
    state: &mut State,
    event: Event,
    now: i64,
) -> Result<Vec<Command>, Refusal> {
    let mut story = Story {
        definition,
        state,
        now,
        commands: Vec::new(),
        values: None,
    };
    story.take(event)?;
    story.go_on();
    Ok(story.commands)
}

/// A workflow while an event is applied.
pub(super) struct Story<'a> {
    pub(super) definition: &'a Definition,
    pub(super) state: &'a mut State,
    pub(super) now: i64,
    pub(super) commands: Vec<Command>,
    /// The cached values for expressions. Cleared when a step ends.
    values: Option<Values>,
}

impl Story<'_> {
    fn take(&mut self, event: Event) -> Result<(), Refusal> {
        match event {
            Event::Begun => {
                self.state.status = Status::Running;
                self.state.started_at = self.now;
                self.commands
                    .push(Command::Deadline(self.now + self.definition.timeout_ms));
            }
            Event::Answered(job, answer) => match job.purpose {
                Purpose::Undo(_) => self.undone(job, answer),
                _ => self.answered(job, answer),
            },
            Event::CalledBack(job, answer) => {
                if !self.is_current(job) {
                    return conflict("this step does not wait for a result".to_owned());
                }
                self.commands.push(Command::Forget(job));
                self.answered(job, answer);
            }
            Event::Doubted { job, since } => {
                let state = &mut self.state.steps[job.step];
                if state.run == job.run && (state.status == StepStatus::Running || state.is_undoing) {
                    state.unclear_since.get_or_insert(since);
                }
            }
            Event::Unanswered(job, error) => {
                if self.is_current(job) {
                    let state = &mut self.state.steps[job.step];
                    (state.seeks_outcome, state.error) = (true, Some(error));
                }
            }
            Event::Withdrawn(job) => {
                if self.is_current(job) {
                    self.leave(job.step, StepStatus::Cancelled);
                }
            }
            Event::Woken(job) => self.woken(job),
            Event::Arrived(job, data) => {
                if self.is_current(job) {
                    self.commands.push(Command::Forget(job));
                    self.complete(job.step, data);
                }
            }
            Event::Decided { step, option, by, data } => self.decided(step, &option, &by, &data)?,
            Event::TimeIsUp => {
                if self.state.status == Status::Running {
                    self.turn_back(Status::Failed, "it took longer than its timeout");
                }
            }
            Event::Cancelled(reason) => match self.state.status {
                Status::Pending | Status::Running => self.turn_back(Status::Cancelled, &reason),
                status => return conflict(format!("it is {} already", status.name())),
            },
            Event::Retried(step) => self.retried(step)?,
            Event::Skipped(step) => self.skipped(step)?,
        }
        Ok(())
    }

    /// Whether a job is about the present run of a step that is running.
    fn is_current(&self, job: Job) -> bool {
        let step = &self.state.steps[job.step];
        step.run == job.run && step.status == StepStatus::Running
    }

    /// Starts the steps that are ready, advances compensation, and ends the workflow when nothing is left.
    fn go_on(&mut self) {
        while self.state.status == Status::Running {
            if let Some(failed) = (0..self.state.steps.len()).find(|step| self.has_failed(*step)) {
                let error = self.state.steps[failed].error.clone().unwrap_or_default();
                let reason = format!("step {:?} failed: {error}", self.definition.steps[failed].id);
                self.turn_back(Status::Failed, &reason);
            } else if !self.start_next() {
                if self.state.steps.iter().all(|step| step.status.has_ended()) {
                    self.end(Status::Completed);
                }
                break;
            }
        }
        if self.state.status == Status::Compensating {
            self.undo_next();
        }
    }

    /// Whether a step has failed and its failure is not tolerated.
    fn has_failed(&self, step: usize) -> bool {
        let state = &self.state.steps[step];
        (state.status == StepStatus::Failed || state.seeks_outcome) && !self.definition.steps[step].may_fail
    }

    pub(super) fn values(&mut self) -> Values {
        let (state, definition) = (&self.state, self.definition);
        self.values.get_or_insert_with(|| state.values(definition)).clone()
    }

    fn answered(&mut self, job: Job, answer: Answer) {
        let Kind::Call(work) = &self.definition.steps[job.step].kind else {
            return;
        };
        if !self.is_current(job) {
            return;
        }
        match answer {
            Answer::Done(result) => self.succeeded(job, work, result),
            Answer::Unusable(error) => {
                self.complete(job.step, Value::Null);
                self.state.steps[job.step].has_effect = work.until.is_none();
                self.fail(job.step, &error);
            }
            Answer::Unclear(error) if work.compensate.is_some() => {
                let state = &mut self.state.steps[job.step];
                (state.seeks_outcome, state.error) = (true, Some(error.clone()));
                state.needs = Some(format!("nobody knows whether it was done: {error}"));
            }
            Answer::Refused(error) | Answer::Failed(error) | Answer::Unclear(error) => self.fail(job.step, &error),
        }
    }

    fn succeeded(&mut self, job: Job, work: &Work, result: Value) {
        let values = self.values().with("result", &result);
        if let Some(Err(error)) = work.until.as_ref().map(|until| until.condition.check(&values)) {
            return self.fail(job.step, &format!("until: {error}"));
        }
        self.complete(job.step, result);
        let state = &mut self.state.steps[job.step];
        state.has_effect = work.until.is_none();
        if state.status != StepStatus::Completed {
            return;
        }
        // An unexpected result still means that the call took effect, so it is undone like any other.
        match work.expect.as_ref().map_or(Ok(true), |expect| expect.check(&values)) {
            Ok(true) => {}
            Ok(false) => self.fail(job.step, "its result is not the expected one"),
            Err(error) => self.fail(job.step, &format!("expect: {error}")),
        }
    }

    fn woken(&mut self, job: Job) {
        if !self.is_current(job) {
            return;
        }
        match &self.definition.steps[job.step].kind {
            Kind::Wait(_) => self.complete(job.step, Value::Null),
            Kind::Event { .. } => {
                self.commands.push(Command::Forget(job));
                self.fail(job.step, "the event did not come in time");
            }
            Kind::Person { .. } => self.fail(job.step, "nobody decided in time"),
            Kind::Call(_) => {}
        }
    }

    fn decided(&mut self, step: usize, option: &str, by: &str, data: &Value) -> Result<(), Refusal> {
        let Kind::Person { options, .. } = &self.definition.steps[step].kind else {
            return conflict("this step is not for a person".to_owned());
        };
        if !options.iter().any(|known| known == option) {
            let issue = format!("{option:?}; expected {}", options.join(" or "));
            return Err(Refusal::invalid("decision", issue));
        }
        let state = &self.state.steps[step];
        if state.status != StepStatus::Running {
            return conflict(format!("this step is {}", state.status.name()));
        }
        let (run, purpose) = (state.run, Purpose::Wake);
        self.commands.push(Command::Forget(Job { step, run, purpose }));
        self.complete(step, json!({ "decision": option, "by": by, "data": data }));
        if options.first().is_some_and(|first| first != option) {
            self.fail(step, &format!("{by} decided: {option}"));
        }
        Ok(())
    }

    /// Ends a step with its result. It fails if there is no room for that: the state is one row of the database.
    fn complete(&mut self, step: usize, result: Value) {
        let length = |value: &Value| value.to_string().len();
        let others = self.state.steps.iter().map(|step| length(&step.result)).sum::<usize>();
        let fits = length(&result) + others <= RESULTS_MAX;
        let order = self.state.steps.iter().map(|step| step.order).max().unwrap_or(0) + 1;
        let state = &mut self.state.steps[step];
        (state.order, state.error) = (order, None);
        if fits {
            state.result = result;
            self.leave(step, StepStatus::Completed);
        } else {
            self.fail(
                step,
                &format!("the results of this workflow have more than {RESULTS_MAX} bytes"),
            );
        }
    }

    pub(super) fn fail(&mut self, step: usize, error: &str) {
        self.state.steps[step].error = Some(error.to_owned());
        self.leave(step, StepStatus::Failed);
    }

    pub(super) fn leave(&mut self, step: usize, status: StepStatus) {
        let state = &mut self.state.steps[step];
        (state.status, state.ended_at) = (status, Some(self.now));
        (state.unclear_since, state.seeks_outcome, state.needs) = (None, false, None);
        self.values = None;
    }

    /// Begins compensation: no more steps start. Calls that may have been sent must end before any undo.
    fn turn_back(&mut self, ends_as: Status, reason: &str) {
        self.state.status = Status::Compensating;
        self.state.ends_as = Some(ends_as);
        self.state.reason = Some(reason.to_owned());
        for step in 0..self.state.steps.len() {
            let state = &self.state.steps[step];
            let (run, is_unclear) = (state.run, state.unclear_since.is_some());
            let forget = |purpose| Some(Command::Forget(Job { step, run, purpose }));
            let command = match &self.definition.steps[step].kind {
                _ if state.status == StepStatus::Pending => None,
                _ if state.status != StepStatus::Running => continue,
                Kind::Call(work) if work.until.is_none() => {
                    let purpose = Purpose::Work;
                    if !is_unclear || work.compensate.is_none() {
                        self.commands.push(Command::Withdraw(Job { step, run, purpose }));
                    }
                    continue;
                }
                Kind::Call(_) => forget(Purpose::Question),
                _ => forget(Purpose::Wake),
            };
            self.commands.extend(command);
            self.leave(step, StepStatus::Cancelled);
        }
    }

    pub(super) fn end(&mut self, status: Status) {
        self.state.status = status;
        self.state.ended_at = Some(self.now);
        self.commands.push(Command::NoDeadline);
    }

    fn retried(&mut self, only: Option<usize>) -> Result<(), Refusal> {
        let needing = (0..self.state.steps.len()).filter(|step| self.state.steps[*step].needs.is_some());
        let needing: Vec<usize> = needing.filter(|step| only.is_none_or(|only| only == *step)).collect();
        if !needing.is_empty() {
            for step in needing {
                self.repeat(step);
            }
            return Ok(());
        }
        if !matches!(self.state.status, Status::Failed | Status::Cancelled) {
            return conflict(format!(
                "it is {}; only what has failed, was cancelled or needs a decision runs again",
                self.state.status.name()
            ));
        }
        if let Some(step) = only
            && matches!(
                self.state.steps[step].status,
                StepStatus::Completed | StepStatus::Skipped
            )
        {
            return conflict("this step has not failed".to_owned());
        }
        for state in &mut self.state.steps {
            if state.status != StepStatus::Completed {
                let run = state.run + u32::from(state.started_at.is_some());
                *state = StepState {
                    run,
                    ..StepState::default()
                };
            }
        }
        (self.state.status, self.state.started_at, self.state.ended_at) = (Status::Running, self.now, None);
        (self.state.ends_as, self.state.reason) = (None, None);
        self.commands
            .push(Command::Deadline(self.now + self.definition.timeout_ms));
        Ok(())
    }

    /// Retries the call or undo of a step that needs a decision.
    fn repeat(&mut self, step: usize) {
        let state = &mut self.state.steps[step];
        state.needs = None;
        if state.unclear_since.is_none() {
            return self.undo(step);
        }
        state.unclear_since = Some(self.now);
        state.is_undoing = state.status != StepStatus::Running;
        let purpose = if state.is_undoing {
            Purpose::Undo(state.undos)
        } else {
            Purpose::Work
        };
        let run = state.run;
        self.commands.push(Command::Repeat(Job { step, run, purpose }));
    }

    fn skipped(&mut self, step: usize) -> Result<(), Refusal> {
        let state = &mut self.state.steps[step];
        if state.needs.take().is_none() {
            return conflict("this step does not need a decision".to_owned());
        }
        let run = state.run;
        let purpose = if state.status == StepStatus::Running {
            Purpose::Work
        } else {
            Purpose::Undo(state.undos)
        };
        self.commands.push(Command::Forget(Job { step, run, purpose }));
        if purpose == Purpose::Work {
            let error = state.error.clone().unwrap_or_default();
            self.fail(step, &error);
        } else {
            // The undo is skipped, so the step's effect remains.
            (state.has_effect, state.unclear_since) = (false, None);
        }
        Ok(())
    }
}

fn conflict<T>(issue: String) -> Result<T, Refusal> {
    Err(Refusal::Conflict(issue))
}
