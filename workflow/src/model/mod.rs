//! The rules of workflows, as pure functions: no I/O, no clock, no database.
//!
//! [`apply`](apply::apply) takes the state of a workflow and an event, changes the state, and returns commands: calls to make,
//! timers to set. The engine executes the commands. After each attempt of a call, [`decide`](attempt::decide) says whether
//! there is another one, and which events to apply to the workflow.
//!
//! - `state`, `step_state`: the state of a workflow and of a step; `event`: events and commands; `log`: how events are recorded
//! - `steps`: records which steps change; `summary`, `graph`, `step_set`: what holds for all steps, kept up to date from that
//! - `apply`: the transition function; `machine`: its basic changes; `start`: how steps start; `undo`: compensation
//! - `join_any`: the branches that lose a `join: any`; `retry`: what runs again when a person retries
//! - `children`: `for_each` and child workflows; `key_prefix`: idempotency keys that outlast a restore
//! - `evaluate`: the errors and warnings of expressions; `result_usage`: which of them read a step's result
//! - `attempt`: when a call is retried; `attempt_record`: the record of each attempt
//! - `schedule`: which ticks start a workflow; `progress`: which starts and steps are published
//! - `start_request`, `external_event`, `services`: what requests may contain; `statistics`: statistics of past runs

pub(crate) mod apply;
pub(crate) mod approval;
pub(crate) mod attempt;
pub(crate) mod attempt_record;
pub(crate) mod children;
mod evaluate;
pub(crate) mod event;
pub(crate) mod external_event;
mod graph;
mod join_any;
pub(crate) mod key_prefix;
pub(crate) mod keys;
pub(crate) mod log;
mod machine;
mod possible_effects;
pub(crate) mod progress;
#[cfg(test)]
mod random_tests;
mod result_usage;
mod retry;
#[cfg(test)]
mod scenario_tests;
pub(crate) mod schedule;
pub(crate) mod services;
mod start;
pub(crate) mod start_request;
pub(crate) mod state;
pub(crate) mod statistics;
mod step_set;
mod step_state;
pub(crate) mod steps;
mod summary;
mod undo;
