//! The progress events that a transition publishes.

use workflow_api::StepStatus;
use workflow_api::progress::ProgressType;

use super::state::StepState;

/// The progress events of a step between two of its states: it may have started, ended, or both.
pub(crate) fn of_step(before: &StepState, after: &StepState) -> impl Iterator<Item = ProgressType> + use<> {
    let is_new_run = before.status == StepStatus::Pending || before.run != after.run;
    let has_run = after.started_at.is_some() && !matches!(after.status, StepStatus::Pending | StepStatus::Skipped);
    let end = match after.status {
        StepStatus::Pending | StepStatus::Running => None,
        StepStatus::Completed => Some(ProgressType::StepCompleted),
        StepStatus::Failed => Some(ProgressType::StepFailed),
        StepStatus::Skipped => Some(ProgressType::StepSkipped),
        StepStatus::Cancelled => has_run.then_some(ProgressType::StepCancelled),
        StepStatus::Compensated => Some(ProgressType::StepCompensated),
    };
    let start = (is_new_run && has_run).then_some(ProgressType::StepStarted);
    start.into_iter().chain(end.filter(|_| is_new_run || before.status != after.status))
}
