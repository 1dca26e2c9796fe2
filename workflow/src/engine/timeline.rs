//! Fires overdue timers in the order of their times, and before any new event.
//!
//! After a downtime, workers claim all timers of a workflow at once. So each transaction that changes a workflow first applies the
//! due jobs of its timeline, including jobs that other workers have claimed. A timer that follows a late one counts from the time
//! at which the late one was due.
//!
//! While all timers are on time, a transaction applies only those of its own workflow. If one is late, or a workflow's timeout is
//! due, it applies the timers and messages of the whole tree. It then locks the root, so that only one transaction does that at a time.

use clock::Timestamp;
use db::Transaction;
use error::Result;
use jobs::queue::settle;
use jobs::{Job, NEVER, Next, Outcome, SettleError, Settled};
use workflow_api::WorkflowId;
use workflow_api::document::STEPS_MAX;

use super::context::Engine;
use super::last_polls::{self, CHECK_EVERY};
use super::transition::LockedWorkflow;
use crate::model::children::messages::ChildEvent;
use crate::model::event::Event;
use crate::store::queue::Task;
use crate::store::timeline::{self, Entry};
use crate::store::{deadlines, events};

/// Most jobs of a tree that are applied while one of them is recorded. It is low because other transactions wait for the root.
const JOB_PASS_MAX: usize = 4;
/// Most jobs of a tree that are applied before a request or a call's result, which cannot be postponed.
const EVENT_PASS_MAX: usize = 32;
/// Most late messages that are applied beyond either limit.
const LATE_MESSAGES_MAX: usize = 32;
/// Enough for all timers of one workflow.
const OWN_PASS_MAX: usize = 2 * STEPS_MAX;

/// Why a pass has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum StopReason {
    UpToDate,
    /// The next job is a poll whose `within` has passed, or a timeout that waits for polls. Their last attempts come first.
    Waiting,
    Limit,
}

/// The work of one transaction on a timeline.
struct CatchUp<'a> {
    engine: &'a Engine,
    now: Timestamp,
    /// The workflow that the transaction is about, until something is applied to it.
    workflow: Option<LockedWorkflow<'a>>,
    next: Next,
    has_found_any: bool,
}

/// Locks a workflow for an event that happens now, and applies what was due before.
pub(crate) fn lock<'a>(
    engine: &'a Engine,
    tx: &mut dyn Transaction,
    id: &WorkflowId,
    now: Timestamp,
) -> Result<Option<LockedWorkflow<'a>>> {
    timeline::lock_root(tx, id, now)?;
    lock_after_root(engine, tx, id, now)
}

/// Like [`lock`], after [`timeline::lock_root`]. Locking a child first could deadlock with a transaction that works on its tree.
pub(crate) fn lock_after_root<'a>(
    engine: &'a Engine,
    tx: &mut dyn Transaction,
    id: &WorkflowId,
    now: Timestamp,
) -> Result<Option<LockedWorkflow<'a>>> {
    let (mut work, stop) = CatchUp::run(engine, tx, id, EVENT_PASS_MAX, now)?;
    let mut workflow = work.take_workflow(tx, id)?;
    if let Some(workflow) = &mut workflow {
        workflow.had_due_jobs = work.has_found_any;
        workflow.row.state.is_behind = stop != StopReason::UpToDate && is_behind(tx, workflow, now, now)?;
    }
    Ok(workflow)
}

/// Records the job of a timer, a timeout, an arrival or a message for the workflow `id`.
pub(crate) fn record(
    engine: &Engine,
    tx: &mut dyn Transaction,
    job: &Job,
    id: &WorkflowId,
    now: Timestamp,
) -> Result<(Settled, Next), SettleError> {
    timeline::lock_root(tx, id, now)?;
    let (mut work, stop) = CatchUp::run(engine, tx, id, JOB_PASS_MAX, now)?;
    let Some(own) = timeline::find(tx, job)? else {
        return Ok((Settled::Done, work.next));
    };
    let task = own.task(&engine.vault)?;
    let may_apply = match (stop, &task) {
        (StopReason::UpToDate, _) => true,
        // A timeout decides by itself how long it waits for polls, but it does not pass an ancestor's.
        (StopReason::Waiting, Task::Deadline(_)) => {
            deadlines::overdue_since(tx, id, now)?.is_none_or(|at| own.fires_at <= at)
        }
        // One poll must not hold up the calls of a whole tree.
        (StopReason::Waiting, Task::Order(_) | Task::Report(_)) => {
            work.workflow = work.take_workflow(tx, id)?;
            let behind = work.workflow.as_ref().map(|workflow| is_behind(tx, workflow, own.fires_at, now));
            behind.transpose()? != Some(true)
        }
        _ => false,
    };
    if may_apply && work.apply(tx, &own, task)? {
        return Ok((Settled::Done, work.next));
    }
    let again_at = if stop == StopReason::Limit { now } else { now + CHECK_EVERY };
    Ok((settle(tx, job, &Outcome::Later(again_at.as_millis()), now)?, work.next))
}

