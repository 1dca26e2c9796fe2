//! The branches that lose a `join: any`.
//!
//! Once the join has started, a step that leads only to it is not needed. Its waits are cancelled. Its calls go on, because they
//! may have been sent, but their failure does not fail the workflow.

use workflow_api::StepStatus;
use workflow_document::definition::Kind;

use super::event::{Command, JobKey, Purpose};
use super::machine::Machine;

impl Machine<'_> {
    /// Cancels the waits that are not needed, and the steps behind a loser that was cancelled or has failed.
    pub(super) fn cancel_losers(&mut self) {
        let losers: Vec<usize> = self.summary().graph.losers.iter().collect();
        for number in losers {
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
        let summary = self.summary();
        summary.open.len() > summary.graph.losers.len()
    }
}
