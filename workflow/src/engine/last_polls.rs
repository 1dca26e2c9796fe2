//! Gives a GET poll one last attempt before its `within` or a workflow's timeout fails it.
//!
//! The poll's condition may have become true in time, while this service was down or between two polls. The attempt waits in its lane
//! like any other, for a *grace period* that is stored as the expiry of the poll's or the timeout's job.

use std::time::Duration;

use clock::Timestamp;
use db::{DbError, Json, Transaction};
use jobs::renewal::was_missed;
use jobs::{Job, NEVER, Outcome, queue};
use workflow_api::WorkflowId;

use super::context::Engine;
use crate::model::event::{CallPlan, CallResult, Event, Purpose};
use crate::model::state::State;
use crate::store::deadlines;
use crate::store::queue::{Task, TimerTask, find_call};
use crate::store::timeline::{self, Entry};

/// The grace period is as long as this service was late, within these limits: after a downtime, others may still be starting.
const GRACE_MIN: Duration = Duration::from_secs(5);
pub(crate) const GRACE_MAX: Duration = Duration::from_mins(15);
/// How often a postponed timeout checks its polls, and a postponed job checks the timeout.
pub(crate) const CHECK_EVERY: Duration = Duration::from_secs(1);

fn begin_grace(tx: &mut dyn Transaction, job_id: &str, due_at: Timestamp, now: Timestamp) -> Result<(), DbError> {
    queue::set_expiry(tx, job_id, now + now.since(due_at).clamp(GRACE_MIN, GRACE_MAX))
}

/// The outcome of an expired call, if it gets another attempt.
pub(crate) fn extend(
    tx: &mut dyn Transaction,
    job: &Job,
    plan: &CallPlan,
    now: Timestamp,
) -> Result<Option<Outcome>, DbError> {
    if !plan.is_safe_poll() || (is_extended(job, plan) && !was_missed(job.expires_at, now.as_millis())) {
        return Ok(None);
    }
    begin_grace(tx, &job.id, plan.expires_at, now)?;
    Ok(Some(Outcome::Later(now.as_millis())))
}

/// Whether this run is a poll's last attempt.
pub(crate) fn is_extended(job: &Job, plan: &CallPlan) -> bool {
    plan.is_safe_poll() && job.expires_at > plan.expires_at.as_millis()
}

/// Replaces a late failure of a poll in `events` with a timer. The poll's `within` then fires in time order with the other timers.
pub(crate) fn defer_late_failure(
    engine: &Engine,
    tx: &mut dyn Transaction,
    job_id: &str,
    plan: &CallPlan,
    state: &State,
    events: &mut Vec<Event>,
    now: Timestamp,
) -> Result<(), DbError> {
    let is_failure = |event: &Event| matches!(event, Event::CallEnded(_, CallResult::Failed(_)));
    let Some(at) = timeline::if_late(plan.expires_at, now).filter(|_| plan.job.purpose == Purpose::Poll) else {
        return Ok(());
    };
    if events.extract_if(.., |event| is_failure(event)).count() == 0 {
        return Ok(());
    }
    let (workflow, job) = (state.id.clone(), Some(plan.job));
    let timer = Task::Timer(Json(TimerTask { workflow, job }));
    timeline::add_timer(tx, &engine.vault, &timer, job_id, state.root(), at)
}

/// Whether the timeout of a locked workflow has to wait for last attempts, their results, or timers that may precede them.
pub(super) fn postpones_timeout(
    engine: &Engine,
    tx: &mut dyn Transaction,
    timeout: &Entry,
    workflow: &WorkflowId,
    now: Timestamp,
) -> Result<bool, DbError> {
    let open = deadlines::open_jobs(tx, workflow, timeout.fires_at, now)?;
    if timeout.expires_at != NEVER && !was_missed(timeout.expires_at.as_millis(), now.as_millis()) {
        return Ok(now < timeout.expires_at && open.iter().any(|job| job.is_unanswered || !job.is_call));
    }
    let calls = || open.iter().filter(|job| job.is_call);
    for call in calls() {
        // Any other call must be withdrawn on time.
        if find_call(tx, &engine.vault, &call.id)?.is_some_and(|call| !call.plan.is_safe_poll()) {
            return Ok(false);
        }
    }
    if open.is_empty() {
        return Ok(false);
    }
    calls().try_for_each(|poll| deadlines::make_due(tx, &poll.id, now))?;
    begin_grace(tx, &timeout.id, timeout.fires_at, now)?;
    Ok(true)
}
