//! Bounds what a workflow stores together with its items and children. All of them count in one row.

use api_common::TenantId;
use clock::Timestamp;
use db::{DbError, Transaction};
use workflow_api::{WorkflowId, WorkflowStatus};
use workflow_document::definition::Definition;

use super::context::Engine;
use crate::model::children::messages::{ChildCommand, ChildEvent};
use crate::model::event::{Command, Event, Purpose};
use crate::store::chains;
use crate::store::workflows::WorkflowRow;

/// Counts the data that an event has added or freed. If the tree may not hold that much, returns the reason for users.
pub(super) fn count_data(
    engine: &Engine,
    tx: &mut dyn Transaction,
    row: &mut WorkflowRow,
    definition: &Definition,
    now: Timestamp,
) -> Result<Option<String>, DbError> {
    let (owner, state, max) = (&row.owner, &mut row.state, engine.tree_max_bytes);
    let bytes = i64::try_from(state.tree_bytes(definition)).unwrap_or(i64::MAX);
    let added = bytes - std::mem::replace(&mut state.counted_bytes, bytes);
    if added == 0 {
        return Ok(None);
    }
    let total = chains::add_data(tx, owner, state.root(), added, now)?;
    // A limit must not stop a compensation, and a root that has completed stores no more.
    let can_fail = state.status == WorkflowStatus::Running
        || (state.status == WorkflowStatus::Completed && state.parent.is_some());
    if added < 0 || total <= max || !can_fail || chains::predates_tree_limits(tx, state.root())? {
        return Ok(None);
    }
    let reason = format!(
        "the run would hold more than {max} bytes with its items and child workflows, which is the limit; pass them less data, or split it"
    );
    log_limit(tx, owner, state.root(), &reason)?;
    Ok(Some(reason))
}

/// Removes the commands that would store more data, and returns the events that fail the workflow instead.
pub(super) fn reject_commands(commands: &mut Vec<Command>, reason: String) -> Vec<Event> {
    let mut events = Vec::new();
    commands.retain(|command| {
        let step = match command {
            Command::Call(plan) if !matches!(plan.job.purpose, Purpose::Undo(_)) => plan.job.step,
            Command::Children(command) => match **command {
                ChildCommand::StoreScope { step, .. } | ChildCommand::StartWorkflow { step, .. } => step,
                // The report of the failure takes its place.
                ChildCommand::Report { .. } => return false,
                _ => return true,
            },
            _ => return true,
        };
        events.push(ChildEvent::Rejected(step, reason.clone()));
        false
    });
    events.push(ChildEvent::DataLimitExceeded(reason));
    events.into_iter().map(Event::Children).collect()
}

/// Logs only the first limit that a tree reaches, because thousands of its items may follow.
pub(super) fn log_limit(
    tx: &mut dyn Transaction,
    owner: &TenantId,
    root: &WorkflowId,
    reason: &str,
) -> Result<(), DbError> {
    if chains::mark_limit(tx, owner, root)? {
        let (owner, root, reason) = (owner.clone(), root.clone(), reason.to_owned());
        tx.on_commit(move || tracing::warn!(%owner, workflow = %root, "a workflow has reached a limit: {reason}"));
    }
    Ok(())
}
