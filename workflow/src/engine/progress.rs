//! Publishes the starts and steps of workflows.
//!
//! A transition writes its events into an outbox, in its own transaction, so none is lost. [`pack`] turns the outbox into one job per
//! tenant and batch. Only the distributor knows who subscribes, so a new subscriber needs no time to become known.

use std::collections::HashMap;

use api_common::TenantId;
use clock::Timestamp;
use db::Transaction;
use db_service::vault::Vault;
use error::Result;
use uuid::Uuid;
use workflow_api::StepStatus;
use workflow_api::progress::{BATCH_MAX, ProgressData, ProgressEvent, ProgressType};
use workflow_document::definition::Definition;

use super::context::Engine;
use super::notify::Snapshot;
use crate::model::progress::of_step;
use crate::store::progress::{self, PACKED_MAX};
use crate::store::queue::Task;
use crate::store::workflows::WorkflowRow;

/// Longest `reason`, in characters. A full batch has to fit into a request to the distributor.
const REASON_MAX: usize = 200;
/// More than the events of one transition: two for each step, and the start.
const EVENTS_PER_TRANSITION: i64 = 1_000;

/// Stores the events about what has changed since `before`.
pub(super) fn record(
    engine: &Engine,
    tx: &mut dyn Transaction,
    workflow: &WorkflowRow,
    definition: &Definition,
    before: &Snapshot,
    now: Timestamp,
) -> Result<()> {
    let state = &workflow.state;
    let mut changed: Vec<_> = before.steps.iter().collect();
    // The end of a running step is the cause of the other changes.
    changed.sort_by_key(|(number, was)| (was.status != StepStatus::Running, *number));
    let of_steps = changed
        .into_iter()
        .flat_map(|(number, was)| of_step(was, &state.steps[*number]).map(move |kind| (kind, Some(*number))));
    let start = (before.precedes_start(state) && !state.is_item()).then_some((ProgressType::Started, None));
    let event = |((kind, step), sequence): ((ProgressType, Option<usize>), i64)| {
        let failed = step.filter(|_| kind == ProgressType::StepFailed);
        let error = failed.and_then(|step| state.steps[step].error.as_ref());
        let data = ProgressData {
            id: state.id.clone(),
            workflow: workflow.definition_id.clone(),
            business_key: state.keys.business_key.clone(),
            step: step.map(|step| definition.steps[step].id.clone()),
            reason: error.map(|error| error.chars().take(REASON_MAX).collect()),
            sequence,
            parent: state.parent.as_ref().map(|parent| parent.workflow.clone()),
        };
        ProgressEvent { kind, at: now, data, data_subject: state.keys.data_subject.clone(), chain: state.chain.clone() }
    };
    let numbered = start.into_iter().chain(of_steps).zip(workflow.log_length * EVENTS_PER_TRANSITION..);
    let events: Vec<ProgressEvent> = numbered.map(event).collect();
    for events in events.chunks(BATCH_MAX) {
        progress::insert(tx, &engine.vault, &engine.configured, &workflow.owner, events)?;
    }
    Ok(())
}

/// Puts the new rows of the outbox into batches, and stores a job for each. True if there may be more.
pub(crate) fn pack(tx: &mut dyn Transaction, vault: &Vault, now: Timestamp) -> Result<bool> {
    let rows = progress::lock_unpacked(tx)?;
    // The latest batch of each owner, and the events that still fit into it.
    let mut open: HashMap<&TenantId, (String, usize)> = HashMap::new();
    for row in &rows {
        let (batch, room) = open.entry(&row.owner).or_default();
        if row.size > *room {
            (*batch, *room) = (format!("progress.{}", Uuid::now_v7()), BATCH_MAX);
            Task::Publish(row.owner.clone()).enqueue(tx, vault, batch, now)?;
        }
        *room = room.saturating_sub(row.size);
        progress::set_batch(tx, row, batch)?;
    }
    Ok(rows.len() == PACKED_MAX)
}
