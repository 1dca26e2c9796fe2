//! The steps of a round, one folder each. [`Engine::round`](crate::engine::Engine::round) lists them in order.
//!
//! A `rule.rs` decides, without I/O or clock. The `mod.rs` beside it has the step's own state, and applies the decisions through the
//! shared `State`. The benchmark `plan` measures the rules of the public steps.

pub(crate) mod advance;
pub(crate) mod assign;
pub mod charge;
pub(crate) mod control;
pub(crate) mod evict;
pub(crate) mod faults;
pub(crate) mod fleet_kind;
pub(crate) mod missions;
pub mod outlook;
pub(crate) mod reconcile;
pub(crate) mod refresh;
pub(crate) mod reposition;
pub(crate) mod requests;
pub(crate) mod scale;
pub(crate) mod schedule;
pub(crate) mod screen;
