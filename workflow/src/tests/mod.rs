//! Tests of the engine, the store and the worker together.

mod crashes;
mod downtime;
mod schedule_crashes;
mod tree_limits;
