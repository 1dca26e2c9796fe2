//! Applies events to a stored workflow, and stores what has to be done next.
//!
//! Everything that an event changes is one transaction: the state, the log, and the jobs for calls and timers. So no workflow
//! waits for a call that does not exist.

use std::collections::VecDeque;
use std::sync::Arc;

use clock::Timestamp;
use db::{DbError, Json, Transaction};
use error::Result;
use jobs::{Next, queue};
use workflow_api::workflows::LogEvent;
use workflow_api::{WorkflowId, WorkflowStatus};
use workflow_document::definition::Definition;

use super::children::ChildCommandExecutor;
use super::context::Engine;
use super::notify::{Snapshot, notify};
use super::progress;
use super::{approvals, events, trees};
use crate::model::apply::apply;
use crate::model::attempt::KEY_LIFETIME;
use crate::model::event::{Command, Event, JobKey, Purpose};
use crate::model::log::Line;
use crate::store::events::NewWait;
use crate::store::queue::{CallTask, Task, TimerTask, discard};
use crate::store::workflows::{self, NewLogEntry, WorkflowRow};
use crate::store::{deadlines, timeline};

/// A workflow whose row this transaction has locked or inserted.
#[derive(Debug)]
pub(crate) struct LockedWorkflow<'a> {
    engine: &'a Engine,
    pub(crate) row: WorkflowRow,
    pub(crate) definition: Arc<Definition>,
    /// The name of the key whose request causes the first event, for the log.
    pub(crate) actor: Option<String>,
    /// The timeline had due jobs when it was locked. They may have changed its jobs, and a timeout may still be waiting.
    pub(crate) had_due_jobs: bool,
    /// The jobs stored since the workflow was locked.
    next: Next,
}

/// The result of applying events to a workflow.
#[derive(Debug)]
pub(crate) struct Transition {
    pub(crate) status: WorkflowStatus,
    /// Present if the effect of a step may remain.
    pub(crate) warning: Option<String>,
    /// The jobs that follow.
    pub(crate) next: Next,
}

/// Leaves a large state for the next transition, also if no event was applied.
impl Drop for LockedWorkflow<'_> {
    fn drop(&mut self) {
        if !self.row.state.status.has_ended()
            && !std::thread::panicking()
            && let Some(loaded) = self.row.unload()
        {
            self.engine.states().put(self.row.state.id.clone(), loaded);
        }
    }
}

impl<'a> LockedWorkflow<'a> {
    pub(super) fn new(engine: &'a Engine, row: WorkflowRow, definition: Arc<Definition>) -> Self {
        Self { engine, row, definition, actor: None, had_due_jobs: false, next: Next::default() }
    }

    /// Loads and locks a workflow of any owner. For an event that must not overtake a timer, use [`super::timeline::lock`].
    pub(crate) fn lock(engine: &'a Engine, tx: &mut dyn Transaction, id: &WorkflowId) -> Result<Option<Self>> {
        let Some(mut row) = workflows::lock(tx, &engine.vault, id, || engine.states().take(id))? else {
            return Ok(None);
        };
        let definition = engine.definition(tx, &row.document_hash)?;
        engine.attach_scope(tx, &mut row.state)?;
        Ok(Some(Self::new(engine, row, definition)))
    }

    /// Applies events, and stores what they change.
    ///
    /// # Errors
    /// The workflow's state does not allow the first event.
    pub(crate) fn apply_events(
        mut self,
        tx: &mut dyn Transaction,
        events: impl IntoIterator<Item = Event>,
        now: Timestamp,
    ) -> Result<Transition> {
        let mut before = Snapshot::new(&self.row.state);
        let mut events: VecDeque<Event> = events.into_iter().collect();
        if self.had_due_jobs || events.iter().any(Event::may_follow_timeout) {
            self.row.state.overdue_since = self.overdue_since(tx, now)?;
        }
        self.next.has_others |= self.had_due_jobs;
        while let Some(event) = events.pop_front() {
            let line = Line::about(&event);
            let had_completed = self.row.state.status == WorkflowStatus::Completed;
            let mut commands = apply(&self.definition, &mut self.row.state, event, now)?;
            self.log(tx, line, now)?;
            let excess = trees::count_data(self.engine, tx, &mut self.row, &self.definition, now)?;
            // A child that had already completed must not fail now, because its parent relies on the completion.
            if let Some(reason) = excess.filter(|_| !had_completed) {
                events = trees::reject_commands(&mut commands, reason).into_iter().chain(events).collect();
            }
            for command in commands {
                approvals::track(tx, &self.row, &self.definition, &command, now)?;
                events.extend(self.execute(tx, command, now)?);
            }
        }
        let status = self.row.state.status;
        if self.row.state.steps.has_progressed() || status != before.status {
            self.row.progressed_at = now;
        }
        let vault = &self.engine.vault;
        before.steps = workflows::update(tx, vault, &mut self.row, &self.definition)?;
        self.next.has_others |= notify(tx, vault, &self.row, &self.definition, &before, now)?;
        progress::record(self.engine, tx, &self.row, &self.definition, &before, now)?;
        self.engine.metrics.count_end(tx, &self.row.state, now);
        Ok(Transition {
            status,
            warning: self.row.state.possible_effects.warning(),
            next: std::mem::take(&mut self.next),
        })
    }

