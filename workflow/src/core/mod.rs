//! What a workflow does next, as one pure function: no I/O, no clock, no database.
//!
//! [`apply`](apply::apply) takes the state of a workflow and an event, changes the state, and returns commands: calls to make,
//! times to wait for. The engine carries out the commands. After each attempt of a call, [`judge`](attempt::judge) says whether
//! there is another one, and which events to apply to the workflow.
//!
//! - `document`: workflows as users write them; `parse`: reads and checks them; `graph`: the order of their steps
//! - `state`: the state of a workflow and its steps
//! - `event`: events and commands
//! - `apply`: the transition function; `start`: how steps begin; `undo`: compensation
//! - `race`: the branches that lose a `join: any`; `retry`: what runs again when a person retries
//! - `evaluate`: the errors and warnings of expressions; `size`: the limits of JSON
//! - `attempt`: when a call is repeated

pub(crate) mod apply;
pub(crate) mod attempt;
pub(crate) mod document;
mod evaluate;
pub(crate) mod event;
mod graph;
mod parse;
mod race;
#[cfg(test)]
mod random;
mod retry;
#[cfg(test)]
mod scenarios;
pub(crate) mod size;
mod start;
pub(crate) mod state;
mod undo;