/// Whether a workflow has a time limit by `at` that is still to be applied. Its timeout and what follows that do not count, because
/// a timeout waits for the reports of last attempts.
fn is_behind(tx: &mut dyn Transaction, workflow: &LockedWorkflow<'_>, at: Timestamp, now: Timestamp) -> Result<bool> {
    let state = &workflow.row.state;
    let Some(first) = timeline::first_timer(tx, state.root(), Some(&state.id), at)? else {
        return Ok(false);
    };
    Ok(workflow.overdue_since(tx, now)?.is_none_or(|timeout_at| first.fires_at < timeout_at))
}

impl<'a> CatchUp<'a> {
    fn run(
        engine: &'a Engine,
        tx: &mut dyn Transaction,
        id: &WorkflowId,
        tree_max: usize,
        now: Timestamp,
    ) -> Result<(Self, StopReason)> {
        let workflow = LockedWorkflow::lock(engine, tx, id)?;
        let timed = workflow.as_ref().filter(|workflow| workflow.may_have_due_timer(now));
        let root = timed.map(|workflow| workflow.row.state.root().clone());
        let is_tree = timed.is_some_and(|workflow| workflow.row.state.is_in_tree(&workflow.definition));
        let mut work = Self { engine, now, workflow, next: Next::default(), has_found_any: false };
        let mut stop = StopReason::UpToDate;
        if let Some(root) = root
            && let Some(first) = timeline::first_timer(tx, &root, None, now)?
        {
            work.has_found_any = true;
            stop = if is_tree && first.concerns_tree(now) {
                work.pass(tx, &root, None, tree_max)?
            } else {
                work.pass(tx, &root, Some(id), OWN_PASS_MAX)?
            };
        }
        Ok((work, stop))
    }

    /// Applies the due jobs of a tree in their order, or `only` the timers of one workflow.
    fn pass(
        &mut self,
        tx: &mut dyn Transaction,
        root: &WorkflowId,
        only: Option<&WorkflowId>,
        max_jobs: usize,
    ) -> Result<StopReason> {
        for applied in 0..max_jobs + LATE_MESSAGES_MAX {
            let mut first = timeline::first_timer(tx, root, only, self.now)?;
            if only.is_none() {
                let by = first.as_ref().map_or(self.now, |timer| timer.fires_at);
                first = timeline::first_message(tx, root, by)?.or(first);
            }
            let Some(entry) = first else {
                return Ok(StopReason::UpToDate);
            };
            let task = entry.task(&self.engine.vault)?;
            // Only a due timer starts a pass, so an event could overtake late messages that are left over.
            let is_message = matches!(task, Task::Order(_) | Task::Report(_));
            if applied >= max_jobs && !(is_message && timeline::if_late(entry.fires_at, self.now).is_some()) {
                break;
            }
            // Only a poll and a postponed timeout have an expiry. They are resolved when their own jobs run.
            if entry.expires_at != NEVER || !self.apply(tx, &entry, task)? {
                return Ok(StopReason::Waiting);
            }
        }
        Ok(StopReason::Limit)
    }

    fn take_workflow(&mut self, tx: &mut dyn Transaction, id: &WorkflowId) -> Result<Option<LockedWorkflow<'a>>> {
        match self.workflow.take_if(|workflow| workflow.row.state.id == *id) {
            None => LockedWorkflow::lock(self.engine, tx, id),
            locked => Ok(locked),
        }
    }

    /// Deletes a job and applies its event. False if it is a timeout that has to wait.
    fn apply(&mut self, tx: &mut dyn Transaction, entry: &Entry, task: Task) -> Result<bool> {
        let (id, event) = match task {
            Task::Timer(timer) | Task::Deadline(timer) => {
                (timer.0.workflow, timer.0.job.map_or(Event::TimedOut, Event::TimerFired))
            }
            Task::Arrival(arrival) => {
                let found = events::find(tx, &self.engine.vault, &arrival.owner, &arrival.name, &arrival.event)?;
                let job = arrival.job;
                let event = found.map_or(Event::ArrivalErased(job), |event| Event::Arrived(job, event.data));
                (arrival.0.workflow, event)
            }
            Task::Order(task) => (task.0.workflow, Event::Children(ChildEvent::Ordered(task.0.order))),
            Task::Report(task) => (task.0.workflow, Event::Children(ChildEvent::Reported(task.0.report))),
            _ => return Ok(false),
        };
        let workflow = self.take_workflow(tx, &id)?;
        if event == Event::TimedOut && last_polls::postpones_timeout(self.engine, tx, entry, &id, self.now)? {
            return Ok(false);
        }
        if timeline::take(tx, entry)?
            && let Some(mut workflow) = workflow
        {
            workflow.row.state.due_at = timeline::if_late(entry.fires_at, self.now);
            let next = workflow.apply_events(tx, [event], self.now)?.next;
            self.next.has_others |= next.has_others || self.next.id.is_some();
            self.next.id = next.id;
        }
        Ok(true)
    }
}
