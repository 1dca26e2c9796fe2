//! What starts stored definitions without a request: events and schedules.

use api_common::named_enum;
use clock::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::{EventId, WorkflowId};

/// The schedule of the version that starts by default.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ActiveSchedule {
    pub cron: String,
    pub timezone: String,
    /// Null if the pattern has no further time.
    pub next_at: Option<Timestamp>,
}

/// The trigger of the version that starts by default.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ActiveTrigger {
    pub event: String,
}

named_enum! {
    /// What became of an event or a tick.
    pub enum TriggerOutcome {
        Started = "started",
        ConditionFalse = "condition_false",
        /// No workflow could run.
        Error = "error",
        /// The workflow of an earlier tick was still open.
        Skipped = "skipped",
        /// The tick was too long ago.
        Missed = "missed",
    }
}

/// An event that matched a definition's trigger, or a tick of its schedule.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct TriggerEntry {
    /// When it was handled.
    pub at: Timestamp,
    pub version: String,
    pub outcome: TriggerOutcome,
    /// The event's name. Null for a tick.
    pub event: Option<String>,
    pub event_id: Option<EventId>,
    /// The time of the tick, or of the first missed one.
    pub scheduled_at: Option<Timestamp>,
    /// The workflow that was started, or stored as failed.
    pub workflow_id: Option<WorkflowId>,
    /// The error, the warnings, or why nothing started.
    pub reason: Option<String>,
    /// Whether the author should look at it: an error, a warning or a missed tick.
    pub is_problem: bool,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct TriggerList {
    /// The latest 100 problems and the latest 100 other entries, newest first.
    pub items: Vec<TriggerEntry>,
}
