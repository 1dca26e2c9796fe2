//! The branches that lose a `join: any`.
//!
//! Once the join has started, a step that leads only to it is not needed. Its waits are cancelled. Its calls go on, because they
//! may have been sent, but their failure does not fail the workflow.

use workflow_api::StepStatus;

use super::event::{Command, JobKey, Purpose};
use super::machine::Machine;
use super::state::State;
use workflow_document::definition::{Definition, Kind};

/// For each step, whether the workflow needs it: no step depends on it, or one that is needed and is not a join that has started.
pub(super) fn needed_steps(definition: &Definition, state: &State) -> Vec<bool> {
    // `None` as long as no step depends on it.
    let mut needed: Vec<Option<bool>> = vec![None; definition.steps.len()];
    for &number in definition.sorted.iter().rev() {
        let step = &definition.steps[number];
        let is_decided = step.joins_any && state.steps[number].status != StepStatus::Pending;
        let needs_parents = needed[number].unwrap_or(true) && !is_decided;
        for &parent in &step.depends_on {
            *needed[parent].get_or_insert(false) |= needs_parents;
        }
    }
    needed.into_iter().map(|is_needed| is_needed.unwrap_or(true)).collect()
}

impl Machine<'_> {
    /// Cancels the waits that are not needed, and the steps behind a loser that was cancelled or has failed.
    pub(super) fn cancel_losers(&mut self, needed: &[bool]) {
        for &number in self.definition.sorted.iter().filter(|step| !needed[**step]) {
            let step = &self.definition.steps[number];
            let blocks =
                |parent: &usize| self.state.steps[*parent].status == StepStatus::Cancelled || self.has_failed(*parent);
            let is_pending = self.state.steps[number].status == StepStatus::Pending;
            if step.kind.is_wait() || (is_pending && step.depends_on.iter().any(blocks)) {
                self.cancel(number);
            } else if self.only_awaits_callback(number) {
                let withdraw = Command::Withdraw(JobKey {
                    step: number,
                    run: self.state.steps[number].run,
                    purpose: Purpose::Call,
                });
                if !self.commands.contains(&withdraw) {
                    self.commands.push(withdraw);
                }
            }
        }
    }

    /// Whether a step's call has reached its service, and no undo depends on the result that the service will report.
    fn only_awaits_callback(&self, number: usize) -> bool {
        let kind = &self.definition.steps[number].kind;
        matches!(kind, Kind::Call(work) if work.call.calls_back && work.compensate.is_none())
            && self.state.steps[number].unclear_since.is_some()
    }

    /// Whether a step that is needed has not ended.
    pub(super) fn has_needed_step_left(&self) -> bool {
        let needed = needed_steps(self.definition, self.state);
        let mut steps = self.state.steps.iter().zip(needed);
        steps.any(|(step, is_needed)| is_needed && !step.status.has_ended())
    }
}
