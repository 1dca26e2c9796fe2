//! The statuses of workflows, steps and definitions. Their serialized names are also stored in the database.

use api_common::named_enum;

named_enum! {
    pub enum WorkflowStatus {
        Pending = "pending",
        Running = "running",
        /// It is undoing its steps.
        Compensating = "compensating",
        Completed = "completed",
        Failed = "failed",
        Cancelled = "cancelled",
    }
}

impl WorkflowStatus {
    pub const ENDED: [Self; 3] = [Self::Completed, Self::Failed, Self::Cancelled];

    #[must_use]
    pub fn has_ended(self) -> bool {
        Self::ENDED.contains(&self)
    }
}

named_enum! {
    #[derive(Default)]
    pub enum StepStatus {
        #[default]
        Pending = "pending",
        Running = "running",
        Completed = "completed",
        Failed = "failed",
        /// Its condition did not hold, or none of its dependencies completed.
        Skipped = "skipped",
        /// Before the step ended, the workflow failed or was cancelled, or another branch won a `join: any`.
        Cancelled = "cancelled",
        /// The step took effect and was undone.
        Compensated = "compensated",
    }
}

impl StepStatus {
    #[must_use]
    pub fn has_ended(self) -> bool {
        !matches!(self, Self::Pending | Self::Running)
    }
}

named_enum! {
    /// When a request names no version, the newest active one starts.
    pub enum DefinitionStatus {
        Draft = "draft",
        Active = "active",
        Deprecated = "deprecated",
        Archived = "archived",
    }
}

/// Selects workflows by their status, or by a condition that is derived from their state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StatusFilter {
    Status(WorkflowStatus),
    Stuck,
    NeedsDecision,
}

impl StatusFilter {
    pub fn all() -> impl Iterator<Item = Self> {
        let statuses = WorkflowStatus::ALL.iter().copied().map(Self::Status);
        statuses.chain([Self::Stuck, Self::NeedsDecision])
    }

    #[must_use]
    pub fn names() -> Vec<&'static str> {
        Self::all().map(Self::name).collect()
    }

    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Status(status) => status.name(),
            Self::Stuck => "stuck",
            Self::NeedsDecision => "needs_decision",
        }
    }
}
