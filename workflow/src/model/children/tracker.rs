//! A step's record of its children. It is stored with the step, so the names of its fields are fixed.

use std::collections::BTreeMap;
use std::iter::repeat_n;

use serde::{Deserialize, Serialize};
use workflow_api::WorkflowId;
use workflow_api::children::ItemCounts;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ChildTracker {
    pub(super) total: usize,
    pub(super) turn: u32,
    pub(super) stage: Stage,
    /// The children that have started, in order.
    pub(super) phases: Phases,
    /// The children that need a decision, each with a message that says where and why.
    pub(super) blocked: BTreeMap<usize, String>,
    /// The size of the results so far.
    pub(super) result_bytes: usize,
    /// The first failure of a child.
    pub(super) failure: Option<String>,
    /// The id of a child workflow.
    pub(crate) child: Option<WorkflowId>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Stage {
    #[default]
    Run,
    /// It waits for the children that it has cancelled.
    Cancel,
    /// It undoes the completed children, the last first. Those below this index are left.
    Undo(usize),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Phase {
    /// The child has an order, and has not reported its end since.
    Open,
    /// It has completed, and has nothing to undo.
    Completed,
    /// It has completed, and may have something to undo.
    Undoable,
    Failed,
    Cancelled,
}

/// Stored as runs of equal phases, so a long list takes no more room than a short one.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Vec<(Phase, usize)>", into = "Vec<(Phase, usize)>")]
pub(super) struct Phases(pub(super) Vec<Phase>);

impl From<Vec<(Phase, usize)>> for Phases {
    fn from(runs: Vec<(Phase, usize)>) -> Self {
        let mut phases = Vec::new();
        for (phase, count) in runs {
            phases.extend(repeat_n(phase, count));
        }
        Self(phases)
    }
}

impl From<Phases> for Vec<(Phase, usize)> {
    fn from(Phases(phases): Phases) -> Self {
        phases.chunk_by(Phase::eq).map(|run| (run[0], run.len())).collect()
    }
}

impl ChildTracker {
    pub(super) fn count(&self, phase: Phase) -> usize {
        self.phases.0.iter().filter(|other| **other == phase).count()
    }

    pub(super) fn open(&self) -> Vec<usize> {
        let phases = self.phases.0.iter().enumerate();
        let open = phases.filter(|(_, phase)| **phase == Phase::Open);
        open.map(|(index, _)| index).collect()
    }

    /// Why a person has to decide about the step.
    pub(super) fn needs(&self) -> Option<String> {
        let first = self.blocked.values().next()?;
        Some(match self.blocked.len() {
            1 => first.clone(),
            count => format!("{count} items need a decision; {first}"),
        })
    }

    pub(crate) fn counts(&self) -> ItemCounts {
        ItemCounts {
            total: self.total,
            pending: self.total - self.phases.0.len(),
            running: self.count(Phase::Open),
            completed: self.count(Phase::Completed) + self.count(Phase::Undoable),
            failed: self.count(Phase::Failed),
            cancelled: self.count(Phase::Cancelled),
            needs_decision: self.blocked.len(),
        }
    }
}
