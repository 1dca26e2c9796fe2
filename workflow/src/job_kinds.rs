//! The kinds of jobs. These names are stored in the database.

/// Calls a service.
pub(crate) const CALL: &str = "call";
/// The time that a step waits for has come.
pub(crate) const WAKE: &str = "wake";
/// The deadline of a workflow has passed.
pub(crate) const DEADLINE: &str = "deadline";
/// An event has arrived for a step.
pub(crate) const ARRIVAL: &str = "arrival";
/// An event starts a workflow.
pub(crate) const START: &str = "start";
/// Tells the distributor what became of a workflow.
pub(crate) const TELL: &str = "tell";
