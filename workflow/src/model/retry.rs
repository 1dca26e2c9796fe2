//! Manual actions on a workflow that has failed or needs a decision: retry it, or skip a step.

use clock::Timestamp;
use error::{Error, Result};
use workflow_api::{StepStatus, WorkflowStatus};

use super::children::messages::Action;
use super::event::{Command, JobKey, Purpose};
use super::machine::Machine;
use super::state::StepState;
use super::undo::Initiator;

impl Machine<'_> {
    /// Repeats what needs a decision. If nothing does, runs a failed or cancelled workflow again.
    pub(super) fn retried(&mut self, only: Option<usize>) -> Result<()> {
        let needing = (0..self.state.steps.len()).filter(|step| self.state.steps[*step].needs.is_some());
        let needing: Vec<usize> = needing.filter(|step| only.is_none_or(|only| only == *step)).collect();
        if !needing.is_empty() {
            for step in needing {
                self.repeat(step);
            }
            return Ok(());
        }
        if !matches!(self.state.status, WorkflowStatus::Failed | WorkflowStatus::Cancelled) {
            let is_tolerated = |step: &usize| {
                self.definition.steps[*step].may_fail && self.state.steps[*step].status == StepStatus::Failed
            };
            if let Some(step) = only.filter(is_tolerated) {
                return Err(Error::conflict(format!(
                    "step {:?} has failed, but the workflow went on (on_failure: continue) and is {}; start a new workflow for what has failed",
                    self.definition.steps[step].id, self.state.status
                )));
            }
            return Err(Error::conflict(format!(
                "it is {}; only a workflow that has failed, was cancelled or needs a decision can be retried",
                self.state.status
            )));
        }
        // The parent has acted on this end, and would not learn of another one.
        if let Some(parent) = &self.state.parent {
            return Err(Error::conflict(format!("it runs again only with its parent; retry workflow {}", parent.root)));
        }
        if let Some(step) = only
            && matches!(self.state.steps[step].status, StepStatus::Completed | StepStatus::Skipped)
        {
            return Err(Error::conflict("this step has not failed"));
        }
        // Only a triggered workflow is stored with an input that its document rejects.
        if let Err(error) = self.definition.prepare_input(self.state.input().clone()) {
            return Err(Error::conflict(format!("it cannot run: {}", error.message())));
        }
        self.restart();
        Ok(())
    }

    /// Resets each step that has not completed, or that built on an effect that was undone.
    pub(super) fn restart(&mut self) {
        let (outdated, has_outdated_values) = self.outdated_steps();
        let since: Vec<Timestamp> =
            (0..outdated.len()).map(|step| self.state.events_since(self.definition, step)).collect();
        for (number, state) in self.state.steps.iter_mut().enumerate() {
            if state.status != StepStatus::Completed || outdated[number] {
                // Children are retried in place, so that they too keep what has completed, unless what they were given is outdated.
                let has_run = state.started_at.is_some() || state.children.is_some();
                let children = state.children.take().filter(|_| !has_outdated_values[number]);
                *state = StepState {
                    run: state.run + u32::from(has_run && children.is_none()),
                    held_bytes: children.as_ref().map_or(0, |_| state.held_bytes),
                    children,
                    // An earlier event may be about the effect that was undone.
                    events_since: Some(if outdated[number] { self.now } else { since[number] }),
                    ..StepState::default()
                };
            } else {
                state.has_effect |= std::mem::take(&mut state.has_kept_effect);
            }
        }
        (self.state.ended_at, self.state.ends_as, self.state.reason) = (None, None, None);
        (self.state.restarts, self.state.is_over_limit) = (self.state.restarts + 1, false);
        self.begin();
    }

    /// Two flags for each step. The first says that the step was undone, or depends on one that was. The second says only that it depends
    /// on one. A `join: any` depends only on the branch that won it.
    fn outdated_steps(&self) -> (Vec<bool>, Vec<bool>) {
        let mut outdated = vec![false; self.state.steps.len()];
        let mut has_outdated_values = outdated.clone();
        for &number in &self.definition.sorted {
            let (step, state) = (&self.definition.steps[number], &self.state.steps[number]);
            let is_lasting_winner = |parent: &usize| {
                let winner = &self.state.steps[*parent];
                let came_first = state.started_at.is_none() || winner.ended_at <= state.started_at;
                winner.has_passed() && came_first && !outdated[*parent]
            };
            let has_winner = step.joins_any && step.depends_on.iter().any(is_lasting_winner);
            let has_outdated_parent = step.depends_on.iter().any(|parent| outdated[*parent]);
            has_outdated_values[number] = has_outdated_parent && !has_winner;
            outdated[number] = state.status == StepStatus::Compensated || has_outdated_values[number];
        }
        (outdated, has_outdated_values)
    }

    /// Retries the call or undo of a step that needs a decision.
    pub(super) fn repeat(&mut self, step: usize) {
        if self.forward_decision(step, Action::Retry) {
            return;
        }
        let state = &mut self.state.steps[step];
        state.needs = None;
        if state.unclear_since.is_none() {
            return self.undo(step, Initiator::Person);
        }
        state.unclear_since = Some(self.now);
        state.is_undoing = state.status != StepStatus::Running;
        let purpose = if state.is_undoing { Purpose::Undo(state.undos) } else { Purpose::Call };
        let run = state.run;
        self.commands.push(Command::Repeat(JobKey { step, run, purpose }));
    }

    pub(super) fn skipped(&mut self, step: usize) -> Result<()> {
        if self.state.steps[step].needs.is_none() {
            return Err(Error::conflict("this step does not need a decision"));
        }
        self.skip(step);
        Ok(())
    }

    /// Goes on without the call or undo of a step that needs a decision.
    pub(super) fn skip(&mut self, step: usize) {
        if self.forward_decision(step, Action::Skip) {
            return;
        }
        let state = &mut self.state.steps[step];
        state.needs = None;
        let run = state.run;
        let purpose = if state.status == StepStatus::Running { Purpose::Call } else { Purpose::Undo(state.undos) };
        self.commands.push(Command::DeleteJob(JobKey { step, run, purpose }));
        if purpose == Purpose::Call {
            let error = state.error.clone().unwrap_or_default();
            self.fail(step, &error);
        } else {
            // The undo is skipped, so the step's effect remains.
            (state.has_effect, state.unclear_since) = (false, None);
        }
    }
}
