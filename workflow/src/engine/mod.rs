//! Applies the rules of `model` to what `store` holds. Every function is part of its caller's transaction.
//!
//! - `transition`: applies events to a workflow, and executes the commands that follow; `notify`: reports what has changed
//! - `timeline`: applies overdue timers in their order; `last_polls`, `late_calls`: calls after a time limit has passed
//! - `start`: how workflows start; `chains`: the limits of workflows that start workflows; `definitions`: what may be started
//! - `versions`: stores definitions; `dry_run`: how a workflow would begin; `initial_state`: its state until then
//! - `children`: the messages between parents and children; `scopes`, `scope_cache`: the parent's values, for items
//! - `trees`: the limit of the data that a workflow holds with its items and children
//! - `schedules`: starts at recurring times; `trigger_log`: the outcomes of events and ticks; `progress`: publishes starts and steps
//! - `events`: external events, and the steps that wait for them; `approvals`: the steps that wait for people
//! - `state_cache`: large states between their transitions; `attempts`: the attempts and retries of a workflow's calls

pub(crate) mod approvals;
pub(crate) mod attempts;
pub(crate) mod chains;
mod children;
mod context;
pub(crate) mod definitions;
pub(crate) mod dry_run;
pub(crate) mod events;
mod initial_state;
pub(crate) mod last_polls;
pub(crate) mod late_calls;
mod notify;
pub(crate) mod progress;
pub(crate) mod schedules;
mod scope_cache;
mod scopes;
pub(crate) mod start;
mod state_cache;
pub(crate) mod timeline;
pub(crate) mod transition;
mod trees;
pub(crate) mod trigger_log;
pub(crate) mod versions;

pub(crate) use context::Engine;
