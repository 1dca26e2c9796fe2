//! Notifies the distributor when a workflow ends or a step needs a person. An end is also an event for other workflows.

use clock::Timestamp;
use db::Transaction;
use db_service::vault::Vault;
use error::{Error, Result};
use expr::Json;
use workflow_api::events::Notification;
use workflow_api::{StepStatus, WorkflowStatus};
use workflow_document::definition::{Definition, Kind};

use super::events;
use crate::model::approval::human_task;
use crate::model::external_event::{ExternalEvent, end_event_name};
use crate::model::state::State;
use crate::model::steps::Changes;
use crate::store::queue::{NotifyTask, Task};
use crate::store::workflows::WorkflowRow;

/// The parts of a workflow's state whose change is reported.
pub(super) struct Snapshot {
    pub(super) status: WorkflowStatus,
    ended_at: Option<Timestamp>,
    /// The steps that have changed since, as they were.
    pub(super) steps: Changes,
}

impl Snapshot {
    pub(super) fn new(state: &State) -> Self {
        Self { status: state.status, ended_at: state.ended_at, steps: Changes::new() }
    }

    /// Whether the workflow has started since, or was retried after its end.
    pub(super) fn precedes_start(&self, state: &State) -> bool {
        let was_idle = self.status == WorkflowStatus::Pending || self.status.has_ended();
        // Undoing a completed child is no start.
        let is_undone = self.status == WorkflowStatus::Completed;
        was_idle && !is_undone && (state.status, state.ended_at) != (self.status, self.ended_at)
    }

    /// The name of each notification that is due in `state`, and the step that it is about.
    fn changes(&self, definition: &Definition, state: &State) -> Vec<(String, Option<usize>)> {
        let mut changes = Vec::new();
        // A retry can fail again within one transition, which changes only the time.
        let has_ended = state.status.has_ended() && (state.status, state.ended_at) != (self.status, self.ended_at);
        if has_ended && !state.is_item() {
            changes.push((end_event_name(state.status), None));
        }
        for &(number, ref before) in &self.steps {
            let step = &state.steps[number];
            let is_human_task = matches!(definition.steps[number].kind, Kind::HumanTask { .. });
            if is_human_task && step.status == StepStatus::Running && before.status != StepStatus::Running {
                changes.push(("workflow_approval".to_owned(), Some(number)));
            }
            if step.needs.is_some() && before.needs.is_none() {
                changes.push(("workflow_needs_decision".to_owned(), Some(number)));
            }
        }
        changes
    }
}

/// Enqueues the notifications about what has changed since `before`. True if there are any.
pub(super) fn notify(
    tx: &mut dyn Transaction,
    vault: &Vault,
    workflow: &WorkflowRow,
    definition: &Definition,
    before: &Snapshot,
    now: Timestamp,
) -> Result<bool> {
    let (owner, state) = (&workflow.owner, &workflow.state);
    let changes = before.changes(definition, state);
    let has_changes = !changes.is_empty();
    for (index, (name, step)) in changes.into_iter().enumerate() {
        let reason = step.map_or(&state.reason, |step| &state.steps[step].needs);
        let notification = Notification {
            id: state.id.clone(),
            workflow: workflow.definition_id.clone(),
            status: state.status,
            step: step.map(|step| definition.steps[step].id.clone()),
            reason: state.possible_effects.prepend_to(reason.as_deref()),
            business_key: state.keys.business_key.clone(),
            task: step.and_then(|step| human_task(definition, state, step)),
        };
        let data = Json::from_serialize(&notification).map_err(Error::internal)?;
        let id = format!("{}.tell.{}.{index}", state.id, workflow.log_length);
        let task = NotifyTask {
            owner: owner.clone(),
            message: submission(&name, data.clone(), state.keys.data_subject.as_deref()),
            chain: state.chain.clone(),
        };
        Task::Notify(db::Json(task)).enqueue(tx, vault, &id, now)?;
        if step.is_none() {
            let event = ExternalEvent {
                id: id.into(),
                name,
                key: state.id.to_string(),
                data,
                data_subject: state.keys.data_subject.clone(),
            };
            if events::publish(tx, vault, owner, &event, now)? && !state.follows {
                events::trigger(tx, vault, owner, &event, &state.chain, Some(state), now)?;
            }
        }
    }
    Ok(has_changes)
}

/// The request to the distributor. It is stored with its job, so it leaves out the optional fields of a submission.
/// With the `data_subject`, the distributor can export and erase its copy.
fn submission(data_type: &str, payload: Json, data_subject: Option<&str>) -> Json {
    let metadata = data_subject.map(|person| ("metadata", Json::object([("data_subject", person.into())])));
    Json::object([("data_type", data_type.into()), ("payload", payload)].into_iter().chain(metadata))
}

#[cfg(test)]
mod tests {
    use distributor_api::submission::Submission;

    #[test]
    fn the_distributor_reads_a_notification_as_a_submission_to_all_subscribers() {
        let request = super::submission("workflow_failed", 7.into(), Some("c-7")).to_string();
        let read: Submission = serde_json::from_str(&request).unwrap();
        assert_eq!((read.data_type.as_str(), read.payload.get(), read.is_published()), ("workflow_failed", "7", true));
    }
}
