//! Keeps the list of human tasks that wait for a decision. A task waits exactly while it has a timer.

use clock::Timestamp;
use db::{DbError, Transaction};
use error::Result;
use workflow_api::{StepStatus, WorkflowId};
use workflow_document::definition::{Definition, Kind};

use super::context::Engine;
use crate::model::event::{Command, JobKey, Purpose};
use crate::store::approvals::{self, BACKLOG_BATCH, NewApproval};
use crate::store::workflows::{self, WorkflowRow};

/// Adds or removes a task if `command` is about its timer.
pub(super) fn track(
    tx: &mut dyn Transaction,
    row: &WorkflowRow,
    definition: &Definition,
    command: &Command,
    now: Timestamp,
) -> Result<(), DbError> {
    let is_task = |job: &JobKey| matches!(definition.steps[job.step].kind, Kind::HumanTask { .. });
    match command {
        Command::SetTimer(job, expires_at) if is_task(job) => {
            let approval = NewApproval {
                workflow_id: &row.state.id,
                step: &definition.steps[job.step].id,
                owner: &row.owner,
                since: row.state.steps[job.step].started_at.unwrap_or(now),
                expires_at: *expires_at,
            };
            approvals::put(tx, &approval)
        }
        Command::DeleteJob(job) if is_task(job) => approvals::delete(tx, &row.state.id, &definition.steps[job.step].id),
        _ => Ok(()),
    }
}

/// Adds the tasks of a batch of the workflows that were open before the list existed. True if there may be more.
pub(crate) fn read_backlog(engine: &Engine, tx: &mut dyn Transaction, now: Timestamp) -> Result<bool, DbError> {
    let backlog = approvals::backlog(tx)?;
    for id in &backlog {
        match add_waiting(engine, tx, id, now).map_err(DbError::from) {
            Err(error) if error.is_transient() => return Err(error),
            // One damaged workflow must not hide the tasks of all others.
            Err(error) => tracing::error!(workflow = id.as_str(), %error, "cannot list the approvals of a workflow"),
            Ok(()) => {}
        }
        approvals::leave_backlog(tx, id)?;
    }
    Ok(backlog.len() == BACKLOG_BATCH)
}

fn add_waiting(engine: &Engine, tx: &mut dyn Transaction, id: &WorkflowId, now: Timestamp) -> Result<()> {
    let Some(row) = workflows::lock(tx, &engine.vault, id, || None)? else {
        return Ok(());
    };
    let definition = engine.definition(tx, &row.document_hash)?;
    for (step, state) in row.state.steps.iter().enumerate() {
        let (run, purpose) = (state.run, Purpose::Timer);
        let job = JobKey { step, run, purpose };
        if state.status == StepStatus::Running
            && let Some(at) = approvals::timer_due_at(tx, &job.id(id, &definition))?
        {
            track(tx, &row, &definition, &Command::SetTimer(job, at), now)?;
        }
    }
    Ok(())
}
