//! What an event changes, and what has to be done next.

use expr::{Json, Values};
use requests::Refusal;

use super::document::{Definition, Kind, Work};
use super::event::{Answer, Command, Event, Job, Purpose};
use super::race::needed_steps;
use super::state::{State, Status, StepStatus};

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
        requests_bytes: 0,
        work: 0,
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
    /// The memory that the requests in `commands` take.
    pub(super) requests_bytes: usize,
    /// The work of the expressions that were evaluated so far.
    pub(super) work: usize,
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
            Event::Answered(job, answer) => self.ended(job, answer),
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
            Event::Polled { job, error, warnings } => {
                if self.is_current(job) {
                    self.state.steps[job.step].error = error;
                    for text in warnings {
                        self.warn(job.step, text);
                    }
                }
            }
            Event::GivenUp { job, reason } => self.given_up(job, &reason),
            Event::Warned(_) => {}
            Event::StepWarned(step, text) => self.warn(step, text),
            Event::Withdrawn(job) => {
                if self.is_current(job) {
                    self.leave(job.step, StepStatus::Cancelled);
                }
            }
            Event::Woken(job) => self.woken(job),
            Event::Arrived(job, data) => {
                if self.is_current(job) {
                    self.commands.push(Command::Forget(job));
                    self.complete_if_expected(job.step, data);
                }
            }
            Event::Decided { step, option, by, data } => self.decided(step, &option, &by, data)?,
            Event::TimeIsUp => {
                // Calls that have lost a `join: any` end by themselves, and must not undo the winner.
                if self.state.status == Status::Running && self.has_needed_step_left() {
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
            let needed = needed_steps(self.definition, self.state);
            if let Some(failed) = (0..needed.len()).find(|step| needed[*step] && self.has_failed(*step)) {
                let error = self.state.steps[failed].error.clone().unwrap_or_default();
                let reason = format!("step {:?} failed: {error}", self.definition.steps[failed].id);
                self.turn_back(Status::Failed, &reason);
                break;
            }
            self.cancel_losers(&needed);
            if !self.start_next() {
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

    /// Whether a step has failed and its `on_failure` does not tolerate that.
    pub(super) fn has_failed(&self, step: usize) -> bool {
        let state = &self.state.steps[step];
        (state.status == StepStatus::Failed || state.seeks_outcome) && !self.definition.steps[step].may_fail
    }

    pub(super) fn values(&mut self) -> Values {
        let (state, definition) = (&self.state, self.definition);
        self.values.get_or_insert_with(|| state.values(definition)).clone()
    }

    /// Applies the end of a call, a poll or an undo.
    fn ended(&mut self, job: Job, answer: Answer) {
        match job.purpose {
            Purpose::Undo(_) => self.undone(job, answer),
            _ => self.answered(job, answer),
        }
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
                self.complete(job.step, Json::Null);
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

    fn succeeded(&mut self, job: Job, work: &Work, result: Json) {
        if let Some(until) = &work.until {
            let values = self.values().with("result", &result);
            if let Err(error) = self.evaluated(job.step, "until", || until.condition.evaluate(&values)) {
                return self.fail(job.step, &error.to_string());
            }
        }
        self.complete_if_expected(job.step, result);
        // An unexpected result still means that the call took effect, so it is undone like any other.
        self.state.steps[job.step].has_effect = work.until.is_none();
    }

    /// Ends a step with its result. It fails if the result is not what `expect` asks for.
    fn complete_if_expected(&mut self, step: usize, result: Json) {
        let Some(expect) = &self.definition.steps[step].expect else {
            return self.complete(step, result);
        };
        let values = self.values().with("result", &result);
        self.complete(step, result);
        if self.state.steps[step].status != StepStatus::Completed {
            return;
        }
        match self.evaluated(step, "expect", || expect.evaluate(&values)) {
            Ok(true) => {}
            Ok(false) => self.fail(step, "its result is not the expected one"),
            Err(error) => self.fail(step, &error.to_string()),
        }
    }

    fn woken(&mut self, job: Job) {
        if !self.is_current(job) {
            return;
        }
        match &self.definition.steps[job.step].kind {
            Kind::Wait(_) => self.complete(job.step, Json::Null),
            Kind::Event { .. } => {
                self.commands.push(Command::Forget(job));
                self.fail(job.step, "the event did not come in time");
            }
            Kind::Person { .. } => self.fail(job.step, "nobody decided in time"),
            Kind::Call(_) => {}
        }
    }

    fn decided(&mut self, step: usize, option: &str, by: &str, data: Json) -> Result<(), Refusal> {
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
        let result = Json::object([("decision", option.into()), ("by", by.into()), ("data", data)]);
        if options.first().is_some_and(|first| first != option) {
            self.complete(step, result);
            self.fail(step, &format!("{by} decided: {option}"));
        } else {
            self.complete_if_expected(step, result);
        }
        Ok(())
    }

    /// Ends a step with its result. It fails if there is no room for that: the state is one row of the database.
    fn complete(&mut self, step: usize, result: Json) {
        let length = |value: &Json| value.to_string().len();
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
            let (state, kind) = (&self.state.steps[step], &self.definition.steps[step].kind);
            if state.status != StepStatus::Running || kind.is_wait() {
                self.cancel(step);
            } else if state.unclear_since.is_none() || kind.compensation().is_none() {
                let (run, purpose) = (state.run, Purpose::Work);
                self.commands.push(Command::Withdraw(Job { step, run, purpose }));
            }
        }
    }

    /// Cancels a step that has not started or that waits. One that has ended stays as it is.
    pub(super) fn cancel(&mut self, step: usize) {
        let state = &self.state.steps[step];
        if state.status.has_ended() {
            return;
        }
        if state.status == StepStatus::Running {
            let purpose = match self.definition.steps[step].kind {
                Kind::Call(_) => Purpose::Question,
                _ => Purpose::Wake,
            };
            let run = state.run;
            self.commands.push(Command::Forget(Job { step, run, purpose }));
        }
        self.leave(step, StepStatus::Cancelled);
    }

    pub(super) fn end(&mut self, status: Status) {
        self.state.status = status;
        self.state.ended_at = Some(self.now);
        self.commands.push(Command::NoDeadline);
    }

    /// Stops the workflow because one of its jobs cannot run. A person decides before anything is undone.
    fn given_up(&mut self, job: Option<Job>, reason: &str) {
        if let Some(job) = job {
            self.end_dead_job(job, reason);
        }
        if matches!(self.state.status, Status::Pending | Status::Running) {
            self.turn_back(Status::Failed, reason);
        }
        let is_undoing = self.state.steps.iter().any(|step| step.is_undoing);
        if self.state.status != Status::Compensating || self.state.needs_decision() || is_undoing {
            return;
        }
        let steps = self.state.steps.iter_mut().zip(&self.definition.steps);
        let undoable = steps.filter(|(state, step)| state.has_effect && step.kind.compensation().is_some());
        if let Some((last, _)) = undoable.max_by_key(|(state, _)| state.order) {
            last.needs = Some(format!("it has not been undone: {reason}"));
        }
    }

    /// Ends the step of a dead job. The job of a call whose outcome matters is kept, so that a person can repeat it.
    fn end_dead_job(&mut self, job: Job, reason: &str) {
        let is_current = self.is_current(job);
        let has_undo = self.definition.steps[job.step].kind.compensation().is_some();
        let state = &mut self.state.steps[job.step];
        let is_kept = match job.purpose {
            Purpose::Undo(_) => state.run == job.run && state.is_undoing,
            Purpose::Work => is_current && has_undo,
            Purpose::Question | Purpose::Wake => false,
        };
        if is_kept {
            state.unclear_since.get_or_insert(self.now);
            return self.ended(job, Answer::Unclear(reason.to_owned()));
        }
        self.commands.push(Command::Forget(job));
        if is_current {
            self.fail(job.step, reason);
        }
    }
}

pub(super) fn conflict<T>(issue: String) -> Result<T, Refusal> {
    Err(Refusal::Conflict(issue))
}