    /// Its timeout or an ancestor's, if that is about to be applied.
    pub(crate) fn overdue_since(&self, tx: &mut dyn Transaction, now: Timestamp) -> Result<Option<Timestamp>, DbError> {
        if !self.may_be_overdue(now) {
            return Ok(None);
        }
        deadlines::overdue_since(tx, &self.row.state.id, now)
    }

    fn may_be_overdue(&self, now: Timestamp) -> bool {
        self.row.state.parent.is_some() || self.row.state.started_at + self.definition.timeout <= now
    }

    /// If false, its timeline need not be read. That saves a query per call in a workflow without timers.
    pub(super) fn may_have_due_timer(&self, now: Timestamp) -> bool {
        self.may_be_overdue(now) || self.row.state.has_waiting_step(&self.definition)
    }

    fn add_due_job(&mut self, id: String) {
        self.next.has_others |= self.next.id.is_some();
        self.next.id.get_or_insert(id);
    }

    fn log(&mut self, tx: &mut dyn Transaction, line: Option<Line>, now: Timestamp) -> Result<(), DbError> {
        if let Some(Line { event, step, details }) = line {
            let entry = NewLogEntry {
                workflow_id: &self.row.state.id,
                number: self.row.log_length,
                at: now,
                event,
                step: step.map(|step| &self.definition.steps[step].id),
                details: details.map(|text| self.engine.vault.seal_payload(text)).transpose()?,
                actor: self.actor.take(),
            };
            workflows::append_log(tx, &entry)?;
        }
        // Events without a line count too, because the ids of notifications are made of this number.
        self.row.log_length += 1;
        Ok(())
    }

    /// Executes a command. Returns the resulting event if the command completes at once.
    fn execute(&mut self, tx: &mut dyn Transaction, command: Command, now: Timestamp) -> Result<Option<Event>> {
        let (owner, state, vault) = (&self.row.owner, &self.row.state, &self.engine.vault);
        let id_of = |job: JobKey| job.id(&state.id, &self.definition);
        let deadline_id = || format!("{}.deadline", state.id);
        let timer = |job| Json(TimerTask { workflow: state.id.clone(), job });
        match command {
            Command::Call(plan) => {
                let job_id = id_of(plan.job);
                if let Some(prefix) = state.derived_prefix.as_ref().filter(|_| plan.request.calls_back) {
                    workflows::set_callback_prefix(tx, &state.id, prefix)?;
                }
                let within = (plan.job.purpose == Purpose::Poll).then_some(plan.expires_at);
                let call = CallTask {
                    workflow: state.id.clone(),
                    owner: owner.clone(),
                    plan,
                    chain: state.chain.clone(),
                    derived_prefix: state.derived_prefix.clone(),
                };
                Task::Call(Json(call)).enqueue(tx, vault, &job_id, now)?;
                if let Some(at) = within {
                    timeline::add(tx, &job_id, state.root(), at)?;
                }
                self.add_due_job(job_id);
            }
            Command::Children(command) => {
                let executor =
                    ChildCommandExecutor { engine: self.engine, row: &self.row, definition: &self.definition, now };
                let executed = executor.execute(tx, *command)?;
                if let Some(job_id) = executed.job {
                    self.add_due_job(job_id);
                }
                return Ok(executed.reply.map(Event::Children));
            }
            Command::Repeat(job) => {
                queue::replay(tx, &id_of(job), now, now + KEY_LIFETIME)?;
                self.next.has_others = true;
            }
            Command::Withdraw(job) => return Ok(queue::cancel(tx, &id_of(job))?.then_some(Event::Withdrawn(job))),
            Command::SetTimer(job, at) => {
                timeline::add_timer(tx, vault, &Task::Timer(timer(Some(job))), &id_of(job), state.root(), at)?;
                self.next.has_others = true;
            }
            Command::SetDeadline(at) => {
                timeline::add_timer(tx, vault, &Task::Deadline(timer(None)), &deadline_id(), state.root(), at)?;
                self.next.has_others = true;
            }
            Command::ClearDeadline => discard(tx, &deadline_id())?,
            Command::DeleteJob(job) => {
                let job_id = id_of(job);
                events::end_wait(tx, &job_id)?;
                discard(tx, &job_id)?;
            }
            Command::Warn { step, text } => {
                self.log(tx, Some(Line::new(LogEvent::Warning, Some(step), Some(&text))), now)?
            }
            Command::Await { job, name, key, since, until } => {
                let wait = NewWait {
                    job_id: &id_of(job),
                    workflow_id: &state.id,
                    job: Json(job),
                    owner,
                    name: &name,
                    key: &key.unwrap_or_default(),
                };
                return Ok(events::begin_wait(tx, vault, &wait, since..until, state.due_at)?
                    .map(|data| Event::Arrived(job, data)));
            }
        }
        Ok(None)
    }
}
